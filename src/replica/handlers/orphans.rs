//! Garbage collection: the leader removes the elements of collections that have lost their head.
//!
//! The removals need no condition. An orphan never gets a head again, because every entry that names an existing id
//! checks its head.

use crate::replica::Replica;
use crate::replica::handlers::time::RETRY_AFTER;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{Operation, encode_operations};

/// Maximum number of elements in one entry. Applying them delays the clients' writes by about a millisecond.
const ELEMENTS_MAX: usize = 1024;
/// Maximum size of the entry's operations. It is also limited to a quarter of a segment, so that it needs no oversized
/// one.
const BYTES_MAX: u64 = 256 << 10;
/// The limit on full disks, where the log continues in small segments.
const BYTES_MAX_DISK_FULL: u64 = 16 << 10;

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
            && !self.is_draining()
    }

    /// On the leader: proposes the removal of the next elements of orphans.
    pub(crate) fn collect_orphans(&mut self) {
        if !self.may_collect_orphans() {
            return;
        }
        let bytes_max = if self.are_disks_full() { BYTES_MAX_DISK_FULL } else { BYTES_MAX };
        let bytes_max = bytes_max.min(self.log.usual_bytes() / 4);
        let mut keys: Vec<Box<[u8]>> = Vec::new();
        let mut bytes = 0;
        self.applier.store().visit_orphaned_elements(|key| {
            bytes += Operation::Remove { key }.bytes() as u64;
            let fits = keys.is_empty() || (keys.len() < ELEMENTS_MAX && bytes <= bytes_max);
            if fits {
                keys.push(key.into());
            }
            fits
        });
        let mut record = Vec::new();
        let removals: Vec<_> = keys.iter().map(|key| Operation::Remove { key }).collect();
        encode_operations(&mut record, &removals);
        match self.propose_own(record, 1) {
            Ok(entry) => {
                self.collector.last_entry = entry.index;
                self.held.note_overtaken();
            }
            Err(_) => self.collector.retry_at = self.now + RETRY_AFTER,
        }
    }
}
