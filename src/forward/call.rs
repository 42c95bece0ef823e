//! Single calls over the forwarding link, for a protocol whose threads serve many calls and never wait.
//!
//! A call travels as a batch, with the same lanes, credit and cancellation. Its reply is one [`ReplyEnvelope`] and the
//! bytes that it announces. The client's node collects them, and renews the credit once it has memory for all of them.
//! It passes a long reply on in chunks instead, and renews the credit as its client takes them.
//! A write is numbered if the feature level allows it, so that the log shows its fate if that reply does not come.

use crate::forward::frames::{BatchHeader, CREDIT_BYTES};
use crate::forward::inquiry::Inquiry;
use crate::forward::link::Reserved;
use crate::forward::outbound::{DEPOSED_TIMEOUT, Outbound, Recipient, leader_timeout_ms};
use crate::forward::outcomes::Fate;
use crate::forward::verdict::BatchEnd;
use crate::raft::NodeId;
use crate::runtime::deadline::Deadline;
use crate::runtime::promise::Waker;
use crate::service::budgets::memory::Reservation;
use crate::service::replies::chunks::{NextChunk, ReplyChunks};
use crate::service::replies::format::{Encoded, ReplyEnvelope, ReplySummary};
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::slots::ReplySlot;
use crate::service::users::caller::Principal;
use crate::storage::files::fields::Malformed;
use crate::storage::files::origin::RequestId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Calls are not ordered with each other, so they belong to no client.
const NO_CLIENT: u64 = u64::MAX;

/// Takes the calls that have arrived together, and leaves the list empty. It runs on a link's reader thread, and must
/// not block.
pub(crate) type ServeCalls = Box<dyn Fn(&mut Vec<InboundCall>) + Send + Sync>;

/// A call of another node's client.
pub(crate) struct InboundCall {
    pub(crate) peer: NodeId,
    /// The call may run only in this term.
    pub(crate) term: u64,
    /// The id that the call's entry must record.
    pub(crate) id: Option<RequestId>,
    /// Tells the protocol how to decode the request.
    pub(crate) context: u64,
    pub(crate) deadline: Deadline,
    pub(crate) principal: Arc<Principal>,
    pub(crate) request: Vec<u8>,
    pub(crate) path: ReturnPath,
}

/// The way back to the client's node.
pub(crate) struct ReturnPath {
    pub(super) replies: Arc<ReplyQueue>,
    pub(super) _reserved: Option<Reserved>,
}

impl ReturnPath {
    /// Whether the other node has cancelled the call, or its link has ended.
    pub(crate) fn is_closed(&self) -> bool {
        self.replies.with(|slots| slots.is_closed())
    }

    /// Sends the reply, as fast as the other node grants credit. Never blocks.
    pub(crate) fn reply(&self, summary: ReplySummary, mut bytes: Vec<u8>, rest: Option<Box<dyn ReplyChunks>>) {
        let length = bytes.len() + rest.as_ref().map_or(0, |rest| rest.remaining());
        let mut envelope = [0; ReplyEnvelope::BYTES];
        ReplyEnvelope { summary, length }.write(&mut envelope);
        bytes.reserve_exact(envelope.len());
        bytes.splice(..0, envelope);
        let large = Vec::from_iter(rest.map(|rest| (bytes.len(), rest)));
        self.replies.push([ReplySlot::Ready(Box::new(Encoded { bytes, large, ..Encoded::default() }))], |_| ());
    }
}

impl Drop for ReturnPath {
    fn drop(&mut self) {
        self.replies.finish();
    }
}

/// How a forwarded call has ended.
pub(crate) enum CallEnd {
    Replied(ReplySummary, Vec<u8>, Reservation),
    /// The reply has begun, and is too long to collect. The call now serves as the reply's [`ReplyChunks`].
    Streaming(ReplySummary),
    Unanswered(BatchEnd),
}

/// The encoded request of a call.
pub(crate) struct CallRequest<'a> {
    /// Tells the protocol how to decode the request.
    pub(crate) context: u64,
    pub(crate) bytes: &'a [u8],
    /// Whether the call must not run twice.
    pub(crate) writes: bool,
    /// A longer reply ends the call as [`CallEnd::Streaming`].
    pub(crate) collected_max: usize,
    /// The time until the client's own deadline.
    pub(crate) client_time_left: Option<Duration>,
}

/// A call in flight, at the client's node. Dropping it tells the leader to send no more of the reply.
pub(crate) struct ForwardedCall {
    id: u64,
    link: Arc<Outbound>,
    reply: Arc<CallReply>,
    /// Set for a numbered call.
    inquiry: Option<Inquiry>,
    /// When a leader of a later term was first known.
    deposed_since: Option<Instant>,
}

impl ForwardedCall {
    /// Sends a call to the leader of `term`. Its reply is charged to `memory`. Returns `None`, with nothing sent, if
    /// the link is closed.
    pub(crate) fn send(
        link: Arc<Outbound>,
        term: u64,
        CallRequest { context, bytes, writes, collected_max, client_time_left }: CallRequest<'_>,
        principal: &Principal,
        time_left: Duration,
        memory: Reservation,
        wake: &Waker,
    ) -> Option<ForwardedCall> {
        let timeout_ms = leader_timeout_ms(time_left);
        let inquiry = if writes { link.number(term, 1) } else { None };
        let header = BatchHeader {
            client: NO_CLIENT,
            term,
            timeout_ms,
            client_ms: link.takes_client_deadlines.then(|| client_time_left.map_or(u32::MAX, leader_timeout_ms)),
            context,
            is_call: true,
            first: inquiry.as_ref().map(|inquiry| inquiry.first),
            ..BatchHeader::default()
        };
        let mut head = Vec::with_capacity(128);
        header.write(&principal.identity, &mut head);
        let reply = Arc::new(CallReply::new(term, collected_max, memory, wake));
        let id = link.send(&[&head, bytes], Arc::clone(&reply) as Arc<dyn Recipient>)?;
        Some(ForwardedCall { id, link, reply, inquiry, deposed_since: None })
    }

    pub(crate) fn term(&self) -> u64 {
        self.reply.term
    }

    /// Returns how the call has ended, once. While a large reply waits for memory, only polling resumes it.
    pub(crate) fn poll_end(&self) -> Option<CallEnd> {
        let (end, credit) = self.reply.poll();
        self.link.grant(self.id, credit);
        end
    }

    pub(crate) fn is_numbered(&self) -> bool {
        self.inquiry.is_some()
    }

    /// Returns the call's fate. The caller must keep polling while the fate of a numbered call is open.
    pub(crate) fn poll_log(&self, ask_for_fence: impl FnOnce(u64)) -> Fate {
        let Some(inquiry) = &self.inquiry else { return Fate::Open };
        let fate = inquiry.with_fates(|fates| fates.next().cloned()).expect("a call has one request");
        if fate == Fate::Open && !self.link.is_open() {
            ask_for_fence(self.term());
        }
        fate
    }

    /// Returns when a part of the reply last arrived.
    pub(crate) fn progress(&self) -> Option<Instant> {
        self.reply.state.lock().progress
    }

    /// Returns when the leader last reported long work that extends the call's timeout, if that was after `time`.
    pub(crate) fn leader_progress_after(&self, time: Instant) -> Option<Instant> {
        self.link.progress_after(time).filter(|_| self.link.takes_client_deadlines && self.is_running())
    }

    /// Whether the leader may still be working on the call.
    pub(crate) fn is_running(&self) -> bool {
        let state = self.reply.state.lock();
        state.progress.is_none() && state.end.is_none()
    }

    /// Notes that a leader of a later term is known. Returns whether the old one has been silent for too long since.
    pub(crate) fn note_deposed(&mut self, now: Instant) -> bool {
        let since = *self.deposed_since.get_or_insert(now);
        now.saturating_duration_since(self.progress().unwrap_or(since).max(since)) > DEPOSED_TIMEOUT
    }

    /// Stops waiting for the reply.
    pub(crate) fn give_up(&self) -> CallEnd {
        CallEnd::Unanswered(self.link.give_up(self.id))
    }
}

impl ReplyChunks for ForwardedCall {
    fn remaining(&self) -> usize {
        self.reply.state.lock().remaining()
    }

    fn memory(&self) -> usize {
        2 * CREDIT_BYTES
    }

    /// A new chunk wakes the thread that has sent the call.
    fn poll(&mut self, _: &Waker) -> NextChunk {
        let (chunk, credit) = self.reply.take_chunk();
        self.link.grant(self.id, credit);
        chunk
    }
}

impl Drop for ForwardedCall {
    fn drop(&mut self) {
        if !self.reply.state.lock().is_complete {
            self.link.cancel(self.id);
        }
    }
}

/// Collects a reply on the link's reader thread.
struct CallReply {
    term: u64,
    collected_max: usize,
    wake: Waker,
    state: Mutex<Collected>,
}

#[derive(Default)]
struct Collected {
    envelope: Option<ReplyEnvelope>,
    /// The start of the envelope until that is complete, then the start of the reply.
    bytes: Vec<u8>,
    is_streaming: bool,
    /// How many bytes have been taken as chunks.
    passed_on: usize,
    /// `None` once the reply has been taken.
    memory: Option<Reservation>,
    /// Bytes received since the leader was last granted credit.
    consumed: usize,
    progress: Option<Instant>,
    is_complete: bool,
    end: Option<BatchEnd>,
}

impl Collected {
    fn remaining(&self) -> usize {
        self.envelope.map_or(0, |envelope| envelope.length) - self.passed_on
    }

    /// Returns the credit to grant. **There is none until the whole reply is reserved**: replies that each had a part
    /// of their memory would wait for each other.
    fn credit(&mut self) -> usize {
        let (Some(envelope), Some(memory)) = (self.envelope, &mut self.memory) else { return 0 };
        if self.is_complete || self.is_streaming || self.consumed < CREDIT_BYTES / 2 {
            return 0;
        }
        let is_reserved = memory.bytes() > 0 || memory.grow_unless_exhausted(envelope.length);
        if !is_reserved {
            return 0;
        }
        self.bytes.reserve_exact(envelope.length - self.bytes.len());
        std::mem::take(&mut self.consumed)
    }
}

impl CallReply {
    fn new(term: u64, collected_max: usize, memory: Reservation, wake: &Waker) -> CallReply {
        let state = Mutex::new(Collected { memory: Some(memory), ..Collected::default() });
        CallReply { term, collected_max, wake: Arc::clone(wake), state }
    }

    /// Returns the end if it has come, and the credit to grant.
    fn poll(&self) -> (Option<CallEnd>, usize) {
        let state = &mut *self.state.lock();
        if state.is_complete
            && let Some(envelope) = state.envelope
            && let Some(mut memory) = state.memory.take()
        {
            memory.resize(envelope.length);
            return (Some(CallEnd::Replied(envelope.summary, std::mem::take(&mut state.bytes), memory)), 0);
        }
        match state.end {
            // The client has no part of the reply yet, so an eviction is like a broken link.
            Some(BatchEnd::Evicted) => (Some(CallEnd::Unanswered(BatchEnd::Broken)), 0),
            Some(end) => (Some(CallEnd::Unanswered(end)), 0),
            None if state.is_streaming => (state.envelope.map(|envelope| CallEnd::Streaming(envelope.summary)), 0),
            None => (None, state.credit()),
        }
    }

    /// Returns the received part of a long reply, and the credit to grant.
    fn take_chunk(&self) -> (NextChunk, usize) {
        let state = &mut *self.state.lock();
        if state.bytes.is_empty() {
            return (if state.end.is_some() { NextChunk::Failed } else { NextChunk::Pending }, 0);
        }
        state.passed_on += state.bytes.len();
        (NextChunk::Ready(std::mem::take(&mut state.bytes)), std::mem::take(&mut state.consumed))
    }
}

impl Recipient for CallReply {
    fn receive(&self, mut bytes: &[u8]) -> Result<(bool, usize), Malformed> {
        let mut state = self.state.lock();
        state.consumed += bytes.len();
        state.progress = Some(Instant::now());
        if state.envelope.is_none() {
            let (head, rest) = bytes.split_at(bytes.len().min(ReplyEnvelope::BYTES - state.bytes.len()));
            state.bytes.reserve(bytes.len());
            state.bytes.extend_from_slice(head);
            let Some(envelope) = state.bytes.first_chunk().map(ReplyEnvelope::read) else { return Ok((false, 0)) };
            state.bytes.clear();
            state.envelope = Some(envelope);
            state.is_streaming = envelope.length > self.collected_max;
            bytes = rest;
        }
        let missing = state.remaining() - state.bytes.len();
        if bytes.len() > missing {
            return Err(Malformed("a reply is longer than its envelope says".to_owned()));
        }
        state.bytes.extend_from_slice(bytes);
        let is_complete = bytes.len() == missing;
        state.is_complete = is_complete;
        let credit = state.credit();
        let must_wake = is_complete || state.is_streaming;
        drop(state);
        if must_wake {
            (self.wake)();
        }
        Ok((is_complete, credit))
    }

    fn end(&self, end: BatchEnd) {
        self.state.lock().end.get_or_insert(end);
        (self.wake)();
    }

    fn term(&self) -> u64 {
        self.term
    }
}

#[cfg(test)]
mod tests;
