//! Room for records above an eighth of the memory. The margin always holds a copy of a smaller record.
//!
//! A leader takes such a record only while every voter has room for its copies. From then on, keys and connections
//! leave room to read the record, or it could never be merged or sent. That lasts until a start without the record.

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
static HAVE_ALL_REPORTED: AtomicBool = AtomicBool::new(true);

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

/// Takes the [`lasting_free`] of each other voter. Releases up to 0.4.0 report none.
pub(crate) fn set_peers_free(reports: &[Option<u64>]) {
    PEERS_FREE.store(reports.iter().flatten().copied().min().unwrap_or(u64::MAX), Relaxed);
    HAVE_ALL_REPORTED.store(!reports.contains(&None), Relaxed);
}

/// Returns the length of the largest record for which no voter is known to lack room.
pub(crate) fn reported_room() -> u64 {
    lasting_free().min(PEERS_FREE.load(Relaxed)) / COPIES
}

/// Returns the length of the largest record for which all voters are known to have room.
pub(crate) fn room() -> u64 {
    if HAVE_ALL_REPORTED.load(Relaxed) { reported_room() } else { 0 }
}
