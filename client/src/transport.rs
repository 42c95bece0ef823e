//! Carries one operation to the leader, and retries until its timeout. `route.rs` picks the node for each attempt, and
//! `attempt.rs` classifies the result.

use crate::attempt::{AttemptOutcome, DecodeResponse, Effect, EncodedRequest, Kind, attempt};
use crate::builder::Builder;
use crate::clock;
use crate::connection::Connection;
use crate::error::{Error, FailedAttempt, Failure};
use crate::protocol::{Command, encode_request};
use crate::route::Router;
use std::thread;
use std::time::{Duration, Instant};

/// A larger frame buffer is freed after the operation.
const FRAME_BYTES_KEPT: usize = 1 << 20;

/// No attempt starts in the last tenth of the timeout, capped at this duration. Such an attempt could time out, turning
/// a write that definitely had no effect into an unknown outcome and hiding the reasons for the earlier failures.
const RESERVE_MAX: Duration = Duration::from_millis(100);

/// A request before it is encoded.
pub(crate) struct Request<'a> {
    pub(crate) kind: Kind,
    pub(crate) key: &'a [u8],
    /// The parts of the value.
    pub(crate) value: &'a [&'a [u8]],
}

impl Request<'_> {
    /// Replaces the contents of `frame` with the request as a plain frame.
    pub(crate) fn encode(&self, frame: &mut Vec<u8>) {
        frame.clear();
        // `Command` does not have all command bytes.
        encode_request(frame, Command::Ping, self.key, self.value);
        frame[0] = self.kind.command;
    }
}

/// An operation in progress.
pub(crate) struct Operation {
    pub(crate) started: Instant,
    pub(crate) deadline: Instant,
    reserve: Duration,
    attempts: Vec<FailedAttempt>,
    /// It needs no leader, so it does not wait for a node that is busy.
    suits_any_node: bool,
    /// The buffer for its requests.
    pub(crate) frame: Vec<u8>,
}

impl Operation {
    /// Whether another attempt may start after `pause`.
    pub(crate) fn has_time(&self, pause: Duration) -> bool {
        Instant::now() + pause + self.reserve < self.deadline
    }

    /// The error of an operation that has run out of time without any effect.
    pub(crate) fn unavailable(&mut self) -> Error {
        Error::Unavailable { waited: self.started.elapsed(), attempts: std::mem::take(&mut self.attempts) }
    }
}

/// The way to the leader.
#[derive(Debug)]
pub(crate) struct Transport {
    pub(crate) settings: Builder,
    pub(crate) route: Router,
    /// The idle connection to the node that responded last.
    pub(crate) connection: Option<Connection>,
    frame: Vec<u8>,
    pub(crate) last_endpoint: Option<String>,
    /// Whether the last operation had an idempotent attempt that got no response. It may have taken effect, or may
    /// still do so.
    pub(crate) left_doubt: bool,
    /// When the last harmless attempt began, by [`clock::now`].
    pub(crate) last_sent: Duration,
}

impl Transport {
    /// `settings` must be validated.
    pub(crate) fn new(settings: Builder) -> Transport {
        Transport {
            route: Router::new(settings.endpoints.clone()),
            settings,
            connection: None,
            frame: Vec::new(),
            last_endpoint: None,
            left_doubt: false,
            last_sent: Duration::ZERO,
        }
    }

    /// Returns a transport with the same settings that starts at the same node, on a connection of its own.
    pub(crate) fn fork(&self) -> Transport {
        Transport { route: self.route.fork(), ..Transport::new(self.settings.clone()) }
    }

    /// Runs one operation without a session.
    pub(crate) fn perform<T>(&mut self, request: &Request<'_>, decode: impl DecodeResponse<T>) -> Result<T, Error> {
        let mut operation = self.begin();
        request.encode(&mut operation.frame);
        operation.suits_any_node = request.kind.command == Command::Peek as u8;
        let effect = request.kind.effect;
        let mut idle_timeout = self.settings.read_attempt;
        let mut unknown = None;
        let result = loop {
            let endpoint = self.route.target().to_owned();
            let began = Instant::now();
            let encoded = EncodedRequest {
                kind: request.kind,
                frame: &operation.frame,
                deadline: operation.deadline,
                idle_timeout,
            };
            // A new connection is pinged first, so that a hung node costs one short timeout rather than the doubled one
            // below.
            let pings = effect != Effect::Read || idle_timeout > self.settings.read_attempt;
            let failure = match self.connect(&endpoint, pings, operation.deadline) {
                AttemptOutcome::Fail(error) => break Err(unknown.clone().unwrap_or(error)),
                AttemptOutcome::Retry(failure) => failure,
                AttemptOutcome::Done(connection) => match self.attempt_on(connection, &encoded, &decode) {
                    AttemptOutcome::Done(result) => break Ok(result),
                    AttemptOutcome::Fail(error @ Error::Refused { .. }) => break Err(unknown.clone().unwrap_or(error)),
                    AttemptOutcome::Fail(error) => break Err(error),
                    AttemptOutcome::Retry(failure) => {
                        if effect == Effect::Idempotent && matches!(failure, Failure::NoAnswer(_)) {
                            unknown = Some(Error::Unknown {
                                endpoint: endpoint.clone(),
                                reason: format!("but got {failure}"),
                            });
                        }
                        // The node may be waiting for a slow disk or a distant peer, so the next attempt waits longer.
                        if began.elapsed() >= idle_timeout {
                            idle_timeout = idle_timeout.saturating_mul(2);
                        }
                        failure
                    }
                },
            };
            let has_time = self.back_off(&mut operation, endpoint, failure);
            if !has_time {
                break Err(unknown.clone().unwrap_or_else(|| operation.unavailable()));
            }
        };
        self.left_doubt = unknown.is_some();
        self.end(operation);
        result
    }

    pub(crate) fn begin(&mut self) -> Operation {
        self.route.begin();
        let started = Instant::now();
        let timeout = self.settings.timeout;
        let frame = std::mem::take(&mut self.frame);
        Operation {
            started,
            deadline: started + timeout,
            reserve: (timeout / 10).min(RESERVE_MAX),
            attempts: Vec::new(),
            suits_any_node: false,
            frame,
        }
    }

    pub(crate) fn end(&mut self, operation: Operation) {
        if operation.frame.capacity() <= FRAME_BYTES_KEPT {
            self.frame = operation.frame;
        }
    }

    /// Records a failed attempt, picks the next node and pauses if necessary. Returns false if no time is left for
    /// another attempt.
    pub(crate) fn back_off(&mut self, operation: &mut Operation, endpoint: String, failure: Failure) -> bool {
        let pause = match &failure {
            Failure::NotLeader { leader } => self.route.redirected(leader.as_deref()),
            Failure::Busy(_) if operation.suits_any_node => self.route.failed(),
            Failure::Busy(_) => self.route.busy(),
            Failure::NotConnected(_) | Failure::NoAnswer(_) | Failure::Malformed(_) => self.route.failed(),
        };
        self.settings.record_failure(&mut operation.attempts, FailedAttempt { endpoint, failure });
        let has_time = operation.has_time(pause);
        if has_time {
            thread::sleep(pause);
        }
        has_time
    }

    /// Takes the idle connection if it goes to `endpoint`, or else opens one.
    pub(crate) fn connect(&mut self, endpoint: &str, pings: bool, deadline: Instant) -> AttemptOutcome<Connection> {
        let reused =
            self.connection.take().filter(|connection| connection.endpoint() == endpoint && connection.is_reusable());
        match reused {
            Some(connection) => AttemptOutcome::Done(connection),
            None => self.settings.open(endpoint, pings, deadline),
        }
    }

    /// Makes one attempt with a plain frame, and keeps the connection if it can be reused.
    pub(crate) fn attempt_on<T>(
        &mut self,
        mut connection: Connection,
        request: &EncodedRequest<'_>,
        decode: &impl DecodeResponse<T>,
    ) -> AttemptOutcome<T> {
        if request.kind.effect == Effect::Harmless {
            self.last_sent = clock::now();
        }
        let (outcome, reusable) = attempt(&mut connection, request, decode);
        self.conclude(connection.endpoint(), &outcome);
        if reusable {
            self.connection = Some(connection);
        }
        outcome
    }

    /// Decides where the next operation starts, if `outcome` ends this one.
    pub(crate) fn conclude<T>(&mut self, endpoint: &str, outcome: &AttemptOutcome<T>) {
        match outcome {
            AttemptOutcome::Retry(_) => return,
            // After a PEEK this may be a follower, which will redirect to the leader.
            AttemptOutcome::Done(_) | AttemptOutcome::Fail(Error::Conflict { .. }) => self.route.succeeded(),
            // The node may have lost leadership.
            AttemptOutcome::Fail(Error::Unknown { .. }) => {
                self.route.failed();
            }
            AttemptOutcome::Fail(_) => {}
        }
        if self.last_endpoint.as_deref() != Some(endpoint) {
            self.last_endpoint = Some(endpoint.to_owned());
        }
    }
}
