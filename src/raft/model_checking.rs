//! Support for the model checker (`tests/model`): makes states equal that differ only in timers, random state and
//! sequence numbers. This changes when a node acts, never how it decides.

use crate::raft::node::{Node, Role};
use crate::raft::rng::SplitMix64;

impl Node {
    /// Normalizes timers, random state and sequence numbers. Afterwards:
    ///
    /// * An election is due after twice the minimum election timeout.
    /// * A leader that counts as alive does so for a whole election timeout.
    /// * A leader has just heard from all its followers.
    /// * Pending writes are numbered from 1, and a pending hard state has ticket 1. The host must renumber its own in
    ///   the same way.
    #[doc(hidden)]
    pub fn normalise_for_search(&mut self) {
        let election = self.settings.election_ticks;
        let heartbeat = self.settings.heartbeat_ticks;
        self.rng = SplitMix64::new(0);
        self.election_timer = self.election_timer.map(|_| 2 * election);
        self.leader_alive_ticks = if self.leader_alive_ticks > 0 { election } else { 0 };
        self.pre_vote_timer = None;
        self.failed_elections = 0;
        self.campaign_ban_ticks = 0;
        self.storing = self.storing.map(|(_, state)| (1, state));
        self.next_ticket = if self.storing.is_some() { 2 } else { 1 };
        for (write, number) in self.writes.iter_mut().zip(1..) {
            write.sequence = number;
        }
        self.next_write = self.writes.len() as u64 + 1;
        if let Role::Leader(leadership) = &mut self.role {
            leadership.normalise_for_search(heartbeat);
        }
    }
}
