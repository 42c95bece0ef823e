//! Checks the messages of watches: events are the net effect of each committed entry, in order and once, and a state is
//! that of the model.
//!
//! That a read which starts after an event reflects it is checked without watches: whatever any node has applied could
//! be an event, so [`Oracle::observe`] requires all later reads to see it.

use apexkv::storage::files::reserved::is_reserved;
use apexkv::watch::message::{Value, WatchItem, WatchRequest};

use crate::simulation::oracles::Oracle;

impl Oracle {
    fn watched_value(&self, watch: &WatchRequest, key: &[u8], version: u64) -> Option<Vec<u8>> {
        (version > 0).then(|| if watch.keys_only { Vec::new() } else { self.model.value(key, version).0.to_vec() })
    }

    /// Returns the changes that a watch must report up to the revision `last`: revision, key and new version.
    pub(crate) fn unseen(&self, watch: &WatchRequest, last: u64) -> impl Iterator<Item = (u64, &[u8], u64)> {
        let changes = (watch.seen + 1..=last)
            .flat_map(|index| self.model.changes(index).map(move |(key, version)| (index, key, version)));
        changes.filter(|(_, key, _)| watch.range.contains(key) && !is_reserved(key))
    }

    /// Checks events that make a watch complete up to `revision`.
    pub(crate) fn check_events(&self, watch: &WatchRequest, revision: u64, mut items: Vec<WatchItem>) {
        assert!((watch.seen..=self.commit()).contains(&revision), "{watch:?} is told to be complete up to {revision}");
        assert!(
            items.is_sorted_by_key(|item| item.revision),
            "{watch:?} gets events out of order: {}",
            describe(&items)
        );
        let event = |(index, key, version): (u64, &[u8], u64)| {
            let before = if watch.with_previous { self.model.version_at(key, index - 1) } else { 0 };
            let previous = self.watched_value(watch, key, before).map(|bytes| Value { version: before, bytes });
            let created = if version == 0 { index } else { self.model.counters(key, version).created };
            WatchItem {
                key: key.into(),
                revision: index,
                created,
                value: self.watched_value(watch, key, version),
                previous,
            }
        };
        let mut expected: Vec<WatchItem> = self.unseen(watch, revision).map(event).collect();
        // The keys of one revision have no order.
        [&mut items, &mut expected]
            .into_iter()
            .for_each(|items| items.sort_by(|a, b| (a.revision, &a.key).cmp(&(b.revision, &b.key))));
        assert!(
            items == expected,
            "up to {revision}, {watch:?} gets {}, and the model says {}",
            describe(&items),
            describe(&expected)
        );
    }

    /// Checks the items of all pages of a state.
    pub(crate) fn check_state(&self, watch: &WatchRequest, revision: u64, items: &[WatchItem]) {
        assert!((watch.seen..=self.commit()).contains(&revision), "{watch:?} gets the state at {revision}");
        let keys = self
            .model
            .state(watch.range.prefix(), revision)
            .filter(|(key, _)| watch.range.contains(key) && !is_reserved(key));
        let item = |(key, version): (&[u8], u64)| WatchItem {
            key: key.into(),
            revision: version,
            created: self.model.counters(key, version).created,
            value: self.watched_value(watch, key, version),
            previous: None,
        };
        let expected: Vec<WatchItem> = keys.map(item).collect();
        assert!(
            items == expected,
            "at {revision}, {watch:?} gets the state {}, and the model says {}",
            describe(items),
            describe(&expected)
        );
    }
}

/// Lists items with the lengths of their values, which are too long to print.
fn describe(items: &[WatchItem]) -> String {
    let describe = |WatchItem { key, revision, value, previous, .. }: &WatchItem| {
        let (bytes, previous) = (value.as_ref().map(Vec::len), previous.as_ref().map(|previous| previous.version));
        format!("{} at {revision} with {bytes:?} bytes after {previous:?}", key.escape_ascii())
    };
    format!("[{}]", items.iter().map(describe).collect::<Vec<_>>().join(", "))
}
