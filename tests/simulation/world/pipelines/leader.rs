//! The node that runs a batch, as in `forward/inbound.rs` and `dispatch/`: each part takes the direct path or the
//! executor, once the part before it is answered.

use std::ops::Range;
use std::sync::Arc;

use apexkv::dispatch::request::Request;
use apexkv::dispatch::write::{WriteBatch, WriteNumbers, reply_by_result};
use apexkv::executor::inbox::{ClientJob, ClientWork, Commands, ExecutorJob, JobOrigin, Message};
use apexkv::executor::numbered::{NumberedBatch, NumberedRequest};
use apexkv::executor::solo::SoloJob;
use apexkv::keyspace::command::flags::BLIND;
use apexkv::protocols::etcd::put_procedure;
use apexkv::replica::event::{ClientBatch, Event, Slot};
use apexkv::replica::outcome::{self, Outcome};
use apexkv::replica::permissions::Permissions;
use apexkv::runtime::deadline::Deadline;
use apexkv::service::fault::Fault;
use apexkv::service::limits::timeout_ms;
use apexkv::service::replies::reply::{Reply, WriteResult};
use apexkv::service::scripts::long_work::ExecutorKind;
use apexkv::storage::files::membership::LEVEL_MAX;
use apexkv::storage::files::origin::{RequestId, fence_record};
use apexkv::storage::files::record::bind_term;
use apexkv_client::protocol::Status;

use crate::simulation::plan::MILLISECOND;
use crate::simulation::world::World;
use crate::simulation::world::executors::FINISHED_PUT;
use crate::simulation::world::pipelines::commands::{ETCD_KEY, FORMAT, PipelineReply};
use crate::simulation::world::pipelines::{COMMANDS_MAX, FENCES, Forwarded, PIPELINES, PipelineEvent, SentBatch};
use crate::simulation::world::requests::{Recipient, failure};

const FENCE_TIMEOUT_MS: u32 = 5_000;

pub(super) struct BatchRun {
    pub(super) origin: Arc<JobOrigin>,
    deadline: Deadline,
    numbered: Option<Arc<NumberedBatch>>,
    /// How many requests were dispatched.
    dispatched: usize,
    /// The replica's time when the batch arrived, in milliseconds.
    arrived: u64,
}

impl SentBatch {
    fn numbered(&self, at: usize) -> Option<NumberedRequest> {
        Some(self.run.as_ref()?.numbered.as_ref()?.request(self.id(at)?.number))
    }

    /// Returns how many requests from `start` on may take the direct path.
    fn blind_writes(&self, start: usize) -> usize {
        self.requests[start..].iter().take_while(|request| request.has(BLIND)).count()
    }
}

fn slot_of(batch: usize, at: usize) -> Slot {
    batch as u64 * COMMANDS_MAX + at as u64
}

/// Returns the batch of a slot, and the position in it.
fn place_of(slot: Slot) -> (usize, usize) {
    ((slot / COMMANDS_MAX) as usize, (slot % COMMANDS_MAX) as usize)
}

impl World {
    /// Dispatches the next part of a batch, or returns the rest.
    pub(super) fn run_pipeline(&mut self, node: usize, batch: usize) {
        let now = self.instant(node);
        let process = self.members[node].running_mut();
        let sent = &mut self.sent_batches[batch];
        let first = sent.id(0);
        let run = sent.run.get_or_insert_with(|| BatchRun {
            origin: self.frontend.origin(sent.term),
            deadline: Deadline::timeout_ms(now, sent.requests[0].timeout_ms),
            numbered: match &sent.attached {
                Some(attached) => Some(Arc::clone(&attached.numbered)),
                None => first.map(|first| NumberedBatch::new(first, sent.requests.iter().map(Request::writes))),
            },
            dispatched: 0,
            arrived: process.driver().last_tick_ms(),
        });
        let left = process.shared.long_work.time_left(run.deadline, now);
        let start = run.dispatched;
        let blind = sent.blind_writes(start);
        // Blind writes piggyback on the commands behind them, unless they are too large.
        let direct = if start + blind < sent.requests.len() && self.random.per_mille(500) { 0 } else { blind };
        let follows_returned = sent.replies.iter().flatten().any(|reply| reply.status == Status::NotLeader);
        let follows_unrecorded = sent.numbered(start).is_some_and(|request| request.follows_unrecorded());
        let is_returned =
            process.read_queue.serving() != sent.term || follows_returned || direct > 0 && follows_unrecorded;
        if is_returned || left.is_zero() {
            let fault = if is_returned { Fault::NO_LEADER } else { Fault::overload("timed out") };
            sent.replies[start..].fill(Some(PipelineReply::of(&fault.into())));
            return self.send_replies(node, batch);
        }
        let numbers = sent.id(start).map_or(WriteNumbers::None, WriteNumbers::Logged);
        let writes = &sent.requests[start..start + direct];
        let built = WriteBatch::build(&process.shared, LEVEL_MAX, writes, &Permissions::Root.into(), numbers);
        let mut records = built.expect("these writes need no executor").records;
        let is_blocked = process.executors.reserved.blocks(&records, now);
        self.counts.reservation_waits += u64::from(is_blocked);
        let Some(permit) = process.traffic.enter(true).filter(|_| !is_blocked) else {
            return self.schedule_step(node, 10 * MILLISECOND, PipelineEvent::Run { batch });
        };
        // Later requests piggyback on a command in the executor, unless they are too large.
        let piggybacks = self.random.per_mille(700);
        let end = if direct == 0 && piggybacks { sent.requests.len() } else { start + direct.max(1) };
        sent.run.as_mut().expect("it has arrived").dispatched = end;
        let slots = slot_of(batch, start)..slot_of(batch, end);
        process.traffic.hold(permit, PIPELINES, slots.clone());
        if direct == 0 {
            return self.execute_part(node, batch, start..end);
        }
        if sent.attached.as_ref().is_some_and(|attached| self.random.per_mille(attached.refusals)) {
            for slot in slots {
                self.note_pipelined_reply(node, slot, &Fault::overload("no capacity").into());
            }
            return;
        }
        bind_term(&mut records, sent.term);
        let writes = ClientBatch::writes(PIPELINES, slots, records, timeout_ms(left), Permissions::Root);
        self.post(node, Event::Client(writes));
    }

    fn execute_part(&mut self, node: usize, batch: usize, part: Range<usize>) {
        let sent = &self.sent_batches[batch];
        let BatchRun { origin, deadline, .. } = sent.run.as_ref().expect("it has arrived");
        let in_flight = &mut self.members[node].running_mut().coordination;
        let is_put = sent.requests[0].subject() == ETCD_KEY;
        let mut jobs = Vec::new();
        for at in part {
            in_flight.last += 1;
            let slot = in_flight.last;
            in_flight.executing.insert(slot, Recipient::Pipeline(slot_of(batch, at)));
            jobs.push(if is_put {
                let put = put_procedure(ETCD_KEY, &origin.principal, move |fault| FINISHED_PUT.set((slot, fault)));
                ExecutorJob::Solo(SoloJob::new(put, origin.principal.clone(), sent.term, sent.id(at), Arc::default()))
            } else {
                let work = ClientWork::Call(sent.requests[at].call().expect("it is a call").clone());
                let numbered = sent.numbered(at).map(|request| (request, FORMAT));
                ExecutorJob::Client(ClientJob { origin: origin.clone(), slot, work, numbered })
            });
        }
        // The other clients of the executor count up from 1.
        let commands = Commands { client: u64::MAX - batch as u64, jobs, deadline: *deadline };
        let kind = if is_put { ExecutorKind::Solo } else { ExecutorKind::Commands };
        self.send_to_executor(node, kind, Message::Commands(commands));
    }

    pub(super) fn propose_fence(&mut self, node: usize, term: u64, id: RequestId) {
        let process = self.members[node].running_mut();
        if process.read_queue.serving() != term {
            return;
        }
        process.shared.fences.lock().raise(id);
        self.submit_fence(node, term, id);
    }

    pub(super) fn submit_fence(&mut self, node: usize, term: u64, id: RequestId) -> Slot {
        let process = self.members[node].running_mut();
        process.coordination.last += 1;
        let slot = process.coordination.last;
        let fence = ClientBatch::writes(FENCES, [slot], fence_record(id, term), FENCE_TIMEOUT_MS, Permissions::Root);
        self.post(node, Event::Client(fence));
        slot
    }

    pub(crate) fn answer_fence(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        if let Some(process) = &mut self.members[node].process {
            process.pipelines.fences.insert(slot, matches!(outcome, Outcome::Written { .. }));
        }
    }

    /// Notes the direct writes that the Raft thread has refused in a turn, because the process may die before a
    /// responder delivers these outcomes. A returned write is no refusal.
    pub(crate) fn note_pipelined_refusals(&mut self, outcomes: &[outcome::Reply<u64>]) {
        for outcome::Reply { slot, outcome, .. } in outcomes.iter().filter(|reply| reply.client == PIPELINES) {
            if matches!(outcome, Outcome::Busy(_)) && PipelineReply::of(&failure(outcome, true)).is_failure() {
                let (batch, _) = place_of(*slot);
                self.sent_batches[batch].has_refused_write = true;
            }
        }
    }

    /// Handles the Raft thread's outcome for a direct write.
    pub(crate) fn answer_pipelined_write(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        let result = match *outcome {
            Outcome::Written { version } => WriteResult::Written { version, existed: 0 },
            Outcome::Refused { operation, current } => WriteResult::Refused { operation, current },
            _ => return self.note_pipelined_reply(node, slot, &failure(outcome, true)),
        };
        let (batch, at) = place_of(slot);
        let Some(process) = &self.members[node].process else { return };
        let call = self.sent_batches[batch].requests[at].call().expect("it is a call");
        let reply = reply_by_result(&process.shared, LEVEL_MAX, call, result);
        self.note_pipelined_reply(node, slot, &reply.expect("it has taken the direct path"));
    }

    pub(crate) fn note_pipelined_reply(&mut self, node: usize, slot: Slot, reply: &Reply<'_>) {
        let instant = self.instant(node);
        let now = self.members[node].local(self.now) / MILLISECOND;
        let Some(process) = &mut self.members[node].process else { return };
        process.traffic.release(PIPELINES, slot);
        let (batch, at) = place_of(slot);
        let sent = &mut self.sent_batches[batch];
        let run = sent.run.as_mut().expect("it has arrived");
        let encoded = PipelineReply::of(reply);
        // A pause of the node can count twice: in the executor, and in the replica that gets the rest of the time.
        let waited = now - run.arrived;
        let is_late = waited >= u64::from(sent.requests[at].timeout_ms / 2);
        assert!(encoded.status != Status::Unknown || is_late, "{node} answers {reply:?} after only {waited} ms");
        if encoded.status == Status::Ok {
            run.deadline = run.deadline.after_progress(instant);
            self.counts.replies_of_deposed += u64::from(process.leads != Some(sent.term));
        }
        let earlier = sent.replies[at].replace(encoded);
        assert!(earlier.is_none(), "request {at} of batch {batch} is answered twice");
        if run.dispatched < sent.requests.len() && sent.replies[..run.dispatched].iter().all(Option::is_some) {
            let delay = self.random.spread((1, 5 * MILLISECOND));
            self.schedule_step(node, delay, PipelineEvent::Run { batch });
        }
        self.send_replies(node, batch);
    }

    fn send_replies(&mut self, node: usize, batch: usize) {
        let sent = &self.sent_batches[batch];
        let count = sent.replies.iter().take_while(|reply| reply.is_some()).count();
        let message = PipelineEvent::Replies { batch, count };
        match sent.forwarded {
            Some(Forwarded { link, .. }) => self.send_on_link(link, link.from, message),
            None => self.schedule_step(node, 1, message),
        }
    }
}
