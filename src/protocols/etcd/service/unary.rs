//! A unary call from its request to its reply. It runs here if this node leads or if it reads keys, and otherwise goes
//! over the forwarding link. It is tried again, until its deadline, while it has had no effect. **A write without a
//! reply is sent again only if the log shows that it has not run.**

use crate::forward::call::{CallRequest, ForwardedCall};
use crate::forward::forwarder::Route;
use crate::forward::read_point::{self, PendingRead, ReadState};
use crate::protocols::etcd::call::{Method, ReplyMessage};
use crate::protocols::etcd::service::attempt::Attempt;
use crate::protocols::etcd::service::job::{AttemptError, Job};
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::service::operation::{Operation, Placement};
use crate::protocols::etcd::service::remote::{RemoteAttempt, RemoteStep};
use crate::protocols::etcd::service::wire;
use crate::protocols::etcd::status::Status;
use crate::raft::NodeId;
use crate::runtime::crash;
use crate::runtime::deadline::Deadline;
use crate::runtime::promise::Waker;
use crate::service::bans::RequestLabel;
use crate::service::cluster::standing::Standing;
use crate::service::limits::ETCD_CALL_OVERHEAD;
use crate::service::users::caller::Principal;
use crate::storage::files::feature::Feature;
use crate::storage::files::origin::RequestId;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The pause after the leader had no memory for a request. Such a request is large.
const CONGESTION_PAUSE: Duration = Duration::from_millis(100);
/// The threads that work for a call usually answer by its deadline. The call waits this much longer.
const ANSWER_MARGIN: Duration = Duration::from_millis(200);

/// A follower passes a longer reply on as it arrives. It can then no longer try again if the leader fails.
const COLLECTED_BYTES_MAX: usize = 16 << 20;

/// Where a call comes from.
#[derive(Clone, Copy, Debug)]
pub(super) enum Origin {
    /// A client of this node, with its own deadline.
    Client { deadline: Option<Instant>, requires_leader: bool, leaves_at: Standing, is_grpc: bool },
    /// Another node. The call runs only in this term, and is returned with "no leader" if it cannot.
    Peer { peer: NodeId, term: u64, id: Option<RequestId>, deadline: Deadline },
}

/// Who makes a call, and who polls it.
#[derive(Clone)]
pub(super) struct Sender {
    pub(super) services: Arc<Services>,
    pub(super) principal: Arc<Principal>,
    pub(super) origin: Origin,
    pub(super) wake: Waker,
}

/// The result of [`Unary::poll`].
pub(super) enum UnaryStep {
    /// Poll again after a wake-up, and at this time at the latest.
    Pending(Instant),
    Done(Result<ReplyMessage, Status>),
}

pub(super) struct Unary {
    job: Arc<Job>,
    origin: Origin,
    /// The request, for the leader.
    message: Vec<u8>,
    state: UnaryState,
    /// A read has failed on this node, whose state may be stale.
    has_failed_here: bool,
    /// When the last attempt began, and the term of the last one that went to a leader.
    tried_at: Instant,
    tried_term: Option<u64>,
    /// The duration of all attempts, which does not count as waiting for a leader.
    tried_for: Duration,
}

enum UnaryState {
    /// The next attempt is due at this time. The status says why the last one failed.
    Paused(Instant, Option<Status>),
    Here {
        attempt: Attempt,
        is_leader: bool,
    },
    AwaitingReadPoint(PendingRead),
    Forwarded(RemoteAttempt),
}

impl Unary {
    /// Decodes a request. The first poll starts it.
    pub(super) fn new(sender: Sender, method: Method, message: Vec<u8>) -> Result<Unary, Status> {
        let Sender { services, principal, origin, wake } = sender;
        let node = services.node();
        let began = Instant::now();
        let mut memory = services.share_of(&principal).reservation();
        // The request is held both encoded and decoded.
        if !memory.grow_unless_exhausted(ETCD_CALL_OVERHEAD + 2 * message.len()) {
            return Err(Status::TOO_MANY_REQUESTS);
        }
        let label = RequestLabel { permissions: &principal.permissions(), command: method.name() };
        // A ban of an innocent renewal would delete the keys of its lease.
        let fingerprint =
            if method == Method::LeaseKeepAlive { crash::NO_BLAME } else { label.fingerprint(0, [&message[..]]) };
        let decode = || Operation::decode(method, &message, &node.shared.limits);
        let operation = node.shared.bans.guard(label, &|| fingerprint, decode).map_err(Status::banned)??;
        memory.resize(memory.bytes() + operation.list_bytes());
        let timeout = Deadline::timeout(began, node.shared.limits.request_timeout);
        let (peer, id, deadline) = match origin {
            Origin::Client { deadline, .. } => (None, None, timeout.with_fixed(deadline)),
            Origin::Peer { peer, id, deadline, .. } => (Some(peer), id, deadline),
        };
        let job = Arc::new(Job {
            services,
            method,
            operation,
            fingerprint,
            principal,
            peer,
            id,
            may_stream: !matches!(origin, Origin::Client { is_grpc: false, .. }),
            began,
            deadline: deadline.into(),
            wake,
            is_abandoned: Arc::default(),
            _memory: memory,
        });
        Ok(Unary {
            job,
            origin,
            message,
            state: UnaryState::Paused(began, None),
            has_failed_here: false,
            tried_at: began,
            tried_term: None,
            tried_for: Duration::ZERO,
        })
    }

    /// Advances the call. It must not be polled again once it is done.
    pub(super) fn poll(&mut self, now: Instant) -> UnaryStep {
        loop {
            let deadline = self.job.expires_at(now);
            let outcome = match &mut self.state {
                UnaryState::Paused(until, Some(_)) if now < *until => return UnaryStep::Pending(*until),
                UnaryState::Paused(_, reason) if now >= deadline => {
                    Err(reason.take().unwrap_or(Status::TIMED_OUT).into())
                }
                UnaryState::Paused(..) => match self.start(now) {
                    Ok(state) => {
                        self.state = state;
                        continue;
                    }
                    Err(error) => Err(error),
                },
                UnaryState::Here { attempt, is_leader } => match attempt.poll(&self.job) {
                    None if now < deadline && matches!(attempt, Attempt::LeasedKeys { .. }) => {
                        return UnaryStep::Pending(now + self.job.pause(now));
                    }
                    None if now < deadline + ANSWER_MARGIN => return UnaryStep::Pending(deadline + ANSWER_MARGIN),
                    None => Err(Status::TIMED_OUT.into()),
                    // The user or the revision may be too new for this node.
                    Some(Err(AttemptError::Final(status))) if !*is_leader && self.is_tried_here_first() => {
                        self.has_failed_here = true;
                        Err(AttemptError::Retryable(status))
                    }
                    Some(outcome) => outcome,
                },
                UnaryState::AwaitingReadPoint(read) => match read.poll() {
                    ReadState::Waiting if now < deadline => {
                        return UnaryStep::Pending(deadline.min(now + read_point::POLL_INTERVAL));
                    }
                    ReadState::Waiting => Err(Status::TIMED_OUT.into()),
                    ReadState::Ready(_) => {
                        self.state = UnaryState::Here { attempt: Attempt::at_read_point(&self.job), is_leader: false };
                        continue;
                    }
                    ReadState::Failed => {
                        self.has_failed_here = true;
                        self.tried_for += now.saturating_duration_since(self.tried_at);
                        self.state = UnaryState::Paused(now, None);
                        continue;
                    }
                },
                UnaryState::Forwarded(attempt) => match attempt.poll(&self.job, now) {
                    RemoteStep::Pending(time) => return UnaryStep::Pending(time),
                    RemoteStep::Ended(outcome) => outcome,
                    RemoteStep::Streaming => match std::mem::replace(&mut self.state, UnaryState::Paused(now, None)) {
                        UnaryState::Forwarded(attempt) => attempt.into_reply(&self.job),
                        _ => unreachable!("it has just been polled"),
                    },
                    RemoteStep::Logged { index, record } => {
                        let attempt = Attempt::from_log(&self.job, index, record);
                        self.state = UnaryState::Here { attempt, is_leader: false };
                        continue;
                    }
                },
            };
            let (status, pause) = match outcome {
                Ok(message) => return UnaryStep::Done(Ok(message)),
                Err(AttemptError::Final(status)) => return UnaryStep::Done(Err(status)),
                Err(AttemptError::Retryable(status)) => (status, self.job.pause(now)),
                Err(AttemptError::Congested) => (Status::TOO_MANY_REQUESTS, CONGESTION_PAUSE),
            };
            self.tried_for += now.saturating_duration_since(self.tried_at);
            if !self.may_retry(&status, now) {
                return UnaryStep::Done(Err(status));
            }
            self.state = UnaryState::Paused((now + pause).min(self.job.expires_at(now)), Some(status));
        }
    }

    /// Whether the call is between two attempts, and so has had no effect.
    pub(super) fn is_paused(&self) -> bool {
        matches!(self.state, UnaryState::Paused(..))
    }

    /// Abandons the reply. Returns whether work for the call is still under way, here or at the leader.
    pub(super) fn cancel(&self) -> bool {
        self.job.is_abandoned.store(true, Relaxed);
        match &self.state {
            UnaryState::Paused(..) | UnaryState::AwaitingReadPoint(_) => false,
            UnaryState::Here { attempt, .. } => attempt.is_running(),
            // Dropping the attempt tells the leader, which could otherwise keep the call behind long work.
            UnaryState::Forwarded(attempt) => attempt.is_running() && !self.job.time_left(Instant::now()).is_zero(),
        }
    }

    /// Starts an attempt, here or at the leader.
    fn start(&mut self, now: Instant) -> Result<UnaryState, AttemptError> {
        self.tried_at = now;
        let job = &self.job;
        let services = &job.services;
        let placement = job.operation.placement();
        let here = |term| Ok(UnaryState::Here { attempt: Attempt::start(job, term), is_leader: term > 0 });
        let route = match self.origin {
            Origin::Peer { term, .. } if term > 0 && term == services.node().serving() => return here(term),
            Origin::Peer { .. } => Route::None,
            Origin::Client { .. } if placement == Placement::Local => return here(0),
            Origin::Client { .. } => services.route(),
        };
        if let Route::Local(term) | Route::Link(_, term) = route {
            self.tried_term = Some(term);
        }
        match route {
            Route::Local(term) => here(term),
            _ if placement == Placement::Anywhere && job.peer.is_none() && self.may_read_here(&route) => here(0),
            // The reply to a read may be large. A keep-alive must not wait for clients that are slow to take theirs.
            Route::Link(..)
                if matches!(job.operation, Operation::Read(_))
                    && services.node().outlet.memory.output.is_exhausted() =>
            {
                Err(AttemptError::Retryable(Status::TIMED_OUT))
            }
            Route::Link(link, term) => {
                if self.is_tried_here_first()
                    && let Some(read) = link.read_points.join()
                {
                    read.notify(&job.wake);
                    return Ok(UnaryState::AwaitingReadPoint(read));
                }
                let output = &services.node().outlet.memory.output;
                let request = CallRequest {
                    context: wire::context_of(job.method),
                    bytes: &self.message,
                    writes: job.operation.writes(),
                    collected_max: if job.may_stream { COLLECTED_BYTES_MAX } else { output.limit() },
                    client_time_left: job.deadline().fixed.map(|end| end.saturating_duration_since(now)),
                };
                let memory = output.reservation();
                let call =
                    ForwardedCall::send(link, term, request, &job.principal, job.time_left(now), memory, &job.wake);
                let call = call.ok_or(AttemptError::Retryable(Status::NO_LEADER))?;
                Ok(UnaryState::Forwarded(RemoteAttempt::new(call, job, now)))
            }
            Route::Relay => Err(Status::old_leader().into()),
            Route::None => Err(AttemptError::Retryable(Status::NO_LEADER)),
        }
    }

    /// Whether a follower answers a serializable read itself. While it can reach the leader, it answers none from a
    /// state that is older than a reply which it has passed on: **a client reads its own writes**, as at a member of
    /// etcd.
    fn may_read_here(&self, route: &Route) -> bool {
        let services = &self.job.services;
        let Some((attached, headers)) = services.member() else { return false };
        let is_readable =
            Feature::Etcd.is_available_at(services.node().level()) && attached.values.time.age().is_some();
        is_readable && (!matches!(route, Route::Link(..)) || headers.has_caught_up() && !self.has_failed_here)
    }

    /// Whether the call is a read that this node tries first, with the leader as the fallback.
    fn is_tried_here_first(&self) -> bool {
        matches!(self.job.operation, Operation::Read(_)) && !self.has_failed_here
    }

    fn may_retry(&self, status: &Status, now: Instant) -> bool {
        let services = &self.job.services;
        let is_within_election = now < self.job.began + self.tried_for + services.node().shared.election_time();
        let waits_for_leader = match self.origin {
            // The standing lags when a call is returned because this node has just heard from the next leader.
            Origin::Client { leaves_at, .. } if services.standing() >= leaves_at => {
                is_within_election && self.tried_term.is_some_and(|term| services.is_deposed(term))
            }
            Origin::Client { requires_leader, .. } => !requires_leader || is_within_election,
            Origin::Peer { .. } => false,
        };
        now < self.job.expires_at(now) && (waits_for_leader || *status != Status::NO_LEADER)
    }
}

impl Drop for Unary {
    fn drop(&mut self) {
        self.job.is_abandoned.store(true, Relaxed);
    }
}
