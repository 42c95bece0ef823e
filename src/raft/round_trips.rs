//! The round-trip times that the host measures, and the timeouts that follow from them. Safety depends on none of this.

use crate::raft::message::NodeId;
use crate::raft::node::Node;
use crate::raft::quorum;
use std::collections::{BTreeMap, VecDeque};

/// A link is as fast as the fastest of its latest samples, so a pause of either node does not make the link look slow.
const SAMPLES_MIN: usize = 2;
const SAMPLES_MAX: usize = 4;
/// The pre-vote, the vote and the first commit take a round trip each. The fourth is a margin.
const ROUND_TRIPS_PER_ELECTION: u32 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct MeasuredLink {
    samples: VecDeque<u32>,
    is_down: bool,
    /// The peer has timed out as the leader, and has neither sent a message nor opened a link since.
    is_silent: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RoundTrips(BTreeMap<NodeId, MeasuredLink>);

impl RoundTrips {
    pub(super) fn set_down(&mut self, peer: NodeId, is_down: bool) {
        if let Some(link) = self.0.get_mut(&peer) {
            link.is_down = is_down;
        }
    }

    pub(super) fn set_silent(&mut self, peer: NodeId, is_silent: bool) {
        if let Some(link) = self.0.get_mut(&peer) {
            link.is_silent = is_silent;
        }
    }

    /// Returns `None` if the link to `peer` is down, silent, or not measured yet.
    fn to(&self, peer: NodeId) -> Option<u32> {
        let link =
            self.0.get(&peer).filter(|link| !link.is_down && !link.is_silent && link.samples.len() >= SAMPLES_MIN)?;
        link.samples.iter().copied().min()
    }

    /// Lengthens `timeout`, if necessary, so that `peer` can answer within it.
    pub(super) fn reply_timeout(&self, peer: NodeId, timeout: u32) -> u32 {
        timeout.max(self.to(peer).unwrap_or(0).saturating_mul(2))
    }
}

impl Node {
    /// Reports one measurement of the round trip to `peer`.
    pub(crate) fn record_round_trip(&mut self, peer: NodeId, ticks: u32) {
        let samples = &mut self.round_trips.0.entry(peer).or_default().samples;
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(ticks.min(self.settings.election_ticks_max / ROUND_TRIPS_PER_ELECTION));
    }

    /// The round trip to `peer` in ticks, or 0 if it is unknown.
    pub(crate) fn round_trip(&self, peer: NodeId) -> u32 {
        self.round_trips.to(peer).unwrap_or(0)
    }

    /// The round trip to the nearest majority in ticks. With too few links for a majority, the longest known round trip.
    pub(crate) fn quorum_round_trip(&self) -> u32 {
        self.nearest_round_trips().pop().unwrap_or(0)
    }

    /// Like [`Node::quorum_round_trip`], but `None` with too few links for a majority.
    pub(crate) fn measured_quorum_round_trip(&self) -> Option<u32> {
        self.nearest_round_trips().get(quorum::majority(self.config().voters.len()) - 1).copied()
    }

    /// The known round trips to the voters of the nearest majority, in ascending order.
    fn nearest_round_trips(&self) -> Vec<u32> {
        let voters = &self.config().voters;
        let measured = |voter: &NodeId| if *voter == self.id { Some(0) } else { self.round_trips.to(*voter) };
        let mut round_trips: Vec<u32> = voters.iter().filter_map(measured).collect();
        round_trips.sort_unstable();
        round_trips.truncate(quorum::majority(voters.len()));
        round_trips
    }

    /// Returns the least argument of [`Node::set_stretch`] that leaves time for an election.
    pub(crate) fn stretch_for_links(&self) -> u32 {
        (ROUND_TRIPS_PER_ELECTION * self.quorum_round_trip()).saturating_sub(self.settings.election_ticks)
    }

    /// The timeout of a leadership transfer. The `target` may be further away than the majority.
    pub(super) fn transfer_ticks(&self, target: NodeId) -> u32 {
        self.election_ticks().max(ROUND_TRIPS_PER_ELECTION * self.round_trip(target))
    }
}
