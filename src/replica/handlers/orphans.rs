//! Garbage collection: the leader removes the elements of collections that have lost their head.
//!
//! The removals need no condition. An orphan never gets a head again, because every entry that names an existing id
//! checks its head.

use crate::replica::Replica;
use crate::replica::collector::OrphanRemovals;
use crate::replica::handlers::time::RETRY_AFTER;
use crate::storage::files::feature::Feature;
use crate::storage::index::sweep::SMALL_ORPHAN_ELEMENTS_MAX;

/// Maximum size of the entry's operations. It is also limited to a quarter of a segment, so that it needs no oversized
/// one.
const BYTES_MAX: u64 = 256 << 10;
/// The limit on full disks, where the log continues in small segments.
const BYTES_MAX_DISK_FULL: u64 = 16 << 10;
/// A generous estimate of the disk space that the removal of an element takes until it is merged away.
const REMOVAL_BYTES: u64 = 512;

impl<C: Clone> Replica<C> {
    /// Whether [`Replica::collect_orphans`] has work to do. One entry is in flight at a time, and takes turns with the
    /// held batches.
    pub(crate) fn may_collect_orphans(&self) -> bool {
        self.applier.store().orphaned_elements() > 0
            && self.serving() > 0
            && Feature::Collections.is_available_at(self.level())
            && self.collector.last_entry <= self.applier.applied()
            && self.collector.retry_at <= self.now
            && self.held.may_overtake()
            && !self.applier.is_within_entry()
            && !self.is_quiescing()
    }

    /// On the leader: proposes the removal of the next elements of orphans.
    pub(crate) fn collect_orphans(&mut self) {
        if !self.may_collect_orphans() {
            return;
        }
        let Some(removals) = self.next_removals() else { return };
        match self.propose_own(removals.record(), 1) {
            Ok(entry) => {
                self.collector.last_entry = entry.index;
                self.held.note_overtaken();
            }
            Err(_) => {
                self.collector.retry_at = self.now + RETRY_AFTER;
                self.collector.end_pass();
            }
        }
    }

    /// While disks are low, small orphans go first, and large ones are swept no faster than merges free their space.
    fn next_removals(&mut self) -> Option<OrphanRemovals> {
        let space = self.space();
        let is_full = space.needs_small_removals();
        let bytes_max = if is_full { BYTES_MAX_DISK_FULL } else { BYTES_MAX };
        let bytes_max = bytes_max.min(self.log.usual_bytes() / 4);
        let fits_all = !space.removes_small_orphans_first()
            && self.applier.store().orphaned_elements() * REMOVAL_BYTES < space.free_bytes();
        if fits_all {
            self.collector.end_pass();
        }
        let len_max = if fits_all { u64::MAX } else { SMALL_ORPHAN_ELEMENTS_MAX };
        let mut removals = OrphanRemovals::default();
        self.applier.store().visit_orphaned_elements(len_max, |key| removals.add(key, bytes_max));
        if !removals.is_empty() {
            return Some(removals);
        }
        // Clients get the last of the credit.
        let lacks_credit = self.merges_set_the_pace() && self.headroom.removal_credit < self.log.usual_bytes() / 4;
        if lacks_credit || (is_full && !self.maintenance.is_idle()) {
            self.collector.retry_at = self.now + RETRY_AFTER;
            return None;
        }
        self.collector.sweep(self.applier.store(), bytes_max)
    }
}
