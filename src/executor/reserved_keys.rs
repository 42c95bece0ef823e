//! The published copy of both executors' reservations. Direct writes to a reserved key wait, and so do the jobs of the
//! other executor.

use crate::executor::reservations::{KeyReservations, ReadRanges};
use crate::keyspace::cells::Key;
use crate::service::scripts::long_work::ExecutorKind;
use crate::storage::files::record::{self, operations};
use crate::storage::index::prefixes::Prefixes;
use crate::storage::index::store::Store;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The arrays have an element for each [`ExecutorKind`].
#[derive(Debug, Default)]
pub(crate) struct ReservedKeys {
    /// Usually false, and then a write takes no lock.
    has_rows: [AtomicBool; 2],
    tables: Mutex<[PublishedTable; 2]>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct PublishedTable {
    keys: BTreeSet<Key>,
    ranges: Vec<ReadRanges>,
    postponed_expiry: Prefixes,
}

/// The executor whose reserved keys a scheduler leaves alone.
#[derive(Default)]
pub(super) struct OtherExecutor {
    pub(super) reserved: Arc<ReservedKeys>,
    pub(super) kind: ExecutorKind,
}

impl OtherExecutor {
    pub(super) fn has_reserved(&self, key: &[u8]) -> bool {
        let at = self.kind as usize;
        self.reserved.has_rows[at].load(Relaxed) && self.reserved.tables.lock()[at].contains(key)
    }
}

impl ReservedKeys {
    /// Replaces the copy of an executor's table. The Raft thread finds the postponed expiry in `store`.
    pub(super) fn publish(&self, executor: ExecutorKind, reservations: &KeyReservations, store: &Store) {
        let rows = reservations.rows();
        let mut table = PublishedTable { postponed_expiry: reservations.postponed_expiry(), ..Default::default() };
        for row in &rows {
            table.keys.extend(row.keys.iter().cloned());
            table.ranges.extend(row.ranges.clone());
        }
        let mut tables = self.tables.lock();
        tables[executor as usize] = table;
        self.has_rows[executor as usize].store(!rows.is_empty(), Relaxed);
        *store.postponed_expiry.lock() = tables.iter().flat_map(|table| table.postponed_expiry.iter()).collect();
        self.changed.notify_all();
    }

    /// Waits while any of the unsealed `records` changes a reserved key. Returns the rest of `timeout_ms`, or `None` if
    /// the time has run out; the writes must not be submitted then.
    pub(crate) fn wait(&self, records: &[u8], timeout_ms: u32) -> Option<u32> {
        if !self.has_rows.iter().any(|has_rows| has_rows.load(Relaxed)) {
            return Some(timeout_ms);
        }
        let before = Instant::now();
        let deadline = before + Duration::from_millis(timeout_ms.into());
        let mut tables = self.tables.lock();
        while tables.iter().any(|table| table.blocks(records)) {
            if self.changed.wait_until(&mut tables, deadline).timed_out() {
                return None;
            }
        }
        let left = timeout_ms.saturating_sub(before.elapsed().as_millis() as u32);
        (left > 0).then_some(left)
    }
}

impl PublishedTable {
    fn contains(&self, key: &[u8]) -> bool {
        self.keys.contains(key) || self.ranges.iter().any(|ranges| ranges.contains(key))
    }

    fn blocks(&self, records: &[u8]) -> bool {
        let mut all = record::split(records).flat_map(|bytes| operations(record::view(bytes).0.payload).flatten());
        all.any(|operation| operation.change().is_some() && self.contains(operation.key()))
    }
}

#[cfg(test)]
pub(super) mod tests;
