//! Eviction: which keys the leader removes before the index or the disks fill up.
//!
//! Locks have TTLs too. But a lock is always taken under a condition, and a cache entry rarely is. So only a write
//! without a condition marks its TTL as evictable, and the marked key with the nearest deadline goes first.

use crate::replica::index_limit::EVICTION_PERCENT;
use crate::replica::removers::GroupLimits;
use crate::storage::files::event_list::{EventClass, KeyEvent};
use crate::storage::files::record::{Op, Operation, encode_ops};
use crate::storage::index::guard::IndexGuard;
use crate::storage::index::prefixes::covers;

/// Eviction keeps the live bytes below this percentage of the disks' room. The rest of a disk is for the log, and for
/// garbage that awaits its merge.
const DISK_PERCENT: u64 = 50;
/// About what a key with a TTL takes in the index, and in a file, besides its bytes.
const INDEX_BYTES_PER_KEY: u64 = 100;
const DISK_BYTES_PER_KEY: u64 = 50;
/// One search looks at no more keys, because the Raft thread runs it.
const VISITS_MAX: usize = 8_192;
/// The search starts again at the nearest deadline once it has found one victim for so many keys that it passed over.
const PASSED_PER_VICTIM: usize = 16;

/// The cluster's settings, while eviction is on. The Raft thread reads no values, so the host passes them in.
#[derive(Debug)]
pub(crate) struct EvictionRules {
    /// The keys of the settings, with the versions that the host has read.
    pub(crate) settings: Vec<(Box<[u8]>, u64)>,
    /// Prefixes of stored keys. Without any, all marked keys may go.
    pub(crate) prefixes: Vec<Box<[u8]>>,
}

impl EvictionRules {
    fn cover(&self, key: &[u8]) -> bool {
        self.prefixes.is_empty() || self.prefixes.iter().any(|prefix| covers(prefix, key))
    }

    /// Returns the record that evicts these keys, provided that neither they nor the settings have changed.
    pub(super) fn record(&self, victims: &[(Box<[u8]>, u64)]) -> Vec<u8> {
        let checks = self.settings.iter().map(|(key, version)| Operation::Check { key, version: *version });
        let removals = victims.iter().map(|(key, version)| Operation::End { key, version: *version });
        let mut events = Vec::new();
        KeyEvent::new(EventClass::Evicted, "evicted", &[]).append_to(&mut events);
        let mut ops: Vec<_> = checks.chain(removals).map(Op::from).collect();
        ops.push(Op::Events(&events));
        let mut record = Vec::new();
        encode_ops(&mut record, &ops);
        record
    }
}

/// Bytes in the index, and live bytes on the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct DataSize {
    pub(super) index: u64,
    pub(super) disk: u64,
}

impl DataSize {
    /// Returns how much to evict. That is a percent more than the excess, so that evictions come in groups.
    pub(super) fn excess_in(self, room: DataSize) -> DataSize {
        let excess = |used: u64, room: u64, percent: u64| match used.saturating_sub(room / 100 * percent) {
            0 => 0,
            bytes => bytes + room / 100,
        };
        let index = excess(self.index, room.index, EVICTION_PERCENT);
        let disk = excess(self.disk, room.disk, DISK_PERCENT);
        DataSize { index, disk }
    }
}

/// One pass over the marked keys. It keeps its position, so that keys outside the prefixes are not visited each time.
#[derive(Debug, Default)]
pub(super) struct VictimSearch {
    position: (u64, u32),
    passed: usize,
    found: usize,
    has_candidates: bool,
    /// Whether the last pass has found no key under the prefixes.
    pub(super) is_exhausted: bool,
    /// Whether the last call has ended a pass, and so left hardly a key that may go.
    pub(super) has_ended: bool,
}

impl VictimSearch {
    /// Whether the last call of [`VictimSearch::next`] has left keys unvisited that the next call will look at first.
    pub(super) fn is_under_way(&self) -> bool {
        self.passed > 0
    }

    /// Returns the keys and versions of the next victims, and subtracts their size from `excess`.
    pub(super) fn next(
        &mut self,
        index: &IndexGuard<'_>,
        rules: &EvictionRules,
        excess: &mut DataSize,
        limits: GroupLimits,
        is_busy: impl Fn(&[u8]) -> bool,
    ) -> Vec<(Box<[u8]>, u64)> {
        let mut victims = Vec::new();
        let mut bytes = 0;
        let mut has_ended = true;
        for (visits, (position, entry)) in index.evictable_from(self.position).enumerate() {
            if *excess == DataSize::default()
                || victims.len() == limits.keys
                || bytes >= limits.bytes
                || visits == VISITS_MAX
            {
                self.position = position;
                has_ended = false;
                break;
            }
            let key = entry.key();
            let is_covered = rules.cover(key) && key.len() <= limits.bytes;
            self.has_candidates |= is_covered;
            if !is_covered || is_busy(key) {
                self.passed += 1;
                continue;
            }
            let value = entry.pin();
            excess.index = excess.index.saturating_sub(key.len() as u64 + INDEX_BYTES_PER_KEY);
            excess.disk =
                excess.disk.saturating_sub(key.len() as u64 + u64::from(value.value_bytes) + DISK_BYTES_PER_KEY);
            bytes += key.len();
            victims.push((key.into(), value.version));
        }
        self.found += victims.len();
        self.is_exhausted = !self.has_candidates && (has_ended || self.is_exhausted);
        if has_ended || self.found * PASSED_PER_VICTIM >= self.passed {
            *self = VictimSearch { is_exhausted: self.is_exhausted, ..VictimSearch::default() };
        }
        self.has_ended = has_ended;
        victims
    }
}

#[derive(Debug, Default)]
pub(crate) struct Evictor {
    /// How many keys this node has evicted as the leader.
    pub(crate) evicted: u64,
    /// The number of victims in the entry that is not applied yet.
    pub(super) victims_in_flight: u64,
    pub(super) search: VictimSearch,
    /// When a key was last evicted, or space was not short.
    pub(super) progress_at: u64,
    /// When a key was last evicted.
    pub(super) evicted_at: Option<u64>,
    /// Until this time, the node reports that eviction has emptied the cache.
    pub(super) crowded_until: u64,
}
