//! Tells the preparer how soon the log needs the segment that it is filling.

use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes that the log can still take before it needs the next segment. The Raft thread sets it, and the preparer
/// reads it.
#[derive(Debug, Default)]
pub(crate) struct SegmentDemand(AtomicU64);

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
        self.0.store(bytes, Ordering::Relaxed);
    }

    /// Makes the preparer finish as fast as it can.
    pub(crate) fn hurry(&self) {
        self.set_headroom(0);
    }

    /// The urgency of a fill that has `remaining` of `length` bytes to go. A fill begins with a whole segment of
    /// headroom. It may use up an eighth of that at once, and aims to be done while another eighth is left.
    pub(super) fn urgency(&self, remaining: u64, length: u64) -> Urgency {
        match self.0.load(Ordering::Relaxed) {
            0 => Urgency::Awaited,
            headroom if headroom < remaining / 4 * 3 + length / 8 => Urgency::Behind,
            _ => Urgency::Ahead,
        }
    }
}
