//! The source of the keys that an overlay has not changed.

use crate::keyspace::txn::{KeyEntry, Stop};
use crate::service::replies::reply::StoredValue;
use crate::service::replies::values::Values;
use crate::storage::index::store::Store;
use crate::storage::index::value_pages::ValuePages;
use std::time::Duration;

/// The applied state, as one batch reads it.
pub(crate) trait KeySource {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop>;

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop>;

    fn is_cached(&self, _pages: &ValuePages) -> bool {
        true
    }

    /// Returns the first client keys after `after` that start with `prefix`: at most `limit`, and at least one if any
    /// exists.
    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>>;

    /// Returns the store, for collections and databases. A source for feature level 1 needs none; its listings and
    /// aborts are then not validated.
    fn store(&self) -> Option<&Store> {
        None
    }

    /// Returns the store with its values, for solo jobs.
    fn values(&self) -> Option<&Values> {
        None
    }

    /// Returns for how long the batch has run.
    fn run_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the number of client keys.
    fn count(&mut self) -> u64;

    /// Whether an entry after `index` may have removed the key.
    fn removed_after(&self, key: &[u8], index: u64) -> bool;
}
