//! The direct write path, for writes that read nothing. The client's thread encodes their records and submits them to the Raft thread as
//! one batch, without waiting. A point read between two writes stays in the batch: the Raft thread looks its key up at exactly that
//! position in the log.

use crate::dispatch::emit::Emitter;
use crate::dispatch::node::Attached;
use crate::dispatch::pipeline::{Interrupt, LATE, Pipeline, Requester, Scope, WritePath, push_done};
use crate::dispatch::read::ReadContext;
use crate::dispatch::request::Request;
use crate::keyspace::blind::{BlindProposal, BlindView};
use crate::keyspace::command::flags::{BLIND, POINT};
use crate::keyspace::txn::{Stop, Txn};
use crate::replica::event::{self, ClientBatch};
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::runtime::slow::KeyPrefix;
use crate::service::fault::Fault;
use crate::service::session::SharedState;
use crate::service::slots::{PendingRequest, REQUEST_OVERHEAD, ReplySlot, Wait, fault};
use crate::storage::files::record::bind_term;
use crate::storage::files::reserved::database_key;
use std::sync::Arc;
use std::time::Instant;

/// Consecutive requests that end with a write, prepared for the Raft thread.
pub(crate) struct WriteBatch<'a> {
    pub(crate) requests: &'a [Request<'a>],
    slots: Vec<ReplySlot>,
    /// Their slot ids are relative to the batch until it is submitted.
    events: Vec<event::Request>,
    /// The requests that the client's thread answers from the Raft thread's outcomes.
    awaited: Vec<&'a Request<'a>>,
    pub(crate) records: Vec<u8>,
    timed: u64,
    cost: usize,
    arrived: Instant,
}

impl<'a> WriteBatch<'a> {
    /// Builds a batch from as many requests as possible. Fails with the reason if not even the first write can be included.
    pub(crate) fn build(
        shared: &SharedState,
        level: u32,
        requests: &'a [Request<'a>],
        permissions: &Permissions,
    ) -> Result<WriteBatch<'a>, Stop> {
        let (slots, events) = (Vec::with_capacity(requests.len()), Vec::with_capacity(requests.len()));
        let (awaited, records, arrived) = (Vec::new(), Vec::new(), Instant::now());
        let mut batch = WriteBatch { requests: &[], slots, events, awaited, records, timed: 0, cost: 0, arrived };
        let mut blind = BlindView::new(&shared.time);
        blind.level = level;
        let is_batched = |request: &&Request<'_>| request.has(BLIND) || request.has(POINT) || request.done().is_some();
        let writes = || requests.iter().take_while(is_batched).enumerate().filter_map(|(at, request)| Some((at, request.call()?)));
        let writes = || writes().filter(|(_, call)| call.command.has(BLIND));
        blind.records.reserve(writes().map(|(_, call)| call.args.wire().len() + 64).sum());
        for (at, call) in writes() {
            let start = blind.records.len();
            let stop = call.run(&mut Txn::new(&mut blind, permissions, shared)).err().unwrap_or(Stop::NeedsExecutor);
            let Some(proposal) = blind.proposal.take() else {
                if batch.requests.is_empty() {
                    return Err(stop);
                }
                break;
            };
            requests[batch.requests.len()..at].iter().for_each(|request| batch.add_before_write(request));
            batch.add_write(&requests[at], proposal, blind.records.len() - start);
            batch.requests = &requests[..=at];
        }
        Ok(WriteBatch { records: blind.records, timed: blind.timed, ..batch })
    }

    fn add_before_write(&mut self, request: &'a Request<'a>) {
        if let Some(reply) = request.done() {
            return push_done(&mut self.slots, request, reply);
        }
        let (slot, key) = (self.slots.len() as u64, database_key(request.call().map_or(0, |call| call.args.database), request.subject()));
        self.add_awaited(request, REQUEST_OVERHEAD + key.len());
        self.events.push(event::Request::Lookup { slot, key: key.into() });
    }

    fn add_write(&mut self, request: &'a Request<'a>, BlindProposal { reply, looks, guards }: BlindProposal, record_bytes: usize) {
        let (slot, cost) = (self.slots.len() as u64, REQUEST_OVERHEAD + record_bytes + looks.as_ref().map_or(0, |looks| looks.bytes()));
        self.events.push(match looks {
            Some(looks) => event::Request::Transaction { slot, looks },
            None => event::Request::Write { slot },
        });
        let Some(reply) = reply else { return self.add_awaited(request, cost) };
        let pending = PendingRequest { cost: cost as u32, arrived: self.arrived, key: KeyPrefix::of(request.subject()) };
        self.slots.push(ReplySlot::Write(pending, request.format, reply, guards));
        self.cost += cost;
    }

    fn add_awaited(&mut self, request: &'a Request<'a>, cost: usize) {
        self.slots.push(ReplySlot::Awaited { cost: cost as u32 });
        self.awaited.push(request);
        self.cost += cost;
    }

    /// Submits the batch to the Raft thread, and returns the number of its requests.
    pub(super) fn submit(self, pipeline: &mut Pipeline, attached: &Attached, sender: &Requester<'_>) -> Result<usize, Interrupt> {
        let WriteBatch { requests, slots, mut events, awaited, mut records, timed, cost, arrived } = self;
        let admission = Arc::clone(&pipeline.node.outlet.memory.in_flight);
        // Later batches could overtake one that waits for a segment of its own, so nothing else may be in flight with it.
        let is_oversized = admission.is_oversized(records.len());
        if is_oversized {
            pipeline.switch_to(WritePath::None)?;
        }
        pipeline.switch_to(WritePath::Direct)?;
        let ticket = match pipeline.admit(cost, true, requests[0].timeout_ms)? {
            Ok(ticket) => ticket,
            Err(fault) => return Ok(pipeline.answer(requests, fault)),
        };
        let Some(deadline_ms) = attached.contested.wait(&records, ticket.timeout_ms) else {
            admission.release(cost);
            return Ok(pipeline.answer(requests, Fault::overload(LATE)));
        };
        if pipeline.scope != Scope::Redirected {
            bind_term(&mut records, ticket.term);
        }
        let first = pipeline.replies.next_slot();
        for event::Request::Write { slot } | event::Request::Transaction { slot, .. } | event::Request::Lookup { slot, .. } in &mut events {
            *slot += first;
        }
        pipeline.push(slots);
        let (client, rights) = (pipeline.reply_to(), sender.permissions.clone());
        attached.raft.submit(ClientBatch { client, requests: events, records, barrier: None, deadline_ms, timed, rights });
        if is_oversized {
            pipeline.switch_to(WritePath::None)?;
        }
        if !awaited.is_empty() {
            answer_awaited(pipeline, attached, sender, &awaited, arrived)?;
        }
        Ok(requests.len())
    }
}

/// Answers the requests whose replies contain values, from what the Raft thread has looked up for them.
fn answer_awaited(
    pipeline: &mut Pipeline,
    attached: &Attached,
    sender: &Requester<'_>,
    awaited: &[&Request<'_>],
    arrived: Instant,
) -> Result<(), Interrupt> {
    pipeline.replies.wait(Wait::Writes)?;
    let (node, outcomes, now) = (Arc::clone(&pipeline.node), pipeline.replies.with(|slots| slots.take_outcomes()), Instant::now());
    let (reader, metrics) = (ReadContext { node: &node, values: &attached.values, sender, term: 0 }, &node.outlet.metrics);
    let has_succeeded = outcomes.iter().all(|(_, outcome)| outcome.failure().is_none());
    let mut emitter = Emitter::new(pipeline, &attached.values);
    for (request, (slot, outcome)) in awaited.iter().zip(outcomes) {
        let pending = PendingRequest { cost: 0, arrived, key: KeyPrefix::of(request.subject()) };
        match request.writes() {
            true => pending.record_write(now, None, outcome.failure(), metrics),
            false => pending.record_reads(now, 1, outcome.failure(), metrics),
        }
        let reply = match outcome {
            Outcome::Found(_) | Outcome::NotFound | Outcome::Transacted(_) => {
                reader.evaluate(request, Some(outcome)).expect("these commands open no collection")
            }
            failed => fault(&failed, request.writes(), node.outlet.cluster.as_ref()).into(),
        };
        emitter.reply(slot, request.format, &reply)?;
        emitter.complete(slot);
    }
    emitter.finish();
    if has_succeeded {
        pipeline.note_answered();
    }
    Ok(())
}
