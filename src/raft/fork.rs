//! Compares a follower's committed log with its leader's. Raft guarantees that they agree, but only if disks keep what
//! they have synced. After all disks are restored from different moments, a leader may lack entries that a follower has
//! applied, and reuse their indexes. That follower is *forked*.
//!
//! A forked node keeps its log, which may hold the only copy of acknowledged writes. It still votes, campaigns and
//! offers to take over: the leader may be the odd one out, and steps down only if it sees a successor.

use crate::raft::message::{Entries, EntryId};
use crate::raft::node::Node;
use std::fmt;

/// Two entries that cannot be in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Fork {
    /// The last entry that this node has committed.
    pub(crate) committed: EntryId,
    pub(crate) from_leader: EntryId,
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the leader's entry {} contradicts the log committed up to {}", self.from_leader, self.committed)
    }
}

impl Node {
    /// The fork lasts across terms, until a leader's log matches the committed log. A restart forgets the fork.
    pub(crate) fn fork(&self) -> Option<Fork> {
        self.fork
    }

    /// On a follower: whether the current leader has shown that it holds all entries that this node has committed.
    pub(crate) fn matches_leader(&self) -> bool {
        self.verified >= self.commit
    }

    /// On a follower: whether having applied `index` will prove that the state includes the leader's entry at `index`.
    /// The commit index advances only over verified entries.
    pub(crate) fn may_rely_on(&self, index: u64) -> bool {
        index > self.commit || self.matches_leader()
    }

    /// Whether a log that holds `entry` must lack an entry that this node has committed. Terms never decrease in a log,
    /// which decides some entries outside the known terms.
    pub(crate) fn contradicts(&self, entry: EntryId) -> bool {
        if entry.index > self.commit {
            return entry.term < self.last_committed().term;
        }
        match self.log_terms.term_of(entry.index) {
            Some(term) => entry.term != term,
            None => entry.term > self.log_terms.base().term,
        }
    }

    /// Returns an entry of an append that contradicts the committed log. The two ends of a run decide for all of it.
    pub(super) fn find_contradiction(&self, prev: EntryId, entries: &Entries) -> Option<EntryId> {
        if self.contradicts(prev) {
            return Some(prev);
        }
        let mut before = prev.index;
        for run in &entries.runs {
            for index in [before + 1, before + run.count] {
                let entry = EntryId { term: run.term, index };
                if self.contradicts(entry) {
                    return Some(entry);
                }
            }
            before += run.count;
        }
        None
    }

    /// A leader's log only grows. So after a match, a contradiction is an invalid message and no fork.
    pub(super) fn note_contradiction(&mut self, from_leader: EntryId) {
        if self.fork.is_none() && !self.matches_leader() {
            self.fork = Some(Fork { committed: self.last_committed(), from_leader });
        }
    }

    /// Ends a fork if the leader holds a later `entry` of the last committed entry's term. That leader has this node's
    /// entries, even if it has compacted them.
    pub(super) fn note_continuation(&mut self, entry: EntryId) {
        if self.fork.is_some() && entry.index >= self.commit && entry.term == self.last_committed().term {
            self.fork = None;
        }
    }

    /// Records that this log equals the leader's up to `index`.
    pub(super) fn verify_up_to(&mut self, index: u64) {
        self.verified = self.verified.max(index);
        if self.matches_leader() {
            self.fork = None;
        }
    }

    fn last_committed(&self) -> EntryId {
        let term = self.log_terms.term_of(self.commit).expect("only committed entries are compacted");
        EntryId { term, index: self.commit }
    }
}

#[cfg(test)]
mod tests;
