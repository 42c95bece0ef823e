//! Which records were live after one entry, for a backup that reads them much later.
//!
//! A record was live then if its key still has its version, or if that version has been superseded since.

use crate::error::{Error, Result};
use crate::storage::files::reserved::split_element;
use crate::storage::index::store::Store;
use crate::storage::index::superseded::Superseded;
use std::sync::Arc;

/// The versions that the keys had after one entry.
#[derive(Debug)]
pub(in crate::storage) struct LiveVersions {
    store: Arc<Store>,
    superseded: Arc<Superseded>,
    /// The deleted collections whose elements were still to be removed, in order.
    orphans: Vec<u64>,
}

impl Store {
    /// Returns the ids of the deleted collections that still have elements, in order.
    pub(crate) fn orphaned_collections(&self) -> Vec<u64> {
        self.possibly_partial().keydir().collections().orphans().map(|(id, _)| id).collect()
    }
}

impl LiveVersions {
    /// Pins the applied state, which must be whole. Only for the thread that applies entries.
    pub(in crate::storage) fn pin(store: &Arc<Store>) -> LiveVersions {
        let superseded = Arc::new(Superseded::after(store.applied()));
        let orphans = store.orphaned_collections();
        let mut state = store.write();
        assert!(!state.is_partial(), "versions are pinned between entries");
        state.superseded.push(Arc::downgrade(&superseded));
        LiveVersions { store: Arc::clone(store), superseded, orphans }
    }

    /// Fails if an earlier answer of [`LiveVersions::contains`] may have been wrong.
    pub(in crate::storage) fn check(&self) -> Result<()> {
        if self.superseded.is_complete() {
            return Ok(());
        }
        let doing = "keep track of the keys that changed during the backup".to_owned();
        Err(Error::Io { doing, source: std::io::ErrorKind::OutOfMemory.into() })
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
