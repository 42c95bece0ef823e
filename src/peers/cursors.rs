//! SCAN cursors. Redis clients expect a number, but a scan continues after a key, so this table maps one to the other.
//! All connections share the table, because a client library may send each SCAN on a different connection.
//!
//! The members copy each other's cursors outside the log, so that a scan outlasts its leader. Each bulk link reads the
//! table through a [`CursorFeed`], so a slow link needs no queue. A cursor never changes its position, and an unknown
//! cursor restarts the scan: a lost message repeats keys, and skips none.
//!
//! A request is repeated if its reply was lost, so a cursor is *spent* only when the next cursor is used, or the scan
//! ends. A full table evicts spent cursors first. A fast scan therefore does not evict the cursors of slow scans.

use crate::peers::wire::cursor::{CursorState, FRAME_BYTES};
use crate::runtime::memory;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

pub(crate) use crate::peers::wire::cursor::ScanPosition;

/// Upper bound for cursors: Lua prints 14 digits of a number.
const LIMIT: u64 = 10_u64.pow(14);
/// The cursors of a node, and the bytes of their keys.
const CURSORS_MAX: usize = 16 << 10;
const KEY_BYTES_MAX: u64 = 16 << 20;
/// Abandoned scans leave room for this many spent cursors, because the last page of a scan may be repeated too.
const SPENT_MIN: usize = CURSORS_MAX / 16;

#[derive(Default)]
pub(crate) struct Cursors {
    table: Mutex<CursorTable>,
    wake_links: OnceLock<Box<dyn Fn() + Send + Sync>>,
    /// The number of requests with an unknown cursor.
    pub(crate) restarted_scans: AtomicU64,
}

/// How far one connection has sent the table: first the unspent cursors of all nodes, and then this node's changes.
pub(crate) struct CursorFeed {
    /// The highest rank when the connection opened.
    opened_at: u64,
    sent: Place,
}

impl Cursors {
    /// Calls `wake` whenever the feeds have news. Called once; `wake` must not block.
    pub(super) fn on_change(&self, wake: Box<dyn Fn() + Send + Sync>) {
        assert!(self.wake_links.set(wake).is_ok(), "one transport sends the cursors");
    }

    /// Returns where `cursor` continues. An unknown cursor restarts the scan, because an error would jam a client that
    /// stores its cursor.
    pub(crate) fn resume(&self, cursor: u64) -> ScanPosition {
        if cursor != 0 {
            if let Some(state) = self.table.lock().find(cursor) {
                return state.position.clone();
            }
            self.restarted_scans.fetch_add(1, Relaxed);
        }
        ScanPosition { after: Arc::default(), fewest_left: u64::MAX }
    }

    /// Returns a new cursor for the `position` that the page of the cursor `previous` has reached.
    pub(crate) fn advance(&self, previous: u64, position: ScanPosition) -> u64 {
        let cursor = rand::random_range(1..LIMIT);
        self.announce(CursorState { cursor, previous, rank: 0, is_spent: false, position });
        cursor
    }

    /// Notes that the page of `cursor` was the last.
    pub(crate) fn finish(&self, cursor: u64) {
        let state = self.table.lock().find(cursor).cloned();
        if let Some(state) = state {
            self.announce(CursorState { is_spent: true, ..state });
        }
    }

    fn announce(&self, state: CursorState) {
        let mut table = self.table.lock();
        let rank = table.highest_rank + 1;
        table.insert(Entry { state: CursorState { rank, ..state }, is_own: true });
        drop(table);
        if let Some(wake) = self.wake_links.get() {
            wake();
        }
    }

    /// Stores a peer's cursor.
    pub(crate) fn learn(&self, state: CursorState) {
        let mut table = self.table.lock();
        if table.find(state.cursor).is_none_or(|known| known.rank < state.rank) {
            table.insert(Entry { state, is_own: false });
        }
    }

    pub(crate) fn open_feed(&self) -> CursorFeed {
        CursorFeed { opened_at: self.table.lock().highest_rank, sent: Place::default() }
    }

    /// Returns the next cursors of a feed, until their frames have `bytes_max`. Returns none if all were sent.
    pub(crate) fn next_batch(&self, feed: &mut CursorFeed, bytes_max: usize) -> Vec<CursorState> {
        let table = self.table.lock();
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (place, entry) in table.entries.range((Excluded(feed.sent), Unbounded)) {
            feed.sent = *place;
            let is_due = if place.rank > feed.opened_at { entry.is_own } else { !entry.state.is_spent };
            if is_due {
                bytes += FRAME_BYTES + entry.state.position.after.len();
                batch.push(entry.state.clone());
            }
            if bytes >= bytes_max {
                break;
            }
        }
        batch
    }
}

/// Orders the cursors, oldest first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    rank: u64,
    cursor: u64,
}

struct Entry {
    state: CursorState,
    /// Whether this node has made the last change.
    is_own: bool,
}

#[derive(Default)]
struct CursorTable {
    entries: BTreeMap<Place, Entry>,
    ranks: HashMap<u64, u64>,
    spent: BTreeSet<Place>,
    highest_rank: u64,
    key_bytes: usize,
}

impl CursorTable {
    fn find(&mut self, cursor: u64) -> Option<&mut CursorState> {
        let rank = *self.ranks.get(&cursor)?;
        self.entries.get_mut(&Place { rank, cursor }).map(|entry| &mut entry.state)
    }

    fn insert(&mut self, entry: Entry) {
        let CursorState { cursor, previous, rank, is_spent, .. } = entry.state;
        self.remove(cursor);
        self.highest_rank = self.highest_rank.max(rank);
        self.key_bytes += entry.state.position.after.len();
        self.ranks.insert(cursor, rank);
        self.entries.insert(Place { rank, cursor }, entry);
        if let Some(before_previous) = self.find(previous).map(|used| used.previous) {
            self.spend(before_previous);
        }
        if is_spent {
            self.spend(previous);
            self.spend(cursor);
        }
        while let Some(victim) = self.next_victim() {
            self.remove(victim.cursor);
        }
    }

    fn spend(&mut self, cursor: u64) {
        let Some(state) = self.find(cursor) else { return };
        state.is_spent = true;
        let rank = state.rank;
        self.spent.insert(Place { rank, cursor });
    }

    /// Returns the cursor to evict, if the table exceeds a limit.
    fn next_victim(&self) -> Option<Place> {
        let lacks_bytes = self.key_bytes as u64 > memory::plan().cache_bytes_max().min(KEY_BYTES_MAX);
        if !lacks_bytes && self.entries.len() <= CURSORS_MAX {
            return None;
        }
        let spent = self.spent.first().filter(|_| lacks_bytes || self.spent.len() > SPENT_MIN);
        spent.or_else(|| self.entries.keys().next()).copied()
    }

    fn remove(&mut self, cursor: u64) {
        let Some(rank) = self.ranks.remove(&cursor) else { return };
        let place = Place { rank, cursor };
        self.spent.remove(&place);
        if let Some(entry) = self.entries.remove(&place) {
            self.key_bytes -= entry.state.position.after.len();
        }
    }
}

#[cfg(test)]
mod tests;
