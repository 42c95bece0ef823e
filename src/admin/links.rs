//! This node's links with the other members, as its stats and the problem `link` report them.

use crate::peers::Peers;
use crate::raft::NodeId;
use crate::replica::position::Position;
use crate::service::cluster::topology::DOWN_AFTER;
use crate::storage::files::membership::Role;

/// Returns the members with which this node is linked both ways. Requiring both ways here also reveals a cut towards a
/// member whose release lists no links.
pub(crate) fn linked_members(peers: &Peers, position: &Position) -> Vec<NodeId> {
    let members = position.members().iter().map(|member| member.number);
    members.filter(|member| peers.reaches(*member) && hears(peers, *member)).collect()
}

/// Describes each missing link with a voter, such as `to b:8001`.
pub(super) fn missing_links(peers: &Peers, position: &Position) -> Vec<String> {
    // A node has the same id as the member that it replaces, and needs no link with that member.
    let own_id = peers.id_of(peers.own());
    let mut missing = Vec::new();
    for voter in position.members().iter().filter(|member| member.role == Role::Voter && member.id != own_id) {
        let direction = match (peers.reaches(voter.number), hears(peers, voter.number)) {
            (true, true) => continue,
            (true, false) => "from",
            (false, true) => "to",
            (false, false) => "with",
        };
        missing.push(format!("{direction} {}", voter.id));
    }
    missing
}

/// A link that loses all packets stays open for seconds, so the peer's stats must arrive too.
fn hears(peers: &Peers, peer: NodeId) -> bool {
    peers.alive(peer) && peers.stats_of(peer).is_some_and(|heard| heard.at.elapsed() < DOWN_AFTER)
}
