//! Room for records above an eighth of the memory. The margin always holds a copy of a smaller record.
//!
//! A leader takes such a record only while every voter has room for its copies. From then on, keys and connections
//! leave room to read the record, or it could never be merged or sent. That lasts until a start without the record.
//!
//! Every voter needs three times the size of such a record free. A single value of up to 16 MiB is exempt.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};

/// A record is in memory while it arrives, while it is appended, and while it is read for another node.
const COPIES: u64 = 3;
/// Memory counts as free if it was so in this period or the last. A large request must not count against itself.
const PERIOD_MS: i64 = 3_000;

static LARGEST: AtomicU64 = AtomicU64::new(0);
static PERIOD: AtomicI64 = AtomicI64::new(0);
static MOST_FREE: AtomicU64 = AtomicU64::new(0);
static MOST_FREE_BEFORE: AtomicU64 = AtomicU64::new(0);
static PEERS_FREE: AtomicU64 = AtomicU64::new(u64::MAX);
static PEERS_KEEP_ROOM: AtomicBool = AtomicBool::new(true);

/// Notes the length of a record on this node's disk.
#[inline]
pub(crate) fn note_stored(bytes: u64) {
    if bytes > LARGEST.load(Relaxed) {
        LARGEST.fetch_max(bytes, Relaxed);
    }
}

/// Returns by how much the largest stored record exceeds `bytes`.
pub(super) fn excess_over(bytes: u64) -> u64 {
    LARGEST.load(Relaxed).saturating_sub(bytes)
}

/// Takes a measurement. Calls must not overlap.
pub(super) fn note_free(bytes: i64, now_ms: i64) {
    let bytes = bytes.max(0) as u64;
    let period = now_ms / PERIOD_MS;
    if PERIOD.swap(period, Relaxed) == period {
        MOST_FREE.fetch_max(bytes, Relaxed);
    } else {
        MOST_FREE_BEFORE.store(MOST_FREE.load(Relaxed), Relaxed);
        MOST_FREE.store(bytes, Relaxed);
    }
}

/// Returns the memory that is free but for passing work.
pub(crate) fn lasting_free() -> u64 {
    MOST_FREE.load(Relaxed).max(MOST_FREE_BEFORE.load(Relaxed))
}

/// Takes the least [`lasting_free`] of the other voters, and whether all of them follow the rule of this module.
pub(crate) fn set_peers(free_bytes: u64, keep_room: bool) {
    PEERS_FREE.store(free_bytes, Relaxed);
    PEERS_KEEP_ROOM.store(keep_room, Relaxed);
}

/// Returns the length of the largest record for which no voter is known to lack room.
pub(crate) fn reported_room() -> u64 {
    lasting_free().min(PEERS_FREE.load(Relaxed)) / COPIES
}

/// Returns the length of the largest record for which all voters have room, and will keep it.
pub(crate) fn room() -> u64 {
    if PEERS_KEEP_ROOM.load(Relaxed) { reported_room() } else { 0 }
}
