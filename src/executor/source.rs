//! The applied state and the time, as one batch sees them.

use crate::executor::loader::{Load, PageCache};
use crate::keyspace::database::stored_keys;
use crate::keyspace::overlay::KeySource;
use crate::keyspace::snapshot::load;
use crate::keyspace::txn::{KeyEntry, Stop};
use crate::replica::reads::ReadIndexQueue;
use crate::replica::time::ClockSample;
use crate::service::pubsub::keyspace::EventSettings;
use crate::service::replies::reply::StoredValue;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::feature::Feature;
use crate::storage::index::store::Store;
use crate::storage::index::value_pages::ValuePages;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// A batch is closed after this long, so that its entries are submitted.
const BATCH_TIME: Duration = Duration::from_millis(10);
/// Bytes of key names that are copied at a time. Copying holds the index lock, which blocks the Raft thread.
const NAMES_BYTES: usize = 1 << 20;

/// The store as one batch sees it.
pub(crate) trait BatchSource: KeySource {
    /// Whether the batch has used up its time.
    fn is_late(&self) -> bool;

    /// Returns for how long the batch has run, if that is long.
    fn long_run_time(&self) -> Option<Duration> {
        None
    }

    /// See [`PageCache::start`].
    fn start_load(&self, load: &Arc<Load>) {
        load.finish();
    }

    /// Checks, against one state, that these keys have these versions, that no absent key was removed after
    /// `absent_since`, and, if `is_open`, that no user exists.
    fn validate(&self, versions: &[(&[u8], u64)], absent_since: Option<u64>, is_open: bool) -> bool;
}

/// The node's state before the first lookup of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchStart {
    /// The term in which this node serves. With 0 there is no ReadIndex, so a group without writes needs an entry of
    /// conditions only.
    pub(crate) term: u64,
    pub(crate) applied: u64,
    pub(crate) time: ClockSample,
    /// See [`Base::expired_at`](crate::keyspace::overlay::Base::expired_at).
    pub(crate) expired_at: ExpiryTime,
    /// The feature level, read after `term`.
    pub(crate) level: u32,
}

impl BatchStart {
    /// Reads the state that the Raft thread has published.
    pub(crate) fn read<C>(raft: &ReadIndexQueue<C>, store: &Store, time: impl Fn() -> ClockSample) -> BatchStart {
        // Read the term first: all lookups must come after it.
        let term = raft.serving();
        let applied = store.applied();
        let time = time();
        let overdue =
            raft.overdue().filter(|(of_term, _)| *of_term == time.leader.term).map_or(0, |(_, overdue)| overdue);
        BatchStart { term, applied, time, expired_at: time.expiry_time(overdue), level: raft.level() }
    }
}

/// Returns the settings for notifications, if the entries of a batch must list their events.
pub(super) fn listed_events(node: &dyn BatchSource, start: BatchStart, shared: &SharedState) -> Option<EventSettings> {
    let settings = EventSettings::read(node.values()?, shared.defaults_to_redis_events.load(Relaxed));
    (settings.has_redis_names && Feature::EventLists.is_available_at(start.level)).then_some(settings)
}

pub(crate) trait BatchClock {
    fn now(&self) -> Instant;

    /// Whether the current batch has worked for `LONG_WORK`. A pause on a busy machine is no work.
    fn is_batch_long(&self) -> bool;
}

pub(crate) struct StoreSource<'a> {
    pub(crate) values: &'a Values,
    pub(crate) clock: &'a dyn BatchClock,
    pub(crate) cache: &'a dyn PageCache,
    pub(crate) began: Instant,
}

impl KeySource for StoreSource<'_> {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.values.store.lookup(key).map(KeyEntry::from))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        load(self.values, stored)
    }

    fn is_cached(&self, pages: &ValuePages) -> bool {
        self.cache.holds(pages)
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        stored_keys(&self.values.store, prefix, after, limit, NAMES_BYTES).0
    }

    fn store(&self) -> Option<&Store> {
        Some(&self.values.store)
    }

    fn values(&self) -> Option<&Values> {
        Some(self.values)
    }

    fn run_time(&self) -> Duration {
        self.clock.now() - self.began
    }

    fn count(&mut self) -> u64 {
        self.values.store.keys()
    }

    fn removed_after(&self, key: &[u8], index: u64) -> bool {
        self.values.store.removed_after(key, index)
    }
}

impl BatchSource for StoreSource<'_> {
    fn is_late(&self) -> bool {
        self.run_time() > BATCH_TIME
    }

    fn long_run_time(&self) -> Option<Duration> {
        self.clock.is_batch_long().then(|| self.run_time())
    }

    fn start_load(&self, load: &Arc<Load>) {
        self.cache.start(load);
    }

    fn validate(&self, versions: &[(&[u8], u64)], absent_since: Option<u64>, is_open: bool) -> bool {
        self.values.store.is_unchanged(versions, absent_since) && !(is_open && self.values.store.users() > 0)
    }
}
