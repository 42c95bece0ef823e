//! One try to have the leader run a unary call. Its outcome comes from the link, or else from this node's log.

use crate::forward::call::{CallEnd, ForwardedCall};
use crate::forward::forwarder::Route;
use crate::forward::outcomes::Fate;
use crate::forward::verdict::{BatchEnd, BatchStatus, RequestKind, Verdict};
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::service::job::{AttemptError, Job, Outcome};
use crate::protocols::etcd::service::wire;
use crate::protocols::etcd::status::Status;
use crate::runtime::deadline::Deadline;
use crate::service::replies::chunks::ReplyChunks;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How often a call checks that its leader still leads.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct RemoteAttempt {
    call: ForwardedCall,
    check_at: Instant,
    /// The call's deadline before this leader reported any progress.
    first_deadline: Deadline,
    /// Set once the link will bring no reply.
    end: Option<BatchEnd>,
}

/// The result of [`RemoteAttempt::poll`].
pub(super) enum RemoteStep {
    /// Poll again after a wake-up, and at this time at the latest.
    Pending(Instant),
    Ended(Outcome),
    /// A long reply has begun; see [`RemoteAttempt::into_reply`].
    Streaming,
    /// The call has taken effect in the entry `index`, whose origin has this record.
    Logged {
        index: u64,
        record: Vec<u8>,
    },
}

impl RemoteAttempt {
    pub(super) fn new(call: ForwardedCall, job: &Job, now: Instant) -> RemoteAttempt {
        RemoteAttempt { call, check_at: now + CHECK_INTERVAL, first_deadline: job.deadline(), end: None }
    }

    /// Whether the leader may still be working on the call.
    pub(super) fn is_running(&self) -> bool {
        self.call.is_running()
    }

    pub(super) fn poll(&mut self, job: &Job, now: Instant) -> RemoteStep {
        let end = if self.end.is_some() { None } else { self.poll_link(job, now) };
        let has_replied = matches!(end, Some(CallEnd::Replied(..)));
        match end.map(|end| step_after(end, job)) {
            Some(Break(step)) => return step,
            Some(Continue(end)) => {
                self.end = Some(end);
                // A read that has timed out at the leader, in spite of the grace, must not be retried for ever.
                if has_replied && end == BatchEnd::Broken && !job.operation.writes() {
                    *job.deadline.lock() = self.first_deadline;
                }
            }
            None if now < self.check_at => return RemoteStep::Pending(self.check_at),
            None => {}
        }
        let status = BatchStatus {
            end: self.end,
            follows_log: self.call.is_numbered() && !job.services.node().is_stopping.load(Relaxed),
            has_partial_reply: false,
            has_time: self.end.is_none() || now < job.expires_at(now),
        };
        let kind = if job.operation.writes() { RequestKind::Write } else { RequestKind::Read };
        let fate = self.poll_log(job).unwrap_or(Fate::Open);
        let error = match (status.verdict(kind, &fate), fate) {
            (Verdict::Wait, _) => {
                self.check_at = now + if self.end.is_some() { job.pause(now) } else { CHECK_INTERVAL };
                return RemoteStep::Pending(self.check_at);
            }
            (Verdict::Reply, Fate::Replied { index, bytes, .. }) => return RemoteStep::Logged { index, record: bytes },
            (Verdict::Resend | Verdict::Refuse, _) => match self.end {
                Some(BatchEnd::Congested) => AttemptError::Congested,
                Some(BatchEnd::NotExecuted | BatchEnd::Withdrawn) => AttemptError::Retryable(Status::NO_LEADER),
                _ => AttemptError::Retryable(Status::TIMED_OUT),
            },
            (Verdict::Reply | Verdict::Unknown | Verdict::Close, _) => AttemptError::Final(Status::TIMED_OUT),
        };
        RemoteStep::Ended(Err(error))
    }

    /// Returns the long reply that has begun to arrive.
    pub(super) fn into_reply(self, job: &Job) -> Outcome {
        let output = &job.services.node().outlet.memory.output;
        if !job.may_stream {
            let status = if job.operation.writes() { Status::TIMED_OUT } else { Status::reply_exceeds(output.limit()) };
            return Err(status.into());
        }
        let mut memory = output.reservation();
        memory.resize(self.call.memory());
        Ok(ReplyMessage { bytes: Vec::new(), rest: Some(Box::new(self.call)), reservation: Some(Box::new(memory)) })
    }

    fn poll_link(&mut self, job: &Job, now: Instant) -> Option<CallEnd> {
        match self.call.poll_end() {
            None if now >= self.check_at && self.should_stop_waiting(job, now) => Some(self.call.give_up()),
            end => end,
        }
    }

    /// Asks the log, unless the reply can be expected on the link: this node's history may be too short to build it.
    fn poll_log(&self, job: &Job) -> Option<Fate> {
        let forwarder = job.services.host.forwarder().filter(|_| job.services.member().is_some())?;
        let is_in_doubt = self.end.is_some() || (self.call.is_running() && forwarder.is_deposed(self.call.term()));
        is_in_doubt.then(|| self.call.poll_log(|term| forwarder.ask_for_fence(term)))
    }

    /// Whether to stop waiting for the link.
    fn should_stop_waiting(&mut self, job: &Job, now: Instant) -> bool {
        let services = &job.services;
        let term = self.call.term();
        let writes = job.operation.writes();
        if let Some(progress) = self.call.leader_progress_after(job.began) {
            let mut deadline = job.deadline.lock();
            *deadline = deadline.after_progress(progress);
        }
        let is_late = now >= job.expires_at(now);
        match self.call.progress() {
            // A large reply may take longer than the timeout, as long as it keeps arriving.
            Some(progress) if job.deadline().after_progress(progress).has_passed(now, Duration::ZERO) => true,
            // There is no other way to this reply.
            Some(_) if is_late || (writes && !self.call.is_numbered()) => false,
            None if is_late => true,
            None if !writes => !matches!(services.route(), Route::Link(_, current) if current == term),
            _ => services.is_deposed(term) && self.call.note_deposed(now),
        }
    }
}

/// Breaks with the leader's reply, or continues with the reason why the link has brought no reply.
fn step_after(end: CallEnd, job: &Job) -> ControlFlow<RemoteStep, BatchEnd> {
    if let CallEnd::Replied(summary, ..) | CallEnd::Streaming(summary) = &end
        && let Some(headers) = job.services.headers.get()
    {
        headers.note_forwarded(summary.index);
    }
    let outcome = match end {
        CallEnd::Replied(summary, bytes, memory) => match wire::read_error(summary, &bytes) {
            None => Ok(ReplyMessage { bytes, rest: None, reservation: Some(Box::new(memory)) }),
            // The leader sends only a code and a text; see `wire`.
            Some(status) if status == Status::TIMED_OUT => return Continue(BatchEnd::Broken),
            Some(status) if status == Status::NO_LEADER => return Continue(BatchEnd::NotExecuted),
            Some(status) => Err(status.into()),
        },
        CallEnd::Streaming(_) => return Break(RemoteStep::Streaming),
        CallEnd::Unanswered(end) => return Continue(end),
    };
    Break(RemoteStep::Ended(outcome))
}
