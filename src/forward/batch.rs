//! A client's batch while it is forwarded to the leader. The link's reader thread passes the replies directly to the
//! client, so the client's thread need not wake up. The client's thread deals with the requests that get no reply.

use crate::dispatch::pipeline::Pipeline;
use crate::dispatch::request::Request;
use crate::dispatch::write::reply_by_result;
use crate::forward::forwarder::Forwarder;
use crate::forward::frames::{BatchHeader, CHUNK_BYTES, CREDIT_BYTES};
use crate::forward::inquiry::Inquiry;
use crate::forward::outbound::{DEPOSED_TIMEOUT, Outbound, Recipient, leader_timeout_ms};
use crate::forward::outcomes::Fate;
use crate::forward::verdict::{BatchEnd, BatchStatus, RequestKind, Verdict, count_final};
use crate::keyspace::command::Call;
use crate::keyspace::command::flags::{BLIND, LONG, PUBLISH, TAKES};
use crate::replica::event::Slot as SlotId;
use crate::runtime::deadline::Deadline;
use crate::runtime::grants::account::{Grant, LASTING_SHORTAGE};
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::{self, Claim};
use crate::runtime::slow::ClientLabel;
use crate::service::fault::{Fault, FaultKind};
use crate::service::pubsub::MessagePath;
use crate::service::replies::format::{Encoded, ReplyEnvelope, ReplySummary};
use crate::service::replies::reply_queue::{Closed, ReplyQueue};
use crate::service::replies::slots::Wait;
use crate::service::session::SharedState;
use crate::service::users::caller::Principal;
use crate::storage::files::fields::Malformed;
use apexkv_client::protocol::Status;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::Thread;
use std::time::{Duration, Instant};

/// A batch ends when its requests have this many bytes.
const BATCH_BYTES: usize = 256 << 10;
/// A request is copied for a resend, into the batch, and into the link's outbox.
const COPIES: usize = 3;
/// The leader's credit is renewed when half of it is used.
const CREDITED_BYTES: usize = CREDIT_BYTES + CREDIT_BYTES / 2;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The first pause of a batch that waits for the log. After a crash, the next leader commits within milliseconds.
const LOG_POLL_MIN: Duration = Duration::from_millis(1);
/// This much of a write's reply is buffered before the client gets its first byte. If the reply breaks off after that,
/// the connection must be closed, and many libraries then resend the write. A node that is short of memory takes that risk.
const COLLECTED_BYTES: usize = 4 << 20;

/// Appends a request in the form that the leader decodes. The flag says whether to include the source of its scripts.
pub(crate) type EncodeRequest<'a> = &'a dyn Fn(&Request<'_>, bool, &mut Vec<u8>);

/// The state that a client keeps from one batch to the next.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchHistory {
    /// Requests of the last batch were returned unexecuted, perhaps because the leader lacks a script.
    is_resend: bool,
    /// This node has given up on a batch, and no later one has run.
    pub(crate) has_gap: bool,
    /// Set while the leader returns parts of batches. Sending the whole rest each time would be quadratic.
    requests_max: Option<usize>,
    /// The last batch was congested or withdrawn, or this node had no memory to send the batch.
    pub(crate) is_congested: bool,
    /// The moving average of the latency of the client's batches.
    pub(crate) latency: Duration,
}

/// A batch in flight.
pub(crate) struct ForwardedBatch {
    id: u64,
    link: Arc<Outbound>,
    replies: Arc<BatchReplies>,
    timeout_ms: u32,
    sent: Instant,
    /// If the batch has a PUBLISH: the path of messages before the batch was sent.
    message_path: Option<MessagePath>,
    /// The size of the encoded requests.
    pub(crate) bytes: usize,
    /// Whether a healthy leader may return a part of the batch, because no entry records an earlier reply.
    pub(crate) may_be_cut: bool,
    /// Whether the leader dispatches the batch before the later pops of this node.
    pub(crate) is_ordered: bool,
}

/// Returns the first requests that one batch may hold, and their bytes. A large request travels alone.
fn fitting<'a, 'r>(requests: &'a [Request<'r>]) -> (&'a [Request<'r>], usize) {
    let mut total = 0;
    for (count, request) in requests.iter().enumerate() {
        let bytes = request.memory();
        if count > 0 && request.done().is_none() && total + bytes > 2 * BATCH_BYTES {
            return (&requests[..count], total);
        }
        total += bytes;
    }
    (requests, total)
}

/// Returns the bytes that the replies may take before the leader needs more credit.
fn credited_bytes(requests: &[Request<'_>]) -> usize {
    let has_short_reply =
        |call: &Call<'_>| call.command.has(BLIND) && !(3..call.args.len()).any(|at| call.args.is(at, "GET"));
    if requests.iter().flat_map(|request| request.action.calls()).all(has_short_reply) { 0 } else { CREDITED_BYTES }
}

impl ForwardedBatch {
    /// Returns the memory that the step of [`ForwardedBatch::send`] needs.
    pub(crate) fn demand(requests: &[Request<'_>]) -> (Claim, usize) {
        let (requests, bytes) = fitting(requests);
        match credited_bytes(requests) {
            0 => (Claim::Request, COPIES * bytes),
            credited => (Claim::Credit, COPIES * bytes + credited),
        }
    }

    /// Sends as many of `requests` as fit, at least one. The client must have nothing else in flight. Returns `None` if
    /// the link is closed.
    pub(crate) fn send(
        link: Arc<Outbound>,
        term: u64,
        pipeline: &mut Pipeline,
        requests: &[Request<'_>],
        principal: &Principal,
        history: BatchHistory,
        encode: EncodeRequest<'_>,
    ) -> Option<ForwardedBatch> {
        let (requests, bytes) = fitting(requests);
        let context = requests[0].format.tag;
        let timeout_ms = requests[0].timeout_ms;
        let left = pipeline.time_left(timeout_ms);
        let mut header = BatchHeader {
            client: pipeline.replies.id(),
            term,
            timeout_ms: leader_timeout_ms(left),
            context,
            has_scripts: history.is_resend,
            follows_gap: history.has_gap,
            is_ordered: link.orders_pops && requests[0].has(TAKES),
            ..BatchHeader::default()
        };
        let mut payload = Vec::with_capacity(128 + bytes);
        let mut taken = Vec::new();
        for request in requests {
            if request.done().is_none() {
                let is_full =
                    payload.len() >= BATCH_BYTES || history.requests_max.is_some_and(|max| taken.len() >= max);
                if is_full || request.format.tag != context || request.timeout_ms != timeout_ms {
                    break;
                }
                encode(request, header.has_scripts, &mut payload);
            }
            taken.push(request.to_static());
        }
        let count = taken.iter().filter(|request| request.done().is_none()).count();
        let inquiry = if taken.iter().any(Request::writes) { link.number(term, count as u64) } else { None };
        let mut from_first_read = taken.iter().skip_while(|request| request.has(BLIND) || request.done().is_some());
        let may_be_cut = inquiry.is_some() && from_first_read.next().is_some() && from_first_read.any(Request::writes);
        header.first = inquiry.as_ref().map(|inquiry| inquiry.first);
        let message_path = taken.iter().any(|request| request.has(PUBLISH)).then(|| pipeline.node.message_path());
        let mut head = Vec::with_capacity(128);
        header.write(&principal.identity, &mut head);
        let replies = Arc::new(BatchReplies {
            requests: taken,
            queue: Arc::clone(&pipeline.replies),
            slot: pipeline.replies.reserve_slot(),
            unsent_bytes: pipeline.node.shared.limits.unsent_bytes,
            term,
            state: Mutex::new(ReplyProgress {
                inquiry,
                own_entries: pipeline.collects_own_entries().then(Vec::new),
                ..ReplyProgress::default()
            }),
        });
        pipeline.note_output();
        let Some(id) = link.send(&[&head, &payload], Arc::clone(&replies) as Arc<dyn Recipient>) else {
            replies.queue.with(|slots| slots.fill(replies.slot, Encoded::default()));
            return None;
        };
        if replies.requests.iter().any(Request::takes_items) {
            replies.queue.note_worker();
        }
        replies.hold_step();
        Some(ForwardedBatch {
            id,
            link,
            replies,
            timeout_ms,
            sent: Instant::now(),
            message_path,
            bytes: payload.len(),
            may_be_cut,
            is_ordered: header.is_ordered,
        })
    }

    /// Whether all requests have their replies.
    pub(crate) fn is_complete(&self) -> bool {
        self.replies.state.lock().is_complete
    }

    /// Returns the number of requests.
    pub(crate) fn len(&self) -> usize {
        self.replies.requests.len()
    }

    /// Returns how long to wait for the leader, which has sent no reply since `since`. Reports of long work restart the
    /// timeout. The wait ends early if the client has hung up, and may have sent its requests again.
    fn time_left_at_leader(&self, pipeline: &mut Pipeline, since: Instant) -> Duration {
        let now = Instant::now();
        let progress = if now > since + POLL_INTERVAL { self.link.progress_after(since) } else { None };
        // The long work may be the client's own.
        let short_wait = pipeline.node.shared.hung_up_wait().filter(|_| progress.is_none());
        let hung_up_deadline = Deadline::timeout_ms(since, self.timeout_ms).after_hang_up(short_wait);
        if hung_up_deadline.has_passed(now, Duration::ZERO) && pipeline.replies.has_hung_up() {
            return Duration::ZERO;
        }
        if let Some(progress) = progress {
            pipeline.note_progress(progress);
        }
        pipeline.time_left(self.timeout_ms)
    }

    /// Waits until the batch has ended. Returns the requests that had no effect and got no reply, for the next attempt.
    pub(crate) fn finish(
        self,
        pipeline: &mut Pipeline,
        history: &mut BatchHistory,
        forwarder: &Forwarder,
    ) -> Result<Vec<Request<'static>>, Closed> {
        let replies = &self.replies;
        let mut deposed_since = None;
        let mut granted_at = self.sent;
        let mut log_poll = LOG_POLL_MIN;
        let (mut state, given_up) = loop {
            let mut state = replies.state.lock();
            if let Some(progress) = state.progress {
                pipeline.note_progress(progress);
            }
            if state.is_complete {
                break (state, None);
            }
            if state.end.is_none() && state.consumed >= CREDIT_BYTES / 2 {
                state.grant = None;
                drop(state);
                step::pause();
                pipeline.wait_for_client()?;
                let _step = Step::begin();
                // Ignore errors: the requests have run, and the leader does not wait for long.
                let _ = step::cover(Claim::Credit, CREDITED_BYTES, LASTING_SHORTAGE);
                replies.hold_step();
                self.link.grant(self.id, std::mem::take(&mut replies.state.lock().consumed));
                // The leader was silent only because it had no credit.
                deposed_since = None;
                granted_at = Instant::now();
                continue;
            }
            // On the first attempt, the transfer time of a large request does not count against its timeout.
            if self.bytes > CHUNK_BYTES && !history.is_resend && self.link.outbox.backlog(self.id) > 0 {
                pipeline.note_progress(Instant::now());
            }
            let deposed_since = if forwarder.is_deposed(replies.term) {
                Some(*deposed_since.get_or_insert_with(Instant::now))
            } else {
                None
            };
            let is_silent = deposed_since
                .is_some_and(|since| state.progress.unwrap_or(since).max(since).elapsed() > DEPOSED_TIMEOUT);
            let left = if state.end.is_none() {
                self.time_left_at_leader(pipeline, state.progress.unwrap_or(self.sent).max(granted_at))
            } else {
                pipeline.time_left(self.timeout_ms)
            };
            let mut status = BatchStatus {
                end: state.end.or((is_silent && !state.is_streaming).then_some(BatchEnd::Broken)),
                follows_log: state.inquiry.is_some() && !pipeline.node.is_stopping.load(Relaxed),
                has_partial_reply: state.is_streaming,
                has_time: !left.is_zero(),
            };
            state.may_use_feed = may_use_feed(self.message_path, pipeline);
            if !replies.must_wait(&state, status) {
                status.end = Some(*state.end.get_or_insert_with(|| self.link.give_up(self.id)));
                break (state, Some(status));
            }
            state.waiter = Some(std::thread::current());
            drop(state);
            step::pause();
            if status.follows_log && !self.link.is_open() {
                forwarder.ask_for_fence(replies.term);
                std::thread::park_timeout(left.min(log_poll));
                log_poll = POLL_INTERVAL.min(log_poll * 5 / 4);
            } else {
                std::thread::park_timeout(left.min(POLL_INTERVAL));
            }
        };
        let _step = (state.answered < replies.requests.len()).then(|| {
            let has_time = given_up.is_none_or(|status| status.has_time);
            // A resend needs time too.
            let timeout = if has_time { pipeline.time_left(self.timeout_ms) / 2 } else { Duration::ZERO };
            replies.cover_unanswered(&mut state, timeout.min(LASTING_SHORTAGE))
        });
        let mut may_still_run = false;
        if let Some(status) = given_up {
            // The entries that have decided the fates may have changed the path of messages.
            state.may_use_feed = may_use_feed(self.message_path, pipeline);
            may_still_run = replies.give_up(&mut state, status, &pipeline.node.shared, pipeline.node.level())?;
        }
        let rest = replies.requests[state.answered..].to_vec();
        if let Some(answered) = state.progress {
            pipeline.note_progress(answered);
            history.latency = (7 * history.latency + answered.saturating_duration_since(self.sent)) / 8;
        }
        history.has_gap = may_still_run || history.has_gap && state.progress.is_none();
        if rest.is_empty() {
            history.requests_max = history.requests_max.and_then(|max| max.checked_mul(2));
        } else if state.answered > 0 {
            history.requests_max = Some(2 * state.answered);
        }
        history.is_resend = !rest.is_empty();
        history.is_congested = matches!(state.end, Some(BatchEnd::Congested | BatchEnd::Withdrawn));
        Ok(rest)
    }
}

impl Drop for ForwardedBatch {
    fn drop(&mut self) {
        if !self.is_complete() {
            self.link.cancel(self.id);
            self.replies.state.lock().grant = None;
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
    /// How many replies the link has brought.
    received: u64,
    /// Set for a numbered batch, until it has ended.
    inquiry: Option<Inquiry>,
    /// The last result of [`may_use_feed`].
    may_use_feed: bool,
    /// The bytes of that reply, or of its envelope, that have arrived but were not passed to the client yet.
    partial: Vec<u8>,
    envelope: Option<ReplyEnvelope>,
    /// Whether the client already has part of that reply.
    is_streaming: bool,
    /// Bytes received since the leader was last granted credit.
    consumed: usize,
    /// Covers the replies for which the leader has credit.
    grant: Option<Grant>,
    /// When a reply or a part of one last arrived.
    progress: Option<Instant>,
    /// The entries that the envelopes have named, if the client collects its own.
    own_entries: Option<Vec<u64>>,
    is_complete: bool,
    end: Option<BatchEnd>,
    waiter: Option<Thread>,
}

impl ReplyProgress {
    /// Consumes bytes of the next reply's envelope, and returns how many. Sets `envelope` once it is complete.
    fn take_envelope(&mut self, bytes: &[u8]) -> usize {
        let head = &bytes[..bytes.len().min(ReplyEnvelope::BYTES - self.partial.len())];
        if let Some(whole) = head.first_chunk() {
            self.envelope = Some(ReplyEnvelope::read(whole));
            return head.len();
        }
        self.partial.extend_from_slice(head);
        if let Some(whole) = self.partial.first_chunk() {
            self.envelope = Some(ReplyEnvelope::read(whole));
            self.partial.clear();
        }
        head.len()
    }

    fn wake_waiter(&mut self) {
        if let Some(waiter) = self.waiter.take() {
            waiter.unpark();
        }
    }
}

impl BatchReplies {
    /// Keeps a part of the current step's grant while the leader has credit. The link's reader cannot wait for one.
    fn hold_step(&self) {
        if step::unspent() == 0 {
            return;
        }
        let grant = step::detach(credited_bytes(&self.requests));
        let mut state = self.state.lock();
        if !state.is_complete {
            state.grant = grant;
        }
    }

    /// Begins the step that answers requests from the log, and copies the others for a resend. The link no longer
    /// changes the state, because the batch is complete or has ended.
    fn cover_unanswered(&self, state: &mut MutexGuard<'_, ReplyProgress>, timeout: Duration) -> Step {
        let request_bytes: usize = self.requests[state.answered..].iter().map(Request::memory).sum();
        let reply_bytes = state.inquiry.as_ref().map_or(0, Inquiry::reply_bytes);
        state.grant = None;
        MutexGuard::unlocked(state, || {
            let step = Step::begin();
            // The requests may have run, so they cannot be refused.
            step::cover_or_go_on(Claim::Read, COPIES * request_bytes + 2 * reply_bytes, timeout);
            step
        })
    }

    /// Answers the unanswered requests before `end`, which have not run, with their protocol's reply or with an error.
    fn answer_until(&self, state: &mut ReplyProgress, end: usize, out: &mut Encoded) {
        for request in self.requests.iter().take(end).skip(state.answered) {
            request.answer(&Fault::NO_LEADER.into(), out);
        }
        state.answered = state.answered.max(end);
    }

    /// Consumes bytes of the current reply, and returns how many. `envelope.length` is the number of bytes still
    /// missing.
    fn take(&self, state: &mut ReplyProgress, mut envelope: ReplyEnvelope, bytes: &[u8], out: &mut Encoded) -> usize {
        let part = &bytes[..bytes.len().min(envelope.length)];
        envelope.length -= part.len();
        let next = state.next;
        let is_last = envelope.length == 0;
        let was_executed = envelope.summary.status != Status::NotLeader;
        if was_executed {
            state.progress = Some(Instant::now());
            if is_last || state.is_streaming || state.partial.len() + part.len() >= collected_max(&self.requests[next])
            {
                // This request has run, so earlier ones cannot be resent without breaking the order.
                self.answer_until(state, next, out);
                let before = out.bytes.len();
                out.bytes.extend(std::mem::take(&mut state.partial));
                out.bytes.extend_from_slice(part);
                state.is_streaming = !is_last;
                if is_last {
                    out.note(envelope.summary, out.bytes.len() - before);
                    state.answered = next + 1;
                    if let Some(entries) = &mut state.own_entries {
                        entries.push(envelope.summary.index);
                    }
                }
            } else {
                state.partial.extend_from_slice(part);
            }
        }
        state.envelope = (!is_last).then_some(envelope);
        if is_last {
            state.received += 1;
            state.next += 1 + self.requests[next + 1..].iter().take_while(|request| request.done().is_some()).count();
            if was_executed {
                self.answer_until(state, state.next, out);
            }
        }
        part.len()
    }

    /// Returns the positions of the forwarded requests from `next` on.
    fn forwarded_from(&self, next: usize) -> impl Iterator<Item = usize> {
        (next..self.requests.len()).filter(|at| self.requests[*at].done().is_none())
    }

    /// Returns the verdicts on the requests that the link has not answered. A batch without numbers has no `fates`.
    fn verdicts<'a>(
        &self,
        state: &ReplyProgress,
        status: BatchStatus,
        mut fates: impl Iterator<Item = &'a Fate>,
    ) -> impl Iterator<Item = Verdict> {
        let kinds = self.forwarded_from(state.next).map(|at| RequestKind::of(&self.requests[at], state.may_use_feed));
        kinds.map(move |kind| status.verdict(kind, fates.next().unwrap_or(&Fate::Open)))
    }

    fn must_wait(&self, state: &ReplyProgress, status: BatchStatus) -> bool {
        let waits = |verdict| verdict == Verdict::Wait;
        match &state.inquiry {
            Some(inquiry) => inquiry.with_fates(|fates| self.verdicts(state, status, fates).any(waits)),
            None => self.verdicts(state, status, std::iter::empty()).any(waits),
        }
    }

    /// Ends a batch whose remaining replies will not arrive, and answers the requests that cannot be resent. Returns
    /// whether any request may still run.
    fn give_up(
        &self,
        state: &mut ReplyProgress,
        status: BatchStatus,
        shared: &SharedState,
        level: u32,
    ) -> Result<bool, Closed> {
        let fates = state.inquiry.take().map_or(Vec::new(), Inquiry::into_fates);
        let status = BatchStatus { follows_log: false, ..status };
        let mut verdicts: Vec<Verdict> = self.verdicts(state, status, fates.iter()).collect();
        if verdicts.contains(&Verdict::Close) {
            self.queue.evict(format_args!("the leader did not send all of its replies"));
            return Err(Closed);
        }
        verdicts.truncate(count_final(&verdicts));
        let mut out = Encoded::default();
        let mut may_still_run = false;
        let mut fates = fates.into_iter();
        for (at, verdict) in self.forwarded_from(state.next).zip(verdicts) {
            let fate = fates.next().unwrap_or(Fate::Open);
            match verdict {
                Verdict::Unknown if fate != Fate::ReplyOmitted => may_still_run = true,
                Verdict::Unknown | Verdict::Reply => state.progress = Some(Instant::now()),
                _ => continue,
            }
            self.answer_until(state, at, &mut out);
            answer_by_fate(&self.requests[at], fate, shared, level, &mut out);
            state.answered = at + 1;
        }
        self.queue.with(|slots| slots.fill(self.slot, out));
        Ok(may_still_run)
    }
}

/// Returns how much of a request's reply is buffered before the client gets its first byte.
fn collected_max(request: &Request<'_>) -> usize {
    if memory::is_exhausted() {
        memory::reply_buffer(CHUNK_BYTES)
    } else if request.writes() {
        COLLECTED_BYTES
    } else {
        CHUNK_BYTES
    }
}

/// Whether a PUBLISH that was sent under this path may run without an entry. Only the link then brings its outcome.
fn may_use_feed(path_before: Option<MessagePath>, pipeline: &Pipeline) -> bool {
    path_before.is_some_and(|path| !path.is_logged || path != pipeline.node.message_path())
}

/// Answers a request that has run, or may have.
pub(crate) fn answer_by_fate(request: &Request<'_>, fate: Fate, shared: &SharedState, level: u32, out: &mut Encoded) {
    let reply = match fate {
        Fate::Replied { index, status, bytes } => {
            out.bytes.extend_from_slice(&bytes);
            out.note(ReplySummary { status: Status::from_byte(status), index }, bytes.len());
            return;
        }
        Fate::Applied(result) => request.call().and_then(|call| reply_by_result(shared, level, call, result)),
        _ => None,
    };
    request.answer(&reply.unwrap_or_else(|| Fault::new(FaultKind::Unknown, "").into()), out);
}

impl Recipient for BatchReplies {
    fn label(&self) -> ClientLabel {
        self.queue.label.lock().clone()
    }

    fn receive(&self, mut bytes: &[u8]) -> Result<(bool, usize), Malformed> {
        let state = &mut *self.state.lock();
        let mut out = Encoded::default();
        if state.end.is_some() {
            return Ok((false, 0));
        }
        state.consumed += bytes.len();
        while !bytes.is_empty() {
            if state.next == self.requests.len() {
                return Err(Malformed("more replies than requests".to_owned()));
            }
            if state.envelope.is_none() {
                let taken = state.take_envelope(bytes);
                bytes = &bytes[taken..];
            }
            if let Some(envelope) = state.envelope {
                // The log may show the outcome, unless a command of several entries has failed halfway. SCRIPT
                // may propose an entry, but counts as no write because it is safe to resend.
                if envelope.summary.status == Status::Unknown
                    && (state.inquiry.is_some() || !self.requests[state.next].writes())
                    && !self.requests[state.next].has(LONG)
                {
                    state.end = Some(BatchEnd::Broken);
                    state.wake_waiter();
                    break;
                }
                let taken = self.take(state, envelope, bytes, &mut out);
                bytes = &bytes[taken..];
            }
        }
        state.is_complete = state.next == self.requests.len();
        let has_space = self.queue.with_progress(|slots| {
            if let (Some(all), Some(new)) = (&mut slots.own_entries, &mut state.own_entries) {
                all.append(new);
            }
            if state.is_complete {
                slots.fill(self.slot, out)
            } else {
                slots.fill_part(self.slot, out)
            }
            state.is_complete
                || slots.satisfies(Wait::UnsentBelow(memory::reply_buffer(self.unsent_bytes + CREDIT_BYTES)))
        });
        if state.is_complete {
            state.inquiry = None;
            state.grant = None;
        } else if let Some(inquiry) = &state.inquiry {
            inquiry.note_answered(state.received);
        }
        let needs_credit = state.consumed >= CREDIT_BYTES / 2;
        if state.is_complete || needs_credit && !has_space {
            state.wake_waiter();
        }
        let credit = if needs_credit && has_space { std::mem::take(&mut state.consumed) } else { 0 };
        Ok((state.is_complete, credit))
    }

    fn end(&self, end: BatchEnd) {
        let mut state = self.state.lock();
        state.end.get_or_insert(end);
        state.wake_waiter();
    }

    fn term(&self) -> u64 {
        self.term
    }
}

#[cfg(test)]
mod tests;
