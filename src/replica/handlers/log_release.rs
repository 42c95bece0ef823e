//! A leader *releases* log that keeps a follower with little space from healing. Neither the retention, the history nor
//! a stalled member keeps released log.
//!
//! * A full follower cannot reach the deletes behind its next entry, and Raft asks for a snapshot only once that entry
//!   has left the log. So the log up to that entry is released.
//! * A snapshot includes garbage, and no merge removes the garbage in the log. If only garbage makes the snapshot too
//!   large, the whole log is released, and merges are eager.
//!
//! Nothing is released unless the follower's stats show that the live data fits its disk.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::retention::{LogRelease, RESTART_MS};

/// The rate of a snapshot under writes. A follower gets as long to recover by itself as its snapshot would take.
const SNAPSHOT_BYTES_PER_MS: u64 = (64 << 20) / 1_000;

impl<C: Clone> Replica<C> {
    /// Begins or ends a release. Each release may seal a segment, so the next one waits for a while.
    pub(super) fn update_log_release(&mut self) {
        if !self.node.is_leader() || self.retention.release.is_none_or(|release| self.now >= release.until) {
            let releases = self.retention.members.keys().filter_map(|peer| self.release_for(*peer));
            self.retention.release = releases.max_by_key(|release| release.through);
        }
        if self.log.hinted() < self.last_released() && self.log.prepared() > 0 {
            self.seal_early();
        }
    }

    fn release_for(&self, peer: NodeId) -> Option<LogRelease> {
        let contact = self.node.contact(peer)?;
        let member = self.retention.members.get(&peer)?;
        let store = self.applier.store();
        let next = contact.matched + 1;
        let has_waited = u64::from(contact.still) >= RESTART_MS + store.live_bytes() / SNAPSHOT_BYTES_PER_MS;
        let is_pinned = self.snapshots.transfers.get(&peer).is_some_and(|transfer| transfer.pin.strong_count() > 0);
        let is_receiving = is_pinned || self.awaits_earlier_transfer(peer);
        if !has_waited || !self.hears(peer) || is_receiving || next > self.applier.applied() {
            return None;
        }
        // Every log has an active and a prepared segment. The index stands in for the hints.
        let least_log_bytes = 2 * self.log.usual_bytes();
        let reserve_bytes = 2 * self.log.output_bytes;
        let file_bytes_max = member.room?.saturating_sub(store.index_bytes() + least_log_bytes + reserve_bytes);
        let can_fit = store.live_bytes() + least_log_bytes <= file_bytes_max;
        let is_too_large = self.maintenance.disk_bytes > file_bytes_max;
        let is_stuck = if next < self.log.first() { is_too_large } else { self.node.is_peer_full(peer) };
        let through = if is_too_large { self.applier.applied() } else { next };
        (can_fit && is_stuck).then_some(LogRelease { through, file_bytes_max, until: self.now + RESTART_MS })
    }

    /// Returns the last released entry that is still in the log, or 0. Only whole segments leave the log.
    pub(super) fn last_released(&self) -> u64 {
        self.retention.release.and_then(|release| self.log.end_of_segment_with(release.through)).unwrap_or(0)
    }

    /// Whether any gain is worth a merge, because the snapshot is too large for a follower.
    pub(super) fn shrinks_snapshot(&self) -> bool {
        self.retention.release.is_some_and(|release| self.maintenance.disk_bytes > release.file_bytes_max)
    }

    /// The last segment never leaves the log. So if it is released and hinted, a no-op begins another one.
    pub(in crate::replica) fn continue_released_log(&mut self) {
        if self.retention.release.is_some() && self.last_released().min(self.log.hinted()) == self.node.last().index {
            // Ignore errors: the next turn tries again.
            let _ = self.propose_noop();
        }
    }
}
