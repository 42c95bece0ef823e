//! Runs the requests of one client, locally or on the leader, and keeps their order across leader changes.

use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Interrupt, Pipeline, Scope};
use crate::dispatch::request::Request;
use crate::dispatch::route::dispatch;
use crate::forward::batch::{BatchHistory, ForwardedBatch};
use crate::forward::forwarder::{Forwarder, Route};
use crate::service::fault::Fault;
use crate::service::format::{ReplyFormat, ReplySummary};
use crate::service::limits::BULK_BYTES;
use crate::service::pubsub::{Leader, Subscriptions};
use crate::service::reply::Reply;
use crate::service::reply_queue::Closed;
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
/// The backoff after congestion. A batch that the leader had no memory for is large, so it is resent less often.
const CONGESTION_BACKOFF: Duration = Duration::from_millis(100);
/// A request is not forwarded with less of its timeout left.
const FORWARD_TIME_MIN: Duration = Duration::from_millis(50);

const CONGESTED: &str =
    "the leader, or the link to it, had no capacity for the request within its timeout; nothing was done, try again";

/// How a protocol's requests reach another node. A protocol whose clients follow redirects needs neither method.
pub(crate) trait Forwarding {
    /// Appends a request to a forwarded batch. If `with_scripts`, includes the source of the scripts that this node
    /// has.
    fn encode(&self, _request: &Request<'_>, _with_scripts: bool, _out: &mut Vec<u8>) {}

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
    /// The batch in flight, and the principal under which it was sent.
    forwarded: Option<(ForwardedBatch, Arc<Principal>)>,
    history: BatchHistory,
    backoff: Duration,
    /// A request has failed because this node has withdrawn. The connection is closed once the requests that have
    /// arrived are answered: only that makes a Redis client look for another node.
    pub(crate) is_turned_away: bool,
}

impl ConnectedClient {
    pub(crate) fn new(host: Arc<Host>, session: ClientSession) -> ConnectedClient {
        let pipeline = Pipeline::new(Arc::clone(&host.node), Arc::clone(&session.replies), Scope::Redirected);
        ConnectedClient {
            host,
            session,
            pipeline,
            forwarded: None,
            history: BatchHistory::default(),
            backoff: BACKOFF_MIN,
            is_turned_away: false,
        }
    }

    pub(crate) fn node(&self) -> &NodeContext {
        &self.host.node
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

    /// Whether a forwarded batch is in flight. If so, [`ConnectedClient::settle`] must be called soon, even if the
    /// client sends nothing.
    pub(super) fn has_forwarded(&self) -> bool {
        self.forwarded.is_some()
    }

    /// Returns the receive timeout while a batch is in flight, which may need to be resent. Changing the timeout and
    /// hitting it each cost a system call, so it takes few distinct values, well above the usual latency.
    pub(super) fn settle_after(&self) -> Duration {
        Duration::from_millis(
            (3 * self.history.latency.as_millis() as u64).clamp(SETTLE_MIN_MS, SETTLE_MAX_MS).next_power_of_two(),
        )
    }

    /// Returns the approximate bytes of unanswered requests, or 0 if they are few.
    pub(super) fn backlog(&self) -> usize {
        // Take the locks only if the last batch was large.
        match &self.forwarded {
            Some((batch, _)) if batch.bytes >= BULK_BYTES && !batch.is_complete() => batch.bytes,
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
        while !requests.is_empty() {
            self.settle(protocol)?;
            self.pipeline.wait_for_capacity()?;
            let count = self.step(protocol, requests, principal)?;
            requests = &requests[count..];
        }
        Ok(())
    }

    /// Waits until the forwarded batch has ended, and runs what the leader did not execute.
    pub(super) fn settle(&mut self, protocol: &mut dyn Forwarding) -> Result<(), Closed> {
        let mut rest = Vec::new();
        let mut sender = None;
        loop {
            if let Some((batch, principal)) = self.forwarded.take() {
                let is_deposed = |term| self.host.forwarder().is_some_and(|forwarder| forwarder.is_deposed(term));
                let returned = batch.finish(&mut self.pipeline, &mut self.history, is_deposed)?;
                if returned.is_empty() {
                    self.backoff = BACKOFF_MIN;
                } else {
                    self.back_off(returned[0].timeout_ms);
                    rest.splice(..0, returned);
                    sender = Some(principal);
                }
            }
            if rest.is_empty() {
                return Ok(());
            }
            let Some(principal) = &sender else { return Ok(()) };
            let count = self.step(protocol, &rest, principal)?;
            rest.drain(..count);
        }
    }

    /// Runs the first requests locally or on the leader, retrying until they time out. Returns their number.
    fn step(
        &mut self,
        protocol: &mut dyn Forwarding,
        requests: &[Request<'_>],
        principal: &Arc<Principal>,
    ) -> Result<usize, Closed> {
        let first = &requests[0];
        // With less time, a write would end as UNKNOWN.
        let min_time = Duration::from_millis(first.timeout_ms.into()).min(8 * FORWARD_TIME_MIN) / 8;
        loop {
            let is_forwardable = self.pipeline.scope == Scope::Forwardable && first.done().is_none();
            let route = if is_forwardable { self.host.route() } else { Route::Local(0) };
            if !matches!(route, Route::Local(_)) {
                self.pipeline.wait_for_replies()?;
                if self.pipeline.time_left(first.timeout_ms) <= min_time {
                    break;
                }
            }
            match route {
                Route::Local(_) => match dispatch(&mut self.pipeline, requests, principal) {
                    Ok(count) => return Ok(count),
                    Err(Interrupt::Closed) => return Err(Closed),
                    Err(Interrupt::NotLeading) if is_forwardable => continue,
                    Err(Interrupt::NotLeading) => break,
                },
                Route::Link(link, term) => {
                    if !first.writes()
                        && let Err(fault) = self.pipeline.wait_for_memory(first.timeout_ms)?
                    {
                        return Ok(self.pipeline.answer(&requests[..1], fault));
                    }
                    let encode = |request: &Request<'_>, with_scripts, out: &mut Vec<u8>| {
                        protocol.encode(request, with_scripts, out)
                    };
                    if let Some(batch) =
                        ForwardedBatch::send(link, term, &mut self.pipeline, requests, principal, self.history, &encode)
                    {
                        let count = batch.len();
                        self.forwarded = Some((batch, Arc::clone(principal)));
                        return Ok(count);
                    }
                }
                Route::Relay => match protocol.relay(&mut self.pipeline, &self.session, requests, principal)? {
                    0 => {}
                    count => return Ok(count),
                },
                Route::None => {}
            }
            if self.fails_at_once() {
                break;
            }
            self.back_off(first.timeout_ms);
        }
        self.is_turned_away |= self.is_withdrawn();
        let is_congested = self.history.is_congested && matches!(self.host.route(), Route::Link(..));
        Ok(self
            .pipeline
            .answer(&requests[..1], if is_congested { Fault::overload(CONGESTED) } else { Fault::NO_LEADER }))
    }

    fn back_off(&mut self, timeout_ms: u32) {
        let pause = if self.history.is_congested { CONGESTION_BACKOFF } else { self.backoff };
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
        self.run(protocol, &[request], principal)?;
        self.settle(protocol)?;
        self.pipeline.wait_for_replies()?;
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
        while self.node().attached.get().map_or(0, |attached| attached.values.store.applied()) < index {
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
        let confirm = |leader| subscriptions.is_none_or(|subscriptions| subscriptions.confirm(sequence, leader));
        while Instant::now() < deadline {
            match self.host.route() {
                Route::Local(term) if confirm(Leader::this_node(term)) => return true,
                // A link that ends after this check closes the subscriber.
                Route::Link(link, term)
                    if link.wait_until_synced(sequence, BACKOFF_MAX) && confirm(link.as_leader(term)) =>
                {
                    return link.is_open();
                }
                _ => std::thread::sleep(BACKOFF_MIN),
            }
        }
        false
    }
}
