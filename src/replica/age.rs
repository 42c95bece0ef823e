//! Tracks the staleness of this node's state, for follower reads. A follower sends a timestamp to the leader, which echoes it together with
//! its commit index. Once that index is applied, the state contains everything that was committed when the timestamp was taken.

use crate::raft::NodeId;
use std::collections::BTreeMap;

/// Returned by [`Replica::fresh_at`](super::Replica::fresh_at) if there is no readable state.
pub const NO_STATE: u64 = 0;
/// Returned by [`Replica::fresh_at`](super::Replica::fresh_at) if the age of the state is unknown.
pub const UNKNOWN_AGE: u64 = 1;
/// Set in the value that a leader returns. The other bits are the time until which that value is valid, because the Raft thread may stall.
pub const LEADS: u64 = 1 << 63;

/// Returns the age in milliseconds, at `now`, of a state for which [`Replica::fresh_at`](super::Replica::fresh_at) returned `fresh_at`.
/// Returns `u64::MAX` if the age is unknown, and `None` if there is no readable state.
pub fn age_at(now: u64, fresh_at: u64) -> Option<u64> {
    match fresh_at {
        NO_STATE => None,
        UNKNOWN_AGE => Some(u64::MAX),
        leads if leads & LEADS > 0 => Some(if now < leads & !LEADS { 0 } else { u64::MAX }),
        at => Some(now.checked_sub(at).unwrap_or(u64::MAX)),
    }
}

/// What a node knows about the age of its state.
#[derive(Debug, Default)]
pub(crate) struct Age {
    /// This machine's clock.
    pub(crate) now: u64,
    /// On the leader: the latest timestamp of each follower.
    stamps: BTreeMap<NodeId, u64>,
    /// On a follower: a commit index that is not applied yet, and the timestamp that the leader echoed with it.
    told: Option<(u64, u64)>,
    pub(super) fresh_at: u64,
}

impl Age {
    pub(crate) fn stamp_of(&self, peer: NodeId) -> u64 {
        self.stamps.get(&peer).copied().unwrap_or(0)
    }

    pub(crate) fn heard(&mut self, peer: NodeId, stamp: u64) {
        self.stamps.insert(peer, stamp);
    }

    /// Resets the tracking when this node becomes leader.
    pub(crate) fn lead(&mut self) {
        (self.stamps, self.told) = (BTreeMap::new(), None);
    }

    /// Forgets the timestamp of a peer that restarted: if its machine rebooted, its clock was reset.
    pub(crate) fn forget(&mut self, peer: NodeId) {
        self.stamps.remove(&peer);
    }

    pub(crate) fn told(&mut self, (commit, stamp): (u64, u64)) {
        // Keep a pending echo: if newer ones replaced it, none would ever be applied under load. A timestamp in the future is from before a
        // reboot of this machine.
        if (1..=self.now).contains(&stamp) && self.told.is_none() {
            self.told = Some((commit, stamp));
        }
    }

    pub(super) fn fresh_at(&mut self, applied: u64) -> u64 {
        if let Some((_, stamp)) = self.told.take_if(|(commit, _)| *commit <= applied) {
            self.fresh_at = stamp;
        }
        self.fresh_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_counts_its_state_as_new_only_once_the_leaders_commit_is_applied() {
        let mut age = Age { now: 1_000, ..Age::default() };
        age.told((9, 1_001));
        assert_eq!(age.fresh_at(9), 0, "a stamp from before a restart of the machine");
        age.told((10, 0));
        age.told((10, 500));
        age.told((11, 600));
        assert_eq!((age.fresh_at(9), age.fresh_at(10)), (0, 500), "under load newer stamps do not replace one that waits");
        age.told((11, 600));
        assert_eq!((age.fresh_at(10), age.fresh_at(20)), (500, 600));
    }

    #[test]
    fn an_age_is_not_known_after_a_leader_has_stood_still_and_without_a_state_there_is_none() {
        let ages = [NO_STATE, UNKNOWN_AGE, LEADS | 1_000, LEADS | 900, 700, 1_100].map(|fresh_at| age_at(999, fresh_at));
        assert_eq!(ages, [None, Some(u64::MAX), Some(0), Some(u64::MAX), Some(299), Some(u64::MAX)]);
    }
}
