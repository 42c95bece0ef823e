//! Ghost state: what the oracle has observed of one node, independently of what the node itself remembers.

use apexkv::raft::{EntryId, HardState, NodeId};

/// The observed behaviour of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ghost {
    /// The terms of all its entries, including the compacted ones, which are committed.
    pub(crate) terms: Vec<u64>,
    /// The number of compacted entries.
    pub(crate) base: u64,
    pub(crate) durable: u64,
    /// The terms of the entries on its disk, according to completed jobs.
    pub(crate) on_disk: Vec<u64>,
    pub(crate) commit: u64,
    pub(crate) applied: u64,
    /// The last index of a snapshot that is being installed, or was. A restart may find either the old log or the new
    /// one.
    pub(crate) installing: Option<u64>,
    /// The term and the highest index of its newest acknowledgement.
    pub(crate) acknowledged: (u64, u64),
    /// The hard state on its disk.
    pub(crate) hard_state: HardState,
    /// The highest term in any message that it sent.
    pub(crate) sent_term: u64,
    /// The voters in effect when it was last observed.
    pub(crate) voters: Vec<NodeId>,
    /// The term in which it currently leads.
    pub(crate) leads: Option<u64>,
    /// Its current term.
    pub(crate) term: u64,
    pub(crate) observations: u64,
    /// Its vote floor; zero if there is none.
    pub(crate) floor: EntryId,
    /// For each quarantined log, the terms of its durable entries. The vote floor must cover them.
    pub(crate) quarantined: Vec<Vec<u64>>,
}

impl Ghost {
    /// Whether the node holds an entry durably, or its vote floor covers the entry.
    pub(crate) fn keeps(&self, id: EntryId) -> bool {
        let position = id.index as usize - 1;
        let held = self.durable >= id.index && self.terms.get(position) == Some(&id.term);
        held || self.quarantined.iter().any(|log| log.get(position) == Some(&id.term))
    }
}

/// Returns the length of the common prefix of two logs.
pub(crate) fn common_prefix(one: &[u64], other: &[u64]) -> u64 {
    one.iter().zip(other).take_while(|(one, other)| one == other).count() as u64
}
