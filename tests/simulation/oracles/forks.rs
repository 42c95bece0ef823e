//! The invariants after all disks have returned to images from different moments of one term. Committed entries may
//! then be lost, so these checks replace those that assume a single committed log.

use std::collections::BTreeMap;

use apexkv::raft::{EntryId, Envelope, Message, Node};
use apexkv::replica::age::{LEADS, UNKNOWN_AGE};
use apexkv::storage::index::store::Store;

use crate::simulation::world::World;

/// The tree of all logs since the restore, and the writes that were acknowledged since.
#[derive(Debug, Default)]
pub(crate) struct Branches {
    /// For each new term, the entry before its no-op. The logs in the images are prefixes of each other.
    parents: BTreeMap<u64, EntryId>,
    /// The key of each write, with the number of the first operation that began after the acknowledgement.
    pub(crate) writes: Vec<(usize, Vec<u8>)>,
    /// The incarnation of each node that was last seen ready.
    ready: BTreeMap<usize, u64>,
}

impl Branches {
    pub(super) fn begin_term(&mut self, core: &Node) {
        let index = core.last().index - 1;
        let parent = EntryId { term: core.outline().term_of(index).expect("the no-op is not compacted"), index };
        let earlier = self.parents.insert(core.term(), parent);
        assert!(earlier.is_none(), "term {} has two leaders", core.term());
    }

    /// Returns the term at `index` in a log that ends in `term`. All entries of the images count as of one term.
    fn term_at(&self, term: u64, index: u64) -> u64 {
        match self.parents.get(&term) {
            Some(parent) if index <= parent.index => self.term_at(parent.term, index),
            _ => term,
        }
    }

    /// Whether a node's log equals that of the leader of `term` up to `index`.
    pub(crate) fn agrees(&self, core: &Node, term: u64, index: u64) -> bool {
        self.term_at(core.last().term, index) == self.term_at(term, index)
    }

    /// Whether a state has the last write that was acknowledged before this operation began.
    pub(crate) fn is_current(&self, store: &Store, operation: usize) -> bool {
        let earlier = self.writes.iter().rfind(|(next_operation, _)| *next_operation <= operation);
        earlier.is_none_or(|(_, key)| store.lookup(key).is_some())
    }
}

impl World {
    /// Whether the oracle compares a node with the single committed log.
    pub(crate) fn is_observed(&self, node: usize) -> bool {
        self.members[node].rolled_back.is_none() && self.oracle.branches.is_none()
    }

    pub(crate) fn check_restored_message(&self, node: usize, envelope: &Envelope) {
        let (Some(branches), Some(process)) = (&self.oracle.branches, &self.members[node].process) else { return };
        let (Message::Appended { matched, .. } | Message::SnapshotReply { matched }) = envelope.message else { return };
        let core = process.replica().node();
        let is_stored = matched <= core.durable() && branches.agrees(core, envelope.term, matched);
        // A newer leader may have replaced the entries in the same turn.
        assert!(is_stored || core.term() > envelope.term, "{node} acknowledges entries that it lacks: {envelope:?}");
    }

    /// Checks the age and the readiness that a node has published in its turn.
    pub(crate) fn check_restored_state(&mut self, node: usize) {
        let Some(branches) = &mut self.oracle.branches else { return };
        let process = self.members[node].running();
        let core = process.replica().node();
        let position = process.position.latest();
        let fresh_at = process.time.fresh_at() & !LEADS;
        let has_new_entry = branches.parents.contains_key(&branches.term_at(core.last().term, position.applied));
        assert!(fresh_at <= UNKNOWN_AGE || has_new_entry, "{node} takes the state of an image to be fresh");
        assert!(fresh_at < UNKNOWN_AGE || core.fork().is_none(), "{node} is forked, and serves stale reads");
        if position.to_apply.is_some_and(|goal| position.applied >= goal) {
            let was_ready = branches.ready.insert(node, process.incarnation) == Some(process.incarnation);
            let is_forked = core.leader().is_some() && !branches.agrees(core, core.term(), position.applied);
            assert!(was_ready || !is_forked, "{node} becomes ready with entries that its leader lacks");
        }
    }
}
