//! Refuses producers before consumers while the disks or the index fill up.

use crate::replica::Replica;
use crate::replica::headroom::{DiskSpace, index_bytes_max, share};
use crate::replica::hold::{Obstacle, RefusalReason, WriteRefusal};
use crate::replica::index_limit::MeasuredIndex;
use crate::replica::outcome::{Busy, Cause};
use crate::replica::space::{DiskLevel, Space};
use crate::replica::surroundings::Surroundings;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{self, MAX_OPERATIONS_LEVEL_2};
use crate::storage::files::space_use::{SpaceUse, only_change_settings, removal_cost};
use crate::storage::files::summary;

/// A record with very many operations needs so many times its size free.
const FREE_BYTES_FACTOR: u64 = 4;

const INDEX_FULL: &str = "the index of keys has reached --max-index-bytes, or fills the memory of a node; delete keys, or restart the \
     nodes with more memory or a higher limit";
const ONLY_HEADROOM: &str = "the disk is full but for --headroom-bytes, which are kept for deletes and for the workers \
                             of queues; delete keys or enlarge the disk, and writes resume automatically";
const TOO_MANY_KEYS: &str = "the disk is too full for a command that changes so many keys or elements; work in steps \
                             of 20,000, or enlarge the disk";
const MERGES_BEHIND: &str = "the disk is nearly full, and deletes wait until merges have freed space; try again";

/// The next merge begins within this time after the last, if there is one.
const MERGE_GAP_MS: u64 = 20;
/// Each look at the files grants removals `1 / CREDIT_DIVISOR` of a segment, so that none waits for a long merge.
const CREDIT_DIVISOR: u64 = 256;

impl<C: Clone> Replica<C> {
    /// Takes the latest measurements and settings.
    pub(crate) fn set_surroundings(&mut self, surroundings: Surroundings) {
        if surroundings.own_disk.free > self.surroundings.own_disk.free {
            self.preparing.retry_now();
        }
        self.surroundings = surroundings;
        let space = self.space();
        if !space.rations_disks() {
            self.headroom.live_bytes_at_start = None;
        } else if self.headroom.live_bytes_at_start.is_none() {
            self.headroom.live_bytes_at_start = Some(self.applier.store().live_bytes());
        }
        if !space.paces_removals() {
            self.headroom.removal_credit = self.log.usual_bytes() / 2;
        }
    }

    /// Whether the disk has no room for a further segment. The preparer finds that out only when the log begins its
    /// prepared segment, which the very next write may cause.
    pub(crate) fn lacks_segment_room(&self) -> bool {
        self.surroundings.own_disk.free < self.log.room_for_segment()
    }

    /// Returns the state of the disks and the index at this moment. A turn asks many times, and inlining leaves only
    /// the fields that each caller reads.
    #[inline(always)]
    pub(crate) fn space(&self) -> Space {
        let index = self.measured_index();
        let is_eviction_on = self.surroundings.eviction_rules.is_some();
        Space {
            own: self.level_of(self.surroundings.own_disk),
            majority: self.level_of(self.surroundings.majority_disk),
            segment_bytes: self.log.usual_bytes(),
            is_own_disk_full: self.preparing.is_disk_full(),
            merges_lack_room: self.log.merges_lack_room(),
            is_obstructed: self.node.is_obstructed(false),
            leads_full_voter: self.node.is_leader() && self.node.has_full_voter(),
            index_bytes: index.bytes,
            index_limit: self.limits.index_bytes.min(self.index_marks.limit(index, is_eviction_on)),
            is_eviction_on,
        }
    }

    #[inline]
    pub(in crate::replica) fn measured_index(&self) -> MeasuredIndex {
        MeasuredIndex {
            bytes: self.applier.index_bytes(),
            capacity: self.surroundings.index_capacity(),
            stop: self.surroundings.index_stop(),
        }
    }

    #[inline]
    fn level_of(&self, disk: DiskSpace) -> DiskLevel {
        let headroom = match self.headroom.configured_bytes {
            Some(bytes) => bytes,
            None if Feature::Headroom.is_available_at(self.level()) => {
                disk.default_headroom(self.log.usual_bytes(), self.log.extra_merge_bytes())
            }
            None => 0,
        };
        DiskLevel { free: disk.free, headroom }
    }

    /// The size of the data, in the index and on disk.
    pub(crate) fn data_bytes(&self) -> u64 {
        self.applier.store().index_bytes() + self.applier.store().live_bytes()
    }

    /// Checks that these client records take no space that is kept for others.
    pub(super) fn check_headroom(&self, records: &[u8]) -> Result<(), WriteRefusal> {
        let refusal =
            |obstacle, cause, text| WriteRefusal::new(RefusalReason::Persistent(obstacle), Busy::new(cause, text));
        let space = self.space();
        if exceeds_index_share(&space, records) {
            return Err(refusal(Obstacle::Index, Cause::Index, INDEX_FULL).counted(|all| &all.busy_index));
        }
        if self.exceeds_disk_share(&space, records) {
            return Err(refusal(Obstacle::Disk, Cause::Disk, ONLY_HEADROOM).counted(|all| &all.busy_room));
        }
        if changes_too_many_keys(&space, records) {
            return Err(refusal(Obstacle::Disk, Cause::Disk, TOO_MANY_KEYS).counted(|all| &all.busy_room));
        }
        self.pace_removals(records)
    }

    /// Holds these records if they remove keys while merges are behind.
    pub(super) fn pace_removals(&self, records: &[u8]) -> Result<(), WriteRefusal> {
        if self.headroom.removal_credit == 0 && self.merges_set_the_pace() && removal_cost(records) > 0 {
            return Err(WriteRefusal::new(RefusalReason::Backlog, MERGES_BEHIND.into()).counted(|all| &all.busy_room));
        }
        Ok(())
    }

    pub(super) fn are_merges_at_work(&self) -> bool {
        !self.maintenance.is_idle() || self.now < self.maintenance.progress_at + MERGE_GAP_MS
    }

    pub(super) fn merges_set_the_pace(&self) -> bool {
        self.are_merges_at_work() && self.space().paces_removals()
    }

    /// Counts the commands that this leader proposes against the credit for removals.
    pub(super) fn charge_removals(&mut self, records: &[u8]) {
        if self.space().paces_removals() {
            self.headroom.removal_credit = self.headroom.removal_credit.saturating_sub(removal_cost(records));
        }
    }

    /// Lets removals have the bytes that merges have `freed`.
    pub(crate) fn credit_removals(&mut self, freed: u64) {
        let segment = self.log.usual_bytes();
        let credit = self.headroom.removal_credit + freed.max(segment / CREDIT_DIVISOR);
        self.headroom.removal_credit = credit.min(segment / 2);
    }

    fn exceeds_disk_share(&self, space: &Space, records: &[u8]) -> bool {
        let Some(at_start) = self.headroom.live_bytes_at_start else { return false };
        let is_used_up = match SpaceUse::of(records) {
            SpaceUse::Consuming => false,
            space_use @ (SpaceUse::Bookkeeping | SpaceUse::Accumulating) => {
                let headroom = space.majority.headroom;
                self.applier.store().live_bytes() >= at_start.saturating_add(share(space_use, headroom))
            }
            SpaceUse::Producing => true,
        };
        is_used_up && summary::may_add_values(records) && !only_change_settings(records)
    }
}

/// Earlier writes may still add or delete the key, so every write that could add a key counts as if it did.
/// Settings are exempt, so that an admin can still turn eviction on.
fn exceeds_index_share(space: &Space, records: &[u8]) -> bool {
    space.rations_index()
        && summary::may_grow_index(records)
        && space.index_bytes >= index_bytes_max(SpaceUse::of(records), space.index_limit)
        && !only_change_settings(records)
}

/// The hint and the merge of a record beyond the limits of feature level 2 may exceed the reserve, and a hint that
/// does not fit blocks all later ones.
fn changes_too_many_keys(space: &Space, records: &[u8]) -> bool {
    let has_many = |bytes| record::ops(record::view(bytes).0.payload).nth(MAX_OPERATIONS_LEVEL_2).is_some();
    space.free_bytes() < FREE_BYTES_FACTOR * records.len() as u64 && record::split(records).any(has_many)
}
