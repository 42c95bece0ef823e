//! The health of the forwarding link to the leader, as STATUS, `/readyz` and `/metrics` report it.

use crate::peers::Peers;
use crate::peers::forward_link::LinkState;
use crate::replica::position::Position;
use serde_json::{Value, json};

/// The link on which this node forwards its clients' requests.
pub(super) struct LeaderLink {
    /// The leader's id.
    leader: String,
    state: LinkState,
}

impl LeaderLink {
    /// Returns `None` if this node needs no link: it is the leader, knows no leader, or does not forward at all.
    pub(super) fn of(peers: &Peers, position: &Position) -> Option<LeaderLink> {
        let leader = position.leader.filter(|leader| *leader != peers.own() && peers.serves_forwarding())?;
        Some(LeaderLink { leader: peers.id_of(leader), state: peers.forward_link(leader) })
    }

    /// Describes the failure if the link is down. A 0.1.0 leader offers no link, which is not a failure.
    pub(super) fn failure(&self) -> Option<String> {
        let LinkState::Down(cause) = &self.state else { return None };
        Some(format!("no forwarding link to the leader {}: {cause}", self.leader))
    }

    pub(super) fn json(&self) -> Value {
        let (state, cause) = match &self.state {
            LinkState::Up => ("up", None),
            LinkState::Unsupported => ("unsupported", None),
            LinkState::Down(cause) => ("down", Some(cause)),
        };
        json!({ "leader": self.leader, "state": state, "cause": cause })
    }
}

#[cfg(test)]
mod tests;
