//! Garbage collection: the leader removes the elements of collections that have lost their head.
//!
//! The removals need no condition. An orphan never gets a head again, because every entry that names an existing id
//! checks its head.

use crate::replica::Replica;
use crate::replica::collector::OrphanRemovals;
use crate::replica::removers::Removal;
use crate::storage::files::feature::Feature;
use crate::storage::index::sweep::SMALL_ORPHAN_ELEMENTS_MAX;

/// A generous estimate of the disk space that the removal of an element takes until it is merged away.
const REMOVAL_BYTES: u64 = 512;

impl<C: Clone> Replica<C> {
    /// Whether [`Replica::collect_orphans`] has work to do.
    pub(crate) fn may_collect_orphans(&self) -> bool {
        self.applier.store().orphaned_elements() > 0
            && self.serving() > 0
            && Feature::Collections.is_available_at(self.level())
            && self.may_remove(Removal::Orphans)
            && !self.applier.is_within_entry()
    }

    /// On the leader: proposes the removal of the next elements of orphans.
    pub(crate) fn collect_orphans(&mut self) {
        if !self.may_collect_orphans() {
            return;
        }
        let Some(removals) = self.next_removals() else { return };
        let proposed = self.propose_removal(Removal::Orphans, removals.record(), 1);
        if proposed.is_err() {
            self.removers[Removal::Orphans].pause(self.now);
            self.collector.end_pass();
        }
    }

    /// While disks are low, small orphans go first, and large ones are swept no faster than merges free their space.
    fn next_removals(&mut self) -> Option<OrphanRemovals> {
        let space = self.space();
        let mut limits = self.removers[Removal::Orphans].group_limits(&space);
        // The entry must not need an oversized segment.
        limits.bytes = limits.bytes.min(self.log.usual_bytes() as usize / 4);
        let fits_all = !space.removes_small_orphans_first()
            && self.applier.store().orphaned_elements() * REMOVAL_BYTES < space.room;
        if fits_all {
            self.collector.end_pass();
        }
        let len_max = if fits_all { u64::MAX } else { SMALL_ORPHAN_ELEMENTS_MAX };
        let mut removals = OrphanRemovals::default();
        self.applier.store().visit_orphaned_elements(len_max, |key| removals.add(key, limits));
        if !removals.is_empty() {
            return Some(removals);
        }
        // Clients get the last of the room.
        let is_low = space.needs_small_removals() || space.room < self.log.usual_bytes() / 4;
        if is_low && !self.maintenance.is_idle() {
            self.removers[Removal::Orphans].pause(self.now);
            return None;
        }
        self.collector.sweep(self.applier.store(), limits)
    }
}
