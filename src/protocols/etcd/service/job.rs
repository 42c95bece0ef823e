//! What all attempts of a unary call have in common, and why an attempt fails.

use crate::dispatch::blocking::{Blocking, Failure};
use crate::dispatch::node::Attached;
use crate::dispatch::pipeline::{Pipeline, Scope};
use crate::protocols::etcd::call::{Method, ReplyMessage};
use crate::protocols::etcd::header::Headers;
use crate::protocols::etcd::messages::ResponseHeader;
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::service::operation::Operation;
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::raft::NodeId;
use crate::replica::outcome::Cause;
use crate::runtime::deadline::Deadline;
use crate::runtime::promise::Waker;
use crate::service::bans::RequestLabel;
use crate::service::budgets::memory::Reservation;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::timeout_ms;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::users::caller::Principal;
use crate::storage::files::origin::RequestId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The pause between two attempts is this part of the call's age, within these bounds. So a call resumes at once after
/// a quick election, and many calls cost little during a long outage.
const PAUSE_DIVISOR: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_millis(8);

/// A call, as the threads that work for it see it.
pub(super) struct Job {
    pub(super) services: Arc<Services>,
    pub(super) method: Method,
    pub(super) operation: Operation,
    /// Names the call to the other nodes if it crashes this one.
    pub(super) fingerprint: u64,
    pub(super) principal: Arc<Principal>,
    /// The client's node, if that is another one.
    pub(super) peer: Option<NodeId>,
    /// Set if that node looks for the call in its log.
    pub(super) id: Option<RequestId>,
    /// False for a client of the JSON gateway, which translates whole replies.
    pub(super) may_stream: bool,
    pub(super) began: Instant,
    pub(super) deadline: Mutex<Deadline>,
    pub(super) wake: Waker,
    /// Nobody waits for the reply, so work that has not begun is skipped.
    pub(super) is_abandoned: Arc<AtomicBool>,
    /// Covers the request, which a queued task keeps after the call has ended.
    pub(super) _memory: Reservation,
}

/// Why an attempt has no reply.
#[derive(Debug)]
pub(super) enum AttemptError {
    Final(Status),
    /// The attempt had no effect. If no retry succeeds, the call ends with this status.
    Retryable(Status),
    /// The leader had no memory for the attempt, which had no effect.
    Congested,
}

impl From<Status> for AttemptError {
    fn from(status: Status) -> AttemptError {
        AttemptError::Final(status)
    }
}

pub(super) type Outcome = Result<ReplyMessage, AttemptError>;

impl Job {
    pub(super) fn deadline(&self) -> Deadline {
        let deadline = *self.deadline.lock();
        if self.is_abandoned.load(Relaxed) { deadline.after_hang_up(None) } else { deadline }
    }

    /// Returns the end of the deadline, with the present grace.
    pub(super) fn expires_at(&self, now: Instant) -> Instant {
        let deadline = self.deadline();
        deadline.end(self.services.node().shared.long_work.grace_for(deadline, now))
    }

    pub(super) fn time_left(&self, now: Instant) -> Duration {
        self.services.node().shared.long_work.time_left(self.deadline(), now)
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_abandoned.load(Relaxed) || self.time_left(Instant::now()).is_zero()
    }

    /// Fails if the call has crashed another node, as its previous attempt may have.
    pub(super) fn check_ban(&self) -> Result<(), Status> {
        let bans = &self.services.node().shared.bans;
        if !bans.has_any() {
            return Ok(());
        }
        let label = RequestLabel { permissions: &self.principal.permissions(), command: self.method.name() };
        bans.check(label, self.fingerprint).map_err(Status::banned)
    }

    /// Returns how long to wait before the next attempt, or the next look at the log.
    pub(super) fn pause(&self, now: Instant) -> Duration {
        let age = now.saturating_duration_since(self.began);
        (age / PAUSE_DIVISOR).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    pub(super) fn member(&self) -> (&Attached, &Arc<Headers>) {
        self.services.member().expect("an attempt starts only on a member")
    }

    /// Returns the header of a reply at the applied index. It names the client's node, as if that had run the call.
    pub(super) fn header(&self, term: u64) -> ResponseHeader {
        let (attached, headers) = self.member();
        let applied = attached.values.store.applied();
        if term == 0 { headers.at(applied) } else { headers.of(self.peer.unwrap_or(headers.member), term, applied) }
    }

    /// Runs steps that wait for the Raft thread, provided that this node serves in `term`.
    pub(super) fn run_blocking<T>(
        &self,
        term: u64,
        steps: impl FnOnce(&mut Blocking<'_>) -> Result<T, Failure>,
    ) -> Result<T, AttemptError> {
        let node = self.services.node();
        let mut pipeline = Pipeline::new(Arc::clone(node), ReplyQueue::detached(&node.outlet), Scope::Forwarded(term));
        let timeout_ms = timeout_ms(self.time_left(Instant::now()));
        let request = Blocking::begin(&mut pipeline, node, &self.principal, timeout_ms);
        request.and_then(|mut request| steps(&mut request)).map_err(|failure| match failure {
            Failure::Fault(fault) => self.error_for(fault),
            Failure::Closed => Status::TIMED_OUT.into(),
        })
    }

    /// Returns the error for an attempt that may have run.
    pub(super) fn unknown_outcome(&self) -> AttemptError {
        if self.operation.writes() {
            AttemptError::Final(Status::TIMED_OUT)
        } else {
            AttemptError::Retryable(Status::TIMED_OUT)
        }
    }

    /// Translates a fault. **For a write, only a fault that rules out an effect is retryable, or has another status than
    /// "request timed out".**
    pub(super) fn error_for(&self, fault: Fault) -> AttemptError {
        match fault.kind {
            FaultKind::NotLeader | FaultKind::Moved | FaultKind::Busy(Cause::Leader) => {
                AttemptError::Retryable(Status::NO_LEADER)
            }
            FaultKind::Busy(Cause::Load) => AttemptError::Retryable(Status::TIMED_OUT),
            // The other disks are stalled, not full.
            FaultKind::Busy(Cause::Majority) if !self.services.node().shared.space.rules().accepts_only_removals => {
                AttemptError::Retryable(Status::TIMED_OUT)
            }
            FaultKind::Busy(Cause::Disk | Cause::Index | Cause::Majority) => Status::NO_SPACE.into(),
            FaultKind::Unknown => self.unknown_outcome(),
            FaultKind::LeaseGone => Status::LEASE_NOT_FOUND.into(),
            FaultKind::Unauthenticated | FaultKind::Forbidden { .. } | FaultKind::WrongSecret => {
                denial(&self.principal).into()
            }
            FaultKind::ReadOnly => Status::new(Code::FailedPrecondition, fault.text).into(),
            FaultKind::Invalid => Status::new(Code::InvalidArgument, fault.text).into(),
            FaultKind::Failed | FaultKind::Coded | FaultKind::Repeated(_) => {
                Status::new(Code::Internal, fault.text).into()
            }
        }
    }
}

/// Encodes a small reply.
pub(super) fn message(reply: &impl prost::Message) -> ReplyMessage {
    ReplyMessage { bytes: reply.encode_to_vec(), rest: None, reservation: None }
}
