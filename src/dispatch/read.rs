//! The read path. Reads run on the client's thread, against the applied state, after the client's earlier writes are
//! answered.
//!
//! A reply may be sent once this node is known to have been leader after the read arrived. ReadIndex proves that, and
//! so does the commit of a write that arrived together with the read. The lookup may happen before or after the
//! confirmation. A few small reads are looked up first, so that the client's thread need not wait. All others wait for
//! the confirmation, so that no large reply is held in memory.
//!
//! A read lease gives the same proof at once, so the client's thread answers all such reads itself.
//!
//! A read of collections takes several lookups. If a collection changes between them twice, or the read is large, it
//! runs in the executor.

use crate::dispatch::emit::Emitter;
use crate::dispatch::node::{Attached, NodeContext};
use crate::dispatch::pipeline::{Interrupt, Pipeline, Requester, Scope, Ticket, WritePath};
use crate::dispatch::request::Request;
use crate::keyspace::command::flags::{LOGIN, POINT, PUBLISH, READ, STALE, WRITE};
use crate::keyspace::command::{Call, KeySpec};
use crate::keyspace::meter::DirectLimits;
use crate::keyspace::snapshot::SnapshotView;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::replica::PERMISSIONS_CHANGED;
use crate::replica::admission::AdmissionControl;
use crate::replica::event::{ClientBatch, Slot as SlotId};
use crate::replica::outcome::{Busy, Cause, Outcome};
use crate::replica::permissions::Permissions;
use crate::replica::reads::EarlyRead;
use crate::replica::time::TIME_UNKNOWN;
use crate::runtime::grants::account::NoMemory;
use crate::runtime::slow::KeyPrefix;
use crate::service::cluster::clock::machine_time;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::{DIRECT_READ_BYTES_MAX, READ_STEP_BYTES};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::slots::{
    LatencyRecorder, PendingRequest, REQUEST_OVERHEAD, ReplySlot, Unconfirmed, Wait, fault,
};
use crate::service::replies::values::Values;
use apexkv_client::user::Need;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The maximum number of reads, and bytes of their replies, that are looked up before the confirmation.
const EARLY_READS_MAX: usize = 64;
const EARLY_BYTES_MAX: usize = 32 << 10;
/// The work of an early read is lost if the read must wait after all.
const EARLY_LIMITS: DirectLimits = DirectLimits { bytes: 2 * EARLY_BYTES_MAX, time: Duration::from_millis(4) };
/// The keys of this many reads are prefetched.
pub(super) const PREFETCH_MIN: usize = 3;
/// A long pipeline is prefetched in parts of this length.
const PREFETCH_STEP: usize = 32;
/// How often a read of collections is tried on the client's thread.
const ATTEMPTS: usize = 2;

/// What a read runs against.
#[derive(Clone, Copy)]
pub(super) struct ReadContext<'a> {
    pub(super) node: &'a NodeContext,
    pub(super) values: &'a Values,
    pub(super) sender: &'a Requester<'a>,
    /// `None` for point reads that the Raft thread has looked up.
    pub(super) client: Option<&'a ReplyQueue>,
    pub(super) term: u64,
}

impl ReadContext<'_> {
    /// Runs a request against the applied state, or against what the Raft thread has `supplied`. A request other than a
    /// read gets here only to be denied. Returns `None` for a read of collections that must run in the executor.
    pub(super) fn evaluate<'r>(self, request: &'r Request<'_>, supplied: Option<Outcome>) -> Option<Reply<'r>> {
        self.evaluate_within(request, supplied, &DirectLimits::USUAL)
    }

    /// Like [`ReadContext::evaluate`], but also returns `None` as soon as the read exceeds these limits.
    fn evaluate_within<'r>(
        self,
        request: &'r Request<'_>,
        supplied: Option<Outcome>,
        limits: &'static DirectLimits,
    ) -> Option<Reply<'r>> {
        // A write with supplied results has committed, so nothing may refuse it.
        if !request.has(POINT)
            && let Err(shortage) = self.cover(request)
            && supplied.is_none()
        {
            return Some(Fault::from(shortage).into());
        }
        let permissions = &self.sender.access;
        // The Raft thread has already checked the permissions for what it supplies. PUBLISH cannot be undone, so it is
        // checked first. Other reads are checked after the lookup, because the value may have been written after the
        // client lost its permission.
        let is_checked = supplied.is_some();
        let has_side_effect = request.has(PUBLISH);
        let have_changed = || !is_checked && !permissions.hold_in(&self.values.store);
        if has_side_effect && have_changed() {
            return Some(Fault::overload(PERMISSIONS_CHANGED).into());
        }
        let answer = match request.call() {
            Some(call) if permissions.include(Need::User) || call.command.has(LOGIN) => {
                self.run(call, supplied, limits)?
            }
            _ => Err(Stop::Abort(Fault::FORBIDDEN)),
        };
        if !has_side_effect && have_changed() {
            return Some(Fault::overload(PERMISSIONS_CHANGED).into());
        }
        Some(match answer {
            // The list of a long string's pieces takes memory.
            Ok(reply) if request.has(POINT) && reply.stored_bytes() > DIRECT_READ_BYTES_MAX => {
                match self.cover(request) {
                    Ok(()) => reply,
                    Err(shortage) => Fault::from(shortage).into(),
                }
            }
            Ok(reply) => reply,
            Err(Stop::Abort(fault @ Fault { kind: FaultKind::Forbidden { .. }, .. })) => {
                self.sender.principal.denial_for(fault).into()
            }
            Err(Stop::Error(fault) | Stop::Abort(fault)) => fault.into(),
            Err(stop) => {
                Fault::failed(format!("the command has the wrong flags in this server's table: {stop:?}")).into()
            }
        })
    }

    /// Waits until the current step may run any read, and encode its reply.
    fn cover(self, request: &Request<'_>) -> Result<(), NoMemory> {
        let bytes = READ_STEP_BYTES + request.call().map_or(0, |call| call.args.working_memory());
        self.node.outlet.memory.cover_replies(bytes, self.node.shared.limits.longer_timeout())
    }

    fn run<'r>(
        self,
        call: &'r Call<'_>,
        mut supplied: Option<Outcome>,
        limits: &'static DirectLimits,
    ) -> Option<CommandResult<'r>> {
        for _ in 0..ATTEMPTS {
            let mut view = SnapshotView::new(self.values, self.term, self.node.level(), supplied.take());
            view.limits = limits;
            let mut txn = Txn::with_access(&mut view, &self.sender.access, &self.node.shared);
            txn.principal = Some(self.sender.principal);
            txn.client = self.client;
            let answer = call.run_timed(&mut txn);
            if !view.has_opened_collections() && !matches!(answer, Err(Stop::NeedsExecutor)) {
                return Some(answer);
            }
            match answer {
                Err(Stop::NeedsExecutor) => break,
                Err(Stop::KeyBusy(_)) => {}
                answer if view.is_consistent() => return Some(answer),
                _ => {}
            }
        }
        None
    }
}

/// Answers the first request and the following reads of the same kind. Returns their number, which is 0 if the first
/// must run in the executor.
pub(super) fn run(
    pipeline: &mut Pipeline,
    attached: &Attached,
    requests: &[Request<'_>],
    sender: &Requester<'_>,
) -> Result<usize, Interrupt> {
    let first = &requests[0];
    let is_alike =
        |request: &&Request<'_>| request.has(READ) && !request.has(STALE) && request.has(WRITE) == first.has(WRITE);
    let count = if is_alike(&first) { requests.iter().take_while(is_alike).count() } else { 1 };
    let reads = &requests[..count];
    let node = Arc::clone(&pipeline.node);
    let client = Arc::clone(&pipeline.replies);
    let reader = ReadContext { node: &node, values: &attached.values, sender, client: Some(&client), term: 0 };
    let pending = PendingRequest {
        cost: REQUEST_OVERHEAD as u32,
        arrived: Instant::now(),
        key: KeyPrefix::of(first.subject()),
        command: first.name(),
        number: pipeline.returnable(0),
    };
    let follows_writes = pipeline.path != WritePath::None;
    pipeline.switch_to(WritePath::None)?;
    if first.writes() {
        pipeline.wait_until_final()?;
    }
    pipeline.check_order()?;
    pipeline.note_unrecorded();
    if let Err(fault) = pipeline.wait_for_memory(first.timeout_ms)? {
        return Ok(pipeline.answer(reads, fault));
    }
    if first.has(STALE)
        && let Some(reply) = reader.evaluate(first, None)
        && !matches!(reply, Reply::Error(Fault { kind: FaultKind::Forbidden { .. } | FaultKind::Unauthenticated, .. }))
    {
        let slot = pipeline.replies.reserve_slot();
        return emit(pipeline, slot, reader, pending, [(first, reply)].into_iter());
    }
    // PUBLISH must be admitted, so that a handover waits for its messages.
    if let Some(term) = leased_term(pipeline.scope, attached)
        && !first.has(PUBLISH)
    {
        let count = answer_confirmed(pipeline, ReadContext { term, ..reader }, pending, reads)?;
        attached.raft.read_index.lease().reads.add(count as u64);
        return Ok(count);
    }
    let arrival = pipeline.arrival;
    let has_committed =
        arrival < pipeline.replies.next_slot() && pipeline.replies.with(|slots| slots.has_applied_since(arrival));
    if has_committed && !first.has(PUBLISH) && pipeline.allows(node.serving()) {
        let slot = pipeline.replies.reserve_slot();
        return emit(pipeline, slot, reader, pending, evaluate_all(reader, reads));
    }
    // An unresponsive majority costs a write and the reads after it only one timeout, even if each request has its own.
    let has_waited_in_vain = follows_writes && pipeline.since.is_none() && pipeline.has_failed();
    let waited_ms =
        if has_waited_in_vain { u32::try_from(pending.arrived.elapsed().as_millis()).unwrap_or(u32::MAX) } else { 0 };
    // A handover must not complete before the messages are sent, so PUBLISH holds in-flight memory beyond the
    // confirmation.
    let kept = if first.has(PUBLISH) { REQUEST_OVERHEAD } else { 0 };
    let ticket = match pipeline.admit(REQUEST_OVERHEAD + kept, false, first.timeout_ms.saturating_sub(waited_ms))? {
        Ok(ticket) => ticket,
        Err(fault) => return Ok(pipeline.answer(reads, fault)),
    };
    let _kept = HeldAdmission { admission: &node.outlet.memory.in_flight, bytes: kept };
    let reader = ReadContext { term: ticket.term, ..reader };
    let slot = pipeline.replies.next_slot();
    if let Some(early) = look_up_early(reader, reads) {
        pipeline.push([ReplySlot::Reads(pending, Box::new(early))]);
        confirm(pipeline, attached, slot, &ticket);
        return Ok(reads.len());
    }
    match wait_for_confirmation(pipeline, attached, &ticket)? {
        Outcome::Proceed => emit(pipeline, slot, reader, pending, evaluate_all(reader, reads)),
        outcome => {
            let fault = fault(&outcome, false, node.outlet.cluster.as_ref());
            if let Some(number) = pending.number
                && fault.lacks_leader()
            {
                pipeline.replies.with(|slots| slots.returned.add(slot, number, None));
            }
            let error = Reply::from(fault);
            let record = |count| pending.record_reads(Instant::now(), count, outcome.failure(), client.recorder());
            fill(pipeline, slot, reader, reads.iter().map(|read| (read, error.clone())), record)
        }
    }
}

/// Adds a slot, which the caller must fill, and waits for its ReadIndex round.
fn wait_for_confirmation(pipeline: &mut Pipeline, attached: &Attached, ticket: &Ticket) -> Result<Outcome, Interrupt> {
    let slot = pipeline.replies.next_slot();
    pipeline.push([ReplySlot::Awaited { cost: REQUEST_OVERHEAD as u32 }]);
    confirm(pipeline, attached, slot, ticket);
    pipeline.replies.wait(Wait::Writes)?;
    let (_, outcome) = pipeline.replies.with(|slots| slots.take_outcomes()).pop().expect("the slot is answered");
    Ok(outcome)
}

/// Waits until a newly elected leader serves. Only then is it known which keys have expired during the outage. The inner
/// error is the reply, which on a follower names the leader.
pub(super) fn wait_until_serving(
    pipeline: &mut Pipeline,
    attached: &Attached,
    timeout_ms: u32,
) -> Result<Result<(), Fault>, Interrupt> {
    pipeline.switch_to(WritePath::None)?;
    let ticket = match pipeline.admit(REQUEST_OVERHEAD, false, timeout_ms)? {
        Ok(ticket) => ticket,
        Err(fault) => return Ok(Err(fault)),
    };
    let slot = pipeline.replies.next_slot();
    let outcome = wait_for_confirmation(pipeline, attached, &ticket)?;
    let mut emitter = Emitter::new(pipeline, &attached.values);
    emitter.complete(slot);
    emitter.finish();
    let refusal = match outcome {
        Outcome::Proceed if pipeline.node.serving() > 0 => return Ok(Ok(())),
        Outcome::Proceed => Outcome::Busy(Busy::new(Cause::Leader, TIME_UNKNOWN)),
        refusal => refusal,
    };
    Ok(Err(fault(&refusal, false, pipeline.node.outlet.cluster.as_ref())))
}

/// Returns the term in which this node holds a read lease now, if requests with this scope may run in it.
fn leased_term(scope: Scope, attached: &Attached) -> Option<u64> {
    let queue = &attached.raft.read_index;
    let term = if let Scope::Forwarded(term @ 1..) = scope { term } else { queue.serving() };
    (term == queue.serving() && queue.has_lease(term, machine_time)).then_some(term)
}

/// Answers reads that are already confirmed. Small replies take one step in the reply queue, like a PING.
fn answer_confirmed(
    pipeline: &mut Pipeline,
    reader: ReadContext<'_>,
    pending: PendingRequest,
    reads: &[Request<'_>],
) -> Result<usize, Interrupt> {
    let Some(small) = look_up_early(reader, reads) else {
        let slot = pipeline.replies.reserve_slot();
        return emit(pipeline, slot, reader, pending, evaluate_all(reader, reads));
    };
    let now = Instant::now();
    pending.record_reads(now, reads.len(), None, pipeline.replies.recorder());
    pipeline.push([ReplySlot::Ready(Box::new(small.replies))]);
    pipeline.note_progress(now);
    Ok(reads.len())
}

/// Runs reads up to the first that needs the executor.
fn evaluate_all<'r>(
    reader: ReadContext<'_>,
    reads: &'r [Request<'r>],
) -> impl Iterator<Item = (&'r Request<'r>, Reply<'r>)> {
    reads.iter().enumerate().map_while(move |(at, read)| {
        if at % PREFETCH_STEP == 0 && reads.len() - at >= PREFETCH_MIN {
            reader.values.store.prefetch(reads[at..].iter().take(PREFETCH_STEP).map(Request::subject));
        }
        Some((read, reader.evaluate(read, None)?))
    })
}

/// Releases bytes of the in-flight share when it is dropped.
struct HeldAdmission<'a> {
    admission: &'a AdmissionControl,
    bytes: usize,
}

impl Drop for HeldAdmission<'_> {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.admission.release(self.bytes);
        }
    }
}

/// Runs a few small reads of named keys before their confirmation. Returns `None` if the reads must be confirmed first.
fn look_up_early(reader: ReadContext<'_>, reads: &[Request<'_>]) -> Option<Unconfirmed> {
    let names_keys = |read: &Request<'_>| read.call().is_some_and(|call| !matches!(call.command.keys, KeySpec::None));
    // Without a term, this node's state may lack writes that were acknowledged.
    if reader.term == 0 || reads.len() > EARLY_READS_MAX || !reads.iter().all(names_keys) {
        return None;
    }
    if reads.len() >= PREFETCH_MIN {
        reader.values.store.prefetch(reads.iter().map(Request::subject));
    }
    let mut early = Unconfirmed::default();
    for read in reads {
        let reply = reader.evaluate_within(read, None, &EARLY_LIMITS)?;
        let bytes = reply.stored_bytes();
        if early.replies.bytes.len() + bytes > EARLY_BYTES_MAX {
            return None;
        }
        // The first reply stands for the size of all.
        let estimate = bytes + 32;
        let expected = if early.formats.is_empty() { reads.len().min(EARLY_BYTES_MAX / estimate) } else { 1 };
        early.replies.bytes.reserve(expected * estimate);
        let streamed = early.replies.push_stored(read.format, &reply, reader.values);
        if streamed.is_some() || early.replies.bytes.len() > 2 * EARLY_BYTES_MAX {
            return None;
        }
        early.formats.push(read.format);
    }
    Some(early)
}

/// Asks the Raft thread to answer a slot once ReadIndex has confirmed this node as leader.
pub(super) fn confirm(
    pipeline: &Pipeline,
    attached: &Attached,
    slot: SlotId,
    &Ticket { term, timeout_ms: deadline_ms }: &Ticket,
) {
    let client = pipeline.reply_to();
    if term > 0 {
        return attached.raft.confirm(EarlyRead { client, slot, term, deadline_ms });
    }
    // The barrier also waits until a new leader has applied the entries of earlier terms. On a follower it names the
    // leader.
    let empty = ClientBatch::writes(client, [], Vec::new(), deadline_ms, Permissions::default());
    attached.raft.submit(ClientBatch { barrier: Some(slot), ..empty });
}

fn emit<'r>(
    pipeline: &mut Pipeline,
    slot: SlotId,
    reader: ReadContext<'_>,
    pending: PendingRequest,
    replies: impl Iterator<Item = (&'r Request<'r>, Reply<'r>)>,
) -> Result<usize, Interrupt> {
    let now = Instant::now();
    let anonymous = LatencyRecorder { metrics: &reader.node.outlet.metrics, client: None };
    let recorder = reader.client.map_or(anonymous, ReplyQueue::recorder);
    let count = fill(pipeline, slot, reader, replies, |count| pending.record_reads(now, count, None, recorder))?;
    if count > 0 {
        pipeline.note_answered();
    }
    Ok(count)
}

/// Encodes replies into a slot. `record` gets their number before the client can have them all.
fn fill<'r>(
    pipeline: &mut Pipeline,
    slot: SlotId,
    reader: ReadContext<'_>,
    mut replies: impl Iterator<Item = (&'r Request<'r>, Reply<'r>)>,
    record: impl FnOnce(usize),
) -> Result<usize, Interrupt> {
    let mut emitter = Emitter::new(pipeline, reader.values);
    let mut count = 0;
    while let Some((request, reply)) = replies.next() {
        emitter.reply(slot, request.format, reply)?;
        count += 1;
        let may_have_more = replies.size_hint().1 != Some(0);
        if may_have_more {
            emitter.make_room(slot)?;
        }
    }
    if count > 0 {
        record(count);
    }
    emitter.complete(slot);
    emitter.finish();
    Ok(count)
}
