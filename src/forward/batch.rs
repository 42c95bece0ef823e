//! A client's batch while it is forwarded to the leader. The link's reader thread passes the replies directly to the client, so the
//! client's thread need not wake up. The client's thread deals with the requests that get no reply.

use crate::dispatch::pipeline::Pipeline;
use crate::dispatch::request::Request;
use crate::forward::frames::{BatchHeader, CHUNK_BYTES, CREDIT_BYTES};
use crate::forward::outbound::{BatchEnd, Outbound, Recipient};
use crate::replica::event::Slot as SlotId;
use crate::service::fault::{Fault, FaultKind};
use crate::service::format::{Encoded, ReplyEnvelope};
use crate::service::reply::Reply;
use crate::service::reply_queue::{Closed, ReplyQueue};
use crate::service::slots::Wait;
use crate::service::users::caller::Principal;
use crate::storage::files::fields::Malformed;
use apexkv_client::protocol::Status;
use parking_lot::Mutex;
use std::sync::Arc;
use std::thread::Thread;
use std::time::{Duration, Instant};

/// A batch ends when its requests have this many bytes.
const BATCH_BYTES: usize = 256 << 10;
/// The leader's timeout is this much shorter than the local one, so that this node rarely has to report an unknown outcome.
const MARGIN: Duration = Duration::from_millis(100);
/// How long the old leader may stay silent once another node leads.
pub(super) const DEPOSED_TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// This much of a write's reply is buffered before the client gets its first byte. If the reply breaks off after that, the connection must
/// be closed, and many libraries then resend the write.
const COLLECTED_BYTES: usize = 4 << 20;

/// Appends a request in the form that the leader decodes. The flag says whether to include the source of its scripts.
pub(crate) type EncodeRequest<'a> = &'a dyn Fn(&Request<'_>, bool, &mut Vec<u8>);

/// Returns the timeout at the leader for requests that have this much time left here.
pub(super) fn leader_timeout_ms(left: Duration) -> u32 {
    (left.saturating_sub(MARGIN).max(left / 2).as_millis() as u32).max(1)
}

/// What a client's next batch needs to know about its earlier ones.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchHistory {
    /// Requests of the last batch were returned unexecuted, perhaps because the leader lacks a script.
    is_resend: bool,
    /// This node has given up on a batch, and no later one has run.
    has_gap: bool,
    /// The last batch ended as [`BatchEnd::Congested`].
    pub(crate) is_congested: bool,
    /// The moving average of its batches' latency.
    pub(crate) latency: Duration,
}

/// A batch in flight.
pub(crate) struct ForwardedBatch {
    id: u64,
    link: Arc<Outbound>,
    replies: Arc<BatchReplies>,
    timeout_ms: u32,
    sent: Instant,
    /// The size of its payload.
    pub(crate) bytes: usize,
}

impl ForwardedBatch {
    /// Sends as many of `requests` as fit, at least one. The client must have nothing else in flight. Returns `None` if the link is closed.
    pub(crate) fn send(
        (link, term): (Arc<Outbound>, u64),
        pipeline: &mut Pipeline,
        (requests, principal): (&[Request<'_>], &Principal),
        history: BatchHistory,
        encode: EncodeRequest<'_>,
    ) -> Option<ForwardedBatch> {
        let (context, timeout_ms, left) = (requests[0].format.tag, requests[0].timeout_ms, pipeline.time_left(requests[0].timeout_ms));
        let header = BatchHeader {
            client: pipeline.replies.id(),
            term,
            timeout_ms: leader_timeout_ms(left),
            context,
            has_scripts: history.is_resend,
            follows_gap: history.has_gap,
            is_call: false,
        };
        let (mut payload, mut taken) = (Vec::with_capacity(128 + requests[0].memory()), Vec::new());
        header.write(&principal.identity, &mut payload);
        for request in requests {
            if request.done().is_none() {
                if payload.len() >= BATCH_BYTES || (request.format.tag, request.timeout_ms) != (context, timeout_ms) {
                    break;
                }
                encode(request, header.has_scripts, &mut payload);
            }
            taken.push(request.to_static());
        }
        let (queue, unsent_bytes) = (Arc::clone(&pipeline.replies), pipeline.node.shared.limits.unsent_bytes);
        let replies =
            Arc::new(BatchReplies { requests: taken, slot: queue.reserve_slot(), queue, unsent_bytes, term, state: Mutex::default() });
        pipeline.note_output();
        let Some(id) = link.send(&[&payload], Arc::clone(&replies) as Arc<dyn Recipient>) else {
            replies.queue.with(|slots| slots.fill(replies.slot, Encoded::default()));
            return None;
        };
        Some(ForwardedBatch { id, link, replies, timeout_ms, sent: Instant::now(), bytes: payload.len() })
    }

    /// Whether all its requests have their replies.
    pub(crate) fn is_complete(&self) -> bool {
        self.replies.state.lock().is_complete
    }

    /// Returns the number of its requests.
    pub(crate) fn len(&self) -> usize {
        self.replies.requests.len()
    }

    /// Waits until the batch has ended. Returns the requests that had no effect and got no reply, for the next attempt. `is_deposed` tells
    /// whether a leader of a later term is known.
    pub(crate) fn finish(
        self,
        pipeline: &mut Pipeline,
        history: &mut BatchHistory,
        is_deposed: impl Fn(u64) -> bool,
    ) -> Result<Vec<Request<'static>>, Closed> {
        let (replies, mut deposed_since) = (&self.replies, None);
        let mut state = loop {
            let mut state = replies.state.lock();
            state.progress.into_iter().for_each(|progress| pipeline.note_progress(progress));
            if state.is_complete || state.end.is_some() {
                break state;
            }
            if state.consumed >= CREDIT_BYTES / 2 {
                drop(state);
                pipeline.wait_for_client()?;
                self.link.grant(self.id, std::mem::take(&mut replies.state.lock().consumed));
                // The leader was silent only because it had no credit.
                deposed_since = None;
                continue;
            }
            // On the first attempt, the transfer time of a large request does not count against its timeout.
            if self.bytes > CHUNK_BYTES && !history.is_resend && self.link.outbox.backlog(self.id) > 0 {
                pipeline.note_progress(Instant::now());
            }
            let deposed_since = if is_deposed(replies.term) { Some(*deposed_since.get_or_insert_with(Instant::now)) } else { None };
            let is_abandoned = deposed_since.is_some_and(|since| state.progress.unwrap_or(since).max(since).elapsed() > DEPOSED_TIMEOUT);
            let left = pipeline.time_left(self.timeout_ms);
            if left.is_zero() || is_abandoned && !state.is_streaming {
                state.end = Some(if self.link.outbox.withdraw(self.id) { BatchEnd::Congested } else { BatchEnd::Broken });
                break state;
            }
            state.waiter = Some(std::thread::current());
            drop(state);
            std::thread::park_timeout(left.min(POLL_INTERVAL));
        };
        if !state.is_complete {
            replies.give_up(&mut state)?;
        }
        let rest = replies.requests[state.answered..].to_vec();
        if let Some(answered) = state.progress {
            history.latency = (7 * history.latency + answered.saturating_duration_since(self.sent)) / 8;
        }
        history.has_gap = state.end == Some(BatchEnd::Broken) || history.has_gap && state.progress.is_none();
        (history.is_resend, history.is_congested) = (!rest.is_empty(), state.end == Some(BatchEnd::Congested));
        Ok(rest)
    }
}

impl Drop for ForwardedBatch {
    fn drop(&mut self) {
        if !self.is_complete() {
            self.link.cancel(self.id);
        }
    }
}

/// The requests of a batch, and the slot that gets their replies.
struct BatchReplies {
    requests: Vec<Request<'static>>,
    queue: Arc<ReplyQueue>,
    slot: SlotId,
    unsent_bytes: usize,
    term: u64,
    state: Mutex<ReplyProgress>,
}

#[derive(Default)]
struct ReplyProgress {
    /// How many requests have their replies. Those from here to `next` were not executed.
    answered: usize,
    /// The request whose reply comes next.
    next: usize,
    /// The bytes of that reply, or of its envelope, that have arrived but were not passed to the client yet.
    partial: Vec<u8>,
    envelope: Option<ReplyEnvelope>,
    /// Whether the client already has part of that reply.
    is_streaming: bool,
    /// Bytes received since the leader was last granted credit.
    consumed: usize,
    /// When a reply or a part of one last arrived.
    progress: Option<Instant>,
    is_complete: bool,
    end: Option<BatchEnd>,
    waiter: Option<Thread>,
}

impl BatchReplies {
    /// Answers the unanswered requests before `end`, with their protocol's reply or with an error. Those from `sent` on may have run.
    fn answer_until(&self, state: &mut ReplyProgress, end: usize, sent: usize, out: &mut Encoded) {
        for (at, request) in self.requests.iter().enumerate().take(end).skip(state.answered) {
            let fault = if at >= sent && request.writes() { Fault::new(FaultKind::Unknown, "") } else { Fault::NO_LEADER };
            request.answer(&Reply::Error(fault), out);
        }
        state.answered = state.answered.max(end);
    }

    /// Consumes bytes of the current reply, and returns how many. `envelope.length` is the number of bytes still missing.
    fn take(&self, state: &mut ReplyProgress, mut envelope: ReplyEnvelope, bytes: &[u8], out: &mut Encoded) -> usize {
        let part = &bytes[..bytes.len().min(envelope.length)];
        envelope.length -= part.len();
        let (next, is_last) = (state.next, envelope.length == 0);
        let was_executed = envelope.summary.status != Status::NotLeader;
        if was_executed {
            state.progress = Some(Instant::now());
            let collects = if self.requests[next].writes() { COLLECTED_BYTES } else { CHUNK_BYTES };
            if is_last || state.is_streaming || state.partial.len() + part.len() >= collects {
                // This request has run, so earlier ones cannot be resent without breaking the order.
                self.answer_until(state, next, next, out);
                let before = out.bytes.len();
                out.bytes.append(&mut state.partial);
                out.bytes.extend_from_slice(part);
                state.is_streaming = !is_last;
                if is_last {
                    out.note(envelope.summary, out.bytes.len() - before);
                    state.answered = next + 1;
                }
            } else {
                state.partial.extend_from_slice(part);
            }
        }
        state.envelope = (!is_last).then_some(envelope);
        if is_last {
            state.next += 1 + self.requests[next + 1..].iter().take_while(|request| request.done().is_some()).count();
            if was_executed {
                self.answer_until(state, state.next, state.next, out);
            }
        }
        part.len()
    }

    /// Ends a batch whose remaining replies will not arrive. A write that may have run gets UNKNOWN. A read before it gets an error,
    /// because it could see that write if it were resent.
    fn give_up(&self, state: &mut ReplyProgress) -> Result<(), Closed> {
        if state.is_streaming || state.end == Some(BatchEnd::Evicted) {
            self.queue.evict(format_args!("the leader did not send all of its replies"));
            return Err(Closed);
        }
        let (mut out, sent) = (Encoded::default(), state.next);
        let last_write = self.requests[sent..].iter().rposition(Request::writes).filter(|_| state.end == Some(BatchEnd::Broken));
        if let Some(last) = last_write {
            self.answer_until(state, sent + last + 1, sent, &mut out);
        }
        self.queue.with(|slots| slots.fill(self.slot, out));
        Ok(())
    }
}

impl Recipient for BatchReplies {
    fn receive(&self, mut bytes: &[u8]) -> Result<(bool, usize), Malformed> {
        let (state, mut out) = (&mut *self.state.lock(), Encoded::default());
        if state.end.is_some() {
            return Ok((false, 0));
        }
        state.consumed += bytes.len();
        while !bytes.is_empty() {
            if state.next == self.requests.len() {
                return Err(Malformed("more replies than requests".to_owned()));
            }
            if state.envelope.is_none() {
                let (head, rest) = bytes.split_at(bytes.len().min(ReplyEnvelope::BYTES - state.partial.len()));
                bytes = rest;
                state.envelope = if state.partial.is_empty() { head.first_chunk().map(ReplyEnvelope::read) } else { None };
                if state.envelope.is_none() {
                    state.partial.extend_from_slice(head);
                    state.envelope = state.partial.first_chunk().map(ReplyEnvelope::read);
                    state.envelope.iter().for_each(|_| state.partial.clear());
                }
            }
            if let Some(envelope) = state.envelope {
                bytes = &bytes[self.take(state, envelope, bytes, &mut out)..];
            }
        }
        state.is_complete = state.next == self.requests.len();
        let has_space = self.queue.with(|slots| {
            if state.is_complete {
                slots.fill(self.slot, out)
            } else {
                slots.fill_part(self.slot, out)
            }
            slots.satisfies(Wait::UnsentBelow(self.unsent_bytes + CREDIT_BYTES))
        });
        let needs_credit = state.consumed >= CREDIT_BYTES / 2;
        if state.is_complete || needs_credit && !has_space {
            state.waiter.take().into_iter().for_each(|waiter| waiter.unpark());
        }
        Ok((state.is_complete, if needs_credit && has_space { std::mem::take(&mut state.consumed) } else { 0 }))
    }

    fn end(&self, end: BatchEnd) {
        let mut state = self.state.lock();
        state.end = state.end.or(Some(end));
        state.waiter.take().into_iter().for_each(|waiter| waiter.unpark());
    }

    fn term(&self) -> u64 {
        self.term
    }
}

#[cfg(test)]
mod tests;
