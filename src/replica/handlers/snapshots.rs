//! Sends snapshots to followers, and installs a received one.

use crate::raft::{EntryId, Envelope, Message, NodeId};
use crate::replica::Replica;
use crate::replica::actions::{Outgoing, OutgoingSnapshot};
use crate::replica::snapshots::{PendingInstall, SnapshotTransfer};
use crate::runtime::mailbox::Sender;
use crate::storage::log::jobs::Job;

/// A snapshot that did not reach the follower is sent again after this long.
const RETRY_MS: u64 = 500;

impl<C: Clone> Replica<C> {
    /// Returns the first entry that followers need after their snapshots. If it were compacted, a follower would need
    /// another snapshot as soon as it had installed one, and would never catch up.
    pub(crate) fn pinned_log(&mut self) -> u64 {
        let retain = self.limits.retain_log_bytes;
        let compactable = self.log.next_retirement(retain, u64::MAX).map_or(0, |retirement| retirement.last());
        self.snapshots
            .transfers
            .retain(|peer, transfer| transfer.is_pinning(self.node.matched(*peer), compactable, self.now));
        if self.preparing.is_disk_full() {
            return u64::MAX;
        }
        // Always allow a few segments, even if the log's retention limit is lower.
        let max_bytes = retain.max(self.log.usual_bytes()).saturating_mul(self.limits.pinned_log_factor);
        let log_bytes = self.log_bytes_without_history();
        let kept =
            self.snapshots.transfers.values().filter(|transfer| log_bytes <= max_bytes.saturating_add(transfer.bytes));
        kept.map(SnapshotTransfer::needed).min().unwrap_or(u64::MAX)
    }

    // ---- sending ----

    pub(crate) fn send_snapshots(&mut self, lagging: Vec<NodeId>) {
        for peer in lagging {
            let waits = self.snapshots.transfers.get(&peer).is_some_and(|transfer| match transfer.ended {
                None => true,
                Some(ended) => self.now < ended + RETRY_MS,
            });
            if waits || self.postpones_snapshot(peer) {
                continue;
            }
            // A snapshot lists every file, so it is created only when it is sent.
            let Some(snapshot) = self.log.snapshot() else { continue };
            let term = self.node.term();
            let last = snapshot.last;
            let transfer = SnapshotTransfer {
                last: last.index,
                reached: last.index,
                advanced_at: self.now,
                bytes: snapshot.bytes(),
                pin: snapshot.pin(),
                ended: None,
            };
            self.snapshots.transfers.insert(peer, transfer);
            // A follower that already has the snapshot's last entry replies to this message. It would not reply to the
            // files, because it discards them.
            let envelope = Envelope { from: self.node.id(), to: peer, term, message: Message::Snapshot { last } };
            self.actions.send.push(Outgoing { envelope, records: Vec::new() });
            self.actions.snapshots.push(OutgoingSnapshot { to: peer, term, snapshot });
        }
    }

    // ---- receiving ----

    /// Stops the log for an installation, if this node needs the snapshot.
    pub(in crate::replica) fn request_install(&mut self, pending: PendingInstall, term: u64, unwanted: Sender<()>) {
        if !self.snapshots.is_installing() && self.needs_snapshot(pending.last(), term) {
            self.snapshots.pending = Some((pending, term));
        } else {
            self.actions.discard.add(pending.discard());
        }
        self.snapshots.unwanted.push(unwanted);
        // A released sender would send another snapshot immediately. So keep it waiting while this node installs any
        // snapshot, and while this node cannot use one because it must restart first.
        if !self.snapshots.is_installing() && !self.is_without_state() {
            self.snapshots.release_senders();
        }
    }

    /// Whether this node needs the snapshot: it comes from the current term's leader, it ends after this node's commit
    /// index, and the log lacks its last entry, so that appends could not continue the log. A forked node needs none,
    /// because its files may hold the only copy of acknowledged writes.
    fn needs_snapshot(&self, last: EntryId, term: u64) -> bool {
        let held = self.node.outline().contains(last) || last.index <= self.node.commit();
        // The log does not know the corrupt files, so a snapshot could not replace them. They are quarantined at the
        // next startup.
        let may_install = !self.node.is_leader() && !self.is_without_state();
        // The files may overtake the leader's offer.
        let is_forked = self.node.fork().is_some() || self.node.contradicts(last);
        self.node.term() == term && may_install && !held && !is_forked
    }

    /// Replaces all files as soon as no other work is running.
    pub(crate) fn install(&mut self) {
        let idle = self.maintenance.is_idle() && self.log.may_install() && self.disk.write_since.is_none();
        if !idle || !self.node.may_write() || self.snapshots.installing {
            return;
        }
        let Some((pending, term)) = self.snapshots.pending.take() else { return };
        if !self.needs_snapshot(pending.last(), term) {
            self.snapshots.release_senders();
            self.actions.discard.add(pending.discard());
            return;
        }
        let installation = match pending {
            PendingInstall::Snapshot(received) => self.log.installation(received),
            PendingInstall::DropFiles(last) => {
                log::warn!(
                    target: "files_dropped",
                    "the leader's snapshot up to {last} does not fit beside this node's obsolete files: dropping them"
                );
                self.log.drop_of_all_files(last)
            }
        };
        self.actions.jobs.push(Job::Install(installation));
        self.snapshots.installing = true;
    }

    /// Called when all files of this node have been replaced or dropped.
    pub(crate) fn on_installed(&mut self) {
        log::info!(target: "begins_anew", "a snapshot replaces the data of this node: restarting");
        self.actions.begin_anew = true;
    }
}
