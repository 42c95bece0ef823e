//! Cluster information that appears in replies.

use crate::raft::NodeId;
use crate::service::cluster::topology::{NodeHealth, Topology};
use std::time::Duration;

/// Cluster information for replies. Called by connection threads and the Raft thread; only [`NodeView::leader`] may
/// block.
pub trait NodeView: Send + Sync {
    /// Returns the client address of a member, if it is known.
    fn client_address(&self, node: NodeId) -> Option<String>;
    /// Returns the leader's client address. Waits up to `limit` for a leader, so the Raft thread must not call it.
    fn leader(&self, _limit: Duration) -> Option<String> {
        None
    }
    /// Returns the reply to STATUS, a JSON object.
    fn status_json(&self) -> String;
    /// Returns the reply to STATUS for unauthenticated clients.
    fn status_for_strangers(&self) -> String {
        "{}".to_owned()
    }
    /// Returns this node's state for the Redis commands INFO, ROLE and SENTINEL.
    fn facts(&self) -> NodeInfo {
        NodeInfo::default()
    }
    /// Returns the health of the members, for the Sentinel port. The return type is private, so other crates can
    /// neither call nor override this method; their views report every member of [`NodeView::facts`] as healthy.
    #[doc(hidden)]
    #[expect(private_interfaces)]
    fn topology(&self) -> Topology {
        let facts = self.facts();
        let nodes = facts.others.iter().chain([&facts.own]).map(|address| NodeHealth::healthy(address)).collect();
        Topology { nodes, ..Topology::default() }
    }
}

/// A node's state, as reported to Redis clients.
#[derive(Clone, Debug, Default)]
pub struct NodeInfo {
    /// Whether this node is the leader.
    pub leads: bool,
    /// The leader's client address, if it is known.
    pub leader: Option<String>,
    /// This node's client address.
    pub own: String,
    /// The known client addresses of the other members.
    pub others: Vec<String>,
    /// The number of voters; 0 until this node has joined the cluster and loaded its data.
    pub members: usize,
    /// On the leader: the client address and match index of each follower that is online.
    pub followers: Vec<(String, u64)>,
    /// The commit index.
    pub commit: u64,
    /// The number of client keys, and how many of them have a TTL.
    pub keys: (u64, u64),
    /// Open client connections.
    pub clients: u64,
    /// How long the process has been running.
    pub uptime: Duration,
    /// The run id: 40 hexadecimal digits, different for each node and each start.
    pub run: String,
}

/// The configuration of a node's Sentinel port.
#[derive(Clone, Debug)]
pub struct SentinelPort {
    /// Connections to this TCP port get the Sentinel commands.
    pub port: u16,
    /// The master name that clients ask for.
    pub name: String,
}

/// What a node says it is to Redis clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RedisPersona {
    /// `--redis-role master`.
    pub(crate) is_always_master: bool,
    /// `--redis-mode cluster`.
    pub(crate) is_cluster: bool,
}

impl RedisPersona {
    pub(crate) fn mode(self) -> &'static str {
        if self.is_cluster { "cluster" } else { "standalone" }
    }
}
