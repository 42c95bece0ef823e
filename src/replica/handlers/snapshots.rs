//! Sends snapshots to followers, and installs a received one.

use crate::raft::{Envelope, Message, NodeId};
use crate::replica::Replica;
use crate::replica::actions::{Outgoing, OutgoingSnapshot};
use crate::replica::snapshots::{PendingInstall, SnapshotTransfer};
use crate::runtime::mailbox::Sender;
use crate::storage::log::jobs::Job;

/// A snapshot that did not reach the follower is sent again after this long.
const RETRY_MS: u64 = 500;

impl<C: Clone> Replica<C> {
    // ---- sending ----

    pub(crate) fn send_snapshots(&mut self, lagging: Vec<NodeId>) {
        for peer in lagging {
            self.snapshots.transfers.retain(|_, transfer| transfer.ended.is_none_or(|at| self.now < at + RETRY_MS));
            // A silent follower may be loading a snapshot. A new offer would release the log after that snapshot.
            if !self.hears(peer) {
                self.snapshots.merges_ahead.remove(&peer);
                if !self.snapshots.transfers.contains_key(&peer) {
                    self.retention.member(peer, self.log.first()).refill.take_if(|refill| !refill.has_begun);
                }
                continue;
            }
            if self.snapshots.transfers.contains_key(&peer) || self.awaits_earlier_transfer(peer) {
                continue;
            }
            // Any earlier snapshot has failed, so merges may have the log after it.
            self.retention.member(peer, self.log.first()).refill = None;
            if self.postpones_snapshot(peer) {
                continue;
            }
            // A snapshot lists every file, so it is created only when it is sent.
            let Some(snapshot) = self.log.snapshot() else { continue };
            let term = self.node.term();
            let last = snapshot.last;
            self.retention.member(peer, self.log.first()).begin_refill(last.index, snapshot.bytes(), self.now);
            let transfer = SnapshotTransfer { last: last.index, pin: snapshot.pin(), ended: None };
            self.snapshots.transfers.insert(peer, transfer);
            // A follower that already has the snapshot's last entry replies to this message. It would not reply to the
            // files, because it discards them.
            let envelope = Envelope { from: self.node.id(), to: peer, term, message: Message::Snapshot { last } };
            self.actions.send.push(Outgoing { envelope, records: Vec::new() });
            self.actions.snapshots.push(OutgoingSnapshot { to: peer, term, snapshot });
        }
    }

    pub(super) fn hears(&self, peer: NodeId) -> bool {
        let is_recent = self.node.contact(peer).is_some_and(|contact| u64::from(contact.silent) < self.node.patience());
        is_recent && !self.unlinked_peers.contains(&peer)
    }

    // ---- receiving ----

    /// Stops the log for an installation, if this node needs the snapshot.
    pub(in crate::replica) fn request_install(&mut self, pending: PendingInstall, term: u64, unwanted: Sender<()>) {
        if !self.snapshots.is_installing() && self.needs_snapshot(&pending, term) {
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

    /// Whether this node needs the snapshot from the leader of `term`: it ends after this node's commit index, and the
    /// log lacks its last entry, so that appends could not continue the log. A forked node needs none, because its
    /// files may hold the only copy of acknowledged writes.
    fn needs_snapshot(&self, pending: &PendingInstall, term: u64) -> bool {
        let last = pending.last();
        // Appends that were under way at the offer may have reached the leader's log. If not, another offer follows.
        let has_advanced = self.snapshots.last_at_offer.is_some_and(|before| before != self.node.last());
        if has_advanced && matches!(pending, PendingInstall::DropFiles(_)) {
            return false;
        }
        let is_term_valid = match pending {
            // The state is committed, so it outlasts its term. `install` waits until the own term is durable.
            PendingInstall::Snapshot(_) => self.node.term() >= term,
            // An earlier leader could not begin the transfer that refills this node.
            PendingInstall::DropFiles(_) => self.node.term() == term,
        };
        let held = self.node.outline().contains(last) || last.index <= self.node.commit();
        // The log does not know the corrupt files, so a snapshot could not replace them. They are quarantined at the
        // next startup.
        let may_install = !self.node.is_leader() && !self.is_without_state();
        // The files may overtake the leader's offer.
        let is_forked = self.node.fork().is_some() || self.node.contradicts(last);
        // A later leader's entries follow `last`, unless the sender is forked.
        let has_later_entries = self.node.last().term > term;
        is_term_valid && may_install && !held && !is_forked && !has_later_entries
    }

    /// Replaces all files as soon as no other work is running.
    pub(crate) fn install(&mut self) {
        let idle = self.maintenance.is_idle() && self.log.may_install() && self.disk.write_since.is_none();
        if !idle || !self.node.may_write() || self.snapshots.installing {
            return;
        }
        let Some((pending, term)) = self.snapshots.pending.take() else { return };
        if !self.needs_snapshot(&pending, term) {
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
