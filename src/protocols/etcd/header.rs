//! The header of every reply.

use crate::protocols::etcd::messages::ResponseHeader;
use crate::raft::NodeId;
use crate::replica::position::PublishedPosition;
use crate::storage::index::store::Store;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// What a member of a cluster puts into its headers.
pub(crate) struct Headers {
    cluster_id: u64,
    pub(super) member: NodeId,
    pub(super) position: Arc<PublishedPosition>,
    store: Arc<Store>,
    /// No reply that this node has passed on from the leader had a higher revision.
    forwarded: AtomicU64,
}

impl Headers {
    pub(crate) fn new(cluster: u128, member: NodeId, position: Arc<PublishedPosition>, store: Arc<Store>) -> Headers {
        Headers { cluster_id: cluster as u64, member, position, store, forwarded: AtomicU64::new(0) }
    }

    /// Returns this node's header for a revision.
    pub(super) fn at(&self, revision: u64) -> ResponseHeader {
        self.of(self.member, self.position.latest().term, revision)
    }

    /// Returns the header for a client of `member`.
    pub(super) fn of(&self, member: NodeId, raft_term: u64, revision: u64) -> ResponseHeader {
        ResponseHeader { cluster_id: self.cluster_id, member_id: member.0.into(), revision: revision as i64, raft_term }
    }

    /// Returns the current revision, which is no lower than any that this node has reported. A member of etcd applies a
    /// write before it replies, so clients rely on that. Here a follower passes the reply on at once, and may not have
    /// applied this revision yet.
    pub(super) fn revision(&self) -> u64 {
        self.store.applied().max(self.forwarded.load(SeqCst))
    }

    /// Whether this node has applied every revision that it has reported.
    pub(super) fn has_caught_up(&self) -> bool {
        self.forwarded.load(SeqCst) <= self.store.applied()
    }

    /// Records the leader's applied index, before a reply that came with it is passed on.
    pub(super) fn note_forwarded(&self, revision: u64) {
        self.forwarded.fetch_max(revision, SeqCst);
    }
}
