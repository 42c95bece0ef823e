//! The state of the own disk, the majority's disks and the index, and the consequences of a shortage.
//!
//! "Full" is not the last level of a measurement: a disk can fail with ENOSPC while its last measurement is ample.

use crate::replica::headroom::index_headroom;
use crate::replica::room::SpaceReport;

/// A disk has ample space if this many segments are free.
const AMPLE_SEGMENTS: u64 = 16;
/// From this share of a limit on, there is a warning.
pub(crate) const WARNING_PERCENT: u64 = 80;
/// Extra log is given up from this share on. Only merges free it, so they need a head start on the warning.
const SPARE_PERCENT: u64 = WARNING_PERCENT - 10;
/// With this much free space, it does not matter how much of a disk other programs have filled.
pub(crate) const AMPLE_FREE_BYTES: u64 = 1 << 30;

/// The last measurement of a disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskLevel {
    pub(crate) free: u64,
    pub(crate) headroom: u64,
}

impl DiskLevel {
    pub(crate) fn is_in_headroom(self) -> bool {
        self.free < self.headroom.max(1)
    }

    pub(crate) fn above_headroom(self) -> u64 {
        self.free.saturating_sub(self.headroom)
    }

    /// Whether the headroom begins within so many bytes.
    pub(super) fn is_within(self, bytes: u64) -> bool {
        self.above_headroom() < bytes
    }

    fn is_near_headroom(self) -> bool {
        self.free / 2 < self.headroom
    }
}

/// The state of the disks, for the node's other threads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskFigures {
    pub(crate) report: Option<SpaceReport>,
    /// The free space that is left once merges have rewritten all values.
    pub(crate) counted_free: u64,
    /// Whether producers would be refused if a commit needed this node's disk.
    pub(crate) refuses_producers: bool,
    pub(crate) majority: DiskLevel,
    /// The bytes before the nearest limit. They decide how soon the disks are measured again.
    pub(crate) distance: u64,
    /// False if this node's disk lacks the space even for a delete.
    pub(crate) takes_removals: bool,
    /// A longer entry may be refused.
    pub(crate) entry_bytes_max: u64,
}

impl Default for DiskFigures {
    fn default() -> DiskFigures {
        DiskFigures {
            report: None,
            counted_free: u64::MAX,
            refuses_producers: false,
            majority: DiskLevel { free: u64::MAX, headroom: 0 },
            distance: 0,
            takes_removals: true,
            entry_bytes_max: u64::MAX,
        }
    }
}

/// Holds for one moment only, because the index grows within a turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) own: DiskLevel,
    /// The usable space of the fullest disk, in the majority of working voters that has the most space.
    pub(super) majority: DiskLevel,
    /// The room that both this node and a majority have.
    pub(super) room: u64,
    /// By its count, this node would refuse producers, or has little room.
    pub(super) is_count_tight: bool,
    pub(super) segment_bytes: u64,
    /// This node could not create its next regular segment.
    pub(super) is_own_disk_full: bool,
    /// This node's last merge has found no room for its output.
    pub(super) merges_lack_room: bool,
    /// This node leads, and too few voters respond and have a working disk with free space.
    pub(super) is_obstructed: bool,
    /// This node leads, and knows that the disk of a voter is full.
    pub(super) leads_full_voter: bool,
    pub(super) index_bytes: u64,
    /// `--max-index-bytes`, or less if the memory of a voter holds less.
    pub(crate) index_limit: u64,
    pub(super) is_eviction_on: bool,
}

/// The consequences of [`Space`] for the request path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SpaceRules {
    /// The executor must count the bytes that each command adds and frees, because admission depends on them.
    pub(crate) needs_accounting: bool,
    /// This node leads, and its own disk or too many others are full.
    pub(crate) accepts_only_removals: bool,
    /// The rest of the index is kept for keys, so no further string is cut into pieces.
    pub(crate) forbids_new_pieces: bool,
}

impl Space {
    pub(crate) fn rules(&self) -> SpaceRules {
        let accepts_only_removals = self.accepts_only_removals();
        let is_index_near_limit = self.index_bytes >= self.index_limit - index_headroom(self.index_limit);
        SpaceRules {
            // The workers must be known before the first refusal, so accounting begins one headroom earlier.
            needs_accounting: self.majority.is_within(self.majority.headroom.max(self.segment_bytes))
                || is_index_near_limit
                || accepts_only_removals,
            accepts_only_removals,
            forbids_new_pieces: !self.is_eviction_on && self.index_bytes > self.index_limit / 2,
        }
    }

    // ---- the writes of clients ----

    pub(super) fn refuses_producers(&self) -> bool {
        self.rations_index() || self.rations_disks() || self.accepts_only_removals()
    }

    /// Whether each kind of write gets only its share of the index's headroom.
    pub(super) fn rations_index(&self) -> bool {
        self.index_bytes >= self.index_limit
    }

    /// Whether each kind of write gets only its share of the disks' headroom.
    pub(super) fn rations_disks(&self) -> bool {
        self.majority.is_in_headroom()
    }

    /// Without a full voter, an obstruction is a stall or a silence, which passes.
    pub(super) fn accepts_only_removals(&self) -> bool {
        self.leads_full_voter && self.needs_small_removals()
    }

    /// Whether new values wait until merges have freed the space of evicted keys. With a full disk, this leader would
    /// have to step down.
    pub(super) fn holds_values_after_eviction(&self) -> bool {
        self.own.is_near_headroom()
    }

    // ---- removals ----

    /// Whether removals must fit the spare segments in which the log continues on a full disk.
    pub(super) fn needs_small_removals(&self) -> bool {
        self.is_own_disk_full || self.is_obstructed
    }

    pub(super) fn removes_small_orphans_first(&self) -> bool {
        self.needs_small_removals() || self.is_count_tight || self.majority.is_in_headroom()
    }

    // ---- this node's files ----

    /// Whether this node cleans: any gain is worth a merge.
    pub(super) fn is_tight(&self) -> bool {
        self.is_count_tight || self.is_own_disk_full || self.merges_lack_room
    }

    /// Whether only the tail of the log is kept, so that merges can free the rest.
    pub(super) fn shortens_log(&self, has_deletes: bool) -> bool {
        // A full disk can measure more than its headroom, because the space of a missing reserve counts as free. But with
        // ample space, the segment has failed for another reason, such as a lack of file descriptors.
        let has_passed_headroom = self.own.headroom > 0 && self.own.free < AMPLE_SEGMENTS * self.segment_bytes;
        self.is_count_tight || (self.is_own_disk_full && (has_deletes || has_passed_headroom))
    }

    /// Whether extra log leaves the disk far from a warning, from the headroom and from a shorter history. A disk
    /// whose `size` is 0 has not been measured. `file_bytes` is the size of this node's files.
    pub(super) fn has_disk_to_spare(&self, size: u64, file_bytes: u64, coming_bytes: u64) -> bool {
        let free = self.own.free;
        let used = if free / 2 < AMPLE_FREE_BYTES { size.saturating_sub(free) } else { file_bytes };
        let is_far_from_warning = used < used.saturating_add(free) / 100 * SPARE_PERCENT;
        let margin = self.own.headroom.min(size).saturating_mul(2);
        size > 0 && is_far_from_warning && !self.shortens_history(coming_bytes + margin)
    }

    /// Whether extra log leaves the index far from a warning and from eviction.
    pub(super) fn has_memory_to_spare(&self) -> bool {
        self.index_bytes < self.index_limit / 100 * SPARE_PERCENT
    }

    /// Whether the history must give up its files, if the disk has yet to take `coming_bytes`.
    pub(super) fn shortens_history(&self, coming_bytes: u64) -> bool {
        self.is_tight() || self.own.free < AMPLE_SEGMENTS * self.segment_bytes + coming_bytes
    }
}

#[cfg(test)]
mod tests;
