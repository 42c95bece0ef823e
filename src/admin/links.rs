//! This node's links with the other members, as its stats and the problem `link` report them.

use crate::peers::Peers;
use crate::peers::wire::handshake::LinkClass;
use crate::peers::wire::node_stats::{NodeStats, StatsExtras};
use crate::raft::NodeId;
use crate::replica::position::Position;
use crate::service::cluster::topology::DOWN_AFTER;
use crate::storage::files::membership::Role;
use std::sync::Arc;
use std::time::Duration;

/// The stats that a member last sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct AgedStats {
    pub(crate) age: Duration,
    pub(crate) stats: Arc<NodeStats>,
    pub(crate) extras: Arc<StatsExtras>,
}

/// A node's knowledge of its peers. The simulator has its own links and clocks.
pub(crate) trait PeerView {
    fn own(&self) -> NodeId;
    /// Whether the control link and the bulk link to a peer are open.
    fn reaches(&self, peer: NodeId) -> bool;
    fn has_link_from(&self, peer: NodeId, class: LinkClass) -> bool;
    /// The member may be this node.
    fn latest_stats(&self, member: NodeId) -> Option<AgedStats>;
}

impl PeerView for Peers {
    fn own(&self) -> NodeId {
        Peers::own(self)
    }

    fn reaches(&self, peer: NodeId) -> bool {
        Peers::reaches(self, peer)
    }

    fn has_link_from(&self, peer: NodeId, class: LinkClass) -> bool {
        Peers::has_link_from(self, peer, class)
    }

    fn latest_stats(&self, member: NodeId) -> Option<AgedStats> {
        let heard = self.stats_of_member(member)?;
        Some(AgedStats { age: heard.at.elapsed(), stats: heard.stats, extras: heard.extras })
    }
}

/// Returns the members with which this node is linked both ways. Requiring both ways here also reveals a cut towards a
/// member whose release lists no links.
pub(crate) fn linked_members(peers: &dyn PeerView, position: &Position) -> Vec<NodeId> {
    let members = position.members().iter().map(|member| member.number);
    members.filter(|member| peers.reaches(*member) && hears(peers, *member)).collect()
}

/// Describes the missing links with voters, and their remedy.
pub(super) fn describe_missing_links(peers: &dyn PeerView, own_id: &str, position: &Position) -> Option<String> {
    let mut missing = Vec::new();
    let mut remedy = "Keep the other nodes running; `apexkv-client member list` shows the progress.";
    // A node has the same id as the member that it replaces, and needs no link with that member.
    for voter in position.members().iter().filter(|member| member.role == Role::Voter && member.id != own_id) {
        let direction = match (peers.reaches(voter.number), hears(peers, voter.number)) {
            (true, true) => continue,
            (true, false) => "from",
            (false, true) => "to",
            (false, false) => "with",
        };
        if is_being_replaced(position, voter.number) {
            missing.push(format!("{direction} the old {}, which is being replaced", voter.id));
        } else {
            missing.push(format!("{direction} {}", voter.id));
            remedy = "Start or replace a voter that is down; otherwise run `apexkv doctor` at both ends.";
        }
    }
    (!missing.is_empty()).then(|| format!("It has no link {}. {remedy}", missing.join(" or ")))
}

pub(super) fn is_being_replaced(position: &Position, voter: NodeId) -> bool {
    position.members().iter().any(|member| member.replaces == Some(voter))
}

/// A link that loses all packets stays open for seconds, so the peer's stats must arrive too.
fn hears(peers: &dyn PeerView, peer: NodeId) -> bool {
    peers.has_link_from(peer, LinkClass::Control)
        && peers.has_link_from(peer, LinkClass::Bulk)
        && peers.latest_stats(peer).is_some_and(|heard| heard.age < DOWN_AFTER)
}
