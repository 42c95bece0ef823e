//! The leader's thread of an attachment, as in `protocols/resp/proxied`. Each of its waits is a [`Stage`].

use std::collections::VecDeque;
use std::sync::Arc;

use apexkv::connection::attachment::cursor::Cursor;
use apexkv::connection::attachment::frames::{Demand, FrameKind, Greeting};
use apexkv::connection::attachment::framing::Framing;
use apexkv::connection::attachment::resumption::{GAP, reply_from_log};
use apexkv::connection::attachment::{Attachment, Exit, must_withhold};
use apexkv::dispatch::node::NodeContext;
use apexkv::dispatch::request::Request;
use apexkv::forward::log_search::{Queries, SearchError, SearchPart};
use apexkv::replica::control::{Control, EntriesRequest};
use apexkv::replica::event::Slot;
use apexkv::runtime::mailbox::{Receiver, bounded};
use apexkv::storage::compaction::applied_entries::AppliedEntries;
use apexkv::storage::files::membership::LEVEL_MAX;
use apexkv::storage::files::origin;
use apexkv_client::protocol::Status;
use crossbeam_channel::TryRecvError;

use super::ProxyFaults;
use super::application::{Application, REQUEST_BYTES, encode_reply};
use super::link::Link;
use crate::simulation::plan::MILLISECOND;
use crate::simulation::world::World;
use crate::simulation::world::pipelines::commands::request_of;
use crate::simulation::world::pipelines::{Attached, COMMANDS_MAX, SentBatch};

/// The search of one process.
#[derive(Default)]
pub(super) struct NodeSearch {
    queries: Queries,
    reading: Option<(SearchPart, Receiver<Option<AppliedEntries>>)>,
    /// The process may have forgotten the effects of the entries up to this index.
    pub(super) commit_at_start: u64,
}

impl NodeSearch {
    pub(super) fn turn(&mut self, world: &mut World, node: usize) {
        if let Some((mut part, answer)) = self.reading.take() {
            let pinned = answer.try_recv();
            if matches!(pinned, Err(TryRecvError::Empty)) {
                self.reading = Some((part, answer));
                return;
            }
            let may_be_unreadable = world.members[node].is_corrupt() || world.failing.contains(&node);
            part.search(&world.members[node].running().shared, |visit| {
                let entries = pinned.map_err(|_| SearchError::Unavailable)?.ok_or(SearchError::Gap)?;
                let read = entries.read(visit);
                assert!(read.is_ok() || may_be_unreadable, "{node} cannot read its log: {read:?}");
                read.map_err(|_| SearchError::Unavailable)
            });
            self.queries.end_part(part);
        }
        if let Some(part) = self.queries.begin_part() {
            let (answer, pinned) = bounded(1);
            world.post_control(node, Control::PinEntries(EntriesRequest { after: part.after, answer }));
            self.reading = Some((part, pinned));
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Greeting,
    /// Waits until the connection's earlier attachment has ended.
    Entering,
    Fencing(Slot),
    Searching,
    Answering,
    Receiving,
    Running {
        batch: usize,
    },
    Ended,
}

#[derive(Default)]
pub(super) struct AttachmentThread {
    stage: Stage,
    /// Whether a later attachment has closed this one.
    is_closed: bool,
    session: Option<Session>,
}

struct Session {
    greeting: Greeting,
    attachment: Attachment,
    input: Vec<u8>,
    /// The number of the next command to decode.
    next: u64,
    /// The round's commands without a reply.
    round: VecDeque<u64>,
    was_cut: bool,
}

impl AttachmentThread {
    pub(super) fn has_ended(&self) -> bool {
        self.stage == Stage::Ended
    }

    fn is_registered(&self) -> bool {
        !matches!(self.stage, Stage::Greeting | Stage::Entering | Stage::Ended)
    }
}

pub(super) struct Surroundings<'a> {
    pub(super) world: &'a mut World,
    pub(super) search: &'a mut NodeSearch,
    pub(super) application: &'a mut Application,
    pub(super) context: &'a Arc<NodeContext>,
    pub(super) faults: ProxyFaults,
}

/// Runs the thread `at` of a connection until it waits.
pub(super) fn turn(all: &mut [(Link, AttachmentThread)], at: usize, around: Surroundings<'_>) {
    let Link { node, incarnation, .. } = all[at].0;
    let is_alive = around.world.alive(node, incarnation);
    if is_alive && !around.world.is_awake(node) {
        return;
    }
    // As in `connection/attachment/registry.rs`.
    if is_alive
        && all[at].1.stage == Stage::Entering
        && let Some(other) = all.iter().position(|(link, thread)| link.node == node && thread.is_registered())
    {
        all[other.min(at)].1.is_closed = true;
        if other < at {
            return;
        }
    }
    let (link, thread) = &mut all[at];
    let mut turn = Turn { around, link };
    while !thread.has_ended() {
        match if is_alive { turn.advance(thread) } else { Err(Exit::Detach) } {
            Ok(Some(Stage::Entering)) => {
                thread.stage = Stage::Entering;
                return;
            }
            Ok(Some(stage)) => thread.stage = stage,
            Ok(None) => return,
            Err(exit) => {
                if let Exit::End(reason) = exit {
                    turn.send(FrameKind::End, reason.as_bytes());
                }
                let world = &mut *turn.around.world;
                turn.link.to_proxy.end_at(world.now + world.random.spread((1, 20 * MILLISECOND)));
                thread.stage = Stage::Ended;
            }
        }
    }
}

struct Turn<'a, 'l> {
    around: Surroundings<'a>,
    link: &'l mut Link,
}

/// `None` means that the thread waits.
type NextStage = Result<Option<Stage>, Exit>;

impl Turn<'_, '_> {
    fn is_current(&self) -> bool {
        self.around.world.members[self.link.node].running().read_queue.serving() == self.link.term
    }

    fn applied(&self) -> u64 {
        self.around.world.members[self.link.node].running().store.applied()
    }

    fn send(&mut self, kind: FrameKind, payload: &[u8]) {
        let mut out = Vec::new();
        kind.put(payload, &mut out);
        self.link.to_proxy.send(self.around.world, self.around.faults, &out);
    }

    fn receive(&mut self) -> Result<Option<(FrameKind, Vec<u8>)>, Exit> {
        let now = self.around.world.now;
        if self.link.to_leader.has_ended(now) || !self.is_current() {
            return Err(Exit::Detach);
        }
        Ok(self.link.to_leader.receive(now))
    }

    fn advance(&mut self, thread: &mut AttachmentThread) -> NextStage {
        let Some(session) = &mut thread.session else { return self.greet(thread) };
        match thread.stage {
            Stage::Running { batch } => self.finish_batch(session, batch),
            Stage::Searching => self.finish_search(session),
            Stage::Fencing(slot) => match self.around.world.pipelines_of(self.link.node).fences.remove(&slot) {
                Some(true) => self.begin_search(session),
                Some(false) => Err(Exit::Detach),
                None => Ok(None),
            },
            _ if thread.is_closed => Err(Exit::Detach),
            Stage::Entering => self.resume(session),
            Stage::Answering => self.answer(session),
            Stage::Receiving => self.take_input(session),
            Stage::Greeting | Stage::Ended => unreachable!("the attachment is open"),
        }
    }

    fn greet(&mut self, thread: &mut AttachmentThread) -> NextStage {
        let Some((_, payload)) = self.receive()? else { return Ok(None) };
        let greeting = Greeting::read(&payload).expect("the proxy sends a valid greeting");
        let cursor = Cursor::decode(&greeting.cursor).expect("a leader has made the cursor");
        let next = cursor.first;
        let framing = Framing::new(Arc::clone(self.around.context), greeting.term);
        let attachment = Attachment::new(Arc::new(framing), &greeting, cursor);
        thread.session =
            Some(Session { greeting, attachment, input: Vec::new(), next, round: VecDeque::new(), was_cut: false });
        self.send(FrameKind::Welcome, &[]);
        Ok(Some(Stage::Entering))
    }

    fn resume(&mut self, session: &Session) -> NextStage {
        let Session { attachment, greeting, .. } = session;
        assert_eq!(attachment.check_position(self.applied()), Ok(()), "the floor is {:?}", greeting.floor);
        if !attachment.needs_fence(greeting) {
            return self.begin_search(session);
        }
        let slot = self.around.world.submit_fence(self.link.node, greeting.term, attachment.first_id);
        Ok(Some(Stage::Fencing(slot)))
    }

    fn begin_search(&mut self, session: &Session) -> NextStage {
        let query = session.attachment.query(&session.greeting, 0, self.applied());
        self.around.search.queries.add(query, &self.around.context.outlet.memory.output);
        Ok(Some(Stage::Searching))
    }

    fn finish_search(&mut self, session: &mut Session) -> NextStage {
        let attachment = &mut session.attachment;
        match self.around.search.queries.take_result(attachment.first_id.source) {
            None => return Ok(None),
            Some(Ok(found)) => attachment.note_found(found),
            Some(Err(SearchError::Gap)) if self.is_current() => {
                let world = &*self.around.world;
                let log = &world.members[self.link.node].running().replica().log;
                let beyond_memory = log.last().index.saturating_sub(log.sizing.retained_entries_max());
                let forgotten = self.around.search.commit_at_start.max(log.first() - 1).max(beyond_memory);
                let retains_all = world.plan.limits.retain_log_bytes == u64::MAX;
                assert!(attachment.floor < Some(forgotten) || !retains_all, "a gap in a log that reaches the floor");
                return Err(GAP);
            }
            Some(Err(_)) => return Err(Exit::Detach),
        }
        Ok(Some(Stage::Answering))
    }

    fn demand(&mut self, attachment: &mut Attachment, demand: Demand) -> NextStage {
        attachment.cursor.is_user = true;
        let cursor = attachment.cursor.encode();
        let mut out = Vec::new();
        attachment.take_checkpoint(self.applied(), demand, &cursor).put(&mut out);
        self.link.to_proxy.send(self.around.world, self.around.faults, &out);
        Ok(Some(Stage::Receiving))
    }

    fn take_input(&mut self, session: &mut Session) -> NextStage {
        let Some((kind, payload)) = self.receive()? else { return Ok(None) };
        if kind == FrameKind::Batch && self.link.is_abandoned {
            self.around.world.counts.proxy_late_batches += 1;
        }
        session.input.extend(payload);
        session.attachment.note_confirmed();
        Ok(Some(Stage::Answering))
    }

    /// Ends a round, and decodes the next. Returns false without a whole request.
    fn next_round(&mut self, session: &mut Session) -> bool {
        let Session { attachment, input, next, round, .. } = session;
        attachment.consumed += (*next - attachment.cursor.first) as usize * REQUEST_BYTES;
        attachment.cursor.first = *next;
        let count = (input.len() / REQUEST_BYTES).min(COMMANDS_MAX as usize);
        let application = &mut *self.around.application;
        for _ in 0..count {
            assert!(input.drain(..REQUEST_BYTES).eq(next.to_le_bytes()), "the input does not begin at the cursor");
            application.sent[*next as usize].terms.insert(self.link.term);
            application.last_term = application.last_term.max(self.link.term);
            if *next >= attachment.cursor.answered {
                round.push_back(*next);
            }
            *next += 1;
        }
        count > 0
    }

    fn answer(&mut self, session: &mut Session) -> NextStage {
        while session.round.is_empty() {
            if !self.next_round(session) {
                return self.demand(&mut session.attachment, Demand::Batch);
            }
        }
        let Surroundings { world, application, faults, .. } = &mut self.around;
        let request =
            |number: &u64| request_of(application.sent[*number as usize].command, &application.keys, faults.timeout_ms);
        let requests: Vec<_> = session.round.iter().map(request).collect();
        let attachment = &mut session.attachment;
        if attachment.answers_from_log() {
            return self.answer_from_log(session, &requests[0]);
        }
        if (session.was_cut || requests.iter().any(Request::writes)) && !attachment.may_write() {
            return self.demand(attachment, Demand::Confirmation);
        }
        let batch = world.sent_batches.len();
        for number in &session.round {
            let earlier = &mut application.sent[*number as usize].batches;
            // A repeated SET leaves no other trace.
            for sent in earlier.iter().map(|batch| &world.sent_batches[*batch]) {
                let ids = (0..sent.requests.len()).filter_map(|at| sent.id(at));
                for id in ids
                    .filter(|id| id.number & origin::COMMANDS_MAX == *number && id.number < attachment.first_id.number)
                {
                    world.oracle.numbered.note_resent(id);
                }
            }
            earlier.push(batch);
        }
        let attached =
            Attached { first: attachment.next_id(), numbered: attachment.number(&requests), refusals: faults.refusals };
        world.sent_batches.push(SentBatch { attached: Some(attached), ..SentBatch::new(self.link.term, requests) });
        world.run_pipeline(self.link.node, batch);
        Ok(Some(Stage::Running { batch }))
    }

    fn answer_from_log(&mut self, session: &mut Session, request: &Request<'_>) -> NextStage {
        let Surroundings { world, application, .. } = &mut self.around;
        let fate = session.attachment.take_fate().map(|fate| fate.load().expect("the search has just read it"));
        world.counts.proxy_replies_from_log += u64::from(fate.is_some());
        world.counts.proxy_refusals_before_writes += u64::from(fate.is_none());
        let sent = &mut application.sent[session.round[0] as usize];
        if sent.batches.iter().all(|batch| world.sent_batches[*batch].term < self.link.term) {
            sent.found_in.insert(self.link.term);
        }
        let shared = &world.members[self.link.node].running().shared;
        let reply = reply_from_log(request, fate, shared, LEVEL_MAX).expect("all leaders decode alike");
        self.reply(session, reply.last.status, &reply.bytes);
        Ok(Some(Stage::Answering))
    }

    fn reply(&mut self, session: &mut Session, status: Status, bytes: &[u8]) {
        self.send(FrameKind::Output, &encode_reply(status, bytes));
        session.attachment.note_answered(1);
        session.round.pop_front();
    }

    fn finish_batch(&mut self, session: &mut Session, batch: usize) -> NextStage {
        let made = self.around.world.sent_batches[batch].replies.iter().cloned();
        let Some(mut replies) = made.collect::<Option<Vec<_>>>() else { return Ok(None) };
        // As in `service/replies/returned.rs`.
        let last_effect = replies.iter().rposition(|reply| !matches!(reply.status, Status::NotLeader | Status::Busy));
        let returned =
            (0..replies.len()).find(|at| Some(*at) > last_effect && replies[*at].status == Status::NotLeader);
        replies.truncate(returned.unwrap_or(replies.len()));
        // The output leaves before the thread has seen all outcomes.
        for reply in &replies {
            self.reply(session, reply.status, &reply.bytes);
        }
        let has_status = |status| replies.iter().any(|reply| reply.status == status);
        self.around.world.counts.proxy_undecided_writes += u64::from(has_status(Status::Unknown));
        if must_withhold(has_status, || self.is_current()) || (replies.is_empty() && session.was_cut) {
            return Err(Exit::Detach);
        }
        session.was_cut = returned.is_some();
        Ok(Some(Stage::Answering))
    }
}
