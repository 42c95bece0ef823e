//! The voting rules, for a node in any role: which pre-votes and votes it grants.

use crate::raft::message::{EntryId, Message, NodeId};
use crate::raft::node::{Node, Role};

/// After a node has granted a pre-vote it delays its own by at least this many ticks, so that two candidates do not
/// split the votes.
const YIELD_TICKS: u32 = 20;

impl Node {
    /// Reports whether a leader may hold a read lease that relies on this node, or another cluster may have replaced
    /// this one. A bound node grants no pre-vote or vote, and does not campaign. Neither a broken link nor a new term
    /// ends that. A leadership transfer overrides it, because the leader that orders one has given up its lease.
    pub(crate) fn set_bound(&mut self, is_bound: bool) {
        self.is_bound = is_bound;
    }

    /// Whether this node is the leader, or has a leader that counts as alive.
    fn has_live_leader(&self) -> bool {
        self.is_leader() || self.leader_alive_ticks > 0 || self.is_bound
    }

    /// The election restriction (paper, section 5.4.1): whether a log that ends at `last` is at least as up to date as
    /// this node's log and its vote floor.
    ///
    /// The floor is ignored in a cluster of two initial voters whose membership never changed. There every commit
    /// needed both nodes, so the other voter has all committed entries, and it does not campaign if it has lost its own
    /// log.
    fn is_up_to_date(&self, last: EntryId) -> bool {
        let is_initial_pair = self.config().voters.len() == 2 && !self.fitness.had_config_change;
        let floor = if is_initial_pair { EntryId::default() } else { self.fitness.floor };
        last >= self.log_terms.last().max(floor)
    }

    /// Replies whether this node would vote for the sender. Changes neither term nor vote. The sender need not be a
    /// voter in this node's configuration: the entry that made it one may not have arrived yet (thesis, section 4.2.2).
    pub(super) fn on_pre_vote(&mut self, from: NodeId, proposed_term: u64, last: EntryId) {
        let granted = proposed_term > self.hard_state.term && self.is_up_to_date(last) && !self.has_live_leader();
        if granted {
            self.yield_to(from, last);
        }
        self.send_immediately(from, Message::PreVoteReply { proposed_term, granted });
    }

    /// Delays this node's own pre-vote in favour of the sender's. If two nodes run a pre-vote at the same time, the one
    /// with the more up-to-date log continues, or with equal logs the one with the higher id.
    fn yield_to(&mut self, other: NodeId, last: EntryId) {
        if self.pre_vote_timer.is_some() {
            self.pre_vote_timer = None;
            // The sender's request for the vote arrives a round trip from now.
            let delay = YIELD_TICKS + self.round_trip(other);
            self.schedule_pre_vote(delay, 2 * delay);
        }
        let own = (self.log_terms.last(), self.id);
        if let Role::Candidate(candidacy) = &self.role
            && candidacy.is_pre_vote()
            && own < (last, other)
        {
            self.step_down();
        }
    }

    /// `RequestVote` (paper, sections 5.2 and 5.4.1). A node with a live leader rejects it and keeps its term (thesis,
    /// section 4.2.3), except in a leadership transfer.
    pub(super) fn on_vote(&mut self, from: NodeId, term: u64, last: EntryId, transfer: bool) {
        if term < self.hard_state.term || (self.has_live_leader() && !transfer) {
            self.send(from, Message::VoteReply { granted: false });
            return;
        }
        if term > self.hard_state.term {
            self.adopt_term(term);
        }
        let can_vote = self.hard_state.vote.is_none() || self.hard_state.vote == Some(from);
        // Two nodes of the other branch would hand leadership to each other for ever, although neither can commit.
        let prolongs_fork = transfer && self.fork.is_some() && last.term > self.log_terms.last().term;
        let granted = can_vote && self.is_up_to_date(last) && self.leader.is_none() && !prolongs_fork;
        if granted {
            self.become_follower(None);
            self.hard_state.vote = Some(from);
            self.pre_vote_timer = None;
            self.reset_election_timer();
            // The first heartbeat of a distant winner arrives a round trip from now.
            let round_trip = self.round_trip(from);
            self.election_timer = self.election_timer.map(|ticks| ticks.saturating_add(round_trip));
        }
        self.send(from, Message::VoteReply { granted });
    }
}
