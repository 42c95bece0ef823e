//! The node that runs a batch, as in `forward/inbound.rs` and `dispatch/`: each part takes the direct path or the
//! executor, once the part before it is answered.

use std::ops::Range;
use std::sync::Arc;

use apexkv::dispatch::request::{Action, Request};
use apexkv::dispatch::write::{WriteBatch, WriteNumbers, reply_by_result};
use apexkv::executor::job::ScheduledJob;
use apexkv::executor::numbered::{NumberedBatch, NumberedRequest};
use apexkv::keyspace::command::Call;
use apexkv::keyspace::command::flags::{BLIND, WRITE};
use apexkv::replica::event::{self, ClientBatch, Event, Slot};
use apexkv::replica::outcome::Outcome;
use apexkv::replica::permissions::Permissions;
use apexkv::service::replies::reply::{Reply, WriteResult};
use apexkv::storage::files::membership::LEVEL_MAX;
use apexkv::storage::files::origin::{RequestId, fence_record};
use apexkv::storage::files::record::bind_term;
use apexkv_client::protocol::Status;

use crate::executor::fixture::deadline_at;
use crate::simulation::plan::MILLISECOND;
use crate::simulation::world::World;
use crate::simulation::world::pipelines::commands::{FORMAT, PipelineReply};
use crate::simulation::world::pipelines::{COMMANDS_MAX, FENCES, Forwarded, PIPELINES, PipelineEvent, SentBatch};
use crate::simulation::world::requests::{CallJob, Recipient, failure};

const TIMEOUT_MS: u32 = 5_000;

pub(super) struct BatchRun {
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

    /// Returns how many requests from `start` on take the direct path.
    fn direct_writes(&self, start: usize) -> usize {
        let numbered = self.run.as_ref().and_then(|run| run.numbered.as_ref());
        if numbered.zip(self.id(start)).is_some_and(|(batch, id)| batch.has_read_before_write(id.number)) {
            return 0;
        }
        self.calls[start..].iter().take_while(|call| call.command.has(BLIND)).count()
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
        let process = self.members[node].running_mut();
        let sent = &mut self.sent_batches[batch];
        if sent.run.is_none() {
            let writes = sent.calls.iter().map(|call| call.command.has(WRITE));
            let numbered = sent.id(0).map(|first| NumberedBatch::new(first, writes));
            sent.run = Some(BatchRun { numbered, dispatched: 0, arrived: process.ticked });
        }
        let start = sent.replies.iter().flatten().count();
        let direct = sent.direct_writes(start);
        let follows_returned = sent.replies.iter().flatten().any(|reply| reply.status == Status::NotLeader);
        let follows_unrecorded = sent.numbered(start).is_some_and(|request| request.follows_unrecorded());
        if process.read_queue.serving() != sent.term || follows_returned || direct > 0 && follows_unrecorded {
            sent.replies[start..].fill(Some(PipelineReply::RETURNED));
            return self.send_replies(node, batch);
        }
        let Some(permit) = process.traffic.enter(true) else {
            return self.schedule_step(node, 10 * MILLISECOND, PipelineEvent::Run { batch });
        };
        // Later requests piggyback on a command in the executor, unless they are too large.
        let piggybacks = self.random.per_mille(700);
        let end = if direct == 0 && piggybacks { sent.calls.len() } else { start + direct.max(1) };
        sent.run.as_mut().expect("it has arrived").dispatched = end;
        process.traffic.hold(permit, PIPELINES, slot_of(batch, start)..slot_of(batch, end));
        if direct > 0 {
            self.write_directly(node, batch, start..end);
        } else {
            self.execute_part(node, batch, start..end);
        }
    }

    fn write_directly(&mut self, node: usize, batch: usize, part: Range<usize>) {
        let sent = &self.sent_batches[batch];
        let request = |call: &Call<'_>| Request {
            action: Action::Call(call.to_static()),
            format: FORMAT,
            timeout_ms: TIMEOUT_MS,
        };
        let requests: Vec<_> = sent.calls[part.clone()].iter().map(request).collect();
        let numbers = sent.id(part.start).map_or(WriteNumbers::None, WriteNumbers::Logged);
        let built = WriteBatch::build(&self.frontend.shared, LEVEL_MAX, &requests, &Permissions::Root, numbers);
        let mut records = built.expect("these writes need no executor").records;
        bind_term(&mut records, sent.term);
        self.propose_records(node, PIPELINES, slot_of(batch, part.start)..slot_of(batch, part.end), records);
    }

    fn execute_part(&mut self, node: usize, batch: usize, part: Range<usize>) {
        let sent = &self.sent_batches[batch];
        let deadline = self.members[node].local(self.now) / MILLISECOND + u64::from(TIMEOUT_MS);
        let scheduler = &mut self.members[node].running_mut().coordination.scheduler;
        // The other clients of the scheduler count up from 1.
        let client = u64::MAX - batch as u64;
        for at in part {
            let job = CallJob {
                call: sent.calls[at].clone(),
                slot: None,
                recipient: Recipient::Pipeline(slot_of(batch, at)),
                term: Some(sent.term),
                numbered: sent.numbered(at),
            };
            scheduler.add(client, ScheduledJob::new(job, deadline_at(deadline)));
        }
        self.wake_scheduler(node);
    }

    pub(super) fn propose_fence(&mut self, node: usize, term: u64, id: RequestId) {
        let process = self.members[node].running_mut();
        if process.read_queue.serving() != term {
            return;
        }
        process.pipelines.fences.raise(id);
        process.coordination.last += 1;
        let slot = process.coordination.last;
        self.propose_records(node, FENCES, slot..slot + 1, fence_record(id, term));
    }

    fn propose_records(&mut self, node: usize, client: u64, slots: Range<Slot>, records: Vec<u8>) {
        self.members[node].running_mut().inbox.push(Event::Client(ClientBatch {
            client,
            requests: slots.map(|slot| event::Request::Write { slot }).collect(),
            records,
            barrier: None,
            deadline_ms: TIMEOUT_MS,
            timed: 0,
            rights: Permissions::Root,
        }));
        self.wake_soon(node);
    }

    /// Handles the Raft thread's outcome for a direct write.
    pub(crate) fn answer_pipelined_write(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        let result = match *outcome {
            Outcome::Written { version } => WriteResult::Written { version, existed: 0 },
            Outcome::Refused { operation, current } => WriteResult::Refused { operation, current },
            _ => return self.note_pipelined_reply(node, slot, &failure(outcome, true)),
        };
        let (batch, at) = place_of(slot);
        let reply = reply_by_result(&self.frontend.shared, LEVEL_MAX, &self.sent_batches[batch].calls[at], result);
        self.note_pipelined_reply(node, slot, &reply.expect("it has taken the direct path"));
    }

    pub(crate) fn note_pipelined_reply(&mut self, node: usize, slot: Slot, reply: &Reply<'_>) {
        let now = self.members[node].local(self.now) / MILLISECOND;
        let Some(process) = &mut self.members[node].process else { return };
        process.traffic.release(PIPELINES, slot);
        let (batch, at) = place_of(slot);
        let sent = &mut self.sent_batches[batch];
        let run = sent.run.as_ref().expect("it has arrived");
        let encoded = PipelineReply::of(reply);
        // A pause of the node can count twice: in the executor, and in the replica that gets the rest of the time.
        let waited = now - run.arrived;
        let is_late = waited >= u64::from(TIMEOUT_MS / 2);
        assert!(encoded.status != Status::Unknown || is_late, "{node} answers {reply:?} after only {waited} ms");
        if encoded.status == Status::Ok && process.leads != Some(sent.term) {
            self.counts.replies_of_deposed += 1;
        }
        let earlier = sent.replies[at].replace(encoded);
        assert!(earlier.is_none(), "request {at} of batch {batch} is answered twice");
        if run.dispatched < sent.calls.len() && sent.replies[..run.dispatched].iter().all(Option::is_some) {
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
