//! Which records were live after one entry, for a backup that reads them much later.
//!
//! A record was live then if its key still has its version, or if that version has been superseded since. Apply notes
//! each such version. A key has only one, so that takes at most about 30 bytes per key.

use crate::storage::files::reserved::split_element;
use crate::storage::index::shards::Shards;
use crate::storage::index::store::Store;
use parking_lot::Mutex;
use std::sync::Arc;

/// The versions up to `index` that later entries have overwritten or deleted.
#[derive(Debug)]
pub(super) struct Superseded {
    index: u64,
    /// Each with the hash of its key, because an entry may write many keys.
    versions: Mutex<Shards<(u64, u64)>>,
}

impl Superseded {
    pub(super) fn note(&self, key_hash: u64, version: u64) {
        if version <= self.index {
            self.versions.lock().of_mut(key_hash).insert_unique(key_hash, (key_hash, version), |(hash, _)| *hash);
        }
    }

    fn contains(&self, key_hash: u64, version: u64) -> bool {
        self.versions.lock().of(key_hash).find(key_hash, |noted| *noted == (key_hash, version)).is_some()
    }
}

/// The versions that the keys had after one entry.
#[derive(Debug)]
pub(in crate::storage) struct LiveVersions {
    store: Arc<Store>,
    superseded: Arc<Superseded>,
    /// The deleted collections whose elements were still to be removed, in order.
    orphans: Vec<u64>,
}

impl LiveVersions {
    /// Pins the applied state, which must be whole. Only for the thread that applies entries.
    pub(in crate::storage) fn pin(store: &Arc<Store>) -> LiveVersions {
        let superseded = Arc::new(Superseded { index: store.applied(), versions: Mutex::default() });
        let mut state = store.write();
        assert!(!state.is_partial(), "versions are pinned between entries");
        state.superseded.push(Arc::downgrade(&superseded));
        let orphans = state.keydir().collections().orphans().map(|(id, _)| id).collect();
        LiveVersions { store: Arc::clone(store), superseded, orphans }
    }

    /// Whether the key had this version, and was no element of a deleted collection.
    pub(in crate::storage) fn contains(&self, key: &[u8], version: u64) -> bool {
        if split_element(key).is_some_and(|(id, _)| self.orphans.binary_search(&id).is_ok()) {
            return false;
        }
        let state = self.store.possibly_partial();
        state.version(key) == version || self.superseded.contains(state.keydir().hash(key), version)
    }
}
