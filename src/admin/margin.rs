//! How many voters may fail. STATUS, the status page, the metrics and `/readyz` all use this one rule. It reads no
//! clock and takes no lock.
//!
//! The voters that count are the largest set of healthy voters that are all linked with each other. Whichever voters
//! fail, the rest of that set can elect a leader and commit, as long as the rest is a majority.
//!
//! A healthy voter is ready, is in the current term, trails the leader by at most a few seconds, and has a disk that
//! responds and has room for its next log segment. A hung disk shows only after the next write. A voter in its headroom
//! counts only if producers are refused anyway.
//! No voter counts during an election, or while a change of the voters is uncommitted.

use crate::peers::wire::node_stats::NodeStats;
use crate::raft::{NodeId, quorum};
use crate::service::cluster::topology::DOWN_AFTER;
use std::collections::VecDeque;
use std::time::Duration;

/// A voter may trail the leader for as long as a voter may be silent.
const LAG_MAX: Duration = DOWN_AFTER;

/// Why a voter does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impairment {
    Disconnected,
    Replaced,
    Silent,
    FullDisk,
    Unready,
    Stalled,
    OtherTerm { term: u64, expected: u64 },
    NoTarget,
    VotersChanging,
    Behind { applied: u64, target: u64 },
    Unlinked { peer: NodeId },
}

impl Impairment {
    /// Returns the rest of a sentence whose subject is the voter.
    pub(crate) fn describe(self, id_of: impl Fn(NodeId) -> String) -> String {
        match self {
            Impairment::Disconnected => "is not connected".to_owned(),
            Impairment::Replaced => "is being replaced".to_owned(),
            Impairment::Silent => "has not responded".to_owned(),
            Impairment::FullDisk => "has a full disk".to_owned(),
            Impairment::Unready => "is not ready; its /readyz says why".to_owned(),
            Impairment::Stalled => "has a stalled disk, or is stuck".to_owned(),
            Impairment::OtherTerm { term, expected } => format!("is in term {term}, not {expected}"),
            Impairment::NoTarget => "cannot be assessed until a leader reports".to_owned(),
            Impairment::VotersChanging => "waits until a change of the voters is committed".to_owned(),
            Impairment::Behind { applied, target } => format!("has applied {applied} of {target} entries"),
            Impairment::Unlinked { peer } => format!("is not linked both ways with {}", id_of(peer)),
        }
    }
}

/// Determines whether a voter with these stats can be relied on for the quorum. The voter must have applied
/// `target_index`, which is `None` if no leader has set a target.
pub(crate) fn voter_health(stats: &NodeStats, term: u64, target_index: Option<u64>) -> Result<(), Impairment> {
    if stats.short_of_room {
        return Err(Impairment::FullDisk);
    }
    if !stats.ready {
        return Err(Impairment::Unready);
    }
    if !stats.live {
        return Err(Impairment::Stalled);
    }
    if stats.term != term {
        return Err(Impairment::OtherTerm { term: stats.term, expected: term });
    }
    let target = target_index.ok_or(Impairment::NoTarget)?;
    if stats.applied < target {
        return Err(Impairment::Behind { applied: stats.applied, target });
    }
    Ok(())
}

/// What one node knows about a voter.
#[derive(Clone, Debug)]
pub(crate) struct VoterReport {
    pub(crate) node: NodeId,
    /// The voter runs and responds. It may still be unhealthy.
    pub(crate) is_live: bool,
    pub(crate) health: Result<(), Impairment>,
    /// The peers that the voter is linked with. Releases up to 0.4.0 list no links, and count as linked with all.
    pub(crate) links: Option<Vec<NodeId>>,
}

impl VoterReport {
    fn impairment(&self) -> Option<Impairment> {
        match self.health {
            Err(impairment) => Some(impairment),
            Ok(()) if self.is_live => None,
            Ok(()) => Some(Impairment::Silent),
        }
    }

    fn lists(&self, peer: NodeId) -> bool {
        self.links.as_ref().is_none_or(|links| links.contains(&peer))
    }

    fn is_linked_with(&self, other: &VoterReport) -> bool {
        self.lists(other.node) && other.lists(self.node)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Margin {
    /// Any so many voters may fail. Negative only without a live majority, because alerts take that for an outage.
    pub(crate) spare: i64,
    /// The voters that do not count.
    pub(crate) uncounted: Vec<(NodeId, Impairment)>,
}

impl Margin {
    /// `voters` must have a report for every voter, including the dead ones.
    pub(crate) fn of(voters: &[VoterReport]) -> Margin {
        let healthy: Vec<&VoterReport> = voters.iter().filter(|voter| voter.impairment().is_none()).collect();
        let counted = largest_linked_set(&healthy);
        let mut uncounted = Vec::new();
        for voter in voters {
            let unlinked = counted.iter().find(|other| other.node != voter.node && !other.is_linked_with(voter));
            if let Some(impairment) = voter.impairment() {
                uncounted.push((voter.node, impairment));
            } else if let Some(other) = unlinked {
                uncounted.push((voter.node, Impairment::Unlinked { peer: other.node }));
            }
        }
        let majority = quorum::majority(voters.len());
        let live = voters.iter().filter(|voter| voter.is_live).count();
        let usable = if live < majority { live } else { counted.len().max(majority) };
        Margin { spare: usable as i64 - majority as i64, uncounted }
    }

    pub(crate) fn impairment_of(&self, voter: NodeId) -> Option<Impairment> {
        self.uncounted.iter().find(|(node, _)| *node == voter).map(|(_, impairment)| *impairment)
    }
}

/// Finds a maximum clique. The search is exponential, but a cluster has at most nine voters.
fn largest_linked_set<'a>(candidates: &[&'a VoterReport]) -> Vec<&'a VoterReport> {
    let Some((first, rest)) = candidates.split_first() else { return Vec::new() };
    let neighbours: Vec<&VoterReport> = rest.iter().copied().filter(|other| first.is_linked_with(other)).collect();
    let mut with_first = largest_linked_set(&neighbours);
    with_first.push(first);
    if with_first.len() >= rest.len() {
        return with_first;
    }
    let without_first = largest_linked_set(rest);
    if without_first.len() > with_first.len() { without_first } else { with_first }
}

/// The applied indexes that the leaders have recently reported. Nodes report at different moments, so under load every
/// voter would seem to be behind the leader's newest report. All times are on one monotonic clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderProgress {
    reports: VecDeque<(Duration, u64)>,
    /// The index that this node had applied before its start.
    pub(crate) recovered: u64,
}

impl LeaderProgress {
    pub(crate) fn record(&mut self, now: Duration, applied: u64) {
        self.reports.push_back((now, applied));
        // Stats that are older than `DOWN_AFTER` need no target.
        while self.reports.get(1).is_some_and(|(at, _)| *at + LAG_MAX + DOWN_AFTER <= now) {
            self.reports.pop_front();
        }
    }

    /// Returns the index that a voter's stats must show if they arrived at `reported_at`. Until a leader's report is
    /// old enough, a voter must not be behind the state with which this node has started.
    pub(crate) fn target_index(&self, reported_at: Duration) -> u64 {
        let earlier = self.reports.iter().rfind(|(at, _)| *at + LAG_MAX <= reported_at);
        earlier.map_or(self.recovered, |(_, applied)| *applied)
    }
}

#[cfg(test)]
mod tests;
