//! This node's contact with each member. The leader reports its own observations, and other nodes rely on the stats
//! that each member sends once per second. The margin comes from the latest stats, on every node.

use crate::admin::links::{PeerView, is_being_replaced};
use crate::admin::margin::{Impairment, LeaderProgress, Margin, VoterReport, voter_health};
use crate::peers::wire::handshake::LinkClass;
use crate::raft::{NodeId, RoleName};
use crate::replica::controller::{MemberHealth, Quorum};
use crate::replica::position::Position;
use crate::storage::files::membership::{MembershipEntry, Role};
use std::collections::BTreeMap;
use std::time::Duration;

/// A member not heard from for this long is reported as silent.
pub(super) const SILENT_AFTER: Duration = Duration::from_secs(3);

pub(crate) struct Contacts<'a> {
    peers: &'a dyn PeerView,
    uptime: Duration,
    position: &'a Position,
    health: BTreeMap<NodeId, MemberHealth>,
}

impl<'a> Contacts<'a> {
    pub(crate) fn new(peers: &'a dyn PeerView, uptime: Duration, position: &'a Position) -> Contacts<'a> {
        let leads = position.role == Some(RoleName::Leader) && !position.outlook.contacts.is_empty();
        let health = if leads {
            let observed = |number, contact: &MemberHealth| MemberHealth {
                live: contact.live && is_connected(peers, number),
                ..*contact
            };
            position.outlook.contacts.iter().map(|(number, contact)| (*number, observed(*number, contact))).collect()
        } else {
            let numbers = position.members().iter().map(|member| member.number);
            numbers.map(|number| (number, reported_health(peers, uptime, position, number))).collect()
        };
        Contacts { peers, uptime, position, health }
    }

    pub(super) fn health_of(&self, number: NodeId) -> MemberHealth {
        self.health.get(&number).copied().unwrap_or_default()
    }

    /// Counts the voters, and those among them that are live.
    pub(super) fn quorum(&self) -> Quorum {
        let voters = voters(self.position.members.as_ref());
        Quorum { voters: voters.len(), live: voters.iter().filter(|voter| self.health_of(**voter).live).count() }
    }

    /// The clock of `progress` must be the uptime.
    pub(crate) fn margin(&self, progress: &LeaderProgress) -> Margin {
        let voters = voters(self.position.members.as_ref());
        let reports: Vec<VoterReport> = voters.into_iter().map(|voter| self.report(voter, progress)).collect();
        Margin::of(&reports)
    }

    fn report(&self, node: NodeId, progress: &LeaderProgress) -> VoterReport {
        let position = self.position;
        let heard = self.peers.latest_stats(node).filter(|heard| heard.age < SILENT_AFTER);
        let mut health = if !is_connected(self.peers, node) {
            Err(if is_being_replaced(position, node) { Impairment::Replaced } else { Impairment::Disconnected })
        } else if let Some(heard) = &heard {
            let target = position.leader.map(|_| progress.target_index(self.uptime.saturating_sub(heard.age)));
            voter_health(&heard.stats, position.term, target)
        } else {
            Err(Impairment::Silent)
        };
        if health.is_ok() && are_voters_changing(position) {
            health = Err(Impairment::VotersChanging);
        }
        let links = heard.and_then(|heard| heard.extras.links.clone());
        // A leader always lists itself as live, even with a hung disk or a stuck Raft thread.
        let is_stalled_here = node == self.peers.own() && (!position.able || health == Err(Impairment::Stalled));
        VoterReport { node, is_live: self.health_of(node).live && !is_stalled_here, health, links }
    }
}

/// Returns the line that says how many voters may fail.
pub(super) fn summarize(quorum: Quorum, margin: &Margin) -> String {
    let Quorum { voters, live } = quorum;
    let verdict = match margin.spare {
        ..0 if quorum.decides() => "writes need a voter that is stuck, or whose disk is unusable".to_owned(),
        ..0 => "nothing can be written".to_owned(),
        0 => "none may fail".to_owned(),
        spare => format!("{spare} may fail"),
    };
    let noun = if voters == 1 { "voter" } else { "voters" };
    format!("{voters} {noun}, {live} live, {} needed: {verdict}", quorum.needed())
}

pub(super) fn voters(entry: Option<&MembershipEntry>) -> Vec<NodeId> {
    let members = entry.iter().flat_map(|entry| &entry.membership.members);
    members.filter(|member| member.role == Role::Voter).map(|member| member.number).collect()
}

/// Until a change of the voters is committed, a failure may bring the former voters back.
pub(super) fn are_voters_changing(position: &Position) -> bool {
    voters(position.members.as_ref()) != voters(position.committed_members.as_ref())
}

/// A link closes as soon as a process dies, whereas a new leader initially assumes that every member is live.
fn is_connected(peers: &dyn PeerView, number: NodeId) -> bool {
    number == peers.own() || peers.has_link_from(number, LinkClass::Control)
}

/// Returns a member's health as its node stats report it, for a node that is not the leader.
fn reported_health(peers: &dyn PeerView, uptime: Duration, position: &Position, number: NodeId) -> MemberHealth {
    if number == peers.own() {
        // Only the leader knows whether a learner has caught up.
        return MemberHealth { live: position.able, able: position.able, ..MemberHealth::default() };
    }
    let heard = peers.latest_stats(number);
    let age = heard.as_ref().map_or(uptime, |heard| heard.age);
    let live = is_connected(peers, number) && age < SILENT_AFTER && heard.is_some_and(|heard| heard.stats.live);
    MemberHealth { silent_ms: age.as_millis() as u64, live, ..MemberHealth::default() }
}

#[cfg(test)]
mod tests;
