//! The fallback for a leader without forwarding links: one of release 0.1.0, or any leader if this node is embedded in
//! another application. The client's thread sends its commands to the leader's client port, over a dedicated connection
//! that starts with `APEXKV RELAY`.
//!
//! The rules for resending are those of `src/forward/`; `-NOLEADER` means that a command was not executed. The leader
//! holds the client's watches, so EXEC fails if that connection has closed since the WATCH. A subscriber gets a tunnel.

mod exchange;
mod scanner;
mod upstream;

use crate::commands::connection::{CHECK_LOGIN, WATCH};
use crate::commands::errors::error_line;
use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::Flow;
use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::Pipeline;
use crate::dispatch::request::{Action, Request};
use crate::keyspace::multi::WatchedKey;
use crate::protocols::resp::cluster;
use crate::protocols::resp::forwarded;
use crate::protocols::resp::legacy_relay::exchange::{GROUP_BYTES, exchange, is_call_of};
use crate::protocols::resp::legacy_relay::upstream::{LeaderWait, RelayFailure, Upstream};
use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::flusher::timespec;
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::{ReplySlot, Wait};
use crate::service::session::ClientSession;
use crate::service::users::caller::Principal;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) use upstream::CLOSED_TRAILER;

/// The error for a command in another database.
pub(super) const ONLY_DATABASE_0: &str = "only database 0 is available, because the leader runs release 0.1.0 or this \
                                          node is embedded. When all nodes run this release, run `apexkv-client \
                                          upgrade`";
/// How often a tunnel checks whether the leader has changed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How the requests of one connection reach another node.
pub(super) struct Remote {
    upstream: Option<Upstream>,
    /// Whether the client is sent to another node if this one reaches no leader.
    redirects: bool,
    /// The workers of Celery and RQ exit after an error that redis-py does not know, but not after LOADING.
    pub(super) is_redis_py: bool,
}

impl Forwarding for Remote {
    fn without_leader(&self, action: &Action<'_>, node: &NodeContext) -> Fault {
        let moved = if self.redirects { cluster::redirect(action, node.outlet.cluster.as_ref()) } else { None };
        moved.unwrap_or(Fault::NO_LEADER)
    }

    fn as_retryable(&self, refusal: &Fault) -> Option<Fault> {
        // redis-py strips the first word, so programs see the usual message.
        (self.is_redis_py && refusal.kind != FaultKind::Moved)
            .then(|| Fault::coded(format!("LOADING {}", error_line(refusal))))
    }

    fn has_retryable_refusals(&self) -> bool {
        self.is_redis_py
    }

    fn encode(&self, request: &Request<'_>, with_scripts: bool, out: &mut Vec<u8>) {
        forwarded::encode(request, with_scripts, out);
    }

    fn relay(
        &mut self,
        pipeline: &mut Pipeline,
        session: &ClientSession,
        requests: &[Request<'_>],
        principal: &Arc<Principal>,
    ) -> Result<usize, Closed> {
        let first = &requests[0];
        let node = Arc::clone(&pipeline.node);
        if leaves_database_0(first) {
            // Without a known leader, the next attempt may find a forwarding link.
            let has_leader = node.outlet.cluster.leader(Duration::ZERO).is_some();
            if let Action::Multi(_) = first.action {
                self.discard_watches();
            }
            return Ok(if has_leader { pipeline.answer(&requests[..1], Fault::failed(ONLY_DATABASE_0)) } else { 0 });
        }
        let group = &requests[..group(requests)];
        let wait = LeaderWait {
            until: Instant::now() + pipeline.time_left(first.timeout_ms),
            view: node.outlet.cluster.as_ref(),
            outlasts_leader: false,
        };
        let watched = if let Action::Multi(multi) = &first.action { Some(&multi.watched[..]) } else { None };
        match self.connect(pipeline, session, principal, first.format, watched, wait) {
            Ok(upstream) => {
                let (answered, upstream) = exchange(pipeline, upstream, group, principal)?;
                self.upstream = upstream;
                Ok(answered)
            }
            Err(RelayFailure::NotYet) => Ok(0),
            Err(failure) => Ok(pipeline.answer(group, failure.reply())),
        }
    }
}

/// Whether a request names a database other than 0. The leader would run it in database 0.
fn leaves_database_0(request: &Request<'_>) -> bool {
    match &request.action {
        Action::Call(call) => call.args.database > 0,
        Action::Multi(multi) => multi.commands.iter().any(|command| command.args().database > 0),
        Action::Done(_) => false,
    }
}

/// Returns how many of the requests are sent together.
fn group(requests: &[Request<'_>]) -> usize {
    let first = &requests[0];
    let mut bytes = 0;
    let mut count = 0;
    for request in requests {
        let Some(call) = request.call() else { break };
        bytes += call.args.wire().len() + call.args.script.as_ref().map_or(0, |script| script.text.len());
        let is_alike = request.format.tag == first.format.tag && request.timeout_ms == first.timeout_ms;
        let goes_alone = call.args.database > 0 || is_call_of(request, &WATCH) || is_call_of(request, &CHECK_LOGIN);
        if bytes > GROUP_BYTES || !is_alike || goes_alone {
            break;
        }
        count += 1;
    }
    count.max(1)
}

impl Remote {
    pub(super) fn new(redirects: bool) -> Remote {
        Remote { upstream: None, is_redis_py: false, redirects }
    }

    /// Returns a connection to the leader on which `principal` is logged in. If `watched` is given, it must watch
    /// exactly these keys.
    fn connect(
        &mut self,
        pipeline: &Pipeline,
        session: &ClientSession,
        principal: &Arc<Principal>,
        format: ReplyFormat,
        watched: Option<&[WatchedKey]>,
        wait: LeaderWait<'_>,
    ) -> Result<Upstream, RelayFailure> {
        let leader = wait.view.leader(Duration::ZERO);
        let resp3 = format.tag == 3;
        // An empty key stands for a refused WATCH.
        let is_relayed = |watched: &WatchedKey| watched.since.is_none() && !watched.key.is_empty();
        let is_watching =
            |open: &Upstream| watched.is_none_or(|keys| keys.len() == open.watched && keys.iter().all(is_relayed));
        if let Some(mut open) = self.upstream.take()
            && let Some(leader) = &leader
            && is_watching(&open)
            && open.serves(leader, resp3, principal)
        {
            return Ok(open);
        }
        if watched.is_some_and(|keys| !keys.is_empty()) {
            return Err(RelayFailure::WatchLost);
        }
        let leader = leader.ok_or(RelayFailure::NotYet)?;
        Upstream::open(&leader, pipeline.node.tls.as_ref(), resp3, principal, session.caller.is_exposed(), wait)
    }

    /// Called after each WATCH, with the number of watched keys `before` and `after` it. EXEC may only use a connection
    /// that has carried every WATCH, because watching a key again would not cover the time since its first WATCH.
    pub(super) fn note_watch(&mut self, before: usize, after: usize) {
        if let Some(upstream) = &mut self.upstream {
            let has_all = upstream.has_new_watch && upstream.watched == before;
            upstream.has_new_watch = false;
            upstream.watched = if has_all { after } else { usize::MAX };
        }
    }

    /// Closes the connection if the leader may be watching keys on it for the client.
    pub(super) fn discard_watches(&mut self) {
        self.upstream.take_if(|upstream| upstream.watched > 0);
    }

    /// Closes the connection, unless it has watches: EXEC would then have to fail.
    pub(super) fn shrink(&mut self) {
        self.upstream.take_if(|upstream| upstream.watched == 0);
    }

    /// Passes all bytes through unchanged, in both directions, until either side closes or the leader changes. Used
    /// from a client's first subscription on, since messages can arrive at any time. `first` is the subscribing
    /// command.
    pub(super) fn tunnel(
        &mut self,
        client: &mut ConnectedClient,
        input: &mut ReceiveBuffer,
        first: &[u8],
        format: ReplyFormat,
        watched: &[WatchedKey],
    ) -> Result<Flow, Closed> {
        let node = Arc::clone(&client.host.node);
        let ClientSession { replies, caller, .. } = client.session.clone();
        let wait = || LeaderWait {
            until: Instant::now() + node.shared.limits.redis_timeout,
            view: node.outlet.cluster.as_ref(),
            outlasts_leader: false,
        };
        let mut upstream =
            match self.connect(&client.pipeline, &client.session, &caller.principal(), format, Some(watched), wait()) {
                Ok(upstream) => upstream,
                Err(RelayFailure::WatchLost) => return Ok(Flow::Close),
                Err(failure) => {
                    client.reply(format, failure.reply());
                    return Ok(Flow::Close);
                }
            };
        let mut is_open = upstream.send(first, wait());
        while is_open {
            if !input.bytes().is_empty() && !upstream.send(input.bytes(), wait()) {
                break;
            }
            input.consume(input.bytes().len());
            let mut ready = [PollFd::new(input.socket(), PollFlags::IN), PollFd::new(upstream.stream(), PollFlags::IN)];
            // After an error nothing is ready, and the next round tries again.
            let _ = poll(&mut ready, Some(&timespec(POLL_INTERVAL)));
            let [from_client, from_leader] = ready.map(|socket| !socket.revents().is_empty());
            if from_client {
                is_open = matches!(input.receive(), Ok(1..) | Err(Errno::INTR));
            }
            if from_leader {
                let Some(bytes) = upstream.take() else { break };
                replies.push([ReplySlot::Ready(Box::new(Encoded { bytes, ..Encoded::default() }))], |_| ());
                replies.wait(Wait::UnsentBelow(node.shared.limits.unsent_bytes))?;
            }
            // Check on every round, not only when idle: a client that keeps sending commands would otherwise never
            // notice.
            is_open &= !upstream.has_lost_leadership(wait());
        }
        Ok(Flow::Close)
    }
}

impl RelayFailure {
    fn reply(self) -> Reply<'static> {
        match self {
            RelayFailure::NotYet => Fault::NO_LEADER.into(),
            RelayFailure::Unavailable(reason) => Fault::overload(reason).into(),
            RelayFailure::Refused(line) if line.starts_with(b"-WRONGPASS") => Fault::WRONG_SECRET.into(),
            RelayFailure::Refused(line) => {
                Fault::coded(String::from_utf8_lossy(&line[1..]).trim_end().to_owned()).into()
            }
            RelayFailure::WatchLost => Reply::NilArray,
        }
    }
}
