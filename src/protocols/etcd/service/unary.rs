//! A unary call from its request to its reply. It runs here if this node leads, and otherwise goes over the forwarding
//! link. It is tried again, until its deadline, while it has had no effect. **A write without a reply is never sent
//! again.**

use crate::forward::call::{CallEnd, CallRequest, ForwardedCall};
use crate::forward::forwarder::Route;
use crate::protocols::etcd::call::{Method, ReplyMessage};
use crate::protocols::etcd::service::attempt::Attempt;
use crate::protocols::etcd::service::job::{Job, Outcome, Setback};
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::service::operation::{Operation, Placement};
use crate::protocols::etcd::service::wire;
use crate::protocols::etcd::status::Status;
use crate::raft::NodeId;
use crate::runtime::promise::Waker;
use crate::service::limits::ETCD_CALL_OVERHEAD;
use crate::service::standing::Standing;
use crate::service::users::caller::Principal;
use crate::storage::files::feature::Feature;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The pause between two attempts is this part of the call's age, within these bounds. So a call resumes at once after
/// a quick election, and many calls cost little during a long outage.
const PAUSE_DIVISOR: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_millis(8);
/// The pause after the leader had no memory for a request. Such a request is large.
const CONGESTION_PAUSE: Duration = Duration::from_millis(100);
/// How long a client that requires a leader waits for one all the same. That covers an election or a handover.
const ELECTION_TIME: Duration = Duration::from_millis(700);
/// How often a forwarded call checks that its leader still leads.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// The threads that work for a call answer by its deadline, unless the node is stopping. The call waits this much
/// longer.
const GRACE: Duration = Duration::from_millis(200);

/// Where a call comes from.
#[derive(Clone, Copy, Debug)]
pub(super) enum Origin {
    /// A client of this node, with its own deadline.
    Client { deadline: Option<Instant>, requires_leader: bool, leaves_at: Standing },
    /// Another node. The call runs only in this term, and is returned with "no leader" if it cannot.
    Peer { peer: NodeId, term: u64, deadline: Instant },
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
    method: Method,
    /// The request, for the leader.
    message: Vec<u8>,
    state: UnaryState,
    /// A serializable read has failed on this node, whose state may be stale.
    has_failed_here: bool,
}

enum UnaryState {
    /// The next attempt is due at this time. The status says why the last one failed.
    Paused(Instant, Option<Status>),
    Here {
        attempt: Attempt,
        is_leader: bool,
    },
    /// The time is that of the next check of the leader.
    Forwarded(ForwardedCall, Instant),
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
        let operation = Operation::decode(method, &message, &node.shared.limits)?;
        memory.resize(memory.bytes() + operation.list_bytes());
        let latest = began + node.shared.limits.request_timeout;
        let (peer, deadline) = match origin {
            Origin::Client { deadline, .. } => (None, deadline.map_or(latest, |deadline| deadline.min(latest))),
            Origin::Peer { peer, deadline, .. } => (Some(peer), deadline),
        };
        let job = Arc::new(Job {
            services,
            operation,
            principal,
            peer,
            began,
            deadline,
            wake,
            is_abandoned: AtomicBool::new(false),
            _memory: memory,
        });
        Ok(Unary { job, origin, method, message, state: UnaryState::Paused(began, None), has_failed_here: false })
    }

    /// Advances the call. It must not be polled again once it is done.
    pub(super) fn poll(&mut self, now: Instant) -> UnaryStep {
        let deadline = self.job.deadline;
        loop {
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
                    Err(setback) => Err(setback),
                },
                UnaryState::Here { attempt, is_leader } => match attempt.poll(&self.job) {
                    None if now < deadline + GRACE => return UnaryStep::Pending(deadline + GRACE),
                    None => Err(Status::TIMED_OUT.into()),
                    // The user or the revision may be too new for this node.
                    Some(Err(Setback::Final(status))) if !*is_leader && self.may_ask_leader() => {
                        self.has_failed_here = true;
                        Err(Setback::Passing(status))
                    }
                    Some(outcome) => outcome,
                },
                UnaryState::Forwarded(call, check_at) => match call.poll() {
                    Some(end) => self.ended(end),
                    None if now < *check_at => return UnaryStep::Pending(*check_at),
                    None if is_in_vain(call, &self.job, now) => {
                        let end = call.give_up();
                        self.ended(end)
                    }
                    None => {
                        *check_at = now + CHECK_INTERVAL;
                        continue;
                    }
                },
            };
            let (status, pause) = match outcome {
                Ok(message) => return UnaryStep::Done(Ok(message)),
                Err(Setback::Final(status)) => return UnaryStep::Done(Err(status)),
                Err(Setback::Passing(status)) => {
                    let age = now.saturating_duration_since(self.job.began);
                    (status, (age / PAUSE_DIVISOR).clamp(PAUSE_MIN, PAUSE_MAX))
                }
                Err(Setback::Congested) => (Status::TOO_MANY_REQUESTS, CONGESTION_PAUSE),
            };
            if !self.may_retry(&status, now) {
                return UnaryStep::Done(Err(status));
            }
            self.state = UnaryState::Paused((now + pause).min(deadline), Some(status));
        }
    }

    /// Abandons the reply. Returns whether work for the call is still under way, here or at the leader.
    pub(super) fn cancel(&self) -> bool {
        self.job.is_abandoned.store(true, Relaxed);
        match &self.state {
            UnaryState::Paused(..) => false,
            UnaryState::Here { attempt, .. } => attempt.is_running(),
            UnaryState::Forwarded(call, _) => call.is_running(),
        }
    }

    /// Starts an attempt, here or at the leader.
    fn start(&self, now: Instant) -> Result<UnaryState, Setback> {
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
        match route {
            Route::Local(term) => here(term),
            _ if placement == Placement::Anywhere && job.peer.is_none() && self.may_read_here(&route) => here(0),
            // The reply to a read may be large. A keep-alive must not wait for clients that are slow to take theirs.
            Route::Link(..)
                if matches!(job.operation, Operation::Read(_))
                    && services.node().outlet.memory.output.is_exhausted() =>
            {
                Err(Setback::Passing(Status::TIMED_OUT))
            }
            Route::Link(link, term) => {
                let request = CallRequest { context: wire::context_of(self.method), bytes: &self.message };
                let memory = services.node().outlet.memory.output.reservation();
                let call =
                    ForwardedCall::send(link, term, request, &job.principal, job.deadline - now, memory, &job.wake);
                Ok(UnaryState::Forwarded(call.ok_or(Setback::Passing(Status::NO_LEADER))?, now + CHECK_INTERVAL))
            }
            Route::Relay => Err(Status::old_leader().into()),
            Route::None => Err(Setback::Passing(Status::NO_LEADER)),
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

    fn may_ask_leader(&self) -> bool {
        self.job.operation.placement() == Placement::Anywhere && !self.has_failed_here
    }

    fn may_retry(&self, status: &Status, now: Instant) -> bool {
        let election_time = ELECTION_TIME + self.job.services.node().shared.time.election_delay();
        let waits_for_leader = match self.origin {
            Origin::Client { leaves_at, .. } if self.job.services.standing() >= leaves_at => false,
            Origin::Client { requires_leader, .. } => !requires_leader || now < self.job.began + election_time,
            Origin::Peer { .. } => false,
        };
        now < self.job.deadline && (waits_for_leader || *status != Status::NO_LEADER)
    }

    /// Returns the outcome of a forwarded attempt.
    fn ended(&self, end: CallEnd) -> Outcome {
        match end {
            CallEnd::Replied(summary, bytes, memory) => {
                if let Some(headers) = self.job.services.headers.get() {
                    headers.note_forwarded(summary.index);
                }
                match wire::read_error(summary, &bytes) {
                    None => Ok(ReplyMessage { bytes, reservation: Some(Box::new(memory)) }),
                    // The leader sends only a code and a text; see `wire`.
                    Some(status) if status == Status::NO_LEADER => Err(Setback::Passing(status)),
                    Some(status) => Err(status.into()),
                }
            }
            CallEnd::NotExecuted => Err(Setback::Passing(Status::NO_LEADER)),
            CallEnd::Congested => Err(Setback::Congested),
            CallEnd::Lost if self.job.operation.writes() => Err(Status::TIMED_OUT.into()),
            CallEnd::Lost => Err(Setback::Passing(Status::TIMED_OUT)),
        }
    }
}

impl Drop for Unary {
    fn drop(&mut self) {
        self.job.is_abandoned.store(true, Relaxed);
    }
}

/// Whether to stop waiting for the reply to a forwarded call.
fn is_in_vain(call: &mut ForwardedCall, job: &Job, now: Instant) -> bool {
    let services = &job.services;
    // A large reply may take longer than the timeout, as long as it keeps arriving.
    if let Some(progress) = call.progress() {
        return now > progress + services.node().shared.limits.request_timeout;
    }
    if now >= job.deadline {
        return true;
    }
    if !job.operation.writes() {
        return !matches!(services.route(), Route::Link(_, term) if term == call.term());
    }
    if !services.host.forwarder().is_some_and(|forwarder| forwarder.is_deposed(call.term())) {
        return false;
    }
    call.note_deposed(now)
}
