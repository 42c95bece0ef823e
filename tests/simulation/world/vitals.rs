//! The threads `vitals` and `memory` of a node: they measure its disk and its memory, exchange stats with the other
//! members, and publish the replica's surroundings with the real arithmetic.

use std::collections::BTreeMap;
use std::time::Duration;

use apexkv::admin::links::AgedStats;
use apexkv::admin::margin::LeaderProgress;
use apexkv::raft::NodeId;
use apexkv::replica::headroom::DiskSpace;
use apexkv::replica::placement::PlacementReport;
use apexkv::replica::resources::{ClusterResources, DiskRoom, VoterResources};
use apexkv::replica::surroundings::Surroundings;
use apexkv::service::cluster::archivers::ArchiverActivity;
use apexkv::service::cluster::drain::DrainPhase;

use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::world::node::number_of;
use crate::simulation::world::{ProcessEvent, World};

const INTERVAL: (Time, Time) = (10 * MILLISECOND, 200 * MILLISECOND);
/// A voter's stop of the index counts for this long after its report.
const STOP_TIME: Duration = Duration::from_secs(5);

/// The part of a node's stats on which decisions depend.
#[derive(Clone)]
pub(super) struct Stats {
    pub(super) sent_at: Time,
    resources: VoterResources,
    pub(super) departing: Vec<NodeId>,
    pub(super) has_drained: bool,
    pub(super) health: Option<AgedStats>,
    pub(super) placement: Option<PlacementReport>,
}

#[derive(Default)]
pub(super) struct NodeVitals {
    pub(super) heard: BTreeMap<NodeId, Stats>,
    disk_room: DiskRoom,
    pub(super) archivers: ArchiverActivity,
    /// For the oracle: the least stop of the index that a voter has reported.
    pub(super) least_stop: Option<u64>,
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
            self.count_surroundings(node);
        }
    }

    fn measure_memory(&mut self, node: usize) {
        let member = &mut self.members[node];
        if let Some(capacities) = self.plan.scarcity.and_then(|scarcity| scarcity.index_bytes)
            && self.now < self.plan.time
            && (member.index_capacity.is_none() || self.random.per_mille(20))
        {
            member.index_capacity = Some(self.random.between(capacities));
        }
        // While faults last, the clients of each node take much of its memory in some seconds.
        let mut second = Random::new(self.plan.seed, 2_000 + self.now / SECOND * 100 + node as u64);
        let is_crowded = self.now < self.plan.time && second.per_mille(150);
        let stop_percent = if is_crowded { second.between((10, 100)) } else { 150 };
        let process = member.running();
        process.shared.surroundings.update(|surroundings| match member.index_capacity {
            Some(capacity) => {
                surroundings.bound_own_index(process.store.index_bytes(), capacity, capacity * stop_percent / 100);
            }
            None => {
                surroundings.own_index_capacity = None;
                surroundings.own_index_stop = None;
            }
        });
    }

    fn measure(&mut self, node: usize) -> VoterResources {
        self.measure_memory(node);
        let member = &self.members[node];
        let process = member.running();
        if self.plan.scarcity.is_some() || self.plan.freezes_faults {
            let (free, size) = member.disk.free_bytes_and_size();
            let disk = DiskSpace::measured(free, member.disk_bytes.unwrap_or(size));
            let held = process.replica().log.reserve.while_steady(|held| held);
            process.shared.surroundings.update(|surroundings| surroundings.measure_own_disk(disk, held));
        }
        let measured = process.shared.surroundings.latest();
        VoterResources {
            node: Some(number_of(node)),
            applied: process.store.applied(),
            disk: measured.own_disk,
            space: process.shared.space.disks.lock().report,
            file_bytes: member.running().position.latest().disk_bytes,
            index_capacity: measured.own_index_capacity,
            index_stop: measured.own_index_stop,
            ..VoterResources::default()
        }
    }

    fn send_stats(&mut self, node: usize, resources: VoterResources) {
        let process = self.members[node].running();
        let departing = process.drain.departures.lock().clone();
        let has_drained = process.shared.drain.phase() == DrainPhase::Drained;
        let health = process.vitals.own_health.clone();
        let placement = self.members[node].has_new_release.then(|| process.shared.placement.lock().report);
        let stats = Stats { sent_at: self.now, resources, departing, has_drained, health, placement };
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
            surroundings.take_reports(&cluster, &process.vitals.disk_room);
        });
        let recent = cluster.peers.iter().filter(|peer| peer.age < STOP_TIME);
        process.vitals.least_stop = recent.chain([&own]).filter_map(|voter| voter.index_stop).min();
    }

    /// Counts the fields of a node's surroundings that differ from their defaults. A thorough run must cover them all.
    fn count_surroundings(&mut self, node: usize) {
        let Surroundings {
            own_disk,
            own_sample,
            peers_disks,
            disk_room,
            own_index_capacity,
            peers_index_capacity,
            own_index_stop,
            peers_index_stop,
            eviction_rules,
            compact_revision,
            archived,
            connected_archiver,
            // The kind `successors` covers it.
            participation: _,
        } = self.members[node].running().shared.surroundings.latest();
        for (field, is_set) in [
            ("own_disk", own_disk != DiskSpace::UNKNOWN),
            ("own_sample", own_sample.is_some()),
            ("peers_disks", !peers_disks.is_empty()),
            ("disk_room", disk_room.is_some()),
            ("own_index_capacity", own_index_capacity.is_some()),
            ("peers_index_capacity", peers_index_capacity.is_some()),
            ("own_index_stop", own_index_stop.is_some()),
            ("peers_index_stop", peers_index_stop.is_some()),
            ("eviction_rules", eviction_rules.is_some()),
            ("compact_revision", compact_revision > 0),
            ("archived", archived.is_some()),
            ("connected_archiver", connected_archiver.is_some()),
        ] {
            *self.counts.surroundings.entry(field).or_default() += u64::from(is_set);
        }
    }
}
