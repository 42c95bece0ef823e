//! The replies of one client in request order: pending ones, ready ones that wait for an earlier request, and unsent
//! bytes. This is plain data; `reply_queue.rs` adds the lock and the sink.

use crate::replica::event::Slot as SlotId;
use crate::replica::outcome::{Busy, Outcome};
use crate::runtime::memory::allowance::must_free_replies;
use crate::runtime::metrics::Metrics;
use crate::runtime::promise::{Promise, Waker};
use crate::runtime::slow::{self, KeyPrefix, SlowClient, SlowRequestKind};
use crate::service::cluster::node_view::NodeView;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::PIPELINE_REPLIES_BYTES_MAX;
use crate::service::replies::chunks::{NextChunk, Streamer};
use crate::service::replies::format::{Encoded, ReplyEnvelope, ReplyFormat, ReplySummary, StatusSet};
use crate::service::replies::reply::{Guards, Reply, WriteReply, WriteResult};
use crate::service::replies::returned::ReturnedRequests;
use crate::service::replies::unsent_messages::{HELD, SharedMessage, UnsentMessages};
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Instant;

/// A larger buffer is freed once it has been sent.
const KEEP_BYTES: usize = 256 << 10;
/// The buffer is compacted once it starts with more sent bytes.
const COMPACT_BYTES: usize = 64 << 10;

/// The memory charged for a pending request in addition to its bytes. With it, the limits on bytes also bound the
/// number of requests.
pub(crate) const REQUEST_OVERHEAD: usize = 128;

/// A request that another thread answers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingRequest {
    /// The bytes charged to the in-flight share until the request is answered.
    pub(crate) cost: u32,
    pub(crate) arrived: Instant,
    /// For the log of slow requests.
    pub(crate) key: KeyPrefix,
    /// The command's name for the log of slow requests, or empty.
    pub(crate) command: &'static str,
    /// Its number on its connection, if it is resent when this node has lost its leadership; see `returned.rs`.
    pub(crate) number: Option<NonZeroU64>,
}

/// Where the latency of a request is recorded, and whom the log of slow requests names.
#[derive(Clone, Copy)]
pub(crate) struct LatencyRecorder<'a> {
    pub(crate) metrics: &'a Metrics,
    pub(crate) client: Option<&'a dyn SlowClient>,
}

/// The entry with which a command has taken effect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WrittenEntry {
    pub(crate) index: u64,
    /// Whether it also has commands of other clients.
    pub(crate) is_shared: bool,
}

/// Replies to reads. They are held back until ReadIndex has confirmed leadership.
#[derive(Debug, Default)]
pub(crate) struct Unconfirmed {
    pub(crate) replies: Encoded,
    /// One per read, to encode an error instead if the confirmation fails.
    pub(crate) formats: SmallVec<ReplyFormat, 2>,
}

/// The position of one request, or of several consecutive ones, in the reply order.
#[derive(Debug)]
pub(crate) enum ReplySlot {
    /// A write that the Raft thread answers.
    Write(PendingRequest, ReplyFormat, WriteReply, Guards),
    /// A command that the executor answers.
    Executed(PendingRequest, ReplyFormat),
    /// Reads that wait for the Raft thread's confirmation.
    Reads(PendingRequest, Box<Unconfirmed>),
    /// The Raft thread's outcome is passed to the request's thread, which then fills the slot.
    Awaited {
        cost: u32,
    },
    /// A read whose thread polls for the confirmation, and sends the reply by other means.
    Polled(PendingRequest, Arc<Promise<Result<(), Fault>>>),
    /// Waits for [`ReplySlots::fill`].
    Reserved,
    Ready(Box<Encoded>),
}

/// A condition for which the request's thread can wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The Raft thread and the executor have answered all slots except `Reads`.
    Writes,
    /// All slots before this one have their replies.
    Front(SlotId),
    /// Unsent bytes, open slots and their cost are all below these limits.
    Capacity { unsent: usize, slots: usize, cost: usize },
    /// Fewer than this many bytes are ready to send. Replies after an open slot do not count, because they cannot be
    /// sent yet.
    UnsentBelow(usize),
    /// All requests are answered, and the sink has accepted all replies.
    Drained,
}

/// The output side of one client.
#[derive(Debug, Default)]
pub(crate) struct ReplySlots {
    /// The id of the first open slot, or of the next slot if none is open.
    first: SlotId,
    open: VecDeque<ReplySlot>,
    /// Replies in order. The sink has accepted the bytes before `sent`.
    buffer: Encoded,
    sent: usize,
    /// The part of a large reply that is due at `sent`, and how much of it the sink has accepted.
    chunk: Vec<u8>,
    chunk_sent: usize,
    /// Bytes of replies that wait for an earlier slot.
    held: usize,
    pub(crate) messages: UnsentMessages,
    /// Whether messages wait for [`ReplySlots::release_held_messages`], so that a checkpoint can name the last one.
    pub(crate) holds_messages: bool,
    /// The number of open slots that [`Wait::Writes`] waits for.
    writes: usize,
    cost: usize,
    outcomes: Vec<(SlotId, Outcome)>,
    /// The last write whose entry was applied.
    last_applied: Option<SlotId>,
    /// Whether the client sends a whole pipeline before it reads. More replies are then buffered for it.
    pub(crate) sends_first: bool,
    pub(crate) returned: ReturnedRequests,
    /// While it is set, it collects the indexes of the entries that hold only writes of this client.
    pub(crate) own_entries: Option<Vec<u64>>,
    /// The last slot that was filled in parts.
    partly_filled: Option<SlotId>,
    closed: bool,
}

impl ReplySlots {
    pub(crate) fn push(&mut self, slots: impl IntoIterator<Item = ReplySlot>) {
        for slot in slots {
            match &slot {
                ReplySlot::Write(PendingRequest { cost, .. }, ..)
                | ReplySlot::Executed(PendingRequest { cost, .. }, _)
                | ReplySlot::Awaited { cost } => {
                    self.writes += 1;
                    self.cost += *cost as usize;
                }
                ReplySlot::Reads(pending, reads) => {
                    self.held += reads.replies.memory();
                    self.cost += pending.cost as usize;
                }
                ReplySlot::Polled(pending, _) => self.cost += pending.cost as usize,
                ReplySlot::Ready(replies) => self.held += replies.memory(),
                ReplySlot::Reserved => {}
            }
            self.open.push_back(slot);
        }
    }

    /// Takes a slot out, and leaves `Reserved` in its place.
    fn take(&mut self, id: SlotId) -> ReplySlot {
        let slot = id.checked_sub(self.first).and_then(|at| self.open.get_mut(at as usize));
        let Some(slot) = slot else { panic!("slot {id} is answered and is not open") };
        std::mem::replace(slot, ReplySlot::Reserved)
    }

    /// Handles an outcome from the Raft thread. Returns the cost of the request, for the caller to release.
    pub(crate) fn apply_outcome(
        &mut self,
        id: SlotId,
        outcome: Outcome,
        now: Instant,
        cluster: &dyn NodeView,
        recorder: LatencyRecorder<'_>,
    ) -> usize {
        let cost = match self.take(id) {
            ReplySlot::Write(pending, format, reply, guards) => {
                self.writes -= 1;
                let decided = write_result(&outcome);
                if decided.is_some() {
                    self.last_applied = self.last_applied.max(Some(id));
                }
                let version =
                    if let Some(WriteResult::Written { version, .. }) = decided { Some(version) } else { None };
                pending.record_write(now, version, outcome.failure(), recorder);
                let reply = match decided {
                    Some(result) => guards.reply(result, reply),
                    None => fault(&outcome, true, cluster).into(),
                };
                self.note_end(id, &pending, &reply, decided.is_some());
                self.reply(id, format, version, |out| out.push(format, &reply));
                pending.cost
            }
            ReplySlot::Reads(pending, reads) => {
                let Unconfirmed { mut replies, formats } = *reads;
                self.held -= replies.memory();
                pending.record_reads(now, formats.len(), outcome.failure(), recorder);
                if !matches!(outcome, Outcome::Proceed) {
                    let fault = fault(&outcome, false, cluster);
                    let unconfirmed = std::mem::take(&mut replies);
                    if let Some(number) = pending.number
                        && fault.lacks_leader()
                    {
                        self.returned.add(id, number, Some(unconfirmed));
                    }
                    let error = fault.into();
                    for format in &formats {
                        replies.push(*format, &error);
                    }
                }
                self.fill(id, replies);
                pending.cost
            }
            ReplySlot::Awaited { cost } => {
                self.writes -= 1;
                if let Outcome::Transacted(_) = outcome {
                    self.last_applied = self.last_applied.max(Some(id));
                }
                self.outcomes.push((id, outcome));
                cost
            }
            ReplySlot::Polled(pending, promise) => {
                pending.record_reads(now, 1, outcome.failure(), recorder);
                self.fill(id, Encoded::default());
                let confirmed =
                    if matches!(outcome, Outcome::Proceed) { Ok(()) } else { Err(fault(&outcome, false, cluster)) };
                promise.fulfil(confirmed);
                pending.cost
            }
            slot => panic!("slot {id} is answered with {outcome:?} and expects no outcome: {slot:?}"),
        };
        let cost = cost as usize;
        self.cost -= cost;
        cost
    }

    /// Handles a reply from the executor. Returns the cost of the request, for the caller to release.
    pub(crate) fn executed(
        &mut self,
        id: SlotId,
        reply: &Reply<'_>,
        entry: Option<WrittenEntry>,
        now: Instant,
        recorder: LatencyRecorder<'_>,
        streamer: &Streamer,
    ) -> usize {
        let ReplySlot::Executed(pending, format) = self.take(id) else {
            panic!("slot {id} does not wait for the executor")
        };
        let failure = match reply {
            Reply::Error(Fault { kind: FaultKind::NotLeader, .. }) => Some("this node does not lead"),
            Reply::Error(Fault { kind: FaultKind::Busy(_), .. }) => Some("this node was busy"),
            Reply::Error(Fault { kind: FaultKind::Unknown, .. }) => Some("the outcome is unknown"),
            _ => None,
        };
        let version = entry.map(|entry| entry.index);
        pending.record_write(now, version, failure, recorder);
        self.note_end(id, &pending, reply, version.is_some());
        let own_entry = entry.filter(|entry| !entry.is_shared).map(|entry| entry.index);
        self.reply(id, format, own_entry, |out| out.push_pinned(format, reply, streamer));
        self.writes -= 1;
        self.cost -= pending.cost as usize;
        pending.cost as usize
    }

    /// Notes whether a write that may be resent was returned, or may have had an effect.
    fn note_end(&mut self, id: SlotId, pending: &PendingRequest, reply: &Reply<'_>, is_applied: bool) {
        let Some(number) = pending.number else { return };
        match reply {
            Reply::Error(fault) if fault.lacks_leader() => self.returned.add(id, number, None),
            Reply::Error(Fault { kind: FaultKind::Busy(_), .. }) => {}
            // A script may have written before its error.
            _ => self.returned.note_effect(id, is_applied),
        }
    }

    fn reply(&mut self, id: SlotId, format: ReplyFormat, own_entry: Option<u64>, push: impl FnOnce(&mut Encoded)) {
        if let Some(entries) = &mut self.own_entries {
            entries.extend(own_entry);
        }
        let encode = |out: &mut Encoded| {
            let start = out.bytes.len();
            push(out);
            if format.enveloped
                && let Some(index) = own_entry
            {
                ReplyEnvelope::name_own_entry(&mut out.bytes[start..], index);
            }
        };
        if id == self.first && !self.closed && !self.returned.withholds(id) {
            encode(&mut self.buffer);
            self.pop();
            return;
        }
        let mut encoded = Encoded::default();
        encode(&mut encoded);
        self.fill(id, encoded);
    }

    /// Completes a reserved slot.
    pub(crate) fn fill(&mut self, id: SlotId, replies: Encoded) {
        let slot = self.take(id);
        assert!(matches!(slot, ReplySlot::Reserved), "slot {id} is filled and was not reserved");
        if id == self.first {
            self.append(replies);
            self.pop();
            return;
        }
        self.held += replies.memory();
        self.open[(id - self.first) as usize] = ReplySlot::Ready(Box::new(replies));
    }

    /// Appends part of the replies of the first slot, which stays reserved.
    pub(crate) fn fill_part(&mut self, id: SlotId, part: Encoded) {
        assert!(
            id == self.first && matches!(self.open.front(), Some(ReplySlot::Reserved)),
            "slot {id} is filled in part at {}",
            self.first
        );
        self.partly_filled = Some(id);
        self.append(part);
    }

    fn append(&mut self, replies: Encoded) {
        if self.closed {
            return;
        }
        if self.returned.withholds(self.first) {
            self.returned.withhold(self.first, replies);
        } else {
            self.buffer.append(replies);
        }
    }

    /// Removes the first slot, which is complete.
    fn pop(&mut self) {
        self.open.pop_front();
        self.first += 1;
        self.advance();
    }

    /// Makes all replies and messages before the first unanswered slot sendable.
    pub(crate) fn advance(&mut self) {
        loop {
            if self.is_streaming() {
                self.messages.release_into(self.first, &mut self.buffer.bytes);
            } else if self.messages.has_due(self.first) {
                let mut earlier = std::mem::take(&mut self.buffer.bytes);
                earlier.drain(..self.sent);
                self.sent = 0;
                self.messages.release(self.first, earlier);
            }
            let Some(ReplySlot::Ready(replies)) = self.open.pop_front_if(|slot| matches!(slot, ReplySlot::Ready(_)))
            else {
                break;
            };
            self.held -= replies.memory();
            self.append(*replies);
            self.first += 1;
        }
        self.returned.release(&mut self.buffer);
    }

    /// Queues a message after the replies to all requests so far.
    pub(in crate::service) fn push_message(&mut self, message: Arc<SharedMessage>) {
        if !self.closed {
            let slot = if self.holds_messages { HELD } else { self.first + self.open.len() as u64 };
            self.messages.push(slot, message);
        }
    }

    /// Queues the held messages after the replies to all requests so far.
    pub(crate) fn release_held_messages(&mut self) {
        self.messages.place_held(self.first + self.open.len() as u64);
    }

    /// Queues a message before all replies that have not begun.
    pub(in crate::service) fn push_urgent_message(&mut self, message: Arc<SharedMessage>) {
        if !self.closed {
            let has_begun = self.partly_filled == Some(self.first);
            self.messages.push(self.first + u64::from(has_begun), message);
        }
    }

    /// Completes a reserved slot with a message.
    pub(in crate::service) fn fill_with_message(&mut self, id: SlotId, message: Arc<SharedMessage>) {
        if !self.closed {
            self.messages.push(id, message);
        }
        self.fill(id, Encoded::default());
    }

    /// Returns the bytes that the sink gets after the sendable messages, and adds their replies to the metrics.
    pub(crate) fn sendable(&mut self, metrics: &Metrics) -> &[u8] {
        self.buffer.counts.report(metrics);
        self.next_bytes()
    }

    fn next_bytes(&self) -> &[u8] {
        if !self.chunk.is_empty() {
            return &self.chunk[self.chunk_sent..];
        }
        let end = self.buffer.large.first().map_or(self.buffer.bytes.len(), |(at, _)| *at);
        &self.buffer.bytes[self.sent..end]
    }

    /// Whether a large reply is among those in order.
    pub(super) fn is_streaming(&self) -> bool {
        !self.chunk.is_empty() || !self.buffer.large.is_empty()
    }

    pub(super) fn is_read_too_slowly(&self) -> bool {
        self.buffer.large.first().is_some_and(|(_, chunks)| chunks.is_evicted())
    }

    /// Asks a large reply for its next chunk, if all before that is sent. Returns false if the reply has failed.
    #[must_use]
    pub(super) fn poll_chunk(&mut self, wake: &Waker) -> bool {
        let is_due = self.next_bytes().is_empty();
        let Some((_, chunks)) = self.buffer.large.first_mut().filter(|_| is_due) else { return true };
        match chunks.poll(wake) {
            NextChunk::Ready(chunk) => self.chunk = chunk,
            NextChunk::Pending => {}
            NextChunk::Failed => return false,
        }
        if chunks.remaining() == 0 {
            self.buffer.large.remove(0);
        }
        true
    }

    /// Records that the sink has accepted `count` bytes.
    pub(crate) fn mark_sent(&mut self, count: usize) {
        if self.chunk.is_empty() {
            self.sent += count;
        } else if self.chunk_sent + count < self.chunk.len() {
            self.chunk_sent += count;
        } else {
            self.chunk = Vec::new();
            self.chunk_sent = 0;
        }
        let is_streaming = self.is_streaming();
        let bytes = &mut self.buffer.bytes;
        if self.sent == bytes.len() && !is_streaming {
            self.sent = 0;
            self.sends_first = false;
            bytes.clear();
            if must_free_replies(bytes.capacity(), KEEP_BYTES) {
                *bytes = Vec::new();
            }
            if self.open.is_empty() && must_free_replies(self.open.capacity() * size_of::<ReplySlot>(), usize::MAX) {
                self.open = VecDeque::new();
            }
        } else if must_free_replies(self.sent, COMPACT_BYTES) && self.sent * 2 > bytes.len() {
            bytes.drain(..self.sent);
            if must_free_replies(bytes.capacity() - bytes.len(), usize::MAX) {
                bytes.shrink_to_fit();
            }
            for (at, _) in &mut self.buffer.large {
                *at -= self.sent;
            }
            self.sent = 0;
        }
    }

    pub(crate) fn has_sendable(&self) -> bool {
        !self.next_bytes().is_empty() || self.messages.has_sendable()
    }

    fn sendable_reply_bytes(&self) -> usize {
        self.messages.reply_bytes() + self.chunk.len() + self.buffer.memory() - self.sent
    }

    /// Returns the bytes of replies that the sink has not accepted, including those after an open slot. A large
    /// reply counts with its memory.
    pub(crate) fn unsent(&self) -> usize {
        self.sendable_reply_bytes() + self.held
    }

    /// Returns the id of the first open slot. It increases as requests are answered.
    pub(crate) fn front(&self) -> SlotId {
        self.first
    }

    /// Returns the cost of the requests in flight.
    pub(crate) fn cost(&self) -> usize {
        self.cost
    }

    #[cfg(test)]
    pub(crate) fn is_answered(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the summary of the last reply before the first open slot.
    pub(crate) fn last(&self) -> ReplySummary {
        self.buffer.last
    }

    /// Returns the statuses of the replies in order since [`ReplySlots::forget_statuses`].
    pub(crate) fn statuses(&self) -> StatusSet {
        self.buffer.statuses
    }

    pub(crate) fn forget_statuses(&mut self) {
        self.buffer.statuses = StatusSet::default();
        self.buffer.last = ReplySummary::default();
    }

    /// Whether the entry of a write from slot `id` on was applied.
    pub(crate) fn has_applied_since(&self, id: SlotId) -> bool {
        self.last_applied >= Some(id)
    }

    /// Takes the outcomes of the `Awaited` slots, in slot order.
    pub(crate) fn take_outcomes(&mut self) -> Vec<(SlotId, Outcome)> {
        let mut outcomes = std::mem::take(&mut self.outcomes);
        outcomes.sort_unstable_by_key(|(id, _)| *id);
        outcomes
    }

    /// Discards all current and future output. Open slots stay, because they will still be answered.
    pub(crate) fn close(&mut self) {
        self.closed = true;
        self.buffer.large.clear();
        self.chunk = Vec::new();
        self.messages = UnsentMessages::default();
        self.buffer.bytes = Vec::new();
        self.sent = 0;
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }

    /// Frees the memory of an idle client.
    pub(crate) fn shrink(&mut self) {
        if self.satisfies(Wait::Drained) {
            self.buffer.bytes = Vec::new();
            self.open = VecDeque::new();
        }
    }

    pub(crate) fn satisfies(&self, wait: Wait) -> bool {
        let allowed = |unsent: usize| if self.sends_first { unsent.max(PIPELINE_REPLIES_BYTES_MAX) } else { unsent };
        match wait {
            Wait::Writes => self.writes == 0,
            Wait::Front(id) => self.first >= id,
            Wait::Capacity { unsent, slots, cost } => {
                self.unsent() < allowed(unsent) && self.open.len() < slots && self.cost < cost
            }
            Wait::UnsentBelow(unsent) => self.sendable_reply_bytes() < allowed(unsent),
            Wait::Drained => self.open.is_empty() && !self.has_sendable() && !self.is_streaming(),
        }
    }
}

impl PendingRequest {
    pub(crate) fn record_write(
        &self,
        now: Instant,
        version: Option<u64>,
        failure: Option<&'static str>,
        recorder: LatencyRecorder<'_>,
    ) {
        let took = now.saturating_duration_since(self.arrived);
        if failure.is_none() {
            recorder.metrics.write_duration.observe(took);
        }
        let kind = SlowRequestKind::Write { bytes: (self.cost as usize).saturating_sub(REQUEST_OVERHEAD) };
        slow::answered_to(recorder.client, self.command, took, || slow::SlowRequest {
            kind,
            key: self.key,
            arrived: self.arrived,
            failure,
            version,
        });
    }

    /// Records the latency of `count` reads that were answered together.
    pub(crate) fn record_reads(
        &self,
        now: Instant,
        count: usize,
        failure: Option<&'static str>,
        recorder: LatencyRecorder<'_>,
    ) {
        let took = now.saturating_duration_since(self.arrived);
        if failure.is_none() {
            recorder.metrics.read_duration.observe_many(took, count as u64);
        }
        let kind = SlowRequestKind::Reads { count };
        slow::answered_to(recorder.client, self.command, took, || slow::SlowRequest {
            kind,
            key: self.key,
            arrived: self.arrived,
            failure,
            version: None,
        });
    }
}

/// Returns the result of applying a write, or `None` if it was not applied.
fn write_result(outcome: &Outcome) -> Option<WriteResult> {
    match *outcome {
        Outcome::Written { version } => Some(WriteResult::Written { version, existed: 0 }),
        Outcome::Refused { operation, current } => Some(WriteResult::Refused { operation, current }),
        Outcome::Transacted(ref done) => Some(match done.result {
            Ok(version) => WriteResult::Written { version, existed: done.found.iter().flatten().count() },
            Err((operation, current)) => WriteResult::Refused { operation, current },
        }),
        _ => None,
    }
}

/// Returns the error for a request that the Raft thread did not carry out. The outcome can be unknown only if the
/// request `writes`.
pub(crate) fn fault(outcome: &Outcome, writes: bool, cluster: &dyn NodeView) -> Fault {
    match outcome {
        Outcome::NotLeader { leader } => {
            let address = leader.and_then(|leader| cluster.client_address(leader));
            Fault::new(FaultKind::NotLeader, address.unwrap_or_default())
        }
        Outcome::Unknown(text) if writes => Fault::new(FaultKind::Unknown, *text),
        Outcome::Unknown(text) => Fault::overload(*text),
        Outcome::Busy(busy) if *busy == Busy::read_only() => Fault::new(FaultKind::ReadOnly, busy.to_string()),
        Outcome::Busy(busy) => Fault::new(FaultKind::Busy(busy.cause), busy.to_string()),
        other => panic!("{other:?} is not a valid outcome for this request"),
    }
}
