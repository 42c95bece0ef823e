//! The producers and consumers of a queue. Each node has one of each, and they are numbered like the nodes.

use super::checker::{JobChecker, Pop, Pushed};
use super::features::{Support, applied_support};
use super::findings::QueueFindings;
use super::losses::{FailedPop, PopFailure};
use crate::load::redis::connection::{Findings, RedisClient, RedisConnection, is_timeout};
use crate::load::redis::reply::RedisReply;
use crate::load::session::LoadSession;
use parking_lot::Mutex;
use rand::RngExt;
use std::io::{ErrorKind, Result};
use std::time::Duration;

/// Jobs in a burst, which makes the list too large for the inline form.
const BURST: usize = 60;
/// Producers wait while the queue is longer than this, so that it is soon drained at the end.
const LENGTH_MAX: u64 = 200;
/// Timeouts of a pop, in seconds. The short one often expires just as a job arrives.
const POP_TIMEOUTS: [&str; 2] = ["0.01", "0.5"];
/// A consumer reads its processing list before one in so many pops, because an unanswered BLMOVE may take effect late.
const RECOVERY_ODDS: u32 = 50;

pub(super) struct Queue<'a> {
    session: &'a LoadSession,
    findings: &'a Mutex<QueueFindings>,
    pub(super) pop: Pop,
    key: String,
    pub(super) checker: Mutex<JobChecker>,
}

impl<'a> Queue<'a> {
    pub(super) fn new(pop: Pop, session: &'a LoadSession, findings: &'a Mutex<QueueFindings>) -> Queue<'a> {
        let checker = JobChecker::new(pop, session.settings.endpoints.len());
        let checker = Mutex::new(if session.settings.proxy.is_some() { checker.without_redelivery() } else { checker });
        Queue { session, findings, pop, key: format!("{}-queue_{}", session.settings.prefix, pop.command()), checker }
    }

    fn check(&self, checked: std::result::Result<(), String>) {
        if let Err(text) = checked {
            self.findings.lock().report(format!("{}: {text}", self.pop.command()));
        }
    }

    /// Sends a command, and records a disruption if it fails.
    fn call(&self, connection: &mut RedisConnection, command: &[&str]) -> Result<RedisReply> {
        let sent = self.session.started.elapsed();
        let reply = connection.call(&[command]);
        if reply.as_ref().ok().is_none_or(RedisReply::is_outage) {
            self.findings.lock().disruptions.push(sent..self.session.started.elapsed());
        }
        reply
    }

    /// Reports an invalid reply, unless it is an error that an outage explains.
    fn unexpected(&self, command: &str, reply: &RedisReply) {
        if !reply.is_outage() {
            self.check(Err(format!("{command} got the reply {reply:?}")));
        }
    }

    /// Pushes jobs until the session ends: about as many as a consumer takes, so that the queue is often empty and
    /// often long.
    pub(super) fn produce(&self, client: &mut RedisClient<'_, QueueFindings>) {
        let mut length = None;
        client.repeat(|client, connection| {
            if length > Some(LENGTH_MAX) {
                if let Ok(current) = self.call(connection, &["LLEN", &self.key])?.number() {
                    length = Some(current);
                }
                return Ok(());
            }
            let count = if length.is_none() || client.random.random_ratio(1, 200) {
                BURST
            } else {
                client.random.random_range(1..4)
            };
            if let Some(current) = self.push(connection, client.node, count)? {
                length = Some(current);
            }
            std::thread::sleep(Duration::from_millis(client.random.random_range(0..50)));
            Ok(())
        });
    }

    /// Returns the length of the queue, if the push was acknowledged.
    fn push(&self, connection: &mut RedisConnection, producer: usize, count: usize) -> Result<Option<u64>> {
        let ids = self.checker.lock().create(producer, count, self.session.microseconds());
        let payloads: Vec<String> = ids.iter().map(|id| id.payload()).collect();
        let mut command = vec!["LPUSH", &self.key];
        command.extend(payloads.iter().map(String::as_str));
        let reply = self.call(connection, &command)?;
        let length = reply.number().ok();
        let mut checker = self.checker.lock();
        if let Some(length) = length {
            checker.pushed(&ids, Pushed::Acknowledged);
            checker.saw_length(length);
        } else if matches!(reply, RedisReply::Refused(_)) {
            checker.pushed(&ids, Pushed::Refused);
        } else {
            self.unexpected("LPUSH", &reply);
        }
        Ok(length)
    }

    /// Takes jobs until the session ends.
    pub(super) fn consume(&self, client: &mut RedisClient<'_, QueueFindings>) {
        let mut has_failed = false;
        // A node pops without a receipt until the node has applied the setting.
        let mut awaits_setting = self.pop == Pop::Brpop;
        client.repeat(|client, connection| {
            if awaits_setting {
                awaits_setting = applied_support(connection)? != Support::Redelivery;
                return Ok(());
            }
            let taken = if self.pop == Pop::Blmove && (has_failed || client.random.random_ratio(1, RECOVERY_ODDS)) {
                self.recover(connection, client.node)
            } else {
                self.take(connection, client.node, POP_TIMEOUTS[client.random.random_range(0..POP_TIMEOUTS.len())])
            };
            has_failed = !matches!(taken, Ok(Some(_)));
            taken?;
            Ok(())
        });
    }

    /// Takes one job from the queue, and all jobs from the processing lists. Returns whether all were found empty.
    pub(super) fn drain_step(&self, connection: &mut RedisConnection) -> Result<bool> {
        let mut is_empty = self.take(connection, 0, POP_TIMEOUTS[0])? == Some(0);
        if is_empty && self.pop == Pop::Blmove {
            for consumer in 0..self.session.settings.endpoints.len() {
                let recovered = self.recover(connection, consumer)?;
                if recovered != Some(0) {
                    is_empty = false;
                }
            }
        }
        Ok(is_empty)
    }

    fn processing_list(&self, consumer: usize) -> String {
        format!("{}_processing_{consumer}", self.key)
    }

    /// Waits for a job and acknowledges it. Returns the number of jobs, or `None` if a command failed.
    fn take(&self, connection: &mut RedisConnection, consumer: usize, timeout: &str) -> Result<Option<usize>> {
        if connection.has_hung_up() {
            return Err(ErrorKind::TimedOut.into());
        }
        let sent = self.session.microseconds();
        let reply = match self.pop {
            Pop::Blmove => self.blmove(connection, consumer, timeout)?,
            Pop::Brpop => self.brpop(connection, consumer, timeout)?,
        };
        let time = sent..self.session.microseconds();
        let payload = match (&reply, reply.texts().as_deref(), self.pop) {
            (RedisReply::Nil, ..) => return Ok(Some(0)),
            (RedisReply::Text(payload), _, Pop::Blmove) => payload.as_str(),
            (_, Some([key, payload]), Pop::Brpop) if *key == self.key => *payload,
            _ => {
                self.unexpected("a pop", &reply);
                return Ok(None);
            }
        };
        self.check(self.checker.lock().popped(consumer, payload, time));
        let is_done = match self.pop {
            Pop::Blmove => self.acknowledge(connection, consumer, payload)?,
            Pop::Brpop => true,
        };
        Ok(is_done.then_some(1))
    }

    fn blmove(&self, connection: &mut RedisConnection, consumer: usize, timeout: &str) -> Result<RedisReply> {
        let reply =
            self.call(connection, &["BLMOVE", &self.key, &self.processing_list(consumer), "RIGHT", "LEFT", timeout]);
        if matches!(reply, Ok(RedisReply::Unknown) | Err(_)) {
            self.checker.lock().pop_unanswered(consumer);
        }
        reply
    }

    /// Redelivery ends at the socket, so a reply that arrives after the timeout holds the only copy of its job. Reading
    /// that reply shows exactly which job the timeout has cost.
    fn brpop(&self, connection: &mut RedisConnection, consumer: usize, timeout: &str) -> Result<RedisReply> {
        let sent = self.session.microseconds();
        let reply = connection.call_or_hang_up(&["BRPOP", &self.key, timeout]);
        let during = sent..self.session.microseconds();
        let failure = match &reply {
            Ok(RedisReply::Nil | RedisReply::List(_)) => None,
            Ok(error) => Some(PopFailure::Error(format!("{error:?}"))),
            Err(error) if is_timeout(error) => Some(PopFailure::Abandoned),
            Err(_) if self.session.settings.proxy.is_some() => Some(PopFailure::ClosedByProxy),
            Err(error) => Some(PopFailure::Error(error.to_string())),
        };
        if failure.is_some() || connection.has_hung_up() {
            self.findings.lock().disruptions.push(Duration::from_micros(sent)..Duration::from_micros(during.end));
        }
        let mut checker = self.checker.lock();
        if connection.has_hung_up() {
            checker.brpop_timed_out(matches!(reply, Ok(RedisReply::List(_))));
        }
        if let Some(failure) = failure {
            checker.brpop_failed(FailedPop { consumer, during, failure });
        }
        reply
    }

    /// Acknowledges the jobs in a processing list. Returns their number, or `None` if a command failed.
    fn recover(&self, connection: &mut RedisConnection, consumer: usize) -> Result<Option<usize>> {
        let reply = self.call(connection, &["LRANGE", &self.processing_list(consumer), "0", "-1"])?;
        let Some(payloads) = reply.texts() else {
            self.unexpected("LRANGE", &reply);
            return Ok(None);
        };
        for payload in &payloads {
            self.check(self.checker.lock().found(consumer, payload));
            if !self.acknowledge(connection, consumer, payload)? {
                return Ok(None);
            }
        }
        Ok(Some(payloads.len()))
    }

    /// Removes a job from a processing list. Returns false if LREM failed.
    fn acknowledge(&self, connection: &mut RedisConnection, consumer: usize, payload: &str) -> Result<bool> {
        let reply = self.call(connection, &["LREM", &self.processing_list(consumer), "0", payload]);
        let count = reply.as_ref().ok().and_then(|reply| reply.number().ok());
        if !matches!(reply, Ok(RedisReply::Refused(_))) {
            self.check(self.checker.lock().removed(payload, count));
        }
        let reply = reply?;
        if count.is_none() {
            self.unexpected("LREM", &reply);
        }
        Ok(count.is_some())
    }
}
