//! The state of the own disk, the majority's disks and the index, and the consequences of a shortage.
//!
//! "Full" is not the last level of a measurement: a disk can fail with ENOSPC while its last measurement is ample.

use crate::replica::headroom::index_headroom;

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
    fn is_in_headroom(self) -> bool {
        self.free < self.headroom
    }

    fn is_near_headroom(self) -> bool {
        self.free / 2 < self.headroom
    }
}

/// Holds for one moment only, because the index grows within a turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) own: DiskLevel,
    /// The fullest disk in the majority of voters that has the most space.
    pub(super) majority: DiskLevel,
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
            needs_accounting: self.majority.is_near_headroom() || is_index_near_limit || accepts_only_removals,
            accepts_only_removals,
            forbids_new_pieces: !self.is_eviction_on && self.index_bytes > self.index_limit / 2,
        }
    }

    /// The free bytes that both this node and a majority have.
    pub(super) fn free_bytes(&self) -> u64 {
        self.own.free.min(self.majority.free)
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

    /// Whether removals need credit from merges. While a majority has space, one low disk must not slow the cluster.
    pub(super) fn paces_removals(&self) -> bool {
        self.own.is_in_headroom() && self.majority.is_in_headroom()
    }

    pub(super) fn removes_small_orphans_first(&self) -> bool {
        self.needs_small_removals() || self.own.is_in_headroom() || self.majority.is_in_headroom()
    }

    // ---- this node's files ----

    /// Whether any gain is worth a merge.
    pub(super) fn merges_eagerly(&self) -> bool {
        self.is_own_disk_full || self.own.is_in_headroom()
    }

    /// Whether only the tail of the log is kept, so that merges can free the rest.
    pub(super) fn shortens_log(&self, has_deletes: bool) -> bool {
        // A full disk can measure more than its headroom, because the space of a missing reserve counts as free. But with
        // ample space, the segment has failed for another reason, such as a lack of file descriptors.
        let has_passed_headroom = self.own.headroom > 0 && self.own.free < AMPLE_SEGMENTS * self.segment_bytes;
        self.own.is_in_headroom() || (self.is_own_disk_full && (has_deletes || has_passed_headroom))
    }

    /// Whether a segment with deletes is sealed before its end. In the headroom that costs a regular segment, so the
    /// seal waits until maintenance `has_settled`.
    pub(super) fn seals_early(&self, has_settled: bool) -> bool {
        self.is_own_disk_full || self.merges_lack_room || (has_settled && self.own.is_in_headroom())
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
        self.merges_eagerly()
            || self.merges_lack_room
            || self.own.free < AMPLE_SEGMENTS * self.segment_bytes + coming_bytes
    }
}

#[cfg(test)]
mod tests;
