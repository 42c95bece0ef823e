//! Tells the preparer how soon the log needs the next segment, and how much disk space the preparer may take.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// The Raft thread writes, and the preparer reads.
#[derive(Debug, Default)]
pub(crate) struct SegmentDemand {
    /// The bytes that the log can still take before it needs the next segment.
    headroom: AtomicU64,
    /// The lock is held only for a copy.
    pub(crate) orders: Mutex<SpaceOrders>,
}

/// The consequences of the count of disk space. By default, there is no count.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SpaceOrders {
    pub(crate) short_segments: Option<ShortSegments>,
    /// The count has room for an oversized segment up to this length, which may therefore take the space of the reserve.
    pub(crate) oversized_max: u64,
    /// The bytes that the reserve should hold beyond its size. `None` leaves the reserve as it is.
    pub(crate) reserve_extra: Option<u64>,
}

/// The segments of a tight disk. The count has found room for them, so they may take the space of the reserve.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShortSegments {
    pub(crate) length: u64,
    /// Bounds a segment for a larger record.
    pub(crate) length_max: u64,
}

/// How the preparer continues a fill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The fill is ahead of the log: small steps, with rests.
    Ahead,
    /// The log is catching up: small steps, without rests.
    Behind,
    /// Writes wait for the segment, so there are no syncs to make way for: no steps.
    Awaited,
}

impl SegmentDemand {
    pub(super) fn set_headroom(&self, bytes: u64) {
        self.headroom.store(bytes, Ordering::Relaxed);
    }

    /// Makes the preparer finish as fast as it can.
    pub(crate) fn hurry(&self) {
        self.set_headroom(0);
    }

    /// The urgency of a fill that has `remaining` of `length` bytes to go. A fill begins with a whole segment of
    /// headroom. It may use up an eighth of that at once, and aims to be done while another eighth is left.
    pub(super) fn urgency(&self, remaining: u64, length: u64) -> Urgency {
        match self.headroom.load(Ordering::Relaxed) {
            0 => Urgency::Awaited,
            headroom if headroom < remaining / 4 * 3 + length / 8 => Urgency::Behind,
            _ => Urgency::Ahead,
        }
    }
}
