//! Refuses producers before consumers while the disks or the index fill up.

use crate::replica::Replica;
use crate::replica::disk_account::{Capacity, Pressure};
use crate::replica::headroom::{DiskSpace, index_bytes_max};
use crate::replica::hold::{Obstacle, RefusalReason, WriteRefusal};
use crate::replica::index_limit::MeasuredIndex;
use crate::replica::outcome::{Busy, Cause};
use crate::replica::space::{DiskLevel, Space};
use crate::replica::surroundings::Surroundings;
use crate::storage::files::feature::Feature;
use crate::storage::files::space_use::{SpaceUse, only_change_settings};
use crate::storage::files::summary;

const INDEX_FULL: &str = "the index of keys has reached --max-index-bytes, or fills the memory of a node; delete keys, or restart the \
     nodes with more memory or a higher limit";

/// The next merge begins within this time after the last, if there is one.
const MERGE_GAP_MS: u64 = 20;

impl<C: Clone> Replica<C> {
    /// Takes the latest measurements and settings.
    pub(crate) fn set_surroundings(&mut self, surroundings: Surroundings) {
        if surroundings.own_disk.free > self.surroundings.own_disk.free {
            self.preparing.retry_now();
            self.maintenance.retry_hint_now();
        }
        let earlier = std::mem::replace(&mut self.surroundings, surroundings);
        if earlier.own_sample != self.surroundings.own_sample {
            self.note_files();
            match self.surroundings.own_sample {
                Some(sample) => self.account.capacity.note_available(sample.available),
                None => self.account.capacity = Capacity::default(),
            }
            self.note_files();
        }
        if !self.surroundings.has_disks_of(&earlier) {
            self.count_room();
            self.survey_disks();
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
            majority: self.account.majority,
            room: self.account.room,
            is_count_tight: self.account.pressure > Pressure::None,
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
    pub(super) fn level_of(&self, disk: DiskSpace) -> DiskLevel {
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
    pub(super) fn check_headroom(&mut self, records: &[u8]) -> Result<(), WriteRefusal> {
        if exceeds_index_share(&self.space(), records) {
            let busy = Busy::new(Cause::Index, INDEX_FULL);
            return Err(
                WriteRefusal::new(RefusalReason::Persistent(Obstacle::Index), busy).counted(|all| &all.busy_index)
            );
        }
        self.check_room(records)
    }

    pub(super) fn are_merges_at_work(&self) -> bool {
        !self.maintenance.is_idle() || self.now < self.maintenance.progress_at + MERGE_GAP_MS
    }
}

/// Earlier writes may still add or delete the key, so every write that could add a key counts as if it did.
/// Settings and users are exempt, so that an admin can still turn eviction on, or disable a producer.
fn exceeds_index_share(space: &Space, records: &[u8]) -> bool {
    space.rations_index()
        && summary::may_grow_index(records)
        && space.index_bytes >= index_bytes_max(SpaceUse::of(records), space.index_limit)
        && !only_change_settings(records)
}
