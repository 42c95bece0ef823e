//! Writes to all nodes in parallel, with one thread per endpoint, a short timeout and a new key for each attempt. The
//! probe detects the first node that accepts writes within about a millisecond, so the measurement excludes a client's
//! leader discovery.

use crate::error::Error;
use crate::tls;
use apexkv_client::Connection;
use apexkv_client::protocol::{Command, Status};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Timeout of one attempt, including connecting.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(50);
/// Pause between attempts, so that the probe leaves CPU time to the nodes.
const PAUSE: Duration = Duration::from_millis(1);

/// An acknowledged write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Acknowledged {
    /// When the response arrived.
    pub(super) at: Instant,
    /// The node that acknowledged it.
    pub(super) endpoint: String,
}

/// Finds the first acknowledged write that was sent at or after a given time.
#[derive(Debug, Default)]
struct AckTracker {
    /// That time; `None` until it is known.
    sent_from: Option<Instant>,
    /// Writes acknowledged since the start of the round, each with its send time. They are kept because `sent_from` may
    /// be set after they were sent.
    candidates: Vec<(Instant, Acknowledged)>,
    armed: bool,
}

impl AckTracker {
    fn acknowledge(&mut self, sent: Instant, acknowledged: Acknowledged) {
        let qualifies = self.sent_from.is_none_or(|from| sent >= from);
        // Once `sent_from` is known, the first qualifying write is enough.
        if self.armed && qualifies && (self.sent_from.is_none() || self.candidates.is_empty()) {
            self.candidates.push((sent, acknowledged));
        }
    }

    fn count_from(&mut self, moment: Instant) {
        self.sent_from = Some(moment);
        self.candidates.retain(|(sent, _)| *sent >= moment);
    }

    fn first(&self) -> Option<Acknowledged> {
        self.sent_from?;
        self.candidates.iter().map(|(_, acknowledged)| acknowledged).min_by_key(|acknowledged| acknowledged.at).cloned()
    }
}

/// The writing threads. Dropping it stops them.
pub(super) struct Probe {
    tracker: Arc<Mutex<AckTracker>>,
    stopped: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Probe {
    /// Starts the threads; all keys begin with `prefix`.
    pub(super) fn start(endpoints: &[String], prefix: &str) -> Result<Probe, Error> {
        let mut probe = Probe { tracker: Arc::default(), stopped: Arc::default(), threads: Vec::new() };
        for (number, endpoint) in endpoints.iter().enumerate() {
            let tracker = Arc::clone(&probe.tracker);
            let stopped = Arc::clone(&probe.stopped);
            let endpoint = endpoint.clone();
            let prefix = format!("{prefix}{number}:");
            let builder = thread::Builder::new().name(format!("probe-{number}"));
            let thread = builder.spawn(move || write(&endpoint, &prefix, &tracker, &stopped));
            probe.threads.push(thread.map_err(|error| Error::local("start a thread for each endpoint", error))?);
        }
        Ok(probe)
    }

    /// Starts a round: forgets earlier acknowledgements and records new ones.
    pub(super) fn arm(&self) {
        *self.tracker.lock() = AckTracker { armed: true, ..AckTracker::default() };
    }

    /// Ignores writes sent before `moment`.
    pub(super) fn count_from(&self, moment: Instant) {
        self.tracker.lock().count_from(moment);
    }

    /// Returns the earliest acknowledgement of a write sent at or after the time given to `count_from`.
    pub(super) fn first(&self) -> Option<Acknowledged> {
        self.tracker.lock().first()
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // A panic aborts the process, so joining cannot fail.
            let _ = thread.join();
        }
    }
}

/// The loop of one thread.
fn write(endpoint: &str, prefix: &str, tracker: &Mutex<AckTracker>, stopped: &AtomicBool) {
    let mut connection = None;
    let mut number = 0u64;
    while !stopped.load(Ordering::Relaxed) {
        number += 1;
        let sent = Instant::now();
        if attempt(endpoint, format!("{prefix}{number}").as_bytes(), &mut connection, sent + ATTEMPT_TIMEOUT) {
            tracker.lock().acknowledge(sent, Acknowledged { at: Instant::now(), endpoint: endpoint.to_owned() });
        }
        thread::sleep(PAUSE);
    }
}

/// Sends one write and returns whether it was acknowledged in time. The connection is reused only if a response
/// arrived.
fn attempt(endpoint: &str, key: &[u8], kept: &mut Option<Connection>, deadline: Instant) -> bool {
    let opened = match kept.take() {
        Some(connection) => Ok(connection),
        None => tls::open(endpoint, ATTEMPT_TIMEOUT, deadline),
    };
    let Ok(mut connection) = opened else { return false };
    if connection.request(Command::Set, key, &[b"probe"], deadline).is_err() {
        return false;
    }
    let Ok(status) = connection.receive(deadline).map(|response| response.status) else { return false };
    *kept = Some(connection);
    status == Status::Ok
}

#[cfg(test)]
mod tests;
