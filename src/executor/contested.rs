//! Prevents starvation of the executor: direct writes wait while their key is *contested*, that is, while executor
//! commands keep conflicting on it, or on a range that contains it. So do the jobs of the other executor thread.

use crate::service::scripts::long_work::ExecutorKind;
use crate::storage::files::record::{operations, view};
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::prefixes::Prefixes;
use crate::storage::index::store::Store;
use parking_lot::{Condvar, Mutex};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The ranges that a group depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadRanges {
    /// Those whose keys a solo entry counts.
    Counted(Vec<KeyRange>),
    Listed(Prefixes),
}

impl ReadRanges {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match self {
            ReadRanges::Counted(ranges) => ranges.iter().any(|range| range.contains(key)),
            ReadRanges::Listed(prefixes) => prefixes.covers(key),
        }
    }

    fn listed(&self) -> Option<&Prefixes> {
        if let ReadRanges::Listed(prefixes) = self { Some(prefixes) } else { None }
    }
}

/// The contested ranges, by the client whose command depends on them.
pub(crate) type ContestedRanges = BTreeMap<u64, ReadRanges>;

/// Returns the keys whose expiry must wait.
pub(super) fn postponed_expiry(ranges: &ContestedRanges) -> Prefixes {
    ranges.values().filter_map(ReadRanges::listed).flat_map(Prefixes::iter).collect()
}

/// The contested keys. Each [`ExecutorKind`] publishes its own, and connection threads wait for those of both.
#[derive(Debug, Default)]
pub(crate) struct Contested {
    /// The number of keys and ranges. It is usually 0, and then a write takes no lock.
    counts: [AtomicUsize; 2],
    present: Mutex<[ContestedSet; 2]>,
    changed: Condvar,
    postponed: Mutex<[Prefixes; 2]>,
}

/// The executor whose contested keys a scheduler leaves alone.
#[derive(Default)]
pub(super) struct Rival {
    pub(super) contested: Arc<Contested>,
    pub(super) executor: ExecutorKind,
}

impl Rival {
    pub(super) fn contests(&self, key: &[u8]) -> bool {
        let at = self.executor as usize;
        self.contested.counts[at].load(Relaxed) > 0 && self.contested.present.lock()[at].contains(key)
    }
}

#[derive(Debug, Default)]
struct ContestedSet {
    keys: BTreeSet<Box<[u8]>>,
    ranges: ContestedRanges,
}

impl Contested {
    /// Replaces an executor's set of contested keys. Returns whether it has changed.
    pub(crate) fn publish(&self, executor: ExecutorKind, keys: &BTreeSet<Box<[u8]>>, ranges: &ContestedRanges) -> bool {
        let count = keys.len() + ranges.len();
        if self.counts[executor as usize].load(Relaxed) == 0 && count == 0 {
            return false;
        }
        let present = &mut self.present.lock()[executor as usize];
        let has_changed = present.keys != *keys || present.ranges != *ranges;
        if has_changed {
            *present = ContestedSet { keys: keys.clone(), ranges: ranges.clone() };
            self.counts[executor as usize].store(count, Relaxed);
            self.changed.notify_all();
        }
        has_changed
    }

    /// Replaces the keys whose expiry waits for an executor.
    pub(super) fn postpone_expiry(&self, executor: ExecutorKind, prefixes: Prefixes, store: &Store) {
        let mut postponed = self.postponed.lock();
        postponed[executor as usize] = prefixes;
        let all = postponed.iter().flat_map(Prefixes::iter).collect();
        *store.postponed_expiry.lock() = all;
    }

    /// Waits while any of the unsealed `records` changes a contested key. Returns what is left of `timeout_ms`, or
    /// `None` if it has run out; the writes must not be submitted then.
    pub(crate) fn wait(&self, records: &[u8], timeout_ms: u32) -> Option<u32> {
        if self.counts.iter().all(|count| count.load(Relaxed) == 0) {
            return Some(timeout_ms);
        }
        let before = Instant::now();
        let deadline = before + Duration::from_millis(timeout_ms.into());
        let mut present = self.present.lock();
        while present.iter().any(|set| set.is_changed_by(records)) {
            let waited = self.changed.wait_until(&mut present, deadline);
            if waited.timed_out() {
                return None;
            }
        }
        let left = timeout_ms.saturating_sub(before.elapsed().as_millis() as u32);
        (left > 0).then_some(left)
    }
}

impl ContestedSet {
    fn contains(&self, key: &[u8]) -> bool {
        self.keys.contains(key) || self.ranges.values().any(|ranges| ranges.contains(key))
    }

    fn is_changed_by(&self, mut records: &[u8]) -> bool {
        while !records.is_empty() {
            let (record, length) = view(records);
            let mut changes = operations(record.payload).flatten().filter(|operation| operation.change().is_some());
            if changes.any(|operation| self.contains(operation.key())) {
                return true;
            }
            records = &records[length..];
        }
        false
    }
}

#[cfg(test)]
mod tests;
