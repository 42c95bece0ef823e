//! The published copy of both executors' reservations. Direct writes to a reserved key wait, and so do the jobs of the
//! other executor.

use crate::executor::reservations::{KeyReservations, Lapse, ReadRanges};
use crate::keyspace::cells::Key;
use crate::runtime::grants::step;
use crate::service::scripts::long_work::ExecutorKind;
use crate::storage::files::record::{self, operations};
use crate::storage::index::prefixes::Prefixes;
use crate::storage::index::store::Store;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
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
    keys: BTreeMap<Key, Lapse>,
    ranges: Vec<(ReadRanges, Lapse)>,
    postponed_expiry: Prefixes,
}

/// The executor whose reserved keys a scheduler leaves alone.
#[derive(Default)]
pub(super) struct OtherExecutor {
    pub(super) reserved: Arc<ReservedKeys>,
    pub(super) kind: ExecutorKind,
}

impl OtherExecutor {
    pub(super) fn has_reserved(&self, key: &[u8], now: Instant) -> bool {
        let at = self.kind as usize;
        self.reserved.has_rows[at].load(Relaxed) && self.reserved.tables.lock()[at].lapse_of(key) > Some(Lapse::At(now))
    }
}

impl ReservedKeys {
    /// Replaces the copy of an executor's table. The Raft thread finds the postponed expiry in `store`.
    pub(super) fn publish(&self, executor: ExecutorKind, reservations: &KeyReservations, store: &Store) {
        let mut rows = reservations.rows();
        // The last lapse of a key counts.
        rows.sort_by_key(|row| row.lapse);
        let mut table = PublishedTable { postponed_expiry: reservations.postponed_expiry(), ..Default::default() };
        for row in &rows {
            table.keys.extend(row.keys.iter().map(|key| (Arc::clone(key), row.lapse)));
            table.ranges.extend(row.ranges.clone().map(|ranges| (ranges, row.lapse)));
        }
        let mut tables = self.tables.lock();
        tables[executor as usize] = table;
        self.has_rows[executor as usize].store(!rows.is_empty(), Relaxed);
        *store.postponed_expiry.lock() = tables.iter().flat_map(|table| table.postponed_expiry.iter()).collect();
        self.changed.notify_all();
    }

    /// Whether [`ReservedKeys::wait`] would wait.
    #[cfg(test)]
    pub(crate) fn blocks(&self, records: &[u8], now: Instant) -> bool {
        blocked_until(&self.tables.lock(), records, now).is_some()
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
        while let Some(lapse) = blocked_until(&tables, records, Instant::now()) {
            let until = if let Lapse::At(time) = lapse { time.min(deadline) } else { deadline };
            step::pause();
            let waited = self.changed.wait_until(&mut tables, until);
            if waited.timed_out() && until == deadline {
                return None;
            }
        }
        let left = timeout_ms.saturating_sub(before.elapsed().as_millis() as u32);
        (left > 0).then_some(left)
    }
}

impl PublishedTable {
    fn lapse_of(&self, key: &[u8]) -> Option<Lapse> {
        let of_ranges = self.ranges.iter().filter(|(ranges, _)| ranges.contains(key)).map(|(_, lapse)| lapse);
        of_ranges.chain(self.keys.get(key)).max().copied()
    }
}

/// Returns the lapse of the first reservation that holds up a change in `records`.
fn blocked_until(tables: &[PublishedTable; 2], records: &[u8], now: Instant) -> Option<Lapse> {
    let all = record::split(records).flat_map(|bytes| operations(record::view(bytes).0.payload).flatten());
    let keys = all.filter(|operation| operation.change().is_some()).map(|operation| operation.key());
    keys.flat_map(|key| tables.iter().filter_map(|table| table.lapse_of(key))).find(|lapse| *lapse > Lapse::At(now))
}

#[cfg(test)]
pub(super) mod tests;
