//! The threads `vitals` and `memory` of a node: they measure its disk and its memory, exchange stats with the other
//! members, and publish the replica's surroundings with the real arithmetic.

use std::collections::BTreeMap;
use std::time::Duration;

use apexkv::admin::links::AgedStats;
use apexkv::admin::margin::LeaderProgress;
use apexkv::raft::NodeId;
use apexkv::replica::headroom::DiskSpace;
use apexkv::replica::resources::{ClusterResources, DiskRoom, VoterResources};
use apexkv::service::cluster::drain::DrainPhase;

use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::node::number_of;
use crate::simulation::world::{ProcessEvent, World};

const INTERVAL: (Time, Time) = (10 * MILLISECOND, 200 * MILLISECOND);

/// The part of a node's stats on which decisions depend.
#[derive(Clone)]
pub(super) struct Stats {
    pub(super) sent_at: Time,
    resources: VoterResources,
    pub(super) departing: Vec<NodeId>,
    pub(super) has_drained: bool,
    pub(super) health: Option<AgedStats>,
}

#[derive(Default)]
pub(super) struct NodeVitals {
    pub(super) heard: BTreeMap<NodeId, Stats>,
    disk_room: DiskRoom,
    pub(super) own_health: Option<AgedStats>,
    pub(super) leader_progress: LeaderProgress,
}

impl World {
    pub(super) fn vitals_step(&mut self, node: usize) {
        let pause = self.random.spread(INTERVAL);
        self.schedule_on(node, self.now + pause, ProcessEvent::Vitals);
        self.follow_drain(node);
        let resources = self.measure(node);
        if self.plan.freezes_faults {
            self.sample_health(node);
        }
        self.send_stats(node, resources);
        if self.plan.scarcity.is_some() || self.plan.freezes_faults {
            self.publish_resources(node, resources);
        }
    }

    fn measure(&mut self, node: usize) -> VoterResources {
        let member = &mut self.members[node];
        if let Some(capacities) = self.plan.scarcity.and_then(|scarcity| scarcity.index_bytes)
            && self.now < self.plan.time
            && (member.index_capacity.is_none() || self.random.per_mille(20))
        {
            member.index_capacity = Some(self.random.between(capacities));
        }
        let (free, size) = member.disk.free_bytes_and_size();
        VoterResources {
            disk: DiskSpace::measured(free, member.disk_bytes.unwrap_or(size)),
            file_bytes: member.running().position.latest().disk_bytes,
            index_capacity: member.index_capacity,
            ..VoterResources::default()
        }
    }

    fn send_stats(&mut self, node: usize, resources: VoterResources) {
        let process = self.members[node].running();
        let departing = process.drain.departures.lock().clone();
        let has_drained = process.shared.drain.phase() == DrainPhase::Drained;
        let stats =
            Stats { sent_at: self.now, resources, departing, has_drained, health: process.vitals.own_health.clone() };
        for peer in 0..self.members.len() {
            if !self.is_blocked(node, peer)
                && let Some(process) = &mut self.members[peer].process
                && process.registry.alive(number_of(node))
            {
                process.vitals.heard.insert(number_of(node), stats.clone());
            }
        }
    }

    fn publish_resources(&mut self, node: usize, own: VoterResources) {
        let process = self.members[node].running_mut();
        let aged =
            |stats: &Stats| VoterResources { age: Duration::from_micros(self.now - stats.sent_at), ..stats.resources };
        let mut cluster = ClusterResources::default();
        for voter in &process.replica().node().config().voters {
            if *voter == number_of(node) {
                cluster.own = Some(own);
            } else {
                cluster.peers.push(process.vitals.heard.get(voter).map(aged).unwrap_or_default());
            }
        }
        process.vitals.disk_room.sample(&cluster);
        process.shared.surroundings.update(|surroundings| {
            surroundings.own_disk = own.disk;
            surroundings.own_index_capacity = own.index_capacity;
            surroundings.majority_disk = cluster.majority_disk();
            surroundings.peers_index_capacity = cluster.peers_index_capacity();
            surroundings.disk_room = process.vitals.disk_room.bytes();
        });
    }
}
