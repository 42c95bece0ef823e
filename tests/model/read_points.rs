//! A read at a follower, as far as its request confirms the term. With a ReadIndex round, it is a read at the leader.

use apexkv::raft::{Envelope, Node, NodeId, quorum};

/// A request for a read point, or its answer. It may be delayed for any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FollowerRead {
    pub(crate) follower: NodeId,
    pub(crate) leader: NodeId,
    pub(crate) term: u64,
    /// The number of entries that were committed when the read arrived.
    committed: u64,
    pub(crate) point: Option<u64>,
}

impl FollowerRead {
    pub(crate) fn ask(follower: &Node, committed: u64) -> Option<FollowerRead> {
        let Envelope { from, to, term, .. } = follower.standing_answer()?;
        Some(FollowerRead { follower: from, leader: to, term, committed, point: None })
    }

    /// Returns the answer, if the leader gives one at once. Members of the model apply what they commit.
    pub(crate) fn judge(self, leader: &Node) -> Result<Option<FollowerRead>, String> {
        let serves = leader.term() == self.term && leader.leads_from().is_some_and(|first| leader.commit() >= first);
        if !serves || !quorum::reached_by_pair(&leader.config().voters, self.leader, self.follower) {
            return Ok(None);
        }
        if leader.commit() < self.committed {
            return Err(format!("{self:?} gets the stale read point {}", leader.commit()));
        }
        Ok(Some(FollowerRead { point: Some(leader.commit()), committed: 0, ..self }))
    }
}
