//! The versions that were live when a backup began, and are no longer. Apply notes each. A key has only one, so that
//! takes at most [`VERSION_BYTES`] per key. If memory runs out, the notes are dropped and the backup fails.

use crate::runtime::memory;
use crate::storage::index::shards::Shards;
use parking_lot::Mutex;

const VERSION_BYTES: usize = 30;

/// The versions up to `index` that later entries have overwritten or deleted.
#[derive(Debug)]
pub(super) struct Superseded {
    index: u64,
    /// `None` once memory has run out.
    noted: Mutex<Option<NotedVersions>>,
}

#[derive(Debug, Default)]
struct NotedVersions {
    /// Each with the hash of its key, because an entry may write many keys.
    versions: Shards<(u64, u64)>,
    count: usize,
}

impl Superseded {
    pub(super) fn after(index: u64) -> Superseded {
        Superseded { index, noted: Mutex::new(Some(NotedVersions::default())) }
    }

    pub(super) fn note(&self, key_hash: u64, version: u64) {
        if version > self.index {
            return;
        }
        let mut guard = self.noted.lock();
        let Some(noted) = &mut *guard else { return };
        noted.versions.of_mut(key_hash).insert_unique(key_hash, (key_hash, version), |(hash, _)| *hash);
        noted.count += 1;
        if memory::must_yield(noted.count * VERSION_BYTES) {
            *guard = None;
        }
    }

    pub(super) fn contains(&self, key_hash: u64, version: u64) -> bool {
        let Some(noted) = &*self.noted.lock() else { return false };
        noted.versions.of(key_hash).find(key_hash, |found| *found == (key_hash, version)).is_some()
    }

    /// Whether all answers of [`Superseded::contains`] so far were right.
    pub(super) fn is_complete(&self) -> bool {
        self.noted.lock().is_some()
    }
}
