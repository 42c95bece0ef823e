//! A connection to the leader's client port. It carries the commands of exactly one client.

use crate::commands::errors::NO_LEADER;
use crate::net::sockets::Timing;
use crate::net::stream::Stream;
use crate::net::tls::Tls;
use crate::protocols::resp::encode::put_request;
use crate::protocols::resp::legacy_relay::scanner::ReplyScanner;
use crate::runtime::notices::Throttle;
use crate::runtime::system::has_spare_files;
use crate::service::cluster::node_view::NodeView;
use crate::service::replies::flusher::timespec;
use crate::service::users::caller::Principal;
use crate::service::users::identity::ClientIdentity;
use apexkv_client::protocol::Status;
use rustix::event::{PollFd, PollFlags, poll};
use std::io::{self, ErrorKind, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The last line of a relay connection: all earlier commands were answered, and no later one was executed. Nodes of
/// other releases compare this text, so it must not change.
pub(crate) const CLOSED_TRAILER: &[u8] = b"-CLOSED nothing behind this reply was done\r\n";
/// The error for a leader without TLS, which is possible only with `--tls-mode allow`.
const PLAIN: &str = "the leader has no TLS, so this node will not send it a secret; use TLS on all nodes, or start \
                     them with --insecure";
/// A larger reply is passed on while it arrives.
const CHUNK_BYTES: usize = 64 << 10;
const RECEIVE_BYTES: usize = 16 << 10;
/// How often a waiting thread checks whether the leader has changed. A paused or partitioned leader does not close its
/// connections.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of one connection attempt.
const CONNECT_MAX: Duration = Duration::from_millis(300);

/// Throttles the warning, since each client's thread dials on its own and retries after each failure.
static DIAL_FAILURES: Throttle = Throttle::new(Duration::from_secs(60));

/// How long a thread waits for a leader.
#[derive(Clone, Copy)]
pub(super) struct LeaderWait<'a> {
    /// The deadline.
    pub(super) until: Instant,
    /// Tells which node leads.
    pub(super) view: &'a dyn NodeView,
    /// Keep waiting after a leader change, because the client already has part of the reply.
    pub(super) outlasts_leader: bool,
}

impl LeaderWait<'_> {
    pub(super) fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Whether the deadline has passed, or `leader` no longer leads.
    fn is_over(&self, leader: &str) -> bool {
        self.left().is_zero()
            || !self.outlasts_leader && self.view.leader(Duration::ZERO).is_some_and(|present| present != leader)
    }
}

/// An open connection, on which the client is logged in.
#[derive(Debug)]
pub(super) struct Upstream {
    stream: Arc<Stream>,
    leader: String,
    resp3: bool,
    /// The principal that is logged in on this connection.
    client: Arc<Principal>,
    /// How many keys the leader watches for the client; `usize::MAX` if it has missed a WATCH.
    pub(super) watched: usize,
    /// The leader has accepted a WATCH that `watched` does not count yet.
    pub(super) has_new_watch: bool,
    /// False once a reply is overdue: it would be mistaken for the reply to the next command.
    pub(super) is_usable: bool,
    received: Vec<u8>,
    /// The bytes of `received` before this offset have been returned.
    returned: usize,
    /// The bytes of `received` before this offset have been scanned.
    scanned: usize,
    scanner: ReplyScanner,
    /// The status of the current reply.
    status: Status,
}

/// Why there is no connection to the leader.
pub(super) enum RelayFailure {
    /// Another attempt may succeed.
    NotYet,
    /// The leader or this node cannot take the connection. The text is for the client.
    Unavailable(String),
    /// The leader refuses the client's login with this reply.
    Refused(Vec<u8>),
    /// The connection on which the leader watched keys for the client has ended.
    WatchLost,
}

/// A reply, or a chunk of a large one.
pub(super) struct ReplyChunk<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) ends: bool,
    pub(super) status: Status,
}

impl Upstream {
    /// Connects to `leader`, and logs the client in there. `is_exposed` means that other machines can read what the
    /// client sends.
    pub(super) fn open(
        leader: &str,
        tls: Option<&Arc<Tls>>,
        resp3: bool,
        client: &Arc<Principal>,
        is_exposed: bool,
        wait: LeaderWait<'_>,
    ) -> Result<Upstream, RelayFailure> {
        let limit = CONNECT_MAX.min(wait.left()).max(Duration::from_millis(1));
        let timing = Timing { connect: limit, handshake: limit, ..Timing::default() };
        let stream = Stream::dial(leader, leader, tls, &timing, |_| Ok(())).map_err(|error| {
            if let Some(left_out) = DIAL_FAILURES.allow() {
                log::warn!(
                    target: "relay_failed",
                    "cannot relay Redis commands to the leader's client port {leader}: {error}; if the leader is \
                     running, check its --advertise-client and the firewall{left_out}"
                );
            }
            RelayFailure::NotYet
        })?;
        if !has_spare_files(stream.socket()) {
            return Err(RelayFailure::Unavailable(
                "this node has too few open files left to ask the leader; raise ulimit -n".to_owned(),
            ));
        }
        stream.socket().set_read_timeout(Some(POLL_INTERVAL)).map_err(|_| RelayFailure::NotYet)?;
        let mut upstream = Upstream {
            stream,
            leader: leader.to_owned(),
            resp3,
            client: Arc::clone(client),
            watched: 0,
            has_new_watch: false,
            is_usable: true,
            received: Vec::new(),
            returned: 0,
            scanned: 0,
            scanner: ReplyScanner::default(),
            status: Status::Ok,
        };
        let mut hello = vec!["APEXKV", if is_exposed { "RELAY-OPEN" } else { "RELAY" }, if resp3 { "3" } else { "2" }];
        if let ClientIdentity::Certified(name) = &client.identity {
            hello.push(name);
        }
        if let Some(refusal) = upstream.request(hello.iter().map(|arg| arg.as_bytes()), wait)? {
            let reason = format!("the leader says: {}", String::from_utf8_lossy(&refusal).trim_start_matches("-ERR "));
            return Err(RelayFailure::Unavailable(reason));
        }
        if let ClientIdentity::LoggedIn { name, secret, .. } = &client.identity {
            let leader = upstream.stream.peer_addr().map_err(|_| RelayFailure::NotYet)?;
            if !client.trusts(leader.ip(), upstream.stream.user().1) {
                return Err(RelayFailure::Unavailable(PLAIN.to_owned()));
            }
            if let Some(refusal) = upstream.request([&b"AUTH"[..], name.as_bytes(), &secret[..]], wait)? {
                return Err(RelayFailure::Refused(refusal));
            }
        }
        Ok(upstream)
    }

    /// Sends a command that should be answered with OK. Returns any other reply.
    fn request<'a>(
        &mut self,
        args: impl IntoIterator<Item = &'a [u8], IntoIter: Clone>,
        wait: LeaderWait<'_>,
    ) -> Result<Option<Vec<u8>>, RelayFailure> {
        let mut command = Vec::new();
        put_request(&mut command, args);
        if !self.send(&command, wait) {
            return Err(RelayFailure::NotYet);
        }
        match self.reply(wait).ok_or(RelayFailure::NotYet)?.bytes {
            b"+OK\r\n" => Ok(None),
            CLOSED_TRAILER => Err(RelayFailure::NotYet),
            refusal if refusal[1..].starts_with(NO_LEADER.as_bytes()) => Err(RelayFailure::NotYet),
            refusal => Ok(Some(refusal.to_vec())),
        }
    }

    /// Whether this connection can be reused: it leads to `leader`, is open, and has no unread bytes. A command sent on
    /// it will then arrive, unless the leader fails at that very moment.
    pub(super) fn serves(&mut self, leader: &str, resp3: bool, client: &Arc<Principal>) -> bool {
        let silent = self.returned == self.received.len();
        self.received.clear();
        self.returned = 0;
        self.scanned = 0;
        silent
            && self.leader == leader
            && self.resp3 == resp3
            && Arc::ptr_eq(&self.client, client)
            && self.stream.is_silent()
    }

    pub(super) fn stream(&self) -> &Stream {
        &self.stream
    }

    /// Whether the leader has changed.
    pub(super) fn has_lost_leadership(&self, wait: LeaderWait<'_>) -> bool {
        wait.is_over(&self.leader)
    }

    /// Returns the raw bytes that have arrived, or `None` if the connection is closed.
    pub(super) fn take(&mut self) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        loop {
            match receive(&self.stream, &mut bytes) {
                Ok(0) => return None,
                // Poll does not report bytes that TLS has already decrypted, so take them now.
                Ok(_) if self.stream.has_buffered_plaintext() => {}
                Ok(_) => return Some(bytes),
                Err(error) => return is_transient(&error).then_some(bytes),
            }
        }
    }

    /// Sends all of `bytes`. Returns false if the leader did not accept them in time.
    pub(super) fn send(&mut self, mut bytes: &[u8], wait: LeaderWait<'_>) -> bool {
        loop {
            match self.stream.offer(bytes) {
                Ok((_, true)) => return true,
                Ok((taken, false)) => bytes = &bytes[taken..],
                Err(_) => return false,
            }
            // Ignore errors: the next write reports them.
            let ready = poll(&mut [PollFd::new(&self.stream, PollFlags::OUT)], Some(&timespec(POLL_INTERVAL)));
            if ready == Ok(0) && wait.is_over(&self.leader) {
                return false;
            }
        }
    }

    /// Returns the next reply, or a chunk of it if it is large. Returns `None` if none will arrive; the connection must
    /// then be dropped.
    pub(super) fn reply(&mut self, wait: LeaderWait<'_>) -> Option<ReplyChunk<'_>> {
        loop {
            let unread = &self.received[self.scanned..];
            let end = self.scanner.reply(unread, &mut |status| self.status = status);
            self.scanned += end.unwrap_or(unread.len());
            if end.is_some() || self.scanned - self.returned >= CHUNK_BYTES {
                let start = std::mem::replace(&mut self.returned, self.scanned);
                return Some(ReplyChunk {
                    bytes: &self.received[start..self.scanned],
                    ends: end.is_some(),
                    status: self.status,
                });
            }
            if !self.receive(wait) {
                return None;
            }
        }
    }

    fn receive(&mut self, wait: LeaderWait<'_>) -> bool {
        self.received.drain(..self.returned);
        self.scanned -= self.returned;
        self.returned = 0;
        loop {
            match receive(&self.stream, &mut self.received) {
                Ok(0) => return false,
                Ok(_) => return true,
                Err(error) if is_transient(&error) && !wait.is_over(&self.leader) => {}
                Err(_) => return false,
            }
        }
    }
}

/// Receives once, appending to `buffer`.
fn receive(mut stream: &Stream, buffer: &mut Vec<u8>) -> io::Result<usize> {
    let before = buffer.len();
    buffer.resize(before + RECEIVE_BYTES, 0);
    let received = stream.read(&mut buffer[before..]);
    buffer.truncate(before + *received.as_ref().unwrap_or(&0));
    received
}

/// Whether a later attempt may succeed.
fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

#[cfg(test)]
mod tests;
