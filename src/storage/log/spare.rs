//! Spare segments: small segments that keep a node working on a full disk. A new leader needs them for its no-op, and
//! clients need them to delete keys until there is free space again. They may use the space of the reserve, so their
//! number is limited.
//!
//! The space of a deleted value is reclaimed when a merge drops the value. A merge may do so only once a hint covers
//! the deletion, and only sealed segments have hints. So on a full disk the last segment is sealed early, and the log
//! continues in a spare one. That one is in turn sealed early, hinted, retired and merged away.

use crate::storage::files::batch;
use crate::storage::files::record::{are_leaders_own, may_add_values};
use crate::storage::files::segment::Segment;
use crate::storage::log::Log;
use crate::storage::log::jobs::Edit;

/// Number of spare segments kept ready on a full disk. Deletes may fill one only if another is left for a new leader.
pub const SPARES_READY: usize = 2;
/// Deletes get no further spare segment once there are this many, including ready ones. The rest of the reserve is for
/// merges.
const SPARES_MAX: usize = 8;
/// When space is reclaimed on a full disk, the log retains at least the length of this many spare segments.
const SPARES_RETAINED: u64 = 4;

/// Maximum size of a record that deletes keys while too few nodes have free space. It fits an empty spare segment on
/// any disk.
pub const REMOVAL_MAX: usize = 24 << 10;

/// What records are for, which decides how much of the remaining space on a full disk they may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A leader's own entries: no-ops and memberships.
    Lead,
    /// Records that only delete keys.
    Remove,
    /// Anything else.
    Add,
}

impl Purpose {
    /// Classifies already validated records.
    pub fn of(records: &[u8]) -> Purpose {
        if are_leaders_own(records) {
            Purpose::Lead
        } else if may_add_values(records) {
            Purpose::Add
        } else {
            Purpose::Remove
        }
    }
}

impl Log {
    /// Whether records of `bytes` in total can be appended when only spare segments are left. `after_truncation` means
    /// that a [`Log::truncate`] comes first, so the active segment cannot be used.
    ///
    /// Half of the last spare segment is kept for new leaders. Records that add values never continue from one spare
    /// segment into the next, or a leader with free space would use them all up.
    pub fn spare_takes(&self, bytes: usize, purpose: Purpose, after_truncation: bool) -> bool {
        let whole = bytes as u64 + batch::overhead(bytes as u64);
        let need = if purpose == Purpose::Lead { whole } else { whole + self.half_spare() };
        let active = if after_truncation { None } else { self.active_segment() };
        let is_spare = active.is_some_and(|active| self.is_usable_spare(&active.segment));
        let fits_active = active.is_some_and(|active| batch::align(active.end) + need <= active.segment.limit());
        let next_takes = |need| self.spares.front().is_some_and(|spare| need <= spare.capacity());
        match purpose {
            Purpose::Lead => fits_active || next_takes(need),
            // Deletes may fill the next spare segment if another one is left for a new leader.
            Purpose::Remove => {
                fits_active || (self.may_start_spare() && next_takes(whole)) || (active.is_none() && next_takes(need))
            }
            Purpose::Add if is_spare => fits_active,
            Purpose::Add => next_takes(need),
        }
    }

    /// Whether this segment is treated as a spare one. A spare from before a restart with larger segments is too short
    /// for that, so the log uses it up like a regular one.
    pub(super) fn is_usable_spare(&self, segment: &Segment) -> bool {
        segment.length() == self.spare_length
    }

    /// Half of a spare segment, in bytes.
    pub fn half_spare(&self) -> u64 {
        self.spare_length / 2
    }

    /// Whether deletes may start the next spare segment.
    fn may_start_spare(&self) -> bool {
        self.spares.len() >= SPARES_READY && !self.has_many_spares()
    }

    /// Whether the number of spare segments has reached the limit for deletes.
    pub fn has_many_spares(&self) -> bool {
        let used =
            self.segments.iter().map(|holder| &holder.segment).chain(self.files.values().map(|file| &file.segment));
        used.chain(&self.spares).filter(|segment| segment.is_spare()).count() >= SPARES_MAX
    }

    /// Minimum bytes of log to retain when space is reclaimed on a full disk, for followers that lag slightly.
    pub fn least_retained(&self) -> u64 {
        SPARES_RETAINED * self.spare_length
    }

    /// Seals the last segment before it is full, so that a hint can cover its deletions. Returns whether that was
    /// possible: there must be a segment to continue in, and all earlier segments must have hints.
    pub fn end_early(&mut self) -> bool {
        self.can_end_early() && self.seal_active()
    }

    /// Whether [`Log::end_early`] would seal a segment.
    pub(crate) fn can_end_early(&self) -> bool {
        let earlier_hinted = self.segments.iter().rev().nth(1).is_none_or(|before| before.hinted);
        earlier_hinted && self.can_seal_active()
    }

    fn can_seal_active(&self) -> bool {
        let holds_entries = self.active_segment().is_some_and(|active| !active.offsets.is_empty());
        holds_entries && (!self.prepared.is_empty() || self.may_start_spare())
    }

    /// Seals the last segment if it has entries, and there is one to continue in. Returns whether it did.
    pub(crate) fn seal_active(&mut self) -> bool {
        if !self.can_seal_active() {
            return false;
        }
        self.close_batch();
        let seal = self.seal_of_last().expect("there is an active segment");
        self.stage.push_seal(vec![seal]);
        self.active = false;
        self.needs_closing_batch = false;
        true
    }

    /// The manifest edit that seals the active segment at its current end.
    pub(super) fn seal_of_last(&self) -> Option<Edit> {
        let full = self.active_segment()?;
        Some(Edit::Seal { id: full.segment.id(), extent: full.extent() })
    }

    /// How many spare segments are ready.
    pub fn spares(&self) -> usize {
        self.spares.len()
    }
}
