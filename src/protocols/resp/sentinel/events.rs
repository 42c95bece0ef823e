//! The events for subscribers of the Sentinel port: the leader has changed, or a replica is down or back up.

use crate::service::cluster::topology::{Topology, host_and_port};
use std::collections::BTreeSet;

/// What one client was last told about the cluster.
#[derive(Default)]
pub(super) struct KnownTopology {
    leader: Option<String>,
    down: BTreeSet<String>,
}

impl KnownTopology {
    /// Returns the events since the last call, as channel and message. `name` is the master name.
    pub(super) fn update(
        &mut self,
        name: &str,
        leader: Option<String>,
        topology: &Topology,
    ) -> Vec<(&'static str, String)> {
        let mut events = Vec::new();
        // Every event names the leader, so changes during an election are reported after it.
        let leader = match leader {
            Some(leader) if !topology.is_leaderless => leader,
            _ => return events,
        };
        let down: BTreeSet<String> = topology
            .nodes
            .iter()
            .filter(|node| topology.is_unusable_replica(node))
            .map(|node| node.address.clone())
            .collect();
        if let Some(old) = &self.leader {
            let (host, port) = host_and_port(&leader);
            if *old != leader {
                let (old_host, old_port) = host_and_port(old);
                events.push(("+switch-master", format!("{name} {old_host} {old_port} {host} {port}")));
            }
            for replica in down.symmetric_difference(&self.down).filter(|address| **address != leader) {
                let channel = if down.contains(replica) { "+sdown" } else { "-sdown" };
                let (replica_host, replica_port) = host_and_port(replica);
                events.push((channel, format!("slave {replica} {replica_host} {replica_port} @ {name} {host} {port}")));
            }
        }
        self.leader = Some(leader);
        self.down = down;
        events
    }
}
