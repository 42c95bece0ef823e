//! SCAN cursors. Redis clients expect a number, but a scan continues after a key, so this table maps one to the other.
//! All connections share it, because a client library may send each SCAN on a different connection.

use crate::service::limits::{CURSORS_BYTES_MAX, CURSORS_MAX, cache_bytes};
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};

/// Upper bound for cursors: Lua prints 14 digits of a number.
const LIMIT: u64 = 10_u64.pow(14);

/// Where a scan continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScanPosition {
    /// The last key that the scan has visited.
    pub(crate) after: Box<[u8]>,
    /// The lowest number of keys that the scan has had left to visit. The next page makes up for any growth beyond
    /// this number, so the scan ends even if new keys keep appearing ahead of it.
    pub(crate) fewest_left: u64,
}

impl ScanPosition {
    pub(crate) fn start() -> ScanPosition {
        ScanPosition { after: Box::default(), fewest_left: u64::MAX }
    }
}

/// The open cursors of a node. When the table is full, cursors that were already used are evicted first: their scans
/// have moved on, and only a client that missed a reply needs them again. A fast scan therefore does not evict the
/// cursors of slow ones.
#[derive(Debug, Default)]
pub(crate) struct Cursors(Mutex<CursorTable>);

#[derive(Debug, Default)]
struct CursorTable {
    positions: HashMap<u64, ScanPosition>,
    /// All cursors, oldest first. May contain cursors that were already removed.
    order: VecDeque<u64>,
    /// The cursors that have been used, oldest first.
    used: VecDeque<u64>,
    bytes: usize,
}

impl CursorTable {
    fn remove(&mut self, cursor: u64) {
        if let Some(position) = self.positions.remove(&cursor) {
            self.bytes -= position.after.len();
        }
    }
}

impl Cursors {
    /// Returns a new cursor that continues at `position`.
    pub(crate) fn add(&self, position: ScanPosition) -> u64 {
        let cursor = rand::random_range(1..LIMIT);
        let mut table = self.0.lock();
        // In the unlikely case of a collision, the new cursor replaces the old one.
        table.remove(cursor);
        table.bytes += position.after.len();
        table.positions.insert(cursor, position);
        table.order.push_back(cursor);
        while table.positions.len() > CURSORS_MAX || table.bytes > cache_bytes(CURSORS_BYTES_MAX) {
            let Some(first) = table.used.pop_front().or_else(|| table.order.pop_front()) else { break };
            table.remove(first);
        }
        let CursorTable { positions, order, .. } = &mut *table;
        if order.len() > 2 * CURSORS_MAX {
            order.retain(|cursor| positions.contains_key(cursor));
        }
        cursor
    }

    /// Returns where `cursor` continues, or `None` if the cursor is unknown or was evicted.
    pub(crate) fn position(&self, cursor: u64) -> Option<ScanPosition> {
        let mut table = self.0.lock();
        let position = table.positions.get(&cursor).cloned()?;
        if table.used.len() < CURSORS_MAX {
            table.used.push_back(cursor);
        }
        Some(position)
    }
}

#[cfg(test)]
mod tests;
