//! Tracks the staleness of this node's state, for follower reads. A follower sends a timestamp to the leader, which
//! echoes it together with its commit index. Once that index is applied, the state contains everything that was
//! committed when the timestamp was taken.

use crate::raft::NodeId;
use std::collections::BTreeMap;

/// Returned by [`Replica::fresh_at`](super::Replica::fresh_at) if there is no readable state.
pub const NO_STATE: u64 = 0;
/// Returned by [`Replica::fresh_at`](super::Replica::fresh_at) if the age of the state is unknown.
pub const UNKNOWN_AGE: u64 = 1;
/// Set in the value that a leader returns. The other bits are the time until which that value is valid, because the
/// Raft thread may stall.
pub const LEADS: u64 = 1 << 63;

/// Returns the age in milliseconds, at `now`, of a state for which [`Replica::fresh_at`](super::Replica::fresh_at)
/// returned `fresh_at`. Returns `u64::MAX` if the age is unknown, and `None` if there is no readable state.
pub fn age_at(now: u64, fresh_at: u64) -> Option<u64> {
    match fresh_at {
        NO_STATE => None,
        UNKNOWN_AGE => Some(u64::MAX),
        leads if leads & LEADS > 0 => {
            let valid_until = leads & !LEADS;
            Some(if now < valid_until { 0 } else { u64::MAX })
        }
        at => Some(now.checked_sub(at).unwrap_or(u64::MAX)),
    }
}

/// What a node knows about the age of its state.
#[derive(Debug, Default)]
pub(crate) struct StateAge {
    /// This machine's clock.
    pub(crate) now: u64,
    /// On the leader: the latest timestamp of each follower.
    stamps: BTreeMap<NodeId, u64>,
    /// A commit index that is not applied yet, and a time by which no later entry was committed.
    pending: Option<(u64, u64)>,
    /// The last time at which the state is known to have been up to date; 0 if there is none.
    pub(crate) fresh_at: u64,
}

impl StateAge {
    pub(crate) fn stamp_of(&self, peer: NodeId) -> u64 {
        self.stamps.get(&peer).copied().unwrap_or(0)
    }

    pub(crate) fn record_stamp(&mut self, peer: NodeId, stamp: u64) {
        self.stamps.insert(peer, stamp);
    }

    /// Resets the tracking when this node becomes leader.
    pub(crate) fn become_leader(&mut self) {
        self.stamps.clear();
        self.pending = None;
    }

    /// Forgets the timestamp of a peer that restarted: if its machine rebooted, its clock was reset.
    pub(crate) fn forget(&mut self, peer: NodeId) {
        self.stamps.remove(&peer);
    }

    pub(crate) fn record_echo(&mut self, commit: u64, stamp: u64) {
        // Keep a pending echo: if newer ones replaced it, none would ever be applied under load. A timestamp in the
        // future is from before a reboot of this machine.
        if (1..=self.now).contains(&stamp) && self.pending.is_none() {
            self.pending = Some((commit, stamp));
        }
    }

    pub(super) fn fresh_at(&mut self, applied: u64) -> u64 {
        if let Some((_, stamp)) = self.pending.take_if(|(commit, _)| *commit <= applied) {
            self.fresh_at = stamp;
        }
        self.fresh_at
    }
}

#[cfg(test)]
mod tests;
