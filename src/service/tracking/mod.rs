//! Client-side caching. A client's own node remembers what it has read, and finds the changes in its history. The
//! leader holds nothing, so a change of leader goes unnoticed.
//!
//! **Every change after a read is announced after the reply to that read:**
//!
//! * A key is remembered before its read is sent, and no node applies an entry before the leader does. So this node has
//!   yet to see each change that the read misses.
//! * From then until the reply is queued, the client's invalidations are *held*. Libraries would otherwise cache the
//!   reply for good.
//! * Whenever a change may be missed, the client is told to *flush* its whole cache.
//!
//! As in Redis, a name stands for its keys in all databases, unless the client is confined to one.

mod table;

use crate::service::budgets::memory::Share;
use crate::service::fault::Fault;
use crate::service::tracking::table::TrackingTable;
use crate::storage::index::store::Store;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

pub(crate) use table::{CacheOwner, KeyName};

/// The channel on which a RESP2 connection receives invalidations.
pub(crate) const INVALIDATIONS_CHANNEL: &[u8] = b"__redis__:invalidate";

/// The caches of a node's clients.
#[derive(Default)]
pub(crate) struct Caches {
    /// Taken before the lock of any reply queue.
    table: Mutex<TrackingTable>,
    /// The revision up to which changes are announced or held.
    position: AtomicU64,
    is_tracking: AtomicBool,
}

impl Caches {
    fn change<T>(&self, change: impl FnOnce(&mut TrackingTable) -> T) -> T {
        let mut table = self.table.lock();
        let result = change(&mut table);
        self.is_tracking.store(table.is_tracking(), SeqCst);
        result
    }

    /// Whether [`Caches::advance`] has work. Takes no lock, so the Raft thread may call it.
    pub(crate) fn is_behind(&self, store: &Store) -> bool {
        self.is_tracking.load(SeqCst) && self.position.load(SeqCst) < store.applied()
    }

    /// Announces the next changes.
    pub(crate) fn advance(&self, store: &Store) {
        let position = self.change(|table| table.advance(store, self.position.load(SeqCst)));
        self.position.store(position, SeqCst);
    }

    /// Flushes the caches whose invalidations are late. Called periodically, with the applied index at the last call.
    pub(crate) fn flush_overdue(&self, applied_before: u64) {
        self.change(|table| {
            if self.position.fetch_max(applied_before, SeqCst) < applied_before {
                table.flush_all();
            }
            table.flush_overdue();
        });
    }

    /// Returns a revision up to which each change is queued for its clients, or held, or covered by a queued flush.
    pub(crate) fn position(&self) -> u64 {
        let _table = self.table.lock();
        self.position.load(SeqCst)
    }

    pub(crate) fn flush_all(&self) {
        self.change(TrackingTable::flush_all);
    }

    pub(crate) fn close_all(&self) {
        self.table.lock().close_all();
    }
}

/// The cache of one connection. Nothing is sent for it once this is dropped.
pub(crate) struct TrackedCache {
    caches: Arc<Caches>,
    id: u64,
}

impl TrackedCache {
    /// `id` is that of the connection.
    pub(crate) fn new(caches: &Arc<Caches>, id: u64, owner: Arc<dyn CacheOwner>, memory: &Share) -> TrackedCache {
        caches.change(|table| table.add(id, owner, memory));
        TrackedCache { caches: Arc::clone(caches), id }
    }

    pub(crate) fn set_owner(&self, owner: Arc<dyn CacheOwner>) {
        self.caches.change(|table| table.set_owner(self.id, owner));
    }

    /// Announces all changes of keys with these new prefixes, after the revision `applied`.
    pub(crate) fn add_prefixes(&self, prefixes: &[KeyName], applied: u64) -> Result<(), Fault> {
        self.caches.change(|table| table.add_prefixes(self.id, prefixes, applied))
    }

    /// Holds invalidations until [`TrackedCache::release`].
    pub(crate) fn hold(&self) {
        self.caches.change(|table| table.hold(self.id));
    }

    /// Announces the first change of a key after the revision `applied`. Invalidations must be held.
    pub(crate) fn remember(&self, key: &[u8], applied: u64) {
        self.caches.change(|table| table.remember(self.id, key, applied));
    }

    /// Announces a remembered key that is about to change.
    pub(crate) fn announce_now(&self, key: &[u8]) {
        self.caches.change(|table| table.announce_now(self.id, key));
    }

    /// Sends what was held. The changes of the revisions `own` are not announced, now or later.
    pub(crate) fn release(&self, own: &[u64]) {
        self.caches.change(|table| table.release(self.id, own, self.caches.position.load(SeqCst)));
    }

    pub(crate) fn flush(&self) {
        self.caches.change(|table| table.flush(self.id));
    }

    /// Flushes a cache that may hold keys which this node has never remembered.
    pub(crate) fn flush_unknown(&self) {
        self.caches.change(|table| table.flush_unknown(self.id));
    }
}

impl Drop for TrackedCache {
    fn drop(&mut self) {
        self.caches.change(|table| table.remove(self.id));
    }
}

#[cfg(test)]
mod tests;
