//! Moves the leader to where commits are fast, by a planned handover. `replica/placement.rs` has the rules.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::placement::{PlacementReport, PlacementStatus};
use std::collections::BTreeMap;

impl<C: Clone> Replica<C> {
    /// Compares this node with the other voters, and hands over if that is due. `report_of` returns `None` for a voter
    /// whose release sends no report. Returns a new status about once a second.
    pub(crate) fn place_leader(
        &mut self,
        report_of: impl Fn(NodeId) -> Option<PlacementReport>,
    ) -> Option<PlacementStatus> {
        if !self.placement.is_due(self.now) {
            return None;
        }
        let round_trip_ms = self.node.measured_quorum_round_trip();
        let figures = self.figures_of_successors(report_of).unwrap_or_default();
        self.placement.compare(round_trip_ms, &figures, self.now);
        let faster = self.placement.faster;
        if let Some(faster) = faster
            && self.may_move_leader()
        {
            log::info!(
                target: "leader_moves",
                "this leader is {} ms from a majority, and hands over to member {}, which is {} ms from one",
                faster.leader_round_trip_ms,
                faster.voter.0,
                faster.round_trip_ms
            );
            self.placement.note_attempt(self.now);
            self.hand_over(Some(faster.voter));
            self.handover.is_optional = true;
        }
        Some(PlacementStatus { report: PlacementReport { round_trip_ms, chosen: self.placement.chosen }, faster })
    }

    /// Returns the figures of the voters that could take over, if this node leads and all voters report. Also notes
    /// whether an admin has chosen this leader.
    fn figures_of_successors(
        &mut self,
        report_of: impl Fn(NodeId) -> Option<PlacementReport>,
    ) -> Option<BTreeMap<NodeId, u32>> {
        if !self.node.is_leader() {
            return None;
        }
        let own = self.node.id();
        let term = self.node.term();
        let others = self.node.config().voters.iter().copied().filter(|voter| *voter != own);
        let reports: Vec<_> = others.map(|voter| (voter, report_of(voter))).collect();
        if reports.iter().any(|(_, report)| report.is_some_and(|report| report.chosen == Some((term, own)))) {
            self.placement.held_term = term;
        }
        let mut figures = BTreeMap::new();
        for (voter, report) in reports {
            let health = self.controller.status.contacts.get(&voter);
            let could_lead = health.is_some_and(|health| health.live && health.able && health.caught_up);
            figures.extend(report?.round_trip_ms.filter(|_| could_lead).map(|ms| (voter, ms)));
        }
        Some(figures)
    }

    fn may_move_leader(&self) -> bool {
        self.placement.held_term != self.node.term()
            && !self.placement.is_paused(self.now)
            && !self.slow_leader.is_tolerant(self.age.now)
            && self.now >= self.controller.handover_due
            && self.check_may_propose().is_ok()
    }

    /// Makes an admin's choice of a leader hold for that leader's term.
    pub(super) fn note_chosen_leader(&mut self, chosen: NodeId) {
        if chosen == self.node.id() {
            self.placement.held_term = self.node.term();
        } else {
            self.placement.chosen = Some((self.node.term() + 1, chosen));
        }
    }
}
