//! Keeps a leader's disk from filling up while it sends a snapshot. The leader would hand over, its successor would begin
//! again, and the follower would never return.
//!
//! A snapshot pins all files and the log after them, so the writes during a transfer must fit in the free space. A leader
//! with little free space therefore merges before the snapshot, and not during the transfer.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::maintenance::PROGRESS_INTERVALS;
use crate::replica::snapshots::MergesAhead;

/// A snapshot begins once the free space is so many times the garbage. Further merges would copy much and gain little.
const FREE_PER_GARBAGE: u64 = 2;

impl<C: Clone> Replica<C> {
    /// Whether the snapshot for `peer` waits for merges. Starts those merges if they are due.
    pub(super) fn postpones_snapshot(&mut self, peer: NodeId) -> bool {
        let until = self.next_merge_deadline();
        let begun = self.snapshots.merges_ahead.remove(&peer);
        let left = self.maintenance.file_bytes / self.log.output_bytes;
        let mut merges = begun.unwrap_or(MergesAhead { left, until });
        if self.maintenance.merge.running {
            merges.until = until;
        }
        if !self.are_worthwhile(&merges) {
            return false;
        }
        if begun.is_none() {
            log::info!(target: "snapshot_begins", "compacting before a snapshot, because this disk has little free space");
        }
        self.snapshots.merges_ahead.insert(peer, merges);
        true
    }

    /// Forgets the postponed snapshots of the followers that this log continues again.
    pub(super) fn forget_needless_merges_ahead(&mut self) {
        let lacks_log = |peer| self.node.matched(peer).is_some_and(|matched| matched + 1 < self.log.first());
        self.snapshots.merges_ahead.retain(|peer, _| lacks_log(*peer));
    }

    /// Whether any gain is worth a merge, because a snapshot waits.
    pub(super) fn merges_ahead_of_snapshot(&self) -> bool {
        self.snapshots.merges_ahead.values().any(|merges| self.are_worthwhile(merges))
    }

    /// No snapshot waits if a commit may need its receiver.
    fn are_worthwhile(&self, merges: &MergesAhead) -> bool {
        let garbage = self.maintenance.file_bytes.saturating_sub(self.maintenance.live_bytes);
        let is_crowded = self.surroundings.own_disk.free / FREE_PER_GARBAGE < garbage;
        is_crowded && merges.left > 0 && self.now < merges.until && !self.node.is_commit_overdue()
    }

    /// Called when any merge begins.
    pub(super) fn count_merge_ahead(&mut self) {
        let until = self.next_merge_deadline();
        for merges in self.snapshots.merges_ahead.values_mut() {
            *merges = MergesAhead { left: merges.left.saturating_sub(1), until };
        }
    }

    /// Whether a merge would only take scarce space, because a snapshot pins all files outside the log.
    pub(super) fn pauses_merges_for_snapshot(&self) -> bool {
        let mut transfers = self.snapshots.transfers.values();
        self.surroundings.own_disk.free < self.maintenance.file_bytes
            && transfers.any(|transfer| transfer.pin.strong_count() > 0 && self.log.first() <= transfer.last + 1)
    }

    fn next_merge_deadline(&self) -> u64 {
        let heartbeat_ms = u64::from(self.node.settings().heartbeat_ticks);
        self.now + heartbeat_ms + PROGRESS_INTERVALS * self.limits.merge_look_ms
    }
}
