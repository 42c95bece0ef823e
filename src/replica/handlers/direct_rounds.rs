//! Opens and closes the ReadIndex rounds that bypass the Raft thread.

use crate::replica::Replica;
use crate::replica::direct_rounds::{DirectRounds, OpenGrant, RoundGrant, Supervision};
use crate::replica::reads::EarlyRead;
use std::sync::Arc;

/// How many rounds a grant has. Afterwards a round of the replica finds out again which followers are the quickest.
const GRANT_ROUNDS: u64 = 4096;
/// A grant ends when no round was confirmed in this time. A follower that stops answering delays reads by twice as much
/// at most.
const CHECK_INTERVAL_MS: u64 = 4;
/// Behind slower links, two thread switches make no difference, and the checks would interrupt healthy rounds.
const ROUND_TIME_MAX_MS: u64 = 1;

impl<C: Clone> Replica<C> {
    /// Enables direct rounds. The host must offer them its early reads and the messages of its peers.
    pub(in crate::replica) fn enable_direct_rounds(&mut self, shared: Arc<DirectRounds<C>>) {
        self.direct = Some(Supervision { shared, open: None, own_round_since: None, reserved: 0, confirmed: 0 });
    }

    /// Ends a grant whose conditions no longer hold, or which is not used, and returns the reads that waited for it.
    /// Runs in each flush, before a vote or a new membership can leave this node.
    pub(crate) fn check_direct_rounds(&mut self) -> Vec<EarlyRead<C>> {
        let serving = self.serving();
        let Some(direct) = &mut self.direct else { return Vec::new() };
        let Some(open) = &mut direct.open else { return Vec::new() };
        let mut is_stalled = false;
        if self.now >= open.check_at {
            open.check_at = self.now + CHECK_INTERVAL_MS;
            let confirmed = direct.shared.confirmed();
            is_stalled = confirmed == direct.confirmed;
            direct.confirmed = confirmed;
        }
        let is_over = is_stalled || open.term != serving || open.voters != self.node.config().voters;
        if !is_over {
            return Vec::new();
        }
        direct.open = None;
        let reads = direct.shared.close();
        direct.confirmed = direct.shared.confirmed();
        reads
    }

    /// Records that early reads wait for a round of the replica.
    pub(crate) fn note_own_round(&mut self) {
        if let Some(direct) = &mut self.direct {
            direct.own_round_since.get_or_insert(self.now);
        }
    }

    /// Makes a grant once a round of the replica has been confirmed quickly.
    pub(crate) fn grant_direct_rounds(&mut self) {
        let term = self.serving();
        let applied = self.applier.applied();
        let Some(direct) = &mut self.direct else { return };
        if self.node.is_confirming() {
            return;
        }
        let own_round_since = direct.own_round_since.take();
        let is_quick = own_round_since.is_some_and(|since| self.now <= since + ROUND_TIME_MAX_MS);
        if !is_quick || term == 0 || direct.open.is_some() {
            return;
        }
        let Some((rounds, followers)) = self.node.reserve_rounds(GRANT_ROUNDS) else { return };
        let commit = |follower| applied.min(self.node.matched(follower).unwrap_or(0));
        let followers = followers.into_iter().map(|follower| (follower, commit(follower))).collect();
        direct.reserved += rounds.end + 1 - rounds.start;
        direct.shared.open(RoundGrant { leader: self.node.id(), term, rounds, followers });
        direct.open =
            Some(OpenGrant { term, voters: self.node.config().voters.clone(), check_at: self.now + CHECK_INTERVAL_MS });
    }

    /// Ends the grant, and returns the reads that waited for it.
    pub(crate) fn close_direct_rounds(&mut self) -> Vec<EarlyRead<C>> {
        let Some(direct) = self.direct.take() else { return Vec::new() };
        direct.shared.close()
    }

    pub(crate) fn ms_to_direct_check(&self) -> u64 {
        let open = self.direct.as_ref().and_then(|direct| direct.open.as_ref());
        open.map_or(u64::MAX, |open| open.check_at.saturating_sub(self.now))
    }

    /// The ReadIndex rounds of both kinds that were confirmed since startup.
    pub(crate) fn read_rounds(&self) -> u64 {
        match &self.direct {
            Some(direct) => self.node.confirmed_round() - direct.reserved + direct.confirmed,
            None => self.node.confirmed_round(),
        }
    }
}
