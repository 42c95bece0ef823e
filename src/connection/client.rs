//! Runs the requests of one client, locally or on the leader, and keeps their order across leader changes.

use crate::connection::attachment::Attachment;
use crate::connection::dispatched::DispatchedRequests;
use crate::dispatch::follower_read;
use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Interrupt, Pipeline, Scope};
use crate::dispatch::request::{Action, Request};
use crate::dispatch::route::dispatch;
use crate::forward::batch::{BatchHistory, ForwardedBatch};
use crate::forward::forwarder::{Forwarder, Route};
use crate::forward::outbound::Outbound;
use crate::forward::verdict::{RequestKind, Verdict};
use crate::keyspace::command::flags::{BLIND, LOGIN, TAKES};
use crate::runtime::bell::BellListener;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::BULK_BYTES;
use crate::service::pubsub::{Leader, Subscriptions};
use crate::service::replies::format::{ReplyFormat, ReplySummary};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::session::ClientSession;
use crate::service::users::caller::Principal;
use crate::watch::node::Watches;
use apexkv_client::protocol::Status;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The minimum and maximum of the exponential backoff between attempts.
const BACKOFF_MIN: Duration = Duration::from_micros(500);
const BACKOFF_MAX: Duration = Duration::from_millis(8);
/// The bounds of [`ConnectedClient::settle_after`].
const SETTLE_MIN_MS: u64 = 4;
const SETTLE_MAX_MS: u64 = 32;
/// The silence that makes a quiet point; see `dismissal.rs`.
///
/// Longer than the pauses within a pipeline, and shorter than the 200 ms for which Linux holds replies back. A round
/// number would meet the next request of a client that polls.
pub(crate) const QUIET_TIME: Duration = Duration::from_millis(120);
/// The backoff after congestion. A batch that the leader had no memory for is large, so it is resent less often.
const CONGESTION_BACKOFF: Duration = Duration::from_millis(100);
/// A request is not forwarded with less of its timeout left.
const FORWARD_TIME_MIN: Duration = Duration::from_millis(50);
/// After a read that this follower could not answer, so many batches go straight to the leader. More may follow.
const BATCHES_TO_FORWARD: u8 = 8;

const CONGESTED: &str = "this node, the leader, or the link to it, had no capacity for the request within its timeout; nothing was done, \
     try again";

/// How a protocol's requests reach another node. A protocol whose clients follow redirects needs no method.
pub(crate) trait Forwarding {
    /// Appends a request to a forwarded batch. If `with_scripts`, includes the source of the scripts that this node
    /// has.
    fn encode(&self, _request: &Request<'_>, _with_scripts: bool, _out: &mut Vec<u8>) {}

    /// Returns the error for a request that has reached no leader.
    fn without_leader(&self, _action: &Action<'_>, _node: &NodeContext) -> Fault {
        Fault::NO_LEADER
    }

    /// Returns another form of this refusal, after which the client's library reconnects and repeats its whole pipeline.
    fn as_retryable(&self, _refusal: &Fault) -> Option<Fault> {
        None
    }

    /// Whether [`Forwarding::as_retryable`] ever returns one.
    fn has_retryable_refusals(&self) -> bool {
        false
    }

    /// Makes one attempt to relay the first requests to a leader without forwarding links. Returns how many were
    /// answered.
    fn relay(
        &mut self,
        _: &mut Pipeline,
        _: &ClientSession,
        _: &[Request<'_>],
        _: &Arc<Principal>,
    ) -> Result<usize, Closed> {
        Ok(0)
    }
}

/// A node, its links to the others once it has any, and its watches once it serves any.
pub(crate) struct Host {
    pub(crate) node: Arc<NodeContext>,
    /// Empty until the log has been recovered, and in an embedded client port.
    pub(crate) member: OnceLock<MemberServices>,
}

/// What only a member of a cluster offers its clients.
pub(crate) struct MemberServices {
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) watches: Arc<Watches>,
}

impl Host {
    pub(crate) fn new(node: Arc<NodeContext>) -> Host {
        Host { node, member: OnceLock::new() }
    }

    pub(crate) fn forwarder(&self) -> Option<&Arc<Forwarder>> {
        self.member.get().map(|member| &member.forwarder)
    }

    pub(crate) fn watches(&self) -> Option<&Arc<Watches>> {
        self.member.get().map(|member| &member.watches)
    }

    pub(crate) fn route(&self) -> Route {
        match self.node.serving() {
            0 => self.forwarder().map_or(Route::Relay, |forwarder| forwarder.route()),
            term => Route::Local(term),
        }
    }

    /// Whether the cluster requires a login although this node's own state requires none. `None` until it has caught up
    /// with a leader.
    pub(crate) fn requires_login(&self) -> Option<bool> {
        let known = match self.route() {
            Route::Local(_) => Some(false),
            Route::Link(link, _) => link.requires_login(),
            Route::Relay | Route::None => None,
        };
        if known.is_some() {
            return known;
        }
        // An embedded node need not know the age of its state.
        let is_embedded = self.node.attached.get().is_some_and(|attached| attached.is_embedded);
        let has_caught_up = is_embedded || self.node.shared.time.age().is_some_and(|age| age != u64::MAX);
        has_caught_up.then_some(false)
    }

    /// Returns the leader whose messages subscribers should receive now.
    pub(crate) fn leader(&self) -> Option<Leader> {
        match self.route() {
            Route::Local(term) => Some(Leader::this_node(term)),
            Route::Link(link, term) => Some(link.as_leader(term)),
            Route::Relay | Route::None => None,
        }
    }
}

/// A client, on the node to which it is connected.
pub(crate) struct ConnectedClient {
    pub(crate) host: Arc<Host>,
    pub(crate) session: ClientSession,
    pub(crate) pipeline: Pipeline,
    /// The requests in flight are either at the leader or on this node, and all have the principal `sender`.
    forwarded: Option<ForwardedBatch>,
    dispatched: DispatchedRequests,
    sender: Arc<Principal>,
    /// Whether requests were in flight on this node since the client was last silent.
    has_dispatched: bool,
    history: BatchHistory,
    backoff: Duration,
    batches_to_forward: u8,
    /// A request has failed because this node has withdrawn. The connection is closed once the requests that have
    /// arrived are answered: only that makes a Redis client look for another node.
    pub(crate) is_turned_away: bool,
    /// The client has its last reply. No further request runs, and the connection is closed.
    pub(crate) has_ended: bool,
    /// The current request has arrived together with writes or blocking pops before it.
    pub(crate) follows_writes: bool,
    /// The writes since the last quiet point that may have taken effect, or still may. They are counted only for a client
    /// with [retryable refusals](Forwarding::as_retryable).
    recent_writes: usize,
    pub(crate) bell: BellListener,
    /// Set if the client is behind a proxy.
    pub(crate) attachment: Option<Box<Attachment>>,
}

impl ConnectedClient {
    pub(crate) fn new(host: Arc<Host>, session: ClientSession) -> ConnectedClient {
        let pipeline = Pipeline::new(Arc::clone(&host.node), Arc::clone(&session.replies), Scope::Redirected);
        ConnectedClient {
            sender: session.caller.principal(),
            host,
            session,
            pipeline,
            forwarded: None,
            dispatched: DispatchedRequests::default(),
            has_dispatched: false,
            history: BatchHistory::default(),
            backoff: BACKOFF_MIN,
            batches_to_forward: 0,
            is_turned_away: false,
            has_ended: false,
            follows_writes: false,
            recent_writes: 0,
            bell: BellListener::default(),
            attachment: None,
        }
    }

    pub(crate) fn node(&self) -> &NodeContext {
        &self.host.node
    }

    /// Returns the attachment and the pipeline of a client that is known to be behind a proxy.
    pub(crate) fn attached(&mut self) -> (&mut Attachment, &mut Pipeline) {
        (self.attachment.as_deref_mut().expect("the client is behind a proxy"), &mut self.pipeline)
    }

    /// Must precede each look at the drain or the users, before a sleep.
    pub(crate) fn listen_to_bell(&mut self) {
        self.bell.listen(&self.host.node.shared.bell);
    }

    /// Whether this client's requests currently run on another node.
    pub(crate) fn is_remote(&self) -> bool {
        self.pipeline.scope == Scope::Forwardable && self.node().serving() == 0
    }

    /// Whether this client relies on forwarding, and would be better off at another node.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.pipeline.scope == Scope::Forwardable && self.node().shared.standing.is_withdrawn()
    }

    /// Whether requests fail without waiting for a leader. Whoever sets `--redis-timeout` asks for that wait.
    pub(crate) fn fails_at_once(&self) -> bool {
        self.is_withdrawn() && self.node().shared.limits.is_redis_timeout_default
    }

    /// Whether a forwarded batch is in flight.
    pub(super) fn has_forwarded(&self) -> bool {
        self.forwarded.is_some()
    }

    /// While requests may need to be resent: the receive timeout, after which [`ConnectedClient::note_silence`] must be
    /// called. Changing it and hitting it each cost a system call, so it has few values, well above the usual latency.
    pub(super) fn settle_after(&self) -> Option<Duration> {
        if !self.has_forwarded() {
            // Requests that run on this node are resent only after an election timeout has passed anyway.
            return self.has_dispatched.then_some(QUIET_TIME);
        }
        let ms = (3 * self.history.latency.as_millis() as u64).clamp(SETTLE_MIN_MS, SETTLE_MAX_MS);
        Some(Duration::from_millis(ms.next_power_of_two()))
    }

    /// Resends what needs it, although the client has sent nothing.
    pub(super) fn note_silence(&mut self, protocol: &mut dyn Forwarding) -> Result<(), Closed> {
        self.make_way(protocol)?;
        self.has_dispatched = !self.dispatched.is_empty();
        Ok(())
    }

    /// Notes that the client's next request begins a new pipeline.
    pub(crate) fn note_quiet_point(&mut self) {
        if !self.has_forwarded() && self.dispatched.is_empty() {
            self.recent_writes = 0;
        }
    }

    /// Returns the error for a request that an outage has kept from running. If the client may repeat its pipeline, that
    /// is the retryable form, and its last reply.
    pub(crate) fn refusal(&mut self, protocol: &dyn Forwarding, format: ReplyFormat, fault: Fault) -> Fault {
        let Some(retryable) = protocol.as_retryable(&fault) else { return fault };
        let is_hidden = format.to_bytes(&fault.clone().into()).is_empty();
        if is_hidden || self.recent_writes > 0 {
            return fault;
        }
        self.has_ended = true;
        retryable
    }

    /// Returns the approximate bytes of unanswered requests, or 0 if they are few.
    pub(super) fn backlog(&self) -> usize {
        // Take the locks only if the last batch was large.
        match &self.forwarded {
            Some(batch) if batch.bytes >= BULK_BYTES && !batch.is_complete() => batch.bytes,
            None if self.pipeline.in_flight_bytes() >= BULK_BYTES => self.session.replies.with(|slots| slots.cost()),
            _ => 0,
        }
    }

    /// Dispatches or forwards requests. It does not wait for the replies to the last of them.
    pub(super) fn run(
        &mut self,
        protocol: &mut dyn Forwarding,
        mut requests: &[Request<'_>],
        principal: &Arc<Principal>,
    ) -> Result<(), Closed> {
        if !Arc::ptr_eq(&self.sender, principal) {
            self.settle(protocol)?;
            self.sender = Arc::clone(principal);
        }
        while !requests.is_empty() {
            self.make_way(protocol)?;
            self.pipeline.wait_for_capacity()?;
            match self.step(protocol, requests, false)? {
                0 => self.settle(protocol)?,
                count => requests = &requests[count..],
            }
        }
        // Nothing would wake this thread from a receive when the leader returns a part.
        if self.forwarded.as_ref().is_some_and(|batch| batch.may_be_cut) {
            self.settle(protocol)?;
        }
        Ok(())
    }

    /// Like [`ConnectedClient::settle`], but does not wait for requests that run on this node, unless one was returned.
    pub(super) fn make_way(&mut self, protocol: &mut dyn Forwarding) -> Result<(), Closed> {
        if self.has_forwarded() || self.pipeline.replies.has_returned() {
            return self.settle(protocol);
        }
        self.dispatched.drop_settled(self.pipeline.replies.settled());
        Ok(())
    }

    /// Waits for all requests that may need to be resent, and resends those that had no effect.
    pub(crate) fn settle(&mut self, protocol: &mut dyn Forwarding) -> Result<(), Closed> {
        let mut rest = Vec::new();
        loop {
            let returned = self.take_returned()?;
            self.recent_writes = self.recent_writes.saturating_sub(count_writes(&returned));
            rest.splice(..0, returned);
            if rest.is_empty() {
                return Ok(());
            }
            let count = self.step(protocol, &rest, true)?;
            rest.drain(..count);
        }
    }

    /// Waits for the requests in flight, and returns those that had no effect and got no reply.
    fn take_returned(&mut self) -> Result<Vec<Request<'static>>, Closed> {
        let (returned, has_advanced) = if let Some(batch) = self.forwarded.take() {
            let sent = batch.len();
            let forwarder = self.host.forwarder().expect("it has forwarded the batch");
            let returned = batch.finish(&mut self.pipeline, &mut self.history, forwarder)?;
            let has_advanced = returned.len() < sent;
            (returned, has_advanced)
        } else if self.dispatched.is_empty() {
            return Ok(Vec::new());
        } else {
            self.pipeline.wait_for_replies()?;
            let first = self.pipeline.replies.with(|slots| slots.returned.take());
            (self.dispatched.take_from(first.map_or(u64::MAX, u64::from)), false)
        };
        match returned.first() {
            Some(first) if !has_advanced => self.back_off(first.timeout_ms),
            _ => self.backoff = BACKOFF_MIN,
        }
        Ok(returned)
    }

    /// Dispatches the first requests on this node, and keeps copies of them. `term` is 0 if they need no leader.
    fn run_here(&mut self, requests: &[Request<'_>], term: u64) -> Result<usize, Interrupt> {
        // The Raft thread of an embedding program may refuse requests for good, while it claims to serve.
        if self.pipeline.scope != Scope::Forwardable || self.host.forwarder().is_none() {
            self.pipeline.term = 0;
            return dispatch(&mut self.pipeline, requests, &self.sender);
        }
        if term > 0 && term != self.pipeline.term {
            if !self.dispatched.is_empty() {
                return Err(Interrupt::NotLeading);
            }
            self.pipeline.term = term;
        }
        let first_number = self.pipeline.number;
        let count = dispatch(&mut self.pipeline, requests, &self.sender)?;
        let end = self.pipeline.replies.next_slot();
        if self.pipeline.replies.settled() < end {
            self.dispatched.push(&requests[..count], first_number, end);
            self.has_dispatched = true;
        }
        Ok(count)
    }

    /// Whether a delayed request should fail because its client has hung up, and may have sent it again elsewhere.
    fn is_abandoned(&self, request: &Request<'_>) -> bool {
        let wait = self.node().shared.hung_up_wait();
        let deadline = self.pipeline.deadline(request.timeout_ms).map(|deadline| deadline.after_hang_up(wait));
        let is_cut_short = deadline.is_some_and(|deadline| deadline.has_passed(Instant::now(), Duration::ZERO));
        (is_cut_short || request.has(TAKES)) && self.pipeline.replies.has_hung_up()
    }

    /// Runs the first requests locally or on the leader, retrying until they time out. Returns their number, or 0 if
    /// the term of the requests in flight has ended: **nothing starts in a new term until these are settled.**
    fn step(
        &mut self,
        protocol: &mut dyn Forwarding,
        requests: &[Request<'_>],
        is_resend: bool,
    ) -> Result<usize, Closed> {
        if self.has_ended {
            return Ok(requests.len());
        }
        let _step = Step::begin();
        let count = self.run_first(protocol, requests, is_resend)?;
        if protocol.has_retryable_refusals() {
            self.recent_writes += count_writes(&requests[..count]);
        }
        Ok(count)
    }

    fn run_first(
        &mut self,
        protocol: &mut dyn Forwarding,
        requests: &[Request<'_>],
        is_resend: bool,
    ) -> Result<usize, Closed> {
        let first = &requests[0];
        // With less time, a write would end as UNKNOWN.
        let min_time = Duration::from_millis(first.timeout_ms.into()).min(8 * FORWARD_TIME_MIN) / 8;
        let mut is_delayed = is_resend;
        let mut has_waited_for_grant = false;
        let mut refusal = None;
        while !(is_delayed && self.is_abandoned(first)) {
            let is_forwardable = self.pipeline.scope == Scope::Forwardable && first.done().is_none();
            let route = if is_forwardable { self.host.route() } else { Route::Local(0) };
            if !matches!(route, Route::Local(_)) {
                if !self.dispatched.is_empty() {
                    return Ok(0);
                }
                if !has_waited_for_grant {
                    // A forwarded batch keeps its grant, which must not be that of an earlier step.
                    step::pause();
                }
                self.pipeline.wait_for_replies()?;
                if self.pipeline.time_left(first.timeout_ms) <= min_time {
                    break;
                }
            }
            match route {
                Route::Local(term) => match self.run_here(requests, term) {
                    Ok(count) => return Ok(count),
                    Err(Interrupt::Closed) => return Err(Closed),
                    Err(Interrupt::NotLeading) if !self.dispatched.is_empty() => return Ok(0),
                    Err(Interrupt::NotLeading) if is_forwardable => {}
                    Err(Interrupt::NotLeading) => break,
                },
                Route::Link(link, term) => {
                    if (!first.writes() || (!first.has(BLIND) && memory::is_short()))
                        && let Err(fault) = self.pipeline.wait_for_memory(first.timeout_ms)?
                    {
                        return Ok(self.pipeline.answer(&requests[..1], fault));
                    }
                    let read = if has_waited_for_grant { None } else { self.read_here(&link, requests, min_time) };
                    match read {
                        // The route may have changed meanwhile.
                        Some(0) => continue,
                        Some(count) => return Ok(count),
                        None => {}
                    }
                    let (claim, bytes) = ForwardedBatch::demand(requests);
                    if step::try_cover(claim, bytes).is_err() {
                        self.history.is_congested = true;
                        if let Err(shortage) = step::cover(claim, bytes, self.pipeline.time_left(first.timeout_ms)) {
                            refusal = Some(Fault::from(shortage));
                            break;
                        }
                        has_waited_for_grant = true;
                        is_delayed = true;
                        continue;
                    }
                    let encode = |request: &Request<'_>, with_scripts, out: &mut Vec<u8>| {
                        protocol.encode(request, with_scripts, out)
                    };
                    if let Some(batch) = ForwardedBatch::send(
                        link,
                        term,
                        &mut self.pipeline,
                        requests,
                        &self.sender,
                        self.history,
                        &encode,
                    ) {
                        let count = batch.len();
                        self.forwarded = Some(batch);
                        return Ok(count);
                    }
                }
                Route::Relay => match protocol.relay(&mut self.pipeline, &self.session, requests, &self.sender)? {
                    0 => {}
                    count => return Ok(count),
                },
                Route::None => {}
            }
            if self.fails_at_once() {
                break;
            }
            self.back_off(first.timeout_ms);
            is_delayed = true;
        }
        self.is_turned_away |= self.is_withdrawn();
        let is_congested = self.history.is_congested && matches!(self.host.route(), Route::Link(..));
        let fault = if is_resend && RequestKind::of(first, false).verdict_if_repeatable(false) == Verdict::Unknown {
            Fault::new(FaultKind::Unknown, "")
        } else if is_congested {
            refusal.unwrap_or_else(|| Fault::overload(CONGESTED))
        } else if first.has(LOGIN) && self.pipeline.scope == Scope::Forwardable {
            // Libraries take any error for a wrong password, but try again if the node seems to be down.
            self.has_ended = true;
            return Ok(requests.len());
        } else {
            let fault = protocol.without_leader(&first.action, self.node());
            self.refusal(protocol, first.format, fault)
        };
        Ok(self.pipeline.answer(&requests[..1], fault))
    }

    /// Tries to answer reads on this follower, while more than `min_time` is left. Returns how many it has answered, or
    /// `None` if it has not tried.
    fn read_here(&mut self, link: &Outbound, requests: &[Request<'_>], min_time: Duration) -> Option<usize> {
        if self.batches_to_forward > 0 {
            self.batches_to_forward -= 1;
            return None;
        }
        // Only the leader can wait for a batch that was given up.
        if self.history.has_gap || !follower_read::takes(requests) {
            return None;
        }
        let may_wait = || self.pipeline.time_left(requests[0].timeout_ms) > min_time;
        let (count, needs_leader) = match link.read_points.join()?.wait(may_wait) {
            Some(point) => follower_read::answer(&mut self.pipeline, requests, &self.sender, point),
            None => (0, true),
        };
        if needs_leader {
            self.batches_to_forward = BATCHES_TO_FORWARD;
        }
        Some(count)
    }

    fn back_off(&mut self, timeout_ms: u32) {
        let pause = if self.history.is_congested { CONGESTION_BACKOFF } else { self.backoff };
        step::pause();
        std::thread::sleep(pause.min(self.pipeline.time_left(timeout_ms)));
        self.backoff = (2 * self.backoff).min(BACKOFF_MAX);
    }

    /// Runs a request on behalf of a local request, and waits for its outcome. The reply goes to the client.
    pub(crate) fn call(
        &mut self,
        protocol: &mut dyn Forwarding,
        request: Request<'_>,
        principal: &Arc<Principal>,
    ) -> Result<ReplySummary, Closed> {
        self.begin_call(protocol, request, principal)?;
        self.finish_call(protocol)
    }

    /// The first half of [`ConnectedClient::call`], which submits the request.
    pub(crate) fn begin_call(
        &mut self,
        protocol: &mut dyn Forwarding,
        request: Request<'_>,
        principal: &Arc<Principal>,
    ) -> Result<(), Closed> {
        let Some(attachment) = &self.attachment else { return self.run(protocol, &[request], principal) };
        // All calls of a local request share its number.
        let submitted = attachment.submit(&mut self.pipeline, &[request], principal)?;
        if submitted == 0 { Err(Closed) } else { Ok(()) }
    }

    /// Whether the pop in flight reaches the executor before all pops that this node submits later.
    pub(crate) fn has_submitted_in_order(&self) -> bool {
        self.forwarded.as_ref().is_none_or(|batch| batch.is_ordered)
    }

    /// The second half of [`ConnectedClient::call`], which waits for the outcome.
    pub(crate) fn finish_call(&mut self, protocol: &mut dyn Forwarding) -> Result<ReplySummary, Closed> {
        if let Some(attachment) = &self.attachment {
            return attachment.finish_call(&mut self.pipeline);
        }
        self.settle(protocol)?;
        self.pipeline.wait_for_replies()?;
        if self.has_ended {
            return Ok(ReplySummary { status: Status::Error, index: 0 });
        }
        let last = self.session.replies.with(|slots| slots.last());
        if last.status == Status::Ok {
            self.pipeline.note_progress(Instant::now());
        }
        Ok(last)
    }

    /// Queues the reply to a local request.
    pub(crate) fn reply(&mut self, format: ReplyFormat, reply: impl Into<Reply<'static>>) {
        self.session.replies.push_reply(format, &reply.into());
        self.pipeline.note_output();
    }

    /// Waits until this node has applied the entry `index`. Returns false on timeout.
    pub(crate) fn wait_until_applied(&self, index: u64, timeout: Duration) -> bool {
        let began = Instant::now();
        let mut pause = BACKOFF_MIN;
        // A forked node has applied other entries at these indexes.
        let is_forked = || self.host.forwarder().is_some_and(|forwarder| forwarder.position.fork().is_some());
        while is_forked() || self.node().attached.get().map_or(0, |attached| attached.values.store.applied()) < index {
            if began.elapsed() >= timeout {
                return false;
            }
            std::thread::sleep(pause);
            pause = (2 * pause).min(BACKOFF_MAX);
        }
        true
    }

    /// Waits until a leader can be reached, or for `timeout`.
    pub(crate) fn wait_for_route(&mut self, timeout: Duration) -> Route {
        let deadline = Instant::now() + timeout;
        loop {
            match self.host.route() {
                Route::Relay if self.node().outlet.cluster.leader(Duration::ZERO).is_none() => {}
                Route::None => {}
                route => return route,
            }
            if Instant::now() >= deadline || self.fails_at_once() {
                return Route::None;
            }
            std::thread::sleep(BACKOFF_MAX);
        }
    }

    /// Waits until the leader knows all subscriptions of this node, and this node has the leader's users. From then on,
    /// a connection with `subscriptions` misses no message silently. Returns false on timeout.
    pub(crate) fn sync_subscriptions(&mut self, subscriptions: Option<&Subscriptions>, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        let sequence = self.node().shared.channels.sync();
        step::pause();
        let confirm = |leader| subscriptions.is_none_or(|subscriptions| subscriptions.confirm(sequence, leader));
        while Instant::now() < deadline {
            match self.host.route() {
                Route::Local(term) if confirm(Leader::this_node(term)) => return true,
                // A link that ends after this check closes the subscriber.
                Route::Link(link, term)
                    if link.wait_until_synced(sequence, BACKOFF_MAX) && confirm(link.as_leader(term)) =>
                {
                    return link.is_open() || !subscriptions.is_some_and(Subscriptions::uses_feed);
                }
                _ => std::thread::sleep(BACKOFF_MIN),
            }
        }
        false
    }
}

fn count_writes(requests: &[Request<'_>]) -> usize {
    requests.iter().filter(|request| request.writes()).count()
}
