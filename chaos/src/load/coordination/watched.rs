//! The writer of the watched keys. Every write sets the key `head` and is conditional on its version, so repeating a
//! write reveals whether it took effect, and at which revision. The watchers' checkers thus know exactly which events
//! exist.
//!
//! Some writes must cause no event: those with a failing condition, deletions of absent keys, and writes to a key next
//! to the prefix.

use super::findings::WatchFindings;
use super::watch_checker::{Change, WatchChecker};
use crate::load::session::{LoadSession, LoadSettings};
use apexkv_client::{Client, Error, Transacted, Transaction};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The key that every write sets.
pub(super) const HEAD: &str = "head";
/// The other keys.
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
/// Maximum pause between two writes.
const PAUSE_MAX: Duration = Duration::from_millis(10);
/// Pause after a write that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Shared by the writer and the watchers.
pub(super) struct WatchState {
    /// One for each watcher.
    pub(super) checkers: Vec<WatchChecker>,
    /// The revision of the last write, once the writer has stopped.
    pub(super) last_write: Option<u64>,
    pub(super) findings: WatchFindings,
}

impl WatchState {
    pub(super) fn new(watchers: usize, revision: u64) -> WatchState {
        let checkers = (0..watchers).map(|_| WatchChecker::new(revision)).collect();
        WatchState { checkers, last_write: None, findings: WatchFindings::default() }
    }
}

/// Returns the prefix of the watched keys.
pub(super) fn prefix(settings: &LoadSettings) -> Vec<u8> {
    key(settings, "")
}

/// Returns a watched key as it is stored.
pub(super) fn key(settings: &LoadSettings, name: &str) -> Vec<u8> {
    format!("{}-watched/{name}", settings.prefix).into_bytes()
}

/// Returns the first key after the watched range.
pub(super) fn neighbour(settings: &LoadSettings) -> Vec<u8> {
    format!("{}-watched0", settings.prefix).into_bytes()
}

/// Returns the keys in the watched range.
pub(super) fn keys(settings: &LoadSettings) -> impl Iterator<Item = Vec<u8>> {
    KEYS.into_iter().chain([HEAD]).map(|name| key(settings, name))
}

/// Writes until the session ends.
pub(super) fn write(session: &LoadSession, state: &Mutex<WatchState>, exactly_once: bool, mut rng: ChaCha8Rng) {
    let client = session.client(exactly_once);
    let mut writer = WatchedWriter { session, state, client, version: 0, present: BTreeSet::new() };
    let mut number = 0u64;
    let all_known = loop {
        number += 1;
        let mut writes = BTreeMap::from([(HEAD, Some(number.to_string()))]);
        for _ in 0..rng.random_range(0..4) {
            let key = KEYS[rng.random_range(0..KEYS.len())];
            let is_put = rng.random_bool(0.6);
            writes.insert(key, is_put.then(|| number.to_string()));
        }
        let is_known = writer.write(&writes);
        if !is_known || !session.is_writing() {
            break is_known;
        }
        if rng.random_ratio(1, 8) {
            writer.write_rejected();
        }
        std::thread::sleep(rng.random_range(Duration::ZERO..PAUSE_MAX));
    };
    let mut state = state.lock();
    state.last_write = Some(writer.version);
    if all_known {
        for checker in &mut state.checkers {
            checker.writes_ended();
        }
    }
}

struct WatchedWriter<'a> {
    session: &'a LoadSession,
    state: &'a Mutex<WatchState>,
    client: Client,
    /// The version of [`HEAD`].
    version: u64,
    present: BTreeSet<&'static str>,
}

impl WatchedWriter<'_> {
    /// Repeats a write until it has taken effect, and tells the checkers. Returns false if its outcome remains unknown.
    fn write(&mut self, writes: &BTreeMap<&'static str, Option<String>>) -> bool {
        let mut in_doubt = false;
        let version = loop {
            match self.attempt(writes) {
                Ok(version) => break version,
                Err(Error::Conflict { current }) if in_doubt && current > self.version => break current,
                Err(Error::Conflict { current }) => {
                    let text = format!(
                        "the only writer left {HEAD} at version {}, but its next write found {current}",
                        self.version
                    );
                    self.state.lock().findings.violations.record(Err(text));
                    return false;
                }
                Err(Error::Unknown { .. }) => in_doubt = true,
                Err(_) => {}
            }
            if !self.session.is_writing() {
                return !in_doubt;
            }
            std::thread::sleep(RETRY_PAUSE);
        };
        let mut changes = Vec::new();
        for (name, value) in writes {
            let was_present = self.present.remove(name);
            if was_present || value.is_some() {
                changes.push(Change { version, key: (*name).to_owned(), value: value.clone() });
            }
            if value.is_some() {
                self.present.insert(name);
            }
        }
        self.version = version;
        let mut state = self.state.lock();
        state.findings.writes += 1;
        for checker in &mut state.checkers {
            checker.written(&changes);
        }
        true
    }

    /// Sends a CAS if only [`HEAD`] is written, and otherwise a transaction.
    fn attempt(&mut self, writes: &BTreeMap<&'static str, Option<String>>) -> Result<u64, Error> {
        let settings = &self.session.settings;
        let head = key(settings, HEAD);
        if writes.len() == 1
            && let Some(value) = &writes[HEAD]
        {
            return self.client.compare_and_set(&head, self.version, value.as_bytes());
        }
        let mut transaction = Transaction::new().check(&head, self.version).set(&neighbour(settings), b"");
        for (name, value) in writes {
            transaction = match value {
                Some(value) => transaction.set(&key(settings, name), value.as_bytes()),
                None => transaction.remove(&key(settings, name)),
            };
        }
        match self.client.transact(&transaction)? {
            Transacted::Done { version, .. } => Ok(version),
            Transacted::Refused { current, .. } => Err(Error::Conflict { current }),
        }
    }

    /// Sends a write whose condition fails, because [`HEAD`] exists.
    fn write_rejected(&mut self) {
        // Ignore the response: if the write takes effect, the watchers see a phantom and the next write a conflict.
        let _ = self.client.compare_and_set(&key(&self.session.settings, HEAD), 0, b"rejected");
    }
}
