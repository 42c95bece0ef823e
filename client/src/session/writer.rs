//! Runs exactly-once writes over the network, and keeps the session between them. While the cluster offers no session,
//! a write is a plain frame that is sent at most once.

use super::exchange::{Exchange, Exchanged, Received, receive};
use super::machine::{Machine, Reply, Session, Step, Verdict};
use crate::attempt::{AttemptOutcome, DecodeResponse, EncodedRequest, classify, decode_u64, not_leader};
use crate::clock;
use crate::connection::Connection;
use crate::error::{Error, Failure};
use crate::protocol::coordination::{GONE, REPEATED, SESSION, SESSION_FENCE, SESSION_OPEN, SESSION_QUERY};
use crate::protocol::{Extension, Status, encode_raw_request};
use crate::transport::{Operation, Request, Transport};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

/// How long writes go without a session after a node had none to offer for now: before an upgrade, or with a full disk.
const REOPEN_AFTER_ERROR: Duration = Duration::from_secs(1);
/// The same after a node of release 0.1.0, where each try costs a new connection.
const REOPEN_AFTER_BAD_REQUEST: Duration = Duration::from_secs(10);

/// A client's session. Times are those of [`clock::now`].
#[derive(Debug, Default)]
pub(crate) struct SessionWriter {
    session: Option<Session>,
    /// When the write began that last changed the session. The session lives for at least its TTL from then.
    refreshed: Duration,
    /// The status with which a node last refused to open a session, and when to ask again.
    declined: Option<(Status, Duration)>,
    hasher: RandomState,
    writes: u64,
}

impl SessionWriter {
    pub(crate) fn has_session(&self) -> bool {
        self.session.is_some()
    }

    /// Runs one write.
    pub(crate) fn write<T>(
        &mut self,
        transport: &mut Transport,
        request: &Request<'_>,
        decode: impl DecodeResponse<T>,
    ) -> Result<T, Error> {
        let began = clock::now();
        let settings = &transport.settings;
        // A session that expires during a write can leave its outcome unknown.
        let is_fresh = began.saturating_sub(self.refreshed) < settings.session_ttl / 2;
        let session = if is_fresh { self.session } else { None };
        self.writes += 1;
        // The time makes the ids of a forked process differ from its parent's. Bit 1 keeps both of the machine's ids
        // above 0.
        let request_id = self.hasher.hash_one((self.writes, began)) | 2;
        let mut write = Write {
            machine: Machine::new(session, request_id, settings.session_ttl),
            request_id,
            patience: settings.read_attempt.min(settings.timeout / 5),
            declined: self.declined.filter(|(_, until)| began < *until),
            operation: transport.begin(),
            transport,
            request,
            answer: None,
            doubt: None,
            abandoned: None,
        };
        let result = write.run(&decode);
        self.session = write.machine.session();
        self.declined = write.declined;
        if self.session != session {
            self.refreshed = began;
        }
        write.transport.end(write.operation);
        result
    }
}

/// One write in progress.
struct Write<'a> {
    machine: Machine,
    request_id: u64,
    transport: &'a mut Transport,
    operation: Operation,
    request: &'a Request<'a>,
    patience: Duration,
    declined: Option<(Status, Duration)>,
    /// The response to report if the machine says so, and its node.
    answer: Option<(String, Received)>,
    /// The node of the last attempt in doubt, and what happened to it.
    doubt: Option<(String, String)>,
    /// The connection of the first attempt that was given up. If that was the one applied, only its response has the
    /// key states.
    abandoned: Option<Connection>,
}

impl Write<'_> {
    fn run<T>(&mut self, decode: &impl DecodeResponse<T>) -> Result<T, Error> {
        let verdict = loop {
            let endpoint = self.transport.route.target().to_owned();
            let failure = match self.transport.connect(&endpoint, true, self.operation.deadline) {
                AttemptOutcome::Retry(failure) => Some(failure),
                AttemptOutcome::Fail(error) => match self.machine.give_up() {
                    Verdict::NotApplied => return Err(error),
                    _ => return Err(self.unknown(&format!("then {error}"))),
                },
                AttemptOutcome::Done(connection) if self.declined.is_some() => {
                    match self.attempt_plain(connection, decode) {
                        AttemptOutcome::Done(result) => return Ok(result),
                        AttemptOutcome::Fail(error) => return Err(error),
                        AttemptOutcome::Retry(failure) => Some(failure),
                    }
                }
                AttemptOutcome::Done(connection) => {
                    let (reply, failure) = self.attempt_step(connection, &endpoint);
                    if let Some(verdict) = self.machine.receive(reply, clock::now()) {
                        break verdict;
                    }
                    failure
                }
            };
            let goes_on = match failure {
                Some(failure) => self.transport.back_off(&mut self.operation, endpoint, failure),
                None if self.machine.is_in_doubt() => Instant::now() < self.operation.deadline,
                None => self.operation.has_time(Duration::ZERO),
            };
            if !goes_on {
                break self.machine.give_up();
            }
        };
        self.report(verdict, decode)
    }

    /// Sends the write without a session.
    fn attempt_plain<T>(&mut self, connection: Connection, decode: &impl DecodeResponse<T>) -> AttemptOutcome<T> {
        self.request.encode(&mut self.operation.frame);
        let Operation { frame, deadline, .. } = &self.operation;
        let request =
            EncodedRequest { kind: self.request.kind, frame, deadline: *deadline, idle_timeout: self.patience };
        let outcome = self.transport.attempt_on(connection, &request, decode);
        // What delays the write, such as an upgrade in progress or a full disk, may be what prevented the session.
        let is_delayed = matches!(outcome, AttemptOutcome::Retry(Failure::Busy(_) | Failure::NotLeader { .. }));
        if is_delayed && matches!(self.declined, Some((Status::Error, _))) {
            self.declined = None;
        }
        outcome
    }

    /// Sends the machine's next step. Also returns a failure if the next attempt should pause or go to another node.
    fn attempt_step(&mut self, mut connection: Connection, endpoint: &str) -> (Reply, Option<Failure>) {
        let step = self.machine.step();
        let request_id = self.machine.send(clock::now());
        self.encode(step, request_id);
        let session = if let Step::Write(session) | Step::Fence(session) = step { Some(session) } else { None };
        let Operation { frame, deadline, .. } = &self.operation;
        let exchange = Exchange {
            settings: &self.transport.settings,
            frame,
            request_id,
            session,
            deadline: *deadline,
            patience: self.patience,
        };
        let (reply, failure) = match exchange.run(&mut connection) {
            Exchanged::Response(received, reusable) => {
                self.transport.connection = reusable.then_some(connection);
                let (reply, failure) = interpret(step, &received);
                match (step, reply) {
                    (Step::Open, Reply::Refused | Reply::Unsupported) => self.decline(received.status),
                    (Step::Write(_), Reply::Applied(_) | Reply::Refused) => {
                        self.answer = Some((endpoint.to_owned(), received))
                    }
                    (Step::Query(_), Reply::Found { request_id, .. }) if request_id == self.request_id => {
                        // Without the request id, the payload is that of the lost response.
                        let payload = [&received.payload[..8], &received.payload[16..]].concat();
                        self.answer = Some((endpoint.to_owned(), Received { payload, ..received }));
                    }
                    _ => {}
                }
                (reply, failure)
            }
            Exchanged::NotSent(reason) => (Reply::NotNow, Some(Failure::NoAnswer(reason))),
            Exchanged::Broken(reason) => (Reply::Lost, Some(Failure::NoAnswer(reason))),
            Exchanged::Silent(reason) => {
                self.abandon(step, connection);
                // An overloaded node may be too slow even for probes.
                self.patience = (self.patience * 2).min(self.transport.settings.timeout / 5);
                (Reply::Lost, Some(Failure::NoAnswer(reason)))
            }
            Exchanged::Overtaken(version) => {
                self.abandon(step, connection);
                (Reply::Overtaken(version), None)
            }
        };
        if matches!(step, Step::Write(_)) && matches!(reply, Reply::Lost | Reply::Overtaken(_)) {
            let what = failure.as_ref().map_or_else(|| "no response".to_owned(), Failure::to_string);
            self.doubt = Some((endpoint.to_owned(), what));
        }
        (reply, failure)
    }

    fn encode(&mut self, step: Step, request_id: u64) {
        let frame = &mut self.operation.frame;
        let request = self.request;
        let extension =
            |Session { id, version }| Extension { request_id, session: id, sequence: version, ..Extension::default() };
        frame.clear();
        match step {
            Step::Open => {
                let ttl = (self.transport.settings.session_ttl.as_secs() as u16).to_le_bytes();
                encode_raw_request(
                    frame,
                    SESSION,
                    &[],
                    &[&[SESSION_OPEN], &ttl],
                    Extension { request_id, ..Extension::default() },
                );
            }
            Step::Write(session) => {
                encode_raw_request(frame, request.kind.command, request.key, request.value, extension(session))
            }
            Step::Fence(session) => encode_raw_request(frame, SESSION, &[], &[&[SESSION_FENCE]], extension(session)),
            Step::Query(session) => encode_raw_request(frame, SESSION, &[], &[&[SESSION_QUERY]], extension(session)),
        }
    }

    fn decline(&mut self, status: Status) {
        let pause = match status {
            Status::BadRequest => REOPEN_AFTER_BAD_REQUEST,
            // The write will be denied too, with a message about its own key.
            Status::Denied => Duration::ZERO,
            _ => REOPEN_AFTER_ERROR,
        };
        self.declined = Some((status, clock::now() + pause));
    }

    fn abandon(&mut self, step: Step, connection: Connection) {
        if matches!(step, Step::Write(_)) && self.request.kind.returns_keys {
            self.abandoned.get_or_insert(connection);
        }
    }

    fn report<T>(&mut self, verdict: Verdict, decode: &impl DecodeResponse<T>) -> Result<T, Error> {
        let (endpoint, mut received) = match (verdict, self.answer.take()) {
            (Verdict::Unknown(reason), _) => return Err(self.unknown(reason)),
            (Verdict::NotApplied, _) | (_, None) => return Err(self.operation.unavailable()),
            (Verdict::Applied | Verdict::Recovered(_) | Verdict::Refused, Some(answer)) => answer,
        };
        if matches!(verdict, Verdict::Recovered(_))
            && let Some(connection) = &mut self.abandoned
        {
            let late =
                receive(connection, self.request_id, self.operation.deadline.min(Instant::now() + self.patience));
            if let Ok(late) = late
                && late.status == Status::Ok
            {
                received = late;
            }
        }
        let outcome = classify(&endpoint, self.request.kind, &received.response(), decode);
        self.transport.conclude(&endpoint, &outcome);
        match outcome {
            AttemptOutcome::Done(result) => Ok(result),
            AttemptOutcome::Fail(error) => Err(error),
            // A malformed refusal.
            AttemptOutcome::Retry(failure) => {
                self.transport.back_off(&mut self.operation, endpoint, failure);
                Err(self.operation.unavailable())
            }
        }
    }

    fn unknown(&mut self, reason: &str) -> Error {
        let (endpoint, reason) = match self.doubt.take() {
            Some((endpoint, what)) => (endpoint, format!("but got {what}; {reason}")),
            None => (self.transport.route.target().to_owned(), format!("but {reason}")),
        };
        self.transport.last_endpoint = Some(endpoint.clone());
        Error::Unknown { endpoint, reason }
    }
}

/// Translates a response for the machine.
fn interpret(step: Step, received: &Received) -> (Reply, Option<Failure>) {
    let Received { status, status_byte, payload } = received;
    let text = || String::from_utf8_lossy(payload);
    let number = |position: usize| payload.get(8 * position..8 * position + 8).and_then(decode_u64);
    let reply = match (status, step) {
        (Status::NotLeader, _) => return (Reply::NotNow, Some(not_leader(payload))),
        (Status::Busy, _) => return (Reply::NotNow, Some(Failure::Busy(text().into_owned()))),
        (Status::Ok, Step::Open) => {
            number(0).filter(|id| *id != 0).zip(number(1)).map(|(id, version)| Reply::Opened(Session { id, version }))
        }
        (Status::Ok, Step::Query(_)) => {
            number(0).zip(number(1)).map(|(version, request_id)| Reply::Found { version, request_id })
        }
        (Status::Ok, Step::Write(_) | Step::Fence(_)) => number(0).map(Reply::Applied),
        // The texts of a cluster below feature level 2, and of release 0.1.0. Other refusals have the same statuses.
        (Status::Error, _) if text().contains("apexkv-client upgrade") => Some(Reply::Unsupported),
        (Status::BadRequest, _) if text().contains("sessions are not supported") => Some(Reply::Unsupported),
        (Status::Error | Status::NotFound | Status::Conflict | Status::BadRequest | Status::Denied, _) => {
            Some(Reply::Refused)
        }
        (Status::Unknown, _) => match *status_byte {
            GONE => Some(Reply::Refused),
            REPEATED => decode_u64(payload).map(Reply::Repeated),
            byte if byte == Status::Unknown as u8 => {
                return (Reply::Lost, Some(Failure::NoAnswer(format!("the node returned UNKNOWN: {}", text()))));
            }
            _ => None,
        },
    };
    match reply {
        Some(reply) => (reply, None),
        None => (
            Reply::Lost,
            Some(Failure::Malformed(format!("status {status_byte} with a payload of {} bytes", payload.len()))),
        ),
    }
}
