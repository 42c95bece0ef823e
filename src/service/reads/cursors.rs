//! SCAN cursors. Redis clients expect a number, but a scan continues after a key, so this table maps one to the other.
//! All connections share it, because a client library may send each SCAN on a different connection.

use crate::service::limits::{CURSORS_BYTES_MAX, CURSORS_MAX, cache_bytes};
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};

/// Upper bound for cursors: Lua prints 14 digits of a number.
const LIMIT: u64 = 10_u64.pow(14);

/// The open cursors of a node. When the table is full, cursors that were already used are evicted first: their scans
/// have moved on, and only a client that missed a reply needs them again. A fast scan therefore does not evict the
/// cursors of slow ones.
#[derive(Debug, Default)]
pub(crate) struct Cursors(Mutex<CursorTable>);

#[derive(Debug, Default)]
struct CursorTable {
    keys: HashMap<u64, Box<[u8]>>,
    /// All cursors, oldest first. May contain cursors that were already removed.
    order: VecDeque<u64>,
    /// The cursors that have been used, oldest first.
    used: VecDeque<u64>,
    bytes: usize,
}

impl CursorTable {
    fn remove(&mut self, cursor: u64) {
        if let Some(key) = self.keys.remove(&cursor) {
            self.bytes -= key.len();
        }
    }
}

impl Cursors {
    /// Returns a new cursor that continues after `key`.
    pub(crate) fn add(&self, key: &[u8]) -> u64 {
        let cursor = rand::random_range(1..LIMIT);
        let mut table = self.0.lock();
        // In the unlikely case of a collision, the new cursor replaces the old one.
        table.remove(cursor);
        table.keys.insert(cursor, key.into());
        table.order.push_back(cursor);
        table.bytes += key.len();
        while table.keys.len() > CURSORS_MAX || table.bytes > cache_bytes(CURSORS_BYTES_MAX) {
            let Some(first) = table.used.pop_front().or_else(|| table.order.pop_front()) else { break };
            table.remove(first);
        }
        let CursorTable { keys, order, .. } = &mut *table;
        if order.len() > 2 * CURSORS_MAX {
            order.retain(|cursor| keys.contains_key(cursor));
        }
        cursor
    }

    /// Returns the key after which `cursor` continues, or `None` if the cursor is unknown or was evicted.
    pub(crate) fn key(&self, cursor: u64) -> Option<Box<[u8]>> {
        let mut table = self.0.lock();
        let key = table.keys.get(&cursor).cloned()?;
        if table.used.len() < CURSORS_MAX {
            table.used.push_back(cursor);
        }
        Some(key)
    }
}

#[cfg(test)]
mod tests;
