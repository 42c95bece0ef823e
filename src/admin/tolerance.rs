//! Implements `/readyz?failure-tolerance=N`: checks that the cluster would keep a healthy majority if N more voters
//! failed.
//!
//! An operator stops a node based on this result, so information received before the request is ignored: a frozen or
//! unplugged machine keeps its links open for seconds. A [`Survey`] therefore waits for fresh node stats from the
//! voters, which every release sends once per second.
//!
//! A node sees only its own links, so the operator must query a voter that stays up, not the one that is to be stopped.

use crate::admin::status::StatusView;
use crate::peers::wire::node_stats::NodeStats;
use crate::raft::{NodeId, RoleName, quorum};
use crate::replica::position::Position;
use crate::storage::files::membership::{MembershipEntry, Role};
use std::time::{Duration, Instant};

/// Maximum duration of a survey. A follower needs the leader's next stats and, under load, two further reports from the
/// other voters.
pub(super) const SURVEY_TIMEOUT: Duration = Duration::from_millis(3200);
/// Node stats arrive once per second. If a node's latest stats are older than this, it has missed a report.
const OVERDUE: Duration = Duration::from_millis(1500);

/// The result of a survey so far.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ToleranceVerdict {
    /// Enough voters are healthy. The text gives the counts.
    Tolerated(String),
    /// Too few voters are healthy. The text also names the unhealthy ones, with the reasons.
    NotTolerated(String),
    /// The result depends on node stats that have not arrived yet. If they never do, the check fails.
    Undecided(String),
}

#[derive(Debug, PartialEq, Eq)]
enum VoterHealth {
    Healthy,
    Unhealthy(String),
    /// Not known to be healthy, but its next stats may show that it is.
    Unconfirmed(String),
}

/// One assessment of the voters' health.
pub(super) struct Survey {
    began: Instant,
    /// An index that the leader had committed at some time after `began`. A voter has caught up once it has applied
    /// this index.
    target_index: Option<u64>,
}

impl Survey {
    pub(super) fn begin() -> Survey {
        Survey { began: Instant::now(), target_index: None }
    }

    pub(super) fn is_over(&self) -> bool {
        self.began.elapsed() >= SURVEY_TIMEOUT
    }

    /// Checks whether the cluster would survive `failures` voter failures. `own` holds this node's current stats.
    pub(super) fn evaluate(&mut self, status: &StatusView, own: &NodeStats, failures: usize) -> ToleranceVerdict {
        let position = status.current();
        let member = match status.member.get() {
            Some(member) if position.members.is_some() => member,
            _ => return ToleranceVerdict::NotTolerated("this node does not know the members yet".to_owned()),
        };
        let Some(leader) = position.leader else {
            return ToleranceVerdict::NotTolerated("no leader is known".to_owned());
        };
        if voters(position.members.as_ref()) != voters(position.committed_members.as_ref()) {
            return ToleranceVerdict::NotTolerated("a change of the voters is not committed yet".to_owned());
        }
        let peers = &member.peers;
        let began = self.began;
        let fresh = |node| peers.stats_of(node).filter(|heard| heard.sent_after(began) && heard.at.elapsed() < OVERDUE);
        if self.target_index.is_none() {
            self.target_index = if leader == peers.own() {
                Some(position.commit)
            } else {
                fresh(leader).map(|heard| heard.stats.applied.max(position.commit))
            };
        }
        let health = |node| {
            if node == peers.own() {
                return voter_health(own, position.term, self.target_index);
            }
            let heard = fresh(node);
            if !peers.alive(node) {
                return VoterHealth::Unhealthy("is not connected".to_owned());
            }
            match heard {
                Some(heard) if !is_silent(&position, node) => {
                    voter_health(&heard.stats, position.term, self.target_index)
                }
                _ => VoterHealth::Unconfirmed("has not responded".to_owned()),
            }
        };
        let all: Vec<_> =
            voters(position.members.as_ref()).into_iter().map(|node| (peers.id_of(node), health(node))).collect();
        count(&all, failures)
    }
}

fn voters(entry: Option<&MembershipEntry>) -> Vec<NodeId> {
    let members = entry.iter().flat_map(|entry| &entry.membership.members);
    members.filter(|member| member.role == Role::Voter).map(|member| member.number).collect()
}

/// Returns whether `node` has stopped responding to heartbeats, which only the leader can know.
fn is_silent(position: &Position, node: NodeId) -> bool {
    position.role == Some(RoleName::Leader) && !position.outlook.contacts.get(&node).is_some_and(|contact| contact.live)
}

/// Determines whether a voter with these stats can be relied on for the quorum.
fn voter_health(stats: &NodeStats, term: u64, target_index: Option<u64>) -> VoterHealth {
    if stats.short_of_room {
        return VoterHealth::Unhealthy("has a full disk".to_owned());
    }
    if !stats.ready {
        return VoterHealth::Unhealthy("is not ready; its /readyz says why".to_owned());
    }
    if !stats.live {
        // Only unconfirmed, because a single slow sync can cause this.
        return VoterHealth::Unconfirmed("has a stalled disk, or is stuck".to_owned());
    }
    if stats.term != term {
        return VoterHealth::Unconfirmed(format!("is in term {}, not {term}", stats.term));
    }
    match target_index {
        None => VoterHealth::Unconfirmed("cannot be compared with the leader".to_owned()),
        Some(goal) if stats.applied < goal => {
            VoterHealth::Unconfirmed(format!("has applied {} of {goal} entries", stats.applied))
        }
        Some(_) => VoterHealth::Healthy,
    }
}

fn count(voters: &[(String, VoterHealth)], failures: usize) -> ToleranceVerdict {
    let all = voters.len();
    let majority = quorum::majority(all);
    let needed = majority.saturating_add(failures);
    if needed > all {
        let spare = all.saturating_sub(majority);
        let s = if all == 1 { "" } else { "s" };
        return ToleranceVerdict::NotTolerated(format!("with {all} voter{s} at most {spare} may fail, not {failures}"));
    }
    let healthy = voters.iter().filter(|(_, health)| *health == VoterHealth::Healthy).count();
    let lost = voters.iter().filter(|(_, health)| matches!(health, VoterHealth::Unhealthy(_))).count();
    let text = format!("{healthy} of {all} voters are healthy, {needed} needed");
    if healthy >= needed {
        return ToleranceVerdict::Tolerated(text);
    }
    // If the result is already certain, do not blame voters that have not had time to report.
    let is_certain = all - lost < needed;
    let reasons = voters.iter().filter_map(|(id, health)| match health {
        VoterHealth::Unhealthy(reason) => Some(format!("{id} {reason}")),
        VoterHealth::Unconfirmed(reason) if !is_certain => Some(format!("{id} {reason}")),
        _ => None,
    });
    let reasons = reasons.collect::<Vec<_>>().join("; ");
    if is_certain {
        ToleranceVerdict::NotTolerated(format!(
            "at most {} of {all} voters are healthy, {needed} needed: {reasons}",
            all - lost
        ))
    } else {
        ToleranceVerdict::Undecided(format!("{text}: {reasons}"))
    }
}

#[cfg(test)]
mod tests;
