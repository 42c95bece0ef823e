//! ReadIndex (Ongaro's thesis, section 6.4): before it serves a read, the leader confirms its leadership with a round
//! of messages to a majority. A reply to a message that was sent before the read arrived never confirms that read.
//!
//! One round serves all reads that arrived before it, and the next round starts when it is confirmed. So under load
//! many reads share a round. To save work, a round for several reads first goes only to as many followers as a majority
//! needs: those that replied first last time. If they are unknown or do not reply soon, the leader broadcasts the
//! round. It always broadcasts the round for a single read, which then waits only for the fastest replies.

use crate::raft::leader::Leadership;
use crate::raft::message::{Message, NodeId};
use crate::raft::node::Node;
use crate::raft::quorum;
use crate::raft::ready::ReadTicket;
use std::ops::Range;

/// An unconfirmed round is broadcast after this fraction of the heartbeat interval, or after
/// [`BROADCAST_DELAY_TICKS_MAX`] if that is sooner.
const BROADCAST_DELAY_DIVISOR: u32 = 8;
const BROADCAST_DELAY_TICKS_MAX: u32 = 10;

/// A round for at least this many reads first goes only to as many followers as a majority needs. The host may count
/// reads that arrived together on one connection as one.
const SEVERAL_READS: u32 = 2;

/// The state of a leader's ReadIndex rounds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ReadIndexRounds {
    /// The number of the latest round that was started.
    pub(super) latest: u64,
    /// How many reads wait for the next round.
    waiting: u32,
    /// Ticks until the current round is broadcast; `None` if it has been, or if no round is in progress.
    broadcast_timer: Option<u32>,
    /// The followers whose replies confirmed the last round.
    quickest: Vec<NodeId>,
}

impl ReadIndexRounds {
    /// The state with no round in progress. `confirmed` is the latest confirmed round.
    pub(super) fn new(confirmed: u64) -> ReadIndexRounds {
        ReadIndexRounds { latest: confirmed, waiting: 0, broadcast_timer: None, quickest: Vec::new() }
    }

    pub(super) fn normalise_for_search(&mut self) {
        self.broadcast_timer = self.broadcast_timer.map(|_| 1);
        self.waiting = self.waiting.min(SEVERAL_READS);
    }

    /// Returns the ticks until the current round is broadcast.
    pub(super) fn next_deadline(&self) -> Option<u32> {
        self.broadcast_timer
    }

    /// Advances the timer by `ticks`. Returns true, once, when the current round must be broadcast.
    pub(super) fn tick(&mut self, ticks: u32) -> bool {
        self.broadcast_timer = self.broadcast_timer.map(|left| left.saturating_sub(ticks));
        self.broadcast_timer.take_if(|left| *left == 0).is_some()
    }
}

impl Node {
    /// Registers a ReadIndex read, and returns the round and the index that it must wait for. Returns `None` if this
    /// node is not the leader.
    pub fn read(&mut self) -> Option<ReadTicket> {
        let commit = self.commit;
        let leadership = self.leadership_mut()?;
        leadership.rounds.waiting = leadership.rounds.waiting.saturating_add(1);
        let index = commit.max(leadership.noop);
        // The current round does not count: its messages may have been sent before the read arrived.
        Some(ReadTicket { round: leadership.rounds.latest + 1, index })
    }

    /// Whether a ReadIndex round is in progress. Reads that arrive now wait for the next one.
    pub fn is_confirming(&self) -> bool {
        self.leadership().is_some_and(|leadership| leadership.rounds.latest > self.confirmed_round)
    }

    /// The latest confirmed round.
    pub(crate) fn confirmed_round(&self) -> u64 {
        self.confirmed_round
    }

    /// Sets `count` round numbers aside, for rounds that the host runs itself, and returns them with the followers to
    /// ask. Returns `None` while a read waits, and if no follower is needed or none is known to reply.
    ///
    /// The core continues above these numbers, so their echoes confirm none of its rounds. Its own heartbeats repeat
    /// its latest number, which is why that is not among them.
    pub(crate) fn reserve_rounds(&mut self, count: u64) -> Option<(Range<u64>, Vec<NodeId>)> {
        let followers = self.followers_to_ask()?;
        if !self.is_voter() || followers.is_empty() || self.is_confirming() {
            return None;
        }
        let rounds = &mut self.leadership_mut()?.rounds;
        if rounds.waiting > 0 {
            return None;
        }
        let reserved = rounds.latest + 1..rounds.latest + 1 + count;
        rounds.latest = reserved.end;
        self.confirmed_round = reserved.end;
        Some((reserved, followers))
    }

    /// Starts a ReadIndex round if reads are waiting and none is in progress.
    pub(super) fn start_read_index_round(&mut self) {
        let broadcast_delay =
            (self.settings.heartbeat_ticks / BROADCAST_DELAY_DIVISOR).clamp(1, BROADCAST_DELAY_TICKS_MAX);
        let confirming = self.is_confirming();
        let Some(Leadership { rounds, .. }) = self.leadership_mut() else { return };
        if rounds.waiting == 0 || confirming {
            return;
        }
        let serves_several = rounds.waiting >= SEVERAL_READS;
        rounds.waiting = 0;
        rounds.latest += 1;
        if serves_several && let Some(quickest) = self.followers_to_ask() {
            if let Some(Leadership { rounds, .. }) = self.leadership_mut() {
                rounds.broadcast_timer = Some(broadcast_delay);
            }
            for peer in quickest {
                self.send_heartbeat(peer);
            }
        } else {
            self.broadcast_heartbeat();
        }
        self.confirm_reads();
    }

    /// Handles the loss of the link to `peer`: if the current round depends on its reply, broadcasts the round.
    pub(super) fn exclude_from_read_index(&mut self, peer: NodeId) {
        let Some(Leadership { rounds, .. }) = self.leadership_mut() else { return };
        let was_asked = rounds.quickest.contains(&peer);
        rounds.quickest.retain(|quick| *quick != peer);
        if was_asked && rounds.broadcast_timer.is_some() {
            rounds.broadcast_timer = None;
            self.broadcast_heartbeat();
        }
    }

    /// Returns the voters that confirmed the last round, as many as a majority needs in addition to this node; `None`
    /// if there are too few.
    fn followers_to_ask(&self) -> Option<Vec<NodeId>> {
        let voters = &self.config().voters;
        let own_vote = if self.is_voter() { 1 } else { 0 };
        let needed = quorum::majority(voters.len()) - own_vote;
        let quickest = self.leadership()?.rounds.quickest.iter().copied().filter(|voter| voters.contains(voter));
        let asked: Vec<NodeId> = quickest.take(needed).collect();
        (asked.len() == needed).then_some(asked)
    }

    pub(super) fn send_heartbeat(&mut self, peer: NodeId) {
        if let Some(heartbeat) = self.heartbeat_for(peer) {
            self.send(peer, heartbeat);
        }
    }

    /// Returns a heartbeat for `peer`, if this node leads it. The host may send one at any time.
    pub(crate) fn heartbeat_for(&self, peer: NodeId) -> Option<Message> {
        let leadership = self.leadership()?;
        let progress = leadership.progress.get(&peer)?;
        let commit = self.commit.min(progress.matched);
        let round = leadership.rounds.latest;
        Some(Message::Heartbeat { commit, round })
    }

    /// Records a message from follower `from` in this term, which acknowledges ReadIndex round `round`.
    pub(super) fn on_follower_contact(&mut self, from: NodeId, round: u64) {
        let latest = self.leadership().map_or(0, |leadership| leadership.rounds.latest);
        if let Some(progress) = self.progress_mut(from) {
            progress.silent_ticks = 0;
            // Acknowledging a round that has not started would confirm future reads.
            progress.round = progress.round.max(round.min(latest));
            self.confirm_reads();
        }
    }

    pub(super) fn confirm_reads(&mut self) {
        let Some(leadership) = self.leadership() else { return };
        let acknowledged =
            |voter| leadership.progress.get(&voter).map_or(leadership.rounds.latest, |progress| progress.round);
        let voters = &self.config().voters;
        let confirmed = quorum::agreed(voters, acknowledged);
        if confirmed <= self.confirmed_round {
            return;
        }
        let quickest =
            voters.iter().copied().filter(|voter| *voter != self.id && acknowledged(*voter) >= confirmed).collect();
        self.confirmed_round = confirmed;
        if let Some(Leadership { rounds, .. }) = self.leadership_mut() {
            rounds.quickest = quickest;
            rounds.broadcast_timer = None;
        }
    }
}
