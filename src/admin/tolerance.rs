//! Implements `/readyz?failure-tolerance=N`: checks that the cluster would keep a healthy majority if N more voters
//! failed.
//!
//! An operator stops a node based on this result, so information received before the request is ignored: a frozen or
//! unplugged machine keeps its links open for seconds. A [`Survey`] therefore waits for fresh node stats from the
//! voters, which every release sends once per second.
//!
//! The operator should query a voter that stays up: the other voters report a silent loss of their links only after
//! seconds, and releases up to 0.4.0 report no links.

use crate::admin::contacts::{are_voters_changing, voters};
use crate::admin::links::linked_members;
use crate::admin::margin::{Impairment, Margin, VoterReport, voter_health};
use crate::admin::status::StatusView;
use crate::peers::wire::node_stats::NodeStats;
use crate::raft::{NodeId, RoleName, quorum};
use crate::replica::position::Position;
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
        if are_voters_changing(&position) {
            return ToleranceVerdict::NotTolerated("a change of the voters is not committed yet".to_owned());
        }
        let peers = &*member.peers;
        let began = self.began;
        let fresh = |node| peers.stats_of(node).filter(|heard| heard.sent_after(began) && heard.at.elapsed() < OVERDUE);
        if self.target_index.is_none() {
            self.target_index = if leader == peers.own() {
                Some(position.commit)
            } else {
                fresh(leader).map(|heard| heard.stats.applied.max(position.commit))
            };
        }
        let report = |node| {
            let (health, links) = if node == peers.own() {
                (voter_health(own, position.term, self.target_index), Some(linked_members(peers, &position)))
            } else if !peers.alive(node) {
                (Err(Impairment::Disconnected), None)
            } else if let Some(heard) = fresh(node)
                && !is_silent(&position, node)
            {
                (voter_health(&heard.stats, position.term, self.target_index), heard.extras.links.clone())
            } else {
                (Err(Impairment::Silent), None)
            };
            // A survey vouches only for the voters that it has found healthy.
            VoterReport { node, is_live: health.is_ok(), health, links }
        };
        let reports: Vec<VoterReport> = voters(position.members.as_ref()).into_iter().map(report).collect();
        verdict(&reports, failures, |node| peers.id_of(node))
    }
}

/// Returns whether `node` has stopped responding to heartbeats, which only the leader can know.
fn is_silent(position: &Position, node: NodeId) -> bool {
    position.role == Some(RoleName::Leader) && !position.outlook.contacts.get(&node).is_some_and(|contact| contact.live)
}

/// Whether the next stats may well show that the voter counts. A single slow sync looks like a stall, and the two ends
/// report a new link at different moments.
fn may_pass(impairment: Impairment) -> bool {
    match impairment {
        Impairment::Disconnected | Impairment::Replaced | Impairment::FullDisk | Impairment::Unready => false,
        Impairment::Silent
        | Impairment::Stalled
        | Impairment::OtherTerm { .. }
        | Impairment::NoTarget
        | Impairment::VotersChanging
        | Impairment::Behind { .. }
        | Impairment::Unlinked { .. } => true,
    }
}

fn verdict(voters: &[VoterReport], failures: usize, id_of: impl Fn(NodeId) -> String) -> ToleranceVerdict {
    let all = voters.len();
    let majority = quorum::majority(all);
    let needed = majority.saturating_add(failures);
    if needed > all {
        let spare = all.saturating_sub(majority);
        let s = if all == 1 { "" } else { "s" };
        return ToleranceVerdict::NotTolerated(format!("with {all} voter{s} at most {spare} may fail, not {failures}"));
    }
    let Margin { uncounted, .. } = Margin::of(voters);
    let healthy = all - uncounted.len();
    let lost = uncounted.iter().filter(|(_, impairment)| !may_pass(*impairment)).count();
    let text = format!("{healthy} of {all} voters are healthy, {needed} needed");
    if healthy >= needed {
        return ToleranceVerdict::Tolerated(text);
    }
    // If the result is already certain, do not blame voters that have not had time to report.
    let is_certain = all - lost < needed;
    let blamed = uncounted.iter().filter(|(_, impairment)| !is_certain || !may_pass(*impairment));
    let reasons = blamed.map(|(node, impairment)| format!("{} {}", id_of(*node), impairment.describe(&id_of)));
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
