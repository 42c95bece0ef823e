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
const RELEASE_PAUSE_MS_MAX: u64 = 3_600_000;

impl<C: Clone> Replica<C> {
    /// Begins or ends a release. The fit is only an estimate, so releases that do not help become rare.
    pub(in crate::replica) fn update_log_release(&mut self) {
        self.retention.release.take_if(|release| !self.node.is_leader() || self.now >= release.until);
        // A full leader would keep no log after its snapshot.
        let may_begin = self.now >= self.retention.next_release_at && !self.preparing.is_disk_full();
        if self.retention.release.is_none() && may_begin {
            let releases = self.retention.members.keys().filter_map(|peer| self.release_for(*peer));
            if let Some(release) = releases.max_by_key(|release| release.through) {
                self.retention.next_release_at = self.now + release.stalled_ms.min(RELEASE_PAUSE_MS_MAX);
                self.retention.release = Some(release);
            }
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
        let stalled_ms = u64::from(contact.still).min(member.awaited_ms(self.now));
        let patience_ms = RESTART_MS + store.live_bytes() / SNAPSHOT_BYTES_PER_MS;
        // A segment leaves the log only when all its entries are committed.
        let last_needed = self.log.end_of_segment_with(next).filter(|_| self.node.is_commit_overdue()).unwrap_or(next);
        let is_pinned = self.snapshots.transfers.get(&peer).is_some_and(|transfer| transfer.pin.strong_count() > 0);
        let is_receiving = is_pinned || self.awaits_earlier_transfer(peer);
        if stalled_ms < patience_ms || !self.hears(peer) || is_receiving || last_needed > self.applier.applied() {
            return None;
        }
        // Every log has an active and a prepared segment. The index stands in for the hints.
        let least_log_bytes = 2 * self.log.usual_bytes();
        let reserve_bytes = 2 * self.log.output_bytes;
        let room = member.room?.saturating_sub(store.index_bytes() + least_log_bytes);
        let mut file_bytes_max = room.saturating_sub(reserve_bytes);
        let can_fit = store.live_bytes() + least_log_bytes <= file_bytes_max;
        let needs_snapshot = next < self.log.first();
        // A follower that waits for so long may count more overhead, and may lack its reserve. If the whole reserve
        // does not fit beside the live data, no merge could help such a follower.
        if needs_snapshot && store.live_bytes() + self.log.reserve.bytes() <= room {
            file_bytes_max = file_bytes_max.min(room.saturating_sub(self.log.snapshot_overhead()));
        }
        let is_too_large = self.maintenance.disk_bytes > file_bytes_max;
        let is_stuck = if needs_snapshot { is_too_large } else { self.node.is_peer_full(peer) };
        let through = if is_too_large { self.applier.applied() } else { next };
        (can_fit && is_stuck).then_some(LogRelease {
            through,
            file_bytes_max,
            stalled_ms,
            until: self.now + patience_ms,
        })
    }

    /// Returns the last released entry that is still in the log, or 0. Only whole segments leave the log.
    pub(super) fn last_released(&self) -> u64 {
        self.retention.release.and_then(|release| self.log.end_of_segment_with(release.through)).unwrap_or(0)
    }

    /// Like [`Replica::last_released`], but only once a working archiver has had the time to read that log.
    pub(super) fn last_released_by_archiver(&self) -> u64 {
        let is_late = self.retention.release.is_some_and(|release| self.now + RESTART_MS / 2 >= release.until);
        if is_late { self.last_released() } else { 0 }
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
