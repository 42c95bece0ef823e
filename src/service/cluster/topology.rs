//! The members of the cluster and their health, for the Sentinel port and for CLUSTER.

use std::time::Duration;

/// A member that has been silent for this long is reported as down.
pub(crate) const DOWN_AFTER: Duration = Duration::from_secs(3);

/// The cluster as one node sees it.
#[derive(Debug, Default)]
pub(crate) struct Topology {
    /// The id of the cluster; 0 until this node belongs to one.
    pub(crate) cluster: u128,
    pub(crate) term: u64,
    /// The cluster has no leader, even if this node still remembers one.
    pub(crate) is_leaderless: bool,
    /// How long this node has known the current leader.
    pub(crate) leader_age: Duration,
    /// The members whose client address is known, this node included.
    pub(crate) nodes: Vec<NodeHealth>,
}

impl Topology {
    /// Whether clients should avoid a follower: it is down, or still not ready long after an election.
    pub(crate) fn is_unusable_replica(&self, node: &NodeHealth) -> bool {
        node.is_down || (!node.is_replicating && self.leader_age >= DOWN_AFTER)
    }
}

/// One member.
#[derive(Clone, Debug)]
pub(crate) struct NodeHealth {
    pub(crate) number: u64,
    /// Its client address.
    pub(crate) address: String,
    pub(crate) is_voter: bool,
    /// Its link to this node is open.
    pub(crate) is_connected: bool,
    /// Clients should not use it.
    pub(crate) is_down: bool,
    /// It follows a leader, and has caught up since its start.
    pub(crate) is_replicating: bool,
    /// The time since its last message.
    pub(crate) silence: Duration,
    /// Its applied index.
    pub(crate) offset: u64,
}

impl NodeHealth {
    /// Returns a healthy voter with this address.
    pub(crate) fn healthy(address: &str) -> NodeHealth {
        NodeHealth {
            number: 0,
            address: address.to_owned(),
            is_voter: true,
            is_connected: true,
            is_down: false,
            is_replicating: true,
            silence: Duration::ZERO,
            offset: 0,
        }
    }
}

/// Splits an address into host and port.
pub(crate) fn host_and_port(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    (host.trim_start_matches('[').trim_end_matches(']'), port)
}
