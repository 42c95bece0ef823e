//! The versions that were live when a backup began, and are no longer. Apply notes each. A key has only one, so that
//! takes at most about 30 bytes per key.

use crate::storage::index::shards::Shards;
use parking_lot::Mutex;

/// The versions up to `index` that later entries have overwritten or deleted.
#[derive(Debug)]
pub(super) struct Superseded {
    index: u64,
    /// Each with the hash of its key, because an entry may write many keys.
    versions: Mutex<Shards<(u64, u64)>>,
}

impl Superseded {
    pub(super) fn after(index: u64) -> Superseded {
        Superseded { index, versions: Mutex::default() }
    }

    pub(super) fn note(&self, key_hash: u64, version: u64) {
        if version <= self.index {
            self.versions.lock().of_mut(key_hash).insert_unique(key_hash, (key_hash, version), |(hash, _)| *hash);
        }
    }

    pub(super) fn contains(&self, key_hash: u64, version: u64) -> bool {
        self.versions.lock().of(key_hash).find(key_hash, |noted| *noted == (key_hash, version)).is_some()
    }
}
