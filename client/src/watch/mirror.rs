//! Turns a watch's messages into [`Changes`]. Remembers which keys it has reported, to tell which ones a new state
//! lacks. Does no I/O.

use super::wire::{WatchItem, WatchMessage};
use crate::scan::Pair;
use std::collections::BTreeSet;

/// The change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// The key.
    pub key: Vec<u8>,
    /// The new value; `None` if the key was deleted or has expired. It is empty in a watch of keys only.
    pub value: Option<Vec<u8>>,
    /// The revision of the change, which is the key's new version.
    pub version: u64,
}

/// All keys of a range at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshot {
    /// The revision. A watch [after](crate::WatchOptions::after) it reports exactly what has changed since.
    pub revision: u64,
    /// The pairs in byte order of their keys.
    pub pairs: Vec<Pair>,
}

impl Snapshot {
    pub(super) fn new(revision: u64, items: Vec<WatchItem>) -> Snapshot {
        let pair =
            |item: WatchItem| Pair { key: item.key, version: item.version, value: item.value.unwrap_or_default() };
        Snapshot { revision, pairs: items.into_iter().map(pair).collect() }
    }
}

/// What a [`Watch`](crate::Watch) returns: the changes of one or more whole revisions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// The watch has now returned everything up to this revision.
    pub revision: u64,
    /// The changes in revision order. Empty only if there is a `state`.
    pub events: Vec<Event>,
    /// Whether changes were missed, because the node's history no longer has them or the cluster was replaced. The
    /// `events` are then the net differences: a put for each key that was written since, and a deletion at `revision`
    /// for each missing key that this watch has reported. A watch that [began with the
    /// state](crate::WatchOptions::with_state) has reported all keys; otherwise compare with `state`.
    pub resynchronized: bool,
    /// The whole range, if the watch begins with the state or was resynchronized.
    pub state: Option<Snapshot>,
}

#[derive(Debug)]
pub(super) struct Mirror {
    /// The keys that exist according to what was reported.
    keys: BTreeSet<Vec<u8>>,
    /// Whether a state is the expected start of the watch.
    awaits_state: bool,
}

impl Mirror {
    pub(super) fn new(awaits_state: bool) -> Mirror {
        Mirror { keys: BTreeSet::new(), awaits_state }
    }

    /// Takes the message that completes the watch up to `revision`. Returns `None` if there is nothing to report.
    pub(super) fn apply(&mut self, message: WatchMessage, revision: u64) -> Option<Changes> {
        let event = |item: WatchItem| Event { key: item.key, value: item.value, version: item.version };
        match message {
            WatchMessage::Events(items) => {
                for item in &items {
                    if item.value.is_none() {
                        self.keys.remove(&item.key);
                    } else if !self.keys.contains(&item.key) {
                        self.keys.insert(item.key.clone());
                    }
                }
                let events: Vec<Event> = items.into_iter().map(event).collect();
                (!events.is_empty()).then_some(Changes { revision, events, resynchronized: false, state: None })
            }
            WatchMessage::State { items, after } => {
                let resynchronized = !self.awaits_state;
                self.awaits_state = false;
                let mut events: Vec<Event> =
                    items.iter().filter(|item| !resynchronized || item.version > after).cloned().map(event).collect();
                events.sort_by_key(|event| event.version);
                let before = std::mem::replace(&mut self.keys, items.iter().map(|item| item.key.clone()).collect());
                let missing = before.into_iter().filter(|key| !self.keys.contains(key));
                events.extend(missing.map(|key| Event { key, value: None, version: revision }));
                Some(Changes { revision, events, resynchronized, state: Some(Snapshot::new(revision, items)) })
            }
        }
    }
}

#[cfg(test)]
mod tests;
