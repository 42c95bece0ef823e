//! Gives the server's code for links, health and the margin a simulated node to look at.

use std::sync::Arc;
use std::time::Duration;

use apexkv::admin::contacts::Contacts;
use apexkv::admin::health::health_at;
use apexkv::admin::links::{AgedStats, PeerView, linked_members};
use apexkv::admin::margin::Margin;
use apexkv::peers::wire::handshake::LinkClass;
use apexkv::peers::wire::node_stats::StatsExtras;
use apexkv::raft::NodeId;

use crate::simulation::plan::Time;
use crate::simulation::world::World;
use crate::simulation::world::node::{CLASSES, NodeProcess, position_of};

struct SimulatedPeers<'a> {
    process: &'a NodeProcess,
    now: Time,
}

impl PeerView for SimulatedPeers<'_> {
    fn own(&self) -> NodeId {
        self.process.replica().node().id()
    }

    fn reaches(&self, peer: NodeId) -> bool {
        let link = |class| self.process.links.get(&(position_of(peer), class));
        CLASSES.into_iter().all(|class| link(class).is_some_and(|link| link.connection.is_some()))
    }

    fn has_link_from(&self, peer: NodeId, class: LinkClass) -> bool {
        self.process.registry.has_link_from(peer, class)
    }

    fn latest_stats(&self, member: NodeId) -> Option<AgedStats> {
        if member == self.own() {
            return self.process.vitals.own_health.clone();
        }
        let heard = self.process.vitals.heard.get(&member)?;
        Some(AgedStats { age: Duration::from_micros(self.now - heard.sent_at), ..heard.health.clone()? })
    }
}

impl World {
    /// A node is ready here as soon as it knows a leader. The server's further checks can only lower the margin.
    pub(super) fn sample_health(&mut self, node: usize) {
        let process = self.members[node].running();
        let peers = SimulatedPeers { process, now: self.now };
        let position = process.position.latest();
        let stats = health_at(&position, Some(&process.shared.space), Some(Duration::ZERO), position.leader.is_some());
        let extras = StatsExtras { links: Some(linked_members(&peers, &position)), ..StatsExtras::default() };
        let of_leader = position.leader.and_then(|leader| peers.latest_stats(leader));
        let vitals = &mut self.members[node].running_mut().vitals;
        vitals.own_health = Some(AgedStats { age: Duration::ZERO, stats: Arc::new(stats), extras: Arc::new(extras) });
        if let Some(heard) = of_leader {
            vitals.leader_progress.record(Duration::from_micros(self.now), heard.stats.applied);
        }
    }

    /// Returns the margin in a node's STATUS, if the node can answer.
    pub(crate) fn margin_at(&self, node: usize) -> Option<Margin> {
        let member = &self.members[node];
        let process = member.process.as_ref().filter(|_| member.paused_until <= self.now)?;
        let peers = SimulatedPeers { process, now: self.now };
        let position = process.position.latest();
        let contacts = Contacts::new(&peers, Duration::from_micros(self.now), &position);
        Some(contacts.margin(&process.vitals.leader_progress))
    }
}
