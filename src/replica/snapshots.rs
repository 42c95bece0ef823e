//! The state of snapshots: which follower gets one, and when a received one is installed.
//!
//! While a received snapshot waits to be installed, no file maintenance starts and nothing is appended. A single
//! manifest edit replaces all files, so they must not change after that edit is prepared. The process then restarts
//! itself, because memory cannot hold both the old index and the new one. A node without room for the snapshot
//! first drops its files by the same steps.

use crate::raft::{EntryId, NodeId};
use crate::runtime::mailbox::Sender;
use crate::storage::compaction::snapshot::ReceivedSnapshot;
use crate::storage::log::jobs::Discarded;
use crate::storage::log::jobs::FilePin;
use std::collections::BTreeMap;
use std::sync::Weak;

/// A snapshot that this node sends, or has just sent.
#[derive(Debug)]
pub(super) struct SnapshotTransfer {
    /// The last entry that the snapshot includes.
    pub(super) last: u64,
    /// Alive while the sender pins the files. After a failure, the sender pauses without them.
    pub(super) pin: Weak<FilePin>,
    /// When sending ended.
    pub(super) ended: Option<u64>,
}

/// A replacement of all files that waits for its turn.
#[derive(Debug)]
pub(super) enum PendingInstall {
    /// This snapshot has been received completely.
    Snapshot(ReceivedSnapshot),
    /// The snapshot up to this entry needs the space of the files.
    DropFiles(EntryId),
}

impl PendingInstall {
    /// The last entry that the snapshot includes.
    pub(super) fn last(&self) -> EntryId {
        match self {
            PendingInstall::Snapshot(received) => received.last,
            PendingInstall::DropFiles(last) => *last,
        }
    }

    /// Abandons the replacement, and returns the received files for removal.
    pub(super) fn discard(self) -> Discarded {
        match self {
            PendingInstall::Snapshot(received) => received.discard(),
            PendingInstall::DropFiles(_) => Discarded::default(),
        }
    }
}

/// The merges for which a leader with a crowded disk postpones a snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) struct MergesAhead {
    /// Heavy writes make garbage as fast as merges remove it.
    pub(super) left: u64,
    /// The wait ends at this time, unless a merge runs.
    pub(super) until: u64,
}

/// The snapshots in progress.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    pub(super) transfers: BTreeMap<NodeId, SnapshotTransfer>,
    pub(super) merges_ahead: BTreeMap<NodeId, MergesAhead>,
    /// The end of this log when the latest snapshot was offered to this node.
    pub(super) last_at_offer: Option<EntryId>,
    /// Waits until all other work has finished. The term is that of the snapshot's sender.
    pub(super) pending: Option<(PendingInstall, u64)>,
    /// A snapshot is replacing all files, or has replaced them. The node continues only after a restart.
    pub(super) installing: bool,
    /// The threads that received a snapshot. Each waits until it is told that its snapshot is not needed, or until the
    /// process restarts.
    pub(super) unwanted: Vec<Sender<()>>,
}

impl Snapshots {
    /// Records that a snapshot was sent, or that sending it failed.
    pub(crate) fn ended(&mut self, peer: NodeId, now: u64) {
        if let Some(transfer) = self.transfers.get_mut(&peer) {
            transfer.ended = Some(now);
        }
    }

    pub(super) fn is_sending_to(&self, peer: NodeId) -> bool {
        self.transfers.get(&peer).is_some_and(|transfer| transfer.ended.is_none())
    }

    /// Tells the waiting threads that their snapshots are not needed.
    pub(super) fn release_senders(&mut self) {
        for unwanted in self.unwanted.drain(..) {
            // Ignore errors: the thread may have given up.
            let _ = unwanted.try_send(());
        }
    }

    /// Whether a snapshot is waiting or being installed, so that nothing may be appended.
    pub(crate) fn is_installing(&self) -> bool {
        self.pending.is_some() || self.installing
    }
}
