//! Keeps one watch open at some node. When that node fails, resumes the watch at the next one from the same position.
//! Successive watches share the connection.

use super::wire::{Position, WatchMessage};
use crate::attempt::{AttemptOutcome, not_leader};
use crate::builder::Builder;
use crate::connection::{Connection, Response};
use crate::error::{Error, FailedAttempt, Failure};
use crate::protocol::coordination::{WATCH, WATCH_CANCEL};
use crate::protocol::{Command, Extension, Status, encode_raw_request};
use crate::route::{PAUSE_MAX, PAUSE_MIN};
use std::thread;
use std::time::{Duration, Instant};

/// A node reports progress every 5 s. One that does not is left, even if it answers PING.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(12);

#[derive(Debug)]
pub(crate) struct Stream {
    settings: Builder,
    /// The nodes to try, in order. The last may be a leader that a node has named.
    endpoints: Vec<String>,
    known_endpoints: usize,
    turn: usize,
    /// How long the node may be silent before it gets a PING.
    ping_after: Duration,
    position: Position,
    link: Option<Link>,
    /// The request id of the newest watch. PING has 0.
    id: u64,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Link {
    connection: Connection,
    /// Whether the node has the newest watch, and has not ended it.
    is_watching: bool,
    /// When the watch last made progress.
    served: Instant,
    /// When the node last sent anything.
    heard: Instant,
    /// When it was sent a PING, if it has been silent since.
    pinged: Option<Instant>,
}

/// The failures since the watch last made progress.
#[derive(Debug)]
struct Outage {
    began: Instant,
    attempts: Vec<FailedAttempt>,
    failures: usize,
    refusals_in_a_row: usize,
    pause: Duration,
    retry_at: Instant,
}

/// Why a watch has to leave its node.
enum Fault {
    Failure(Failure),
    /// Another node may serve it: this one is of release 0.1.0, or cannot read a value.
    Refusal(Error),
    Fatal(Error),
}

impl Stream {
    /// Returns a stream that tries the configured endpoints in order, and then `leader`.
    pub(super) fn at_any_node(settings: Builder, leader: &str) -> Stream {
        // Progress reports usually make a PING unnecessary.
        Stream { turn: 0, ping_after: Duration::from_secs(6), ..Stream::at_leader(settings, leader) }
    }

    /// Returns a stream that tries `leader` first, which is the first to apply each write, and that leaves a hung node
    /// quickly.
    pub(crate) fn at_leader(settings: Builder, leader: &str) -> Stream {
        let mut endpoints = settings.endpoints.clone();
        let turn = endpoints.iter().position(|endpoint| endpoint == leader).unwrap_or(endpoints.len());
        if turn == endpoints.len() {
            endpoints.push(leader.to_owned());
        }
        Stream {
            known_endpoints: endpoints.len(),
            endpoints,
            turn,
            ping_after: settings.read_attempt,
            settings,
            position: Position::default(),
            link: None,
            id: 0,
            outage: None,
        }
    }

    /// Replaces the watch. The next poll sends the request.
    pub(crate) fn start(&mut self, key: &[u8], flags: u8, seen: u64) {
        self.stop();
        self.position = Position::new(key, flags, seen);
        self.outage = None;
    }

    /// Ends the watch, without waiting for the node.
    pub(crate) fn stop(&mut self) {
        let Some(link) = self.link.as_mut().filter(|link| link.is_watching) else { return };
        link.is_watching = false;
        let mut frame = Vec::new();
        encode_raw_request(
            &mut frame,
            WATCH,
            &[],
            &[&[WATCH_CANCEL], &[0; 24]],
            Extension { request_id: self.id, ..Extension::default() },
        );
        if link.connection.send(&frame, Instant::now() + self.settings.read_attempt).is_err() {
            self.link = None;
        }
    }

    /// All changes up to this revision have been returned.
    pub(crate) fn seen(&self) -> u64 {
        self.position.seen
    }

    pub(crate) fn is_established(&self) -> bool {
        self.position.cluster != 0
    }

    pub(crate) fn endpoint(&self) -> Option<&str> {
        self.link.as_ref().map(|link| link.connection.endpoint())
    }

    /// Waits until the request has been sent to some node.
    pub(super) fn open(&mut self) -> Result<(), Error> {
        loop {
            let is_watching = self.subscribe(Instant::now() + PAUSE_MAX)?;
            if is_watching {
                return Ok(());
            }
        }
    }

    /// Returns the next message, or `None` once `until` has passed. Connecting to a node may take longer. After an
    /// error, the next poll tries again from the same position.
    pub(crate) fn poll(&mut self, until: Instant) -> Result<Option<WatchMessage>, Error> {
        loop {
            let is_watching = self.subscribe(until)?;
            if is_watching {
                match self.receive(until) {
                    Ok(message) => return Ok(message),
                    Err(fault) => self.leave(fault)?,
                }
            }
            if Instant::now() >= until {
                return Ok(None);
            }
        }
    }

    /// Unless a node has the watch, makes at most one attempt to send it. Returns whether a node has it.
    fn subscribe(&mut self, until: Instant) -> Result<bool, Error> {
        if self.link.as_ref().is_some_and(|link| link.is_watching) {
            return Ok(true);
        }
        if let Some(outage) = &self.outage {
            thread::sleep(outage.retry_at.min(until).saturating_duration_since(Instant::now()));
            if until < outage.retry_at {
                return Ok(false);
            }
        }
        let deadline = Instant::now() + self.settings.timeout;
        let opened = match self.link.take() {
            Some(idle) => AttemptOutcome::Done(idle.connection),
            None => self.settings.open(&self.endpoints[self.turn], true, deadline),
        };
        let fault = match opened {
            AttemptOutcome::Retry(failure) => Fault::Failure(failure),
            AttemptOutcome::Fail(error) => Fault::Fatal(error),
            AttemptOutcome::Done(mut connection) => {
                let mut frame = Vec::new();
                self.id += 1;
                self.position.request(&mut frame, self.id);
                match connection.send(&frame, deadline) {
                    Err(error) => no_answer(&error),
                    Ok(()) => {
                        let now = Instant::now();
                        self.link = Some(Link { connection, is_watching: true, served: now, heard: now, pinged: None });
                        return Ok(true);
                    }
                }
            }
        };
        self.leave(fault)?;
        Ok(false)
    }

    fn receive(&mut self, until: Instant) -> Result<Option<WatchMessage>, Fault> {
        let Some(link) = &mut self.link else { return Ok(None) };
        let ping_timeout = 2 * self.settings.read_attempt;
        loop {
            let check_at = link.pinged.map_or(link.heard + self.ping_after, |pinged| pinged + ping_timeout);
            let buffered = link.connection.buffered();
            let has_response = link
                .connection
                .await_response(until.min(check_at), Duration::MAX)
                .map_err(|error| no_answer(&error))?;
            if has_response {
                link.heard = Instant::now();
                link.pinged = None;
                let response = link.connection.receive(until).map_err(|error| no_answer(&error))?;
                // Skip the responses to PING and to earlier watches.
                if response.request_id.is_some_and(|id| id != self.id) {
                    continue;
                }
                if response.status != Status::Ok {
                    return Err(rejection(&self.endpoints[self.turn], &response));
                }
                let message = self
                    .position
                    .advance(response.payload)
                    .map_err(|reason| Fault::Failure(Failure::Malformed(reason)))?;
                link.served = link.heard;
                if let Some(message) = message {
                    link.is_watching = !self.position.ends_after_state();
                    self.outage = None;
                    return Ok(Some(message));
                }
                continue;
            }
            let now = Instant::now();
            if link.connection.buffered() != buffered {
                link.served = now;
                link.heard = now;
                link.pinged = None;
            } else if now >= link.served + PROGRESS_TIMEOUT || (now >= check_at && link.pinged.is_some()) {
                return Err(no_answer(&format!("the watch got nothing for {} ms", (now - link.served).as_millis())));
            } else if now >= check_at {
                let mut frame = Vec::new();
                encode_raw_request(&mut frame, Command::Ping as u8, &[], &[], Extension::default());
                link.connection.send(&frame, now + ping_timeout).map_err(|error| no_answer(&error))?;
                link.pinged = Some(now);
            }
            if now >= until {
                return Ok(None);
            }
        }
    }

    /// Moves on to the next node. Fails if all nodes refuse the watch, or none has served it for the timeout.
    fn leave(&mut self, fault: Fault) -> Result<(), Error> {
        let endpoint = self.endpoints[self.turn].clone();
        let now = Instant::now();
        self.link = None;
        if let Fault::Failure(Failure::NotLeader { leader: Some(leader) }) = &fault
            && !self.endpoints.contains(leader)
        {
            self.endpoints.truncate(self.known_endpoints);
            self.endpoints.push(leader.clone());
        }
        let count = self.endpoints.len();
        self.turn = (self.turn + 1) % count;
        let mut outage = self.outage.take().unwrap_or_else(|| Outage {
            began: now,
            attempts: Vec::new(),
            failures: 0,
            refusals_in_a_row: 0,
            pause: PAUSE_MIN,
            retry_at: now,
        });
        outage.refusals_in_a_row = if matches!(fault, Fault::Refusal(_)) { outage.refusals_in_a_row + 1 } else { 0 };
        let failure = match fault {
            Fault::Fatal(error) => return Err(error),
            Fault::Refusal(error) if outage.refusals_in_a_row >= count => return Err(error),
            Fault::Refusal(error) => Failure::Busy(error.to_string()),
            Fault::Failure(failure) => failure,
        };
        self.settings.record_failure(&mut outage.attempts, FailedAttempt { endpoint, failure });
        outage.failures += 1;
        // One failure more than there are nodes, so that the node where the outage began has had a second chance.
        if outage.failures > count && now - outage.began >= self.settings.timeout {
            return Err(Error::Unavailable { waited: now - outage.began, attempts: outage.attempts });
        }
        if outage.failures.is_multiple_of(count) {
            outage.retry_at = now + outage.pause;
            outage.pause = (2 * outage.pause).min(PAUSE_MAX);
        }
        self.outage = Some(outage);
        Ok(())
    }
}

fn no_answer(reason: &dyn ToString) -> Fault {
    Fault::Failure(Failure::NoAnswer(reason.to_string()))
}

fn rejection(endpoint: &str, response: &Response<'_>) -> Fault {
    let status = response.status;
    let message = String::from_utf8_lossy(response.payload).into_owned();
    match status {
        Status::Busy => Fault::Failure(Failure::Busy(message)),
        Status::NotLeader => Fault::Failure(not_leader(response.payload)),
        Status::Denied => Fault::Fatal(Error::Refused { status, endpoint: endpoint.to_owned(), message }),
        Status::BadRequest | Status::Error => {
            Fault::Refusal(Error::Refused { status, endpoint: endpoint.to_owned(), message })
        }
        _ => Fault::Failure(Failure::Malformed(format!("status {} to a WATCH", response.status_byte))),
    }
}
