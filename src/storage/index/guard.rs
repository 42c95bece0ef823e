//! Reads several keys, ranks and ranges from one consistent state.

use crate::storage::index::keydir::ValueEntry;
use crate::storage::index::state::{AppliedState, Located};
use crate::storage::index::subsets::Subset;
use parking_lot::RwLockReadGuard;
use std::ops::Range;

/// The read lock on the applied state, which shows only whole entries. The Raft thread waits for it, so hold it only
/// briefly. Its holder must not call a method of the store that takes the lock again: that deadlocks if the Raft thread
/// has begun to wait meanwhile.
#[derive(Debug)]
pub(crate) struct IndexGuard<'a>(pub(super) RwLockReadGuard<'a, AppliedState>);

impl IndexGuard<'_> {
    /// The version of a key, 0 if it is absent.
    pub(crate) fn version(&self, key: &[u8]) -> u64 {
        self.0.version(key)
    }

    /// The location of the value of `key`, if the key exists.
    pub(crate) fn lookup(&self, key: &[u8]) -> Option<Located> {
        self.0.lookup(key)
    }

    /// The stored length of the value of `key`, if the key exists.
    pub(crate) fn stored_bytes(&self, key: &[u8]) -> Option<usize> {
        self.0.keydir().get(key).map(|value| value.value_bytes() as usize)
    }

    /// The number of elements of a collection.
    pub(crate) fn element_count(&self, id: u64) -> u64 {
        self.0.keydir().collections().len_of(id)
    }

    /// Number of keys that are less than `key`, including reserved ones.
    pub(crate) fn rank(&self, key: &[u8]) -> u64 {
        self.0.keydir().rank(key)
    }

    /// The keys with these ranks, in byte order. Ranks beyond the last key are ignored.
    pub(crate) fn range(&self, ranks: Range<u64>) -> impl DoubleEndedIterator<Item = IndexEntry<'_>> {
        let state = &*self.0;
        state.keydir().select(ranks).map(move |(key, value)| IndexEntry { state, key, value })
    }

    /// Like [`IndexGuard::rank`], within a subset if one is given. Without `key`, it counts all.
    pub(crate) fn rank_in(&self, subset: Option<Subset>, key: Option<&[u8]>) -> u64 {
        self.0.keydir().rank_in(subset, key)
    }

    /// Like [`IndexGuard::range`], within a subset if one is given.
    pub(crate) fn range_in(&self, subset: Option<Subset>, ranks: Range<u64>) -> impl Iterator<Item = IndexEntry<'_>> {
        let state = &*self.0;
        state.keydir().select_in(subset, ranks).map(move |(key, value)| IndexEntry { state, key, value })
    }

    /// The evictable keys, the nearest deadline first. Each comes with its position, from which a later call can go on.
    pub(crate) fn evictable_from(&self, first: (u64, u32)) -> impl Iterator<Item = ((u64, u32), IndexEntry<'_>)> {
        let state = &*self.0;
        state.keydir().expiry().evictable_from(first).map(move |position @ (_, slot)| {
            let (key, value) = state.keydir().in_slot(slot);
            (position, IndexEntry { state, key, value })
        })
    }

    /// The keys of the timers that are due at this real time, earliest first.
    pub(crate) fn due_field_timers(&self, now: u64) -> impl Iterator<Item = &[u8]> {
        let keydir = self.0.keydir();
        keydir.expiry().due_field_timers(now).map(|slot| keydir.in_slot(slot).0)
    }

    /// The keys of a lease, in no particular order.
    pub(crate) fn leased_keys(&self, id: u64) -> impl Iterator<Item = &[u8]> {
        self.0.keydir().leased_keys(id).map(|(key, _)| key)
    }
}

/// A key under an [`IndexGuard`].
#[derive(Clone, Copy)]
pub(crate) struct IndexEntry<'a> {
    state: &'a AppliedState,
    key: &'a [u8],
    value: &'a ValueEntry,
}

impl<'a> IndexEntry<'a> {
    pub(crate) fn key(&self) -> &'a [u8] {
        self.key
    }

    /// The location of its value, which stays valid after the guard is dropped.
    pub(crate) fn pin(&self) -> Located {
        self.state.pin(self.key, self.value)
    }
}
