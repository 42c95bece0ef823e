//! The connection of a Redis client, and the loop that keeps the client connected to its node.

use super::findings::RedisFindings;
use super::reply::RedisReply;
use super::witness::Witness;
use crate::load::proxied::PROXY_TIMEOUT;
use crate::load::session::{LoadSession, REPLY_TIMEOUT};
use crate::load::survivors::DisruptionKind;
use crate::tls;
use apexkv_chaos::transport::{Connector, Transport};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::cell::Cell;
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Error, ErrorKind, Result, Write};
use std::net::Shutdown;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A node that has withdrawn closes a client within this time of refusing it.
const CLOSE_DELAY: Duration = Duration::from_secs(5);
/// Pause before another attempt to reach a node. A hundred clients may be trying.
const CONNECT_PAUSE: Duration = Duration::from_millis(200);
/// Maximum pause between two pipelines, in microseconds.
const PAUSE_MAX: u64 = 6_000;
/// Maximum violations that one client reports, so that it does not drown out the others.
const VIOLATIONS_MAX: u64 = 2;
/// The blocking commands that the clients use.
const BLOCKING: [&str; 2] = ["BLMOVE", "BRPOP"];

pub(super) struct RedisConnection {
    stream: BufReader<Transport>,
    /// Identifies the process of the node.
    run_id: Option<String>,
    /// Whether the node's port was closed at an earlier attempt to open this connection.
    follows_closed_port: bool,
    /// Set during [`RedisConnection::call_for_long_reply`].
    awaits_long_reply: bool,
    /// Whether the last command that was sent is a blocking one.
    may_be_blocked: bool,
    /// Whether this client has closed its sending side.
    has_hung_up: bool,
    /// When the node last refused a command.
    refused_at: Option<Instant>,
    /// When each unanswered command was sent.
    sent: VecDeque<Instant>,
    /// From the sending to the reply, for each UNKNOWN that the session has not been told of.
    unknown: Vec<Range<Instant>>,
    /// Present if the connection goes to the proxy.
    witness: Option<Witness>,
}

impl RedisConnection {
    pub(super) fn open(endpoint: &str) -> Result<RedisConnection> {
        RedisConnection::greet(tls::connector().connect(endpoint, REPLY_TIMEOUT)?, None)
    }

    /// Connects to the session's proxy, which has no TLS, or else to a node.
    pub(super) fn open_in(session: &LoadSession, node: usize) -> Result<RedisConnection> {
        let Some(proxy) = &session.settings.proxy else {
            return RedisConnection::open(&session.settings.endpoints[node]);
        };
        let witness = Witness::new(Arc::clone(&session.incidents));
        let stream =
            Connector::default().connect(proxy, PROXY_TIMEOUT).inspect_err(|error| witness.note_error(error))?;
        RedisConnection::greet(stream, Some(witness))
    }

    fn greet(stream: Transport, witness: Option<Witness>) -> Result<RedisConnection> {
        let mut connection = RedisConnection {
            stream: BufReader::new(stream),
            run_id: None,
            follows_closed_port: false,
            awaits_long_reply: false,
            may_be_blocked: false,
            has_hung_up: false,
            refused_at: None,
            sent: VecDeque::new(),
            unknown: Vec::new(),
            witness,
        };
        if let Some((user, secret)) = tls::login() {
            connection.log_in(user, secret)?;
        }
        if let RedisReply::Text(info) = connection.call(&[&["INFO", "server"]])? {
            connection.run_id = info.lines().find_map(|line| line.strip_prefix("run_id:")).map(str::to_owned);
        }
        Ok(connection)
    }

    /// A secret need not be text.
    fn log_in(&mut self, user: &str, secret: &[u8]) -> Result<()> {
        if !tls::may_carry_secret(self.stream.get_ref()) {
            return Err(Error::other("the secret would be sent in plain text: use --tls-dir, or --insecure"));
        }
        let head = format!("*3\r\n$4\r\nAUTH\r\n${}\r\n{user}\r\n${}\r\n", user.len(), secret.len());
        self.write(&[head.as_bytes(), secret, b"\r\n"].concat())?;
        let reply = self.receive()?;
        if reply.is_ok() { Ok(()) } else { Err(reply.into_error()) }
    }

    /// Sends commands with one write.
    pub(super) fn send<C: AsRef<[A]>, A: AsRef<str>>(&mut self, commands: &[C]) -> Result<()> {
        let mut bytes = Vec::new();
        for command in commands {
            self.sent.push_back(Instant::now());
            self.may_be_blocked = command.as_ref().first().is_some_and(|name| BLOCKING.contains(&name.as_ref()));
            write!(bytes, "*{}\r\n", command.as_ref().len())?;
            for arg in command.as_ref() {
                write!(bytes, "${}\r\n{}\r\n", arg.as_ref().len(), arg.as_ref())?;
            }
        }
        if let Some(witness) = &mut self.witness {
            witness.note_sent(commands);
        }
        self.write(&bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.get_mut().write_all(bytes).inspect_err(|error| self.note_error(error))
    }

    fn note_error(&self, error: &Error) {
        if let Some(witness) = &self.witness {
            witness.note_error(error);
        }
    }

    pub(super) fn receive(&mut self) -> Result<RedisReply> {
        let reply = RedisReply::read(&mut self.stream).inspect_err(|error| self.note_error(error))?;
        let sent = self.sent.pop_front();
        if let Some(witness) = &self.witness {
            witness.note_reply(&reply);
        } else if reply == RedisReply::Unknown
            && let Some(sent) = sent
        {
            self.unknown.push(sent..Instant::now());
        }
        if matches!(reply, RedisReply::Refused(_)) {
            self.refused_at = Some(Instant::now());
        }
        Ok(reply)
    }

    /// Whether a running node may close it now. One that has withdrawn closes the clients that it refuses, and blocked
    /// ones.
    fn may_be_closed(&self) -> bool {
        self.awaits_long_reply || self.may_be_blocked || self.refused_at.is_some_and(|at| at.elapsed() < CLOSE_DELAY)
    }

    /// Receives `count` replies, and returns the last one.
    pub(super) fn receive_last(&mut self, count: usize) -> Result<RedisReply> {
        let mut last = RedisReply::Nil;
        for _ in 0..count {
            last = self.receive()?;
        }
        Ok(last)
    }

    /// Sends commands with one write, and returns the reply to the last one.
    pub(super) fn call(&mut self, commands: &[&[&str]]) -> Result<RedisReply> {
        self.send(commands)?;
        self.receive_last(commands.len())
    }

    /// Sends one command. At the timeout, closes the sending side, and waits once more for the reply or for the end of
    /// the connection. The proxy gets no second chance.
    pub(super) fn call_or_hang_up(&mut self, command: &[&str]) -> Result<RedisReply> {
        self.send(&[command])?;
        if self.witness.is_some() {
            return self.receive();
        }
        match self.stream.fill_buf() {
            Err(error) if is_timeout(&error) => self.hang_up(),
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
        self.receive()
    }

    fn hang_up(&mut self) {
        let socket = match self.stream.get_ref() {
            Transport::Plain(socket) => socket,
            Transport::Tls(stream) => &stream.sock,
        };
        // Ignore errors: the node may have just closed the connection, after a reply that can still be read.
        let _ = socket.shutdown(Shutdown::Write);
        self.has_hung_up = true;
    }

    pub(super) fn has_hung_up(&self) -> bool {
        self.has_hung_up
    }

    /// Like [`RedisConnection::call`], for a read whose reply may reach 64 KiB. A follower passes such a reply on as it
    /// arrives, and so has to close the connection if the leader fails in the middle of it.
    pub(super) fn call_for_long_reply(&mut self, commands: &[&[&str]]) -> Result<RedisReply> {
        self.awaits_long_reply = true;
        let reply = self.call(commands)?;
        self.awaits_long_reply = false;
        Ok(reply)
    }
}

/// Whether the node has ended the connection, and not the client after a timeout or a malformed reply.
pub(super) fn is_closed_by_node(error: &Error) -> bool {
    !is_timeout(error) && error.kind() != ErrorKind::InvalidData
}

pub(super) fn is_timeout(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// Collects what a group of clients has found.
pub(super) trait Findings {
    fn report(&mut self, violation: String);
}

impl Findings for RedisFindings {
    fn report(&mut self, violation: String) {
        self.violation(violation);
    }
}

/// The context of one client thread.
pub(super) struct RedisClient<'a, F = RedisFindings> {
    pub(super) session: &'a LoadSession,
    pub(super) findings: &'a Mutex<F>,
    /// The index of its node among the endpoints.
    pub(super) node: usize,
    pub(super) random: ChaCha8Rng,
    /// How many violations it has found.
    pub(super) violations: Cell<u64>,
}

impl<'a, F: Findings> RedisClient<'a, F> {
    pub(super) fn endpoint(&self) -> &'a str {
        let settings = &self.session.settings;
        settings.proxy.as_ref().unwrap_or(&settings.endpoints[self.node])
    }

    /// Whether this client uses the proxy. Its closes are then judged at the end, and not by the state of a node.
    pub(super) fn is_proxied(&self) -> bool {
        self.session.settings.proxy.is_some()
    }

    pub(super) fn violation(&self, text: impl std::fmt::Display) {
        self.violations.update(|count| count + 1);
        if self.violations.get() <= VIOLATIONS_MAX {
            self.findings.lock().report(format!("{}: {text}", self.endpoint()));
        }
    }

    /// Reports an invalid reply to `command`, unless it is an error that an outage explains.
    pub(super) fn unexpected(&self, command: &str, reply: &RedisReply) {
        if !reply.is_outage() {
            self.violation(format_args!("{command} got the reply {reply:?}"));
        }
    }

    /// Waits until the node accepts a connection. Returns `None` when the session has ended.
    pub(super) fn connect(&self) -> Option<RedisConnection> {
        let mut follows_closed_port = false;
        while self.session.is_writing() {
            match RedisConnection::open_in(self.session, self.node) {
                Ok(connection) => return Some(RedisConnection { follows_closed_port, ..connection }),
                Err(error) => follows_closed_port |= error.kind() == ErrorKind::ConnectionRefused,
            }
            std::thread::sleep(CONNECT_PAUSE);
        }
        None
    }

    /// Reports a violation if `error` means that the node sent a malformed reply.
    pub(super) fn check_error(&self, error: &Error) {
        if error.kind() == ErrorKind::InvalidData {
            self.violation(error);
        }
    }

    /// Repeats `step` until the session ends, and reconnects after an I/O error.
    pub(super) fn repeat(&mut self, mut step: impl FnMut(&mut Self, &mut RedisConnection) -> Result<()>) {
        let mut closed_by = None;
        while let Some(mut connection) = self.connect() {
            // A drain closes the port first. If a removal is then abandoned, the same process opens the port again.
            if closed_by.is_some() && closed_by == connection.run_id && !connection.follows_closed_port {
                self.violation("the node closed the connection of a Redis client, although it kept running");
            }
            while self.session.is_writing() {
                let stepped = step(self, &mut connection);
                for during in connection.unknown.drain(..) {
                    self.session.note_disruption(DisruptionKind::RedisUnknown, self.node, during);
                }
                if let Err(error) = stepped {
                    self.check_error(&error);
                    let is_excused = self.is_proxied() || !is_closed_by_node(&error) || connection.may_be_closed();
                    closed_by = if is_excused { None } else { connection.run_id.take() };
                    // An open socket would accept a late reply, which the node then takes as delivered.
                    drop(connection);
                    // A starting node accepts and closes at once. Clients that spin would take all CPU time from it.
                    std::thread::sleep(CONNECT_PAUSE);
                    break;
                }
                std::thread::sleep(Duration::from_micros(self.random.random_range(0..PAUSE_MAX)));
            }
        }
    }
}

/// Runs a command that is safe to repeat, on a healthy cluster.
pub(crate) fn insist(endpoint: &str, command: &[&str]) -> std::result::Result<(), crate::error::Error> {
    let began = std::time::Instant::now();
    loop {
        match RedisConnection::open(endpoint).and_then(|mut connection| connection.call(&[command])) {
            Ok(RedisReply::Text(_)) => return Ok(()),
            failed if began.elapsed() > Duration::from_secs(60) => {
                return Err(crate::error::Error::Failed(format!("{} has failed: {failed:?}", command.join(" "))));
            }
            _ => std::thread::sleep(Duration::from_millis(100)),
        }
    }
}

#[cfg(test)]
mod tests;
