//! Sends one request of a session and waits for its response.
//!
//! A silent node may be dead, or only busy with a large value or a slow disk. Sending the write again would make the
//! second case worse. So the client keeps waiting for as long as the node answers a *probe* on a second connection.

use super::machine::Session;
use crate::attempt::{AttemptOutcome, EARLY_RESPONSE_TIMEOUT, decode_u64, is_rejection};
use crate::builder::Builder;
use crate::connection::{Connection, Response};
use crate::protocol::coordination::{REPEATED, SESSION, SESSION_QUERY};
use crate::protocol::{Command, Extension, Status, encode_raw_request};
use std::io::ErrorKind;
use std::time::{Duration, Instant};

/// A frame up to this size is given up after half the timeout even if the node answers probes, because the network may
/// have dropped just its connection. A larger one may still be on its way.
const RESEND_BYTES_MAX: usize = 64 << 10;

/// A response that owns its payload.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) status: Status,
    pub(super) status_byte: u8,
    pub(super) payload: Vec<u8>,
}

impl Received {
    pub(super) fn response(&self) -> Response<'_> {
        Response { status: self.status, status_byte: self.status_byte, payload: &self.payload, request_id: None }
    }
}

pub(super) enum Exchanged {
    /// The response, and whether the connection can be reused.
    Response(Received, bool),
    /// No byte was sent.
    NotSent(String),
    /// The connection is broken.
    Broken(String),
    /// The client has stopped waiting, but the response may still arrive.
    Silent(String),
    /// Like `Silent`, after a probe found the session at this other version.
    Overtaken(u64),
}

pub(super) struct Exchange<'a> {
    pub(super) settings: &'a Builder,
    pub(super) frame: &'a [u8],
    pub(super) request_id: u64,
    /// The session that the request would change. Without one, the probe is a PING.
    pub(super) session: Option<Session>,
    pub(super) deadline: Instant,
    /// How long the node may be silent before a probe, and how long the probe waits.
    pub(super) patience: Duration,
}

impl Exchange<'_> {
    pub(super) fn run(&self, connection: &mut Connection) -> Exchanged {
        let mut sent = 0;
        let mut probe_connection = None;
        while let Err(error) = connection.send(&self.frame[sent..], self.next_check()) {
            sent += error.accepted;
            let is_stalled = error.source.kind() == ErrorKind::TimedOut
                && Instant::now() < self.deadline
                && !connection.has_response();
            if is_stalled {
                if error.accepted > 0 {
                    continue;
                }
                let give_up = self.probe(connection.endpoint(), &mut probe_connection);
                if give_up.is_none() {
                    continue;
                }
            }
            if sent == 0 {
                return Exchanged::NotSent(error.to_string());
            }
            // A node rejects an oversized frame from its header: it responds and closes while the rest is still being
            // sent.
            return match receive(connection, self.request_id, Instant::now() + EARLY_RESPONSE_TIMEOUT) {
                Ok(early) if is_rejection(&early.response()) => Exchanged::Response(early, false),
                _ => Exchanged::Broken(format!("sending failed after {sent} bytes: {}", error.source)),
            };
        }
        self.wait(connection, probe_connection)
    }

    /// Waits for the response to the request that has been sent.
    fn wait(&self, connection: &mut Connection, mut probe_connection: Option<Connection>) -> Exchanged {
        let began = Instant::now();
        let mut give_up = None;
        loop {
            // The response may have arrived during the probe, so look once more before giving up.
            let wait = if matches!(give_up, Some(Exchanged::Silent(_))) { Duration::ZERO } else { self.patience };
            match connection.await_response(self.deadline, wait) {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) => return Exchanged::Broken(error.to_string()),
            }
            if let Some(exchanged) = give_up {
                return exchanged;
            }
            let is_overdue = self.frame.len() <= RESEND_BYTES_MAX && began.elapsed() >= self.settings.timeout / 2;
            give_up = if is_overdue || Instant::now() >= self.deadline {
                Some(Exchanged::Silent(format!("nothing arrived for {} ms", began.elapsed().as_millis())))
            } else {
                self.probe(connection.endpoint(), &mut probe_connection)
            };
        }
        match receive(connection, self.request_id, self.deadline) {
            Ok(received) => {
                // After an oversized frame the node reads nothing more and closes the connection.
                let reusable = received.status != Status::BadRequest;
                Exchanged::Response(received, reusable)
            }
            Err(reason) => Exchanged::Broken(reason),
        }
    }

    fn next_check(&self) -> Instant {
        self.deadline.min(Instant::now() + self.patience)
    }

    /// Returns `None` if the request is worth waiting for.
    fn probe(&self, endpoint: &str, connection: &mut Option<Connection>) -> Option<Exchanged> {
        let deadline = self.next_check();
        if connection.is_none()
            && let AttemptOutcome::Done(opened) = self.settings.open(endpoint, false, deadline)
        {
            *connection = Some(opened);
        }
        let mut frame = Vec::new();
        match self.session {
            Some(Session { id, version }) => {
                let extension = Extension { session: id, sequence: version, ..Extension::default() };
                encode_raw_request(&mut frame, SESSION, &[], &[&[SESSION_QUERY]], extension);
            }
            None => encode_raw_request(&mut frame, Command::Ping as u8, &[], &[], Extension::default()),
        }
        let received = connection.as_mut().and_then(|connection| ask(connection, &frame, deadline));
        let Some(received) = received else {
            return Some(Exchanged::Silent("the node does not respond to a probe either".to_owned()));
        };
        let version = match received.status {
            Status::NotLeader => return Some(Exchanged::Silent("the node is no longer the leader".to_owned())),
            Status::Ok => received.payload.get(..8).and_then(decode_u64)?,
            _ if received.status_byte == REPEATED => 0,
            _ => return None,
        };
        let is_overtaken = self.session.is_some_and(|session| session.version != version);
        is_overtaken.then_some(Exchanged::Overtaken(version))
    }
}

/// Sends a probe. Returns `None` if it gets no response.
fn ask(connection: &mut Connection, frame: &[u8], deadline: Instant) -> Option<Received> {
    connection.send(frame, deadline).ok()?;
    receive(connection, 0, deadline).ok()
}

/// Waits for the response with this request id. A node that turns a connection away does so with a plain frame.
pub(super) fn receive(connection: &mut Connection, request_id: u64, deadline: Instant) -> Result<Received, String> {
    let response = connection.receive(deadline).map_err(|error| error.to_string())?;
    let is_ours = match response.request_id {
        Some(id) => id == request_id,
        None => is_rejection(&response),
    };
    if !is_ours {
        return Err("the response belongs to another request".to_owned());
    }
    Ok(Received { status: response.status, status_byte: response.status_byte, payload: response.payload.to_vec() })
}
