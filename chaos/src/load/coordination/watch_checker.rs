//! Compares what one watcher receives with the writes to the watched keys. No I/O.
//!
//! The keys have a single writer, which learns each write's outcome before it starts the next. So once a write is
//! known, all writes up to its revision are. A delivery may arrive before the response to its write, and waits here
//! until then.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

/// A write to one key, as the writer made it or as a watcher received it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Change {
    pub(super) version: u64,
    pub(super) key: String,
    /// `None` for a deletion.
    pub(super) value: Option<String>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "put {} = {value} at {}", self.key, self.version),
            None => write!(f, "delete {} at {}", self.key, self.version),
        }
    }
}

/// What a watcher has received.
#[derive(Clone, Debug)]
pub(super) enum Delivery {
    /// A new watch continues where the last one stopped.
    Reopened,
    /// The watch is complete up to `revision`. There may be no events.
    Events { revision: u64, events: Vec<Change> },
    /// All keys at `revision`. `differences` are the events of a resynchronization.
    State { revision: u64, pairs: Vec<Change>, differences: Option<Vec<Change>> },
}

pub(super) struct WatchChecker {
    /// Deliveries have been checked up to this revision.
    position: u64,
    /// The keys at `position`.
    state: BTreeMap<String, Change>,
    /// The keys that the current watch has reported as present.
    reported: BTreeSet<String>,
    /// The changes after `position`.
    expected: VecDeque<Change>,
    /// All writes up to this revision are known.
    known: u64,
    unchecked: VecDeque<Delivery>,
}

impl WatchChecker {
    /// Creates a checker for a watch that starts after `revision`, when none of the keys exists.
    pub(super) fn new(revision: u64) -> WatchChecker {
        WatchChecker {
            position: revision,
            state: BTreeMap::new(),
            reported: BTreeSet::new(),
            expected: VecDeque::new(),
            known: revision,
            unchecked: VecDeque::new(),
        }
    }

    /// Records the changes of the next write, which all have the same version.
    pub(super) fn written(&mut self, changes: &[Change]) {
        if let Some(last) = changes.last() {
            self.known = last.version;
        }
        self.expected.extend(changes.iter().cloned());
    }

    /// Records that there are no further writes.
    pub(super) fn writes_ended(&mut self) {
        self.known = u64::MAX;
    }

    pub(super) fn delivered(&mut self, delivery: Delivery) {
        self.unchecked.push_back(delivery);
    }

    /// Checks the deliveries whose writes are known. Returns the violations.
    pub(super) fn check(&mut self) -> Vec<String> {
        let mut violations = Vec::new();
        while let Some(delivery) = self.unchecked.pop_front() {
            let checked = match delivery {
                Delivery::Events { revision, .. } | Delivery::State { revision, .. } if revision > self.known => {
                    self.unchecked.push_front(delivery);
                    break;
                }
                Delivery::Reopened => {
                    self.reported.clear();
                    Ok(())
                }
                Delivery::Events { revision, events } => self.check_events(revision, &events),
                Delivery::State { revision, pairs, differences } => {
                    self.check_state(revision, &pairs, differences.as_deref())
                }
            };
            if let Err(violation) = checked {
                violations.push(violation);
            }
        }
        violations
    }

    /// Moves on to `revision`. Returns the changes on the way.
    fn advance(&mut self, revision: u64) -> Result<Vec<Change>, String> {
        if revision < self.position {
            return Err(format!("reordering: the watch went back from revision {} to {revision}", self.position));
        }
        self.position = revision;
        let count = self.expected.partition_point(|change| change.version <= revision);
        let changes: Vec<Change> = self.expected.drain(..count).collect();
        for change in &changes {
            match change.value {
                Some(_) => self.state.insert(change.key.clone(), change.clone()),
                None => self.state.remove(&change.key),
            };
        }
        Ok(changes)
    }

    fn check_events(&mut self, revision: u64, events: &[Change]) -> Result<(), String> {
        let before = self.position;
        let written = self.advance(revision)?;
        for event in events {
            match event.value {
                Some(_) => self.reported.insert(event.key.clone()),
                None => self.reported.remove(&event.key),
            };
        }
        if let Some(old) = events.iter().find(|event| event.version <= before) {
            return Err(format!("duplicate or late event: {old} arrived when the watch was complete up to {before}"));
        }
        if let Some(pair) = events.windows(2).find(|pair| pair[0].version > pair[1].version) {
            return Err(format!("reordering: {} arrived before {}", pair[0], pair[1]));
        }
        let mut missing: BTreeSet<&Change> = written.iter().collect();
        for event in events {
            let was_missing = missing.remove(event);
            if was_missing {
                continue;
            }
            if written.contains(event) {
                return Err(format!("duplicate: {event} arrived twice"));
            }
            return Err(format!("phantom: {event} is not among the writes up to revision {revision}"));
        }
        match missing.first() {
            Some(change) => Err(format!("gap: {change} is missing from the events up to {revision}")),
            None => Ok(()),
        }
    }

    fn check_state(&mut self, revision: u64, pairs: &[Change], differences: Option<&[Change]>) -> Result<(), String> {
        let before = self.position;
        self.advance(revision)?;
        let reported = std::mem::replace(&mut self.reported, pairs.iter().map(|pair| pair.key.clone()).collect());
        if !pairs.iter().eq(self.state.values()) {
            let got = list(pairs);
            let real = list(self.state.values());
            return Err(format!(
                "wrong state: at revision {revision} the keys were [{real}], but the watch got [{got}]"
            ));
        }
        let Some(differences) = differences else { return Ok(()) };
        let puts = self.state.values().filter(|pair| pair.version > before).cloned();
        let gone = reported.iter().filter(|key| !self.state.contains_key(*key));
        let mut real: Vec<Change> =
            puts.chain(gone.map(|key| Change { version: revision, key: key.clone(), value: None })).collect();
        let mut got = differences.to_vec();
        real.sort();
        got.sort();
        // A watch that did not start with the state cannot report the deletion of a key that it has never seen.
        self.reported.retain(|key| reported.contains(key) || differences.iter().any(|change| change.key == *key));
        let is_optional = |change: &Change| {
            change.value.is_none() && !reported.contains(&change.key) && !self.state.contains_key(&change.key)
        };
        got.retain(|change| !is_optional(change));
        if got != real {
            return Err(format!(
                "wrong differences: from {before} to {revision} they were [{}], but the watch got [{}]",
                list(&real),
                list(&got)
            ));
        }
        Ok(())
    }
}

fn list<'a>(changes: impl IntoIterator<Item = &'a Change>) -> String {
    changes.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Checks a linearizable read that began after an event with version `event`. The key that was read is part of every
/// write.
pub(super) fn check_read(event: u64, version: u64) -> Result<(), String> {
    if version < event {
        Err(format!("stale read: a read after the event at {event} found version {version}"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
