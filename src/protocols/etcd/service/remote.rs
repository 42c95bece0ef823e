//! One try to have the leader run a unary call. Its outcome comes from the link, or else from this node's log.

use crate::forward::call::{CallEnd, ForwardedCall};
use crate::forward::forwarder::Route;
use crate::forward::outcomes::Fate;
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::service::job::{Job, Outcome, Setback};
use crate::protocols::etcd::service::wire;
use crate::protocols::etcd::status::Status;
use crate::service::replies::chunks::ReplyChunks;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How often a call checks that its leader still leads.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct RemoteAttempt {
    call: ForwardedCall,
    check_at: Instant,
    /// The link will bring no outcome.
    is_lost: bool,
}

/// The result of [`RemoteAttempt::poll`].
pub(super) enum RemoteStep {
    /// Poll again after a wake-up, and at this time at the latest.
    Pending(Instant),
    Ended(Outcome),
    /// A long reply has begun; see [`RemoteAttempt::into_reply`].
    Streaming,
    /// It has taken effect in the entry `index`, whose origin has this record.
    Logged {
        index: u64,
        record: Vec<u8>,
    },
}

impl RemoteAttempt {
    pub(super) fn new(call: ForwardedCall, now: Instant) -> RemoteAttempt {
        RemoteAttempt { call, check_at: now + CHECK_INTERVAL, is_lost: false }
    }

    /// Whether the leader may still be working on it.
    pub(super) fn is_running(&self) -> bool {
        self.call.is_running()
    }

    pub(super) fn poll(&mut self, job: &Job, now: Instant) -> RemoteStep {
        let end = if self.is_lost { None } else { self.poll_link(job, now) };
        match end.map(|end| step_after(end, job)) {
            Some(Some(step)) => return step,
            Some(None) => self.is_lost = true,
            None if now < self.check_at => return RemoteStep::Pending(self.check_at),
            None => {}
        }
        if let Some(step) = self.poll_log(job) {
            return step;
        }
        // A node that stops applies nothing any more.
        let awaits_log =
            self.call.is_numbered() && now < job.deadline && !job.services.node().is_stopping.load(Relaxed);
        if self.is_lost && !awaits_log {
            return RemoteStep::Ended(Err(job.unknown_outcome()));
        }
        self.check_at = now + if self.is_lost { job.pause(now) } else { CHECK_INTERVAL };
        RemoteStep::Pending(self.check_at)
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
            None if now >= self.check_at && self.is_in_vain(job, now) => Some(self.call.give_up()),
            end => end,
        }
    }

    /// Asks the log, unless the reply can be expected on the link: this node's history may be too short to build it.
    fn poll_log(&mut self, job: &Job) -> Option<RemoteStep> {
        let forwarder = job.services.host.forwarder()?;
        let is_in_doubt = self.is_lost || (self.call.is_running() && forwarder.is_deposed(self.call.term()));
        if !is_in_doubt || job.services.member().is_none() {
            return None;
        }
        match self.call.poll_log(|term| forwarder.ask_for_fence(term))? {
            Fate::Replied { index, bytes, .. } => Some(RemoteStep::Logged { index, record: bytes }),
            Fate::NotExecuted => Some(RemoteStep::Ended(Err(Setback::Passing(Status::TIMED_OUT)))),
            Fate::ReplyOmitted | Fate::Applied(_) | Fate::Open => None,
        }
    }

    /// Whether to stop waiting for the link.
    fn is_in_vain(&mut self, job: &Job, now: Instant) -> bool {
        let services = &job.services;
        let term = self.call.term();
        let writes = job.operation.writes();
        match self.call.progress() {
            // A large reply may take longer than the timeout, as long as it keeps arriving.
            Some(progress) if now > progress + services.node().shared.limits.request_timeout => true,
            // There is no other way to this reply.
            Some(_) if now >= job.deadline || (writes && !self.call.is_numbered()) => false,
            None if now >= job.deadline => true,
            None if !writes => !matches!(services.route(), Route::Link(_, current) if current == term),
            _ => services.is_deposed(term) && self.call.note_deposed(now),
        }
    }
}

/// Returns `None` if the link leaves open whether the call has run.
fn step_after(end: CallEnd, job: &Job) -> Option<RemoteStep> {
    if let CallEnd::Replied(summary, ..) | CallEnd::Streaming(summary) = &end
        && let Some(headers) = job.services.headers.get()
    {
        headers.note_forwarded(summary.index);
    }
    let outcome = match end {
        CallEnd::Replied(summary, bytes, memory) => match wire::read_error(summary, &bytes) {
            None => Ok(ReplyMessage { bytes, rest: None, reservation: Some(Box::new(memory)) }),
            // The leader sends only a code and a text; see `wire`.
            Some(status) if status == Status::TIMED_OUT => return None,
            Some(status) if status == Status::NO_LEADER => Err(Setback::Passing(status)),
            Some(status) => Err(status.into()),
        },
        CallEnd::Streaming(_) => return Some(RemoteStep::Streaming),
        CallEnd::NotExecuted => Err(Setback::Passing(Status::NO_LEADER)),
        CallEnd::Congested => Err(Setback::Congested),
        CallEnd::Lost => return None,
    };
    Some(RemoteStep::Ended(outcome))
}
