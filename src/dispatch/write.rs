//! The direct write path, for writes that read nothing. The client's thread encodes their records and submits them to
//! the Raft thread as one batch, without waiting. A point read between two writes stays in the batch: the Raft thread
//! looks its key up at exactly that position in the log.

use crate::dispatch::emit::Emitter;
use crate::dispatch::node::Attached;
use crate::dispatch::pipeline::{Interrupt, LATE, Pipeline, Requester, Scope, WritePath, push_done};
use crate::dispatch::read::ReadContext;
use crate::dispatch::request::Request;
use crate::keyspace::blind::{BlindProposal, BlindView};
use crate::keyspace::command::flags::{BLIND, POINT};
use crate::keyspace::command::{Call, KeySpec};
use crate::keyspace::txn::{Stop, Txn};
use crate::replica::event::{self, ClientBatch};
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::runtime::grants::step;
use crate::runtime::memory::Claim;
use crate::runtime::slow::KeyPrefix;
use crate::service::fault::Fault;
use crate::service::limits::{ARGUMENT_OVERHEAD, OPERATIONS_MAX, WRITE_BYTES_MAX, has_room_for_value};
use crate::service::replies::reply::{Reply, WriteResult};
use crate::service::replies::slots::{PendingRequest, REQUEST_OVERHEAD, ReplySlot, Wait, fault};
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::origin::{RequestId, append_direct};
use crate::storage::files::record::{Op, bind_term};
use crate::storage::files::reserved::database_key;
use apexkv_client::protocol::TXN_PARTS_MAX;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A SET with all its options has no more.
const FEW_ARGUMENTS: usize = 7;
/// A typed put and its condition are at most this much longer than in a request, besides a second copy of the key.
const TYPED_PUT_GROWTH: usize = 27;
/// The least that a put takes in a native transaction.
const NATIVE_PUT_BYTES_MIN: usize = 18;

/// The number of the first request of a batch, and its purpose.
#[derive(Clone, Copy)]
pub(crate) enum WriteNumbers {
    None,
    /// See [`PendingRequest::number`].
    Returnable(NonZeroU64),
    /// Each entry names its request.
    Logged(RequestId),
}

impl WriteNumbers {
    pub(super) fn of(pipeline: &Pipeline) -> WriteNumbers {
        match pipeline.numbered(0) {
            Some(request) => WriteNumbers::Logged(request.id()),
            None => pipeline.returnable(0).map_or(WriteNumbers::None, WriteNumbers::Returnable),
        }
    }

    fn returnable(self, at: usize) -> Option<NonZeroU64> {
        if let WriteNumbers::Returnable(first) = self { first.checked_add(at as u64) } else { None }
    }
}

/// A request that the client's thread answers from the Raft thread's outcome.
struct AwaitedRequest<'a> {
    request: &'a Request<'a>,
    number: Option<NonZeroU64>,
}

/// Consecutive requests that end with a write, prepared for the Raft thread.
pub(crate) struct WriteBatch<'a> {
    pub(crate) requests: &'a [Request<'a>],
    /// Whether the batch ends because the next write has turned out to need the executor.
    pub(super) precedes_executor: bool,
    slots: Vec<ReplySlot>,
    /// Their slot ids are relative to the batch until it is submitted.
    events: Vec<event::Request>,
    awaited: Vec<AwaitedRequest<'a>>,
    pub(crate) records: Vec<u8>,
    timed: u64,
    cost: usize,
    arrived: Instant,
}

impl<'a> WriteBatch<'a> {
    /// Builds a batch from as many requests as possible. Fails with the reason if not even the first write can be
    /// included.
    pub(crate) fn build(
        shared: &SharedState,
        level: u32,
        requests: &'a [Request<'a>],
        access: &Access,
        numbers: WriteNumbers,
    ) -> Result<WriteBatch<'a>, Stop> {
        let mut batch = WriteBatch {
            requests: &[],
            precedes_executor: false,
            slots: Vec::with_capacity(requests.len()),
            events: Vec::with_capacity(requests.len()),
            awaited: Vec::new(),
            records: Vec::new(),
            timed: 0,
            cost: 0,
            arrived: Instant::now(),
        };
        let mut blind = BlindView::new(&shared.time);
        blind.level = level;
        let mut estimate = 0;
        let mut converted_bytes = 0_usize;
        let mut key_bytes = 0;
        for (_, call) in blind_writes(requests) {
            estimate += call.args.wire().len() + 64;
            match call.command.keys {
                KeySpec::Pairs => {
                    let keys = call.args.from(1).step_by(2).take(OPERATIONS_MAX);
                    estimate += keys.map(|key| key.len() + TYPED_PUT_GROWTH).sum::<usize>().min(WRITE_BYTES_MAX);
                }
                KeySpec::Custom(visit_keys) => {
                    let puts = TXN_PARTS_MAX.min(call.args.wire().len() / NATIVE_PUT_BYTES_MIN);
                    estimate += puts * TYPED_PUT_GROWTH;
                    converted_bytes = converted_bytes.max(2 * puts * size_of::<Op<'_>>());
                    if call.args.wire().len() > step::FREE_STEP_BYTES {
                        // A transaction copies the keys that it reads.
                        visit_keys(&call.args, &mut |key| key_bytes += key.len());
                    }
                }
                _ => {}
            }
            if call.args.len() > FEW_ARGUMENTS {
                // A DEL also copies its keys, to count them.
                key_bytes += call.args.len() * ARGUMENT_OVERHEAD + 2 * call.args.wire().len().min(WRITE_BYTES_MAX);
            }
        }
        let timeout = Duration::from_millis(requests.first().map_or(0, |first| first.timeout_ms).into());
        step::cover(Claim::Request, estimate + key_bytes + converted_bytes, timeout)?;
        blind.records.reserve(estimate);
        for (at, call) in blind_writes(requests) {
            let start = blind.records.len();
            let mut stop =
                call.run(&mut Txn::with_access(&mut blind, access, shared)).err().unwrap_or(Stop::NeedsExecutor);
            if !has_room_for_value(blind.records.len() - start) {
                blind.records.truncate(start);
                blind.proposal = None;
                stop =
                    Stop::beyond_limit("a voter has too little free memory for this value; give the nodes more memory");
            }
            let Some(proposal) = blind.proposal.take() else {
                if batch.requests.is_empty() {
                    return Err(stop);
                }
                batch.precedes_executor = matches!(stop, Stop::NeedsExecutor);
                break;
            };
            if let WriteNumbers::Logged(first) = numbers {
                let id = RequestId { number: first.number + at as u64, ..first };
                // The next leader knows only whether an entry took effect, and not how many of its keys existed.
                if id.is_proxied() && proposal.looks.is_some() {
                    blind.records.truncate(start);
                    if at == 0 {
                        return Err(Stop::NeedsExecutor);
                    }
                    batch.precedes_executor = true;
                    break;
                }
                let fits = append_direct(&mut blind.records, start, id);
                if !fits {
                    blind.records.truncate(start);
                    if at == 0 {
                        return Err(Stop::beyond_limit("key and value are too long for the log; use shorter ones"));
                    }
                    break;
                }
            }
            for (before, request) in requests[..at].iter().enumerate().skip(batch.requests.len()) {
                batch.add_before_write(request, numbers.returnable(before));
            }
            batch.add_write(&requests[at], numbers.returnable(at), proposal, blind.records.len() - start);
            batch.requests = &requests[..=at];
        }
        Ok(WriteBatch { records: blind.records, timed: blind.timed, ..batch })
    }

    fn add_before_write(&mut self, request: &'a Request<'a>, number: Option<NonZeroU64>) {
        if let Some(reply) = request.done() {
            return push_done(&mut self.slots, request, reply);
        }
        let slot = self.slots.len() as u64;
        let database = request.call().map_or(0, |call| call.args.database);
        let key = database_key(database, request.subject());
        self.add_awaited(AwaitedRequest { request, number }, REQUEST_OVERHEAD + key.len());
        self.events.push(event::Request::Lookup { slot, key: key.into() });
    }

    fn add_write(
        &mut self,
        request: &'a Request<'a>,
        number: Option<NonZeroU64>,
        BlindProposal { reply, looks, guards }: BlindProposal,
        record_bytes: usize,
    ) {
        let slot = self.slots.len() as u64;
        let cost = REQUEST_OVERHEAD + record_bytes + looks.as_ref().map_or(0, |looks| looks.bytes());
        self.events.push(match looks {
            Some(looks) => event::Request::Transaction { slot, looks },
            None => event::Request::Write { slot },
        });
        let Some(reply) = reply else { return self.add_awaited(AwaitedRequest { request, number }, cost) };
        let pending = PendingRequest {
            cost: cost as u32,
            arrived: self.arrived,
            key: KeyPrefix::of(request.subject()),
            command: request.name(),
            number,
        };
        self.slots.push(ReplySlot::Write(pending, request.format, reply, guards));
        self.cost += cost;
    }

    fn add_awaited(&mut self, request: AwaitedRequest<'a>, cost: usize) {
        self.slots.push(ReplySlot::Awaited { cost: cost as u32 });
        self.awaited.push(request);
        self.cost += cost;
    }

    /// Submits the batch to the Raft thread, and returns the number of its requests.
    pub(super) fn submit(
        self,
        pipeline: &mut Pipeline,
        attached: &Attached,
        sender: &Requester<'_>,
    ) -> Result<usize, Interrupt> {
        let WriteBatch { requests, slots, mut events, awaited, mut records, timed, cost, arrived, .. } = self;
        let admission = Arc::clone(&pipeline.node.outlet.memory.in_flight);
        // Later batches could overtake one that waits for a segment of its own, so nothing else may be in flight with
        // it.
        let is_oversized = admission.is_oversized(records.len());
        if is_oversized {
            pipeline.switch_to(WritePath::None)?;
        }
        pipeline.switch_to(WritePath::Direct)?;
        if pipeline.numbered(0).is_some_and(|request| request.follows_unrecorded()) {
            return Err(Interrupt::NotLeading);
        }
        // An oversized batch is answered before a copy could be made.
        let copies = if is_oversized { 0 } else { pipeline.kept_copies() };
        let ticket = match pipeline.admit_with_copies(requests, copies, cost, true)? {
            Ok(ticket) => ticket,
            Err(fault) => return Ok(pipeline.answer(requests, fault)),
        };
        let left_ms =
            pipeline.wait_for_reserved_keys(&attached.reserved, &records, ticket.timeout_ms, requests[0].timeout_ms);
        let Some(deadline_ms) = left_ms else {
            admission.release(cost);
            return Ok(pipeline.answer(requests, Fault::overload(LATE)));
        };
        if pipeline.scope != Scope::Redirected {
            bind_term(&mut records, ticket.term);
        }
        let first = pipeline.replies.next_slot();
        for event::Request::Write { slot }
        | event::Request::Transaction { slot, .. }
        | event::Request::Lookup { slot, .. } in &mut events
        {
            *slot += first;
        }
        pipeline.push(slots);
        attached.raft.submit(ClientBatch {
            client: pipeline.reply_to(),
            requests: events,
            records,
            barrier: None,
            deadline_ms,
            timed,
            rights: Permissions::clone(&sender.access),
        });
        if is_oversized {
            pipeline.switch_to(WritePath::None)?;
        }
        if !awaited.is_empty() {
            answer_awaited(pipeline, attached, sender, &awaited, arrived)?;
        }
        Ok(requests.len())
    }
}

/// Returns the reply to a write that has taken the direct path on another node. Returns `None` if it would not take
/// that path here, which may have lower limits.
pub(crate) fn reply_by_result(
    shared: &SharedState,
    level: u32,
    call: &Call<'_>,
    result: WriteResult,
) -> Option<Reply<'static>> {
    // The command runs with all permissions, and a proxied client can name any.
    if !call.command.has(BLIND) {
        return None;
    }
    let mut blind = BlindView::new(&shared.time);
    blind.level = level;
    // Ignore the result: the proposal tells whether the command has reached its write.
    let _ = call.run(&mut Txn::new(&mut blind, &Permissions::Root, shared));
    let proposal = blind.proposal?;
    Some(proposal.guards.reply(result, proposal.reply?))
}

/// Returns the blind writes, with their positions, up to the first request that cannot share their batch.
fn blind_writes<'a>(requests: &'a [Request<'a>]) -> impl Iterator<Item = (usize, &'a Call<'a>)> {
    let batched =
        requests.iter().take_while(|request| request.has(BLIND) || request.has(POINT) || request.done().is_some());
    let calls = batched.enumerate().filter_map(|(at, request)| Some((at, request.call()?)));
    calls.filter(|(_, call)| call.command.has(BLIND))
}

/// Answers the requests whose replies contain values, from what the Raft thread has looked up for them.
fn answer_awaited(
    pipeline: &mut Pipeline,
    attached: &Attached,
    sender: &Requester<'_>,
    awaited: &[AwaitedRequest<'_>],
    arrived: Instant,
) -> Result<(), Interrupt> {
    pipeline.replies.wait(Wait::Writes)?;
    let node = Arc::clone(&pipeline.node);
    let outcomes = pipeline.replies.with(|slots| slots.take_outcomes());
    let now = Instant::now();
    let reader = ReadContext { node: &node, values: &attached.values, sender, client: None, term: 0 };
    let has_succeeded = outcomes.iter().all(|(_, outcome)| outcome.failure().is_none());
    let replies = Arc::clone(&pipeline.replies);
    let mut emitter = Emitter::new(pipeline, &attached.values);
    for (slot, outcome) in &outcomes {
        emitter.expect(*slot, outcome, now);
    }
    for (&AwaitedRequest { request, number }, (slot, outcome)) in awaited.iter().zip(outcomes) {
        let pending =
            PendingRequest { cost: 0, arrived, key: KeyPrefix::of(request.subject()), command: request.name(), number };
        if request.writes() {
            pending.record_write(now, None, outcome.failure(), replies.recorder());
        } else {
            pending.record_reads(now, 1, outcome.failure(), replies.recorder());
        }
        emitter.make_room(slot)?;
        let reply = match outcome {
            Outcome::Found(_) | Outcome::NotFound | Outcome::Transacted(_) => {
                reader.evaluate(request, Some(outcome)).expect("these commands open no collection")
            }
            failed => {
                let fault = fault(&failed, request.writes(), node.outlet.cluster.as_ref());
                if let Some(number) = number
                    && fault.lacks_leader()
                {
                    replies.with(|slots| slots.returned.add(slot, number, None));
                }
                fault.into()
            }
        };
        emitter.reply(slot, request.format, reply)?;
        emitter.complete(slot);
    }
    emitter.finish();
    if has_succeeded {
        pipeline.note_answered();
    }
    Ok(())
}
