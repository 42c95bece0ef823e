//! The watchers. Each node has one that stays with it through faults, and so falls behind. One more roams: it fails
//! over between the nodes, and regularly opens a new watch where the last one stopped.

use super::watch_checker::{Change, Delivery, check_read};
use super::watched::{self, HEAD, WatchState};
use crate::load::session::{LoadSession, client};
use apexkv_client::{Changes, Client, Error, Watch, WatchOptions};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::time::{Duration, Instant};

/// How often a watcher without events checks whether it must stop.
const POLL: Duration = Duration::from_millis(50);
/// How long a roaming watcher keeps a watch.
const ROAMING_TIME: Duration = Duration::from_secs(3);
/// A watcher whose node has delivered nothing for this long roams for a while. That bounds the writes that its checker
/// must keep.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Runs watcher `number` from `revision` on, until it has received the last write. It roams if there is no node with
/// this number.
pub(super) fn watch(session: &LoadSession, state: &Mutex<WatchState>, number: usize, revision: u64, rng: ChaCha8Rng) {
    let mut watcher = Watcher { session, state, number, reader: session.client(false), rng, revision, deadline: None };
    let endpoints = &session.settings.endpoints;
    while !watcher.is_done() {
        if let Some(own) = endpoints.get(number) {
            watcher.follow(std::slice::from_ref(own), false);
        }
        let mut rotated = endpoints.clone();
        rotated.rotate_left(watcher.rng.random_range(0..endpoints.len()));
        watcher.follow(&rotated, true);
    }
    // The writer may have stopped after the last delivery, which can be checked only now.
    watcher.check(None);
    let mut state = state.lock();
    if state.last_write.is_some_and(|last| watcher.revision < last) {
        state.findings.behind += 1;
    }
}

struct Watcher<'a> {
    session: &'a LoadSession,
    state: &'a Mutex<WatchState>,
    number: usize,
    /// For the reads that follow events.
    reader: Client,
    rng: ChaCha8Rng,
    /// Everything up to here has been received.
    revision: u64,
    /// When to stop waiting for the last write. Set when the writer has stopped.
    deadline: Option<Instant>,
}

impl Watcher<'_> {
    fn is_done(&mut self) -> bool {
        let Some(last_write) = self.state.lock().last_write else { return false };
        let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + self.session.settings.patience);
        self.revision >= last_write || Instant::now() >= deadline
    }

    /// Opens a watch at `endpoints`, and receives from it until it is time for another.
    fn follow(&mut self, endpoints: &[String], is_roaming: bool) {
        let mut options = WatchOptions::prefix(&watched::prefix(&self.session.settings)).after(self.revision);
        if is_roaming && self.rng.random_bool(0.5) {
            options = options.with_state();
        }
        self.check(Some(Delivery::Reopened));
        let mut watch = None;
        let opened = Instant::now();
        let mut last_delivery = opened;
        while !self.is_done() && (!is_roaming || opened.elapsed() < ROAMING_TIME) {
            match self.receive(&mut watch, endpoints, &options) {
                Ok(true) => last_delivery = Instant::now(),
                Ok(false) => {}
                Err(error) => {
                    std::thread::sleep(POLL);
                    // A node of an older release refuses, and one that is down at the end of the run may stay down.
                    if matches!(error, Error::Refused { .. })
                        || !self.session.is_writing()
                        || last_delivery.elapsed() > SILENCE_MAX
                    {
                        return;
                    }
                }
            }
        }
    }

    /// Opens the watch if necessary, and waits briefly for changes. Returns whether there were any.
    fn receive(
        &mut self,
        watch: &mut Option<Watch>,
        endpoints: &[String],
        options: &WatchOptions,
    ) -> Result<bool, Error> {
        let watch = match watch {
            Some(watch) => watch,
            None => {
                // A new client knows no leader to fall back on.
                let mut client = client(endpoints, self.session.settings.attempt_timeout).build()?;
                watch.insert(client.watch(options)?)
            }
        };
        let Some(changes) = watch.wait_timeout(POLL)? else {
            if watch.revision() > self.revision {
                self.revision = watch.revision();
                self.check(Some(Delivery::Events { revision: self.revision, events: Vec::new() }));
            }
            return Ok(false);
        };
        // The read comes first: a node that is ahead of the leader is so only briefly.
        let puts = changes.events.iter().filter(|event| event.value.is_some());
        if let Some(newest) = puts.map(|event| event.version).max() {
            self.read_after(newest);
        }
        self.count(&changes, watch.endpoint());
        self.revision = changes.revision;
        self.check(Some(self.delivery(changes)));
        Ok(true)
    }

    /// Checks that a linearizable read reflects an event. A failed read proves nothing.
    fn read_after(&mut self, event: u64) {
        let settings = &self.session.settings;
        let head = watched::key(settings, HEAD);
        let version = if self.rng.random_ratio(1, 50) {
            let snapshot = self.reader.snapshot(&watched::prefix(settings));
            snapshot.map(|snapshot| snapshot.pairs.iter().find(|pair| pair.key == head).map(|pair| pair.version))
        } else {
            self.reader.get_versioned(&head).map(|found| found.map(|(version, _)| version))
        };
        if let Ok(version) = version {
            let findings = &mut self.state.lock().findings;
            findings.reads += 1;
            findings.violations.record(check_read(event, version.unwrap_or(0)));
        }
    }

    fn count(&self, changes: &Changes, endpoint: Option<&str>) {
        let findings = &mut self.state.lock().findings;
        match changes.state {
            Some(_) if changes.resynchronized => findings.resynchronizations += 1,
            Some(_) => findings.states += 1,
            None => {
                findings.events += changes.events.len() as u64;
                if let Some(endpoint) = endpoint {
                    findings.nodes.insert(endpoint.to_owned());
                }
            }
        }
    }

    fn delivery(&self, changes: Changes) -> Delivery {
        let prefix = watched::prefix(&self.session.settings);
        let text = |bytes: &[u8]| bytes.escape_ascii().to_string();
        let change = |key: &[u8], value: Option<&[u8]>, version| Change {
            version,
            key: text(key.trim_prefix(&prefix[..])),
            value: value.map(text),
        };
        let events =
            changes.events.iter().map(|event| change(&event.key, event.value.as_deref(), event.version)).collect();
        let Some(state) = changes.state else { return Delivery::Events { revision: changes.revision, events } };
        let pairs = state.pairs.iter().map(|pair| change(&pair.key, Some(&pair.value), pair.version)).collect();
        Delivery::State { revision: state.revision, pairs, differences: changes.resynchronized.then_some(events) }
    }

    /// Passes a delivery to the checker, and records the violations that it finds.
    fn check(&self, delivery: Option<Delivery>) {
        let WatchState { checkers, findings, .. } = &mut *self.state.lock();
        let checker = &mut checkers[self.number];
        if let Some(delivery) = delivery {
            checker.delivered(delivery);
        }
        for violation in checker.check() {
            let name = self.session.settings.endpoints.get(self.number).map_or("any node", String::as_str);
            findings.violations.record(Err(format!("the watcher at {name}: {violation}")));
        }
    }
}
