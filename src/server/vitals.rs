//! The thread that measures this node, exchanges stats with the other members, and publishes the replica's
//! [`Surroundings`](crate::replica::surroundings::Surroundings). It reports once per second. While the disks are near
//! their headroom, it measures and reports their space more often, because that space decides which writes are
//! admitted. A change of this node's health or links is reported at once, because it changes how many voters may fail.
//! So is a sharp fall of the index's capacity, because a fast producer fills the memory's margin within a second.
//!
//! The memory has a thread of its own (`memory_monitor.rs`), which a hanging file system cannot stop.

use crate::admin::backups;
use crate::admin::health::own_health;
use crate::admin::links::linked_members;
use crate::admin::node_stats::StatsBoard;
use crate::admin::problems::Problems;
use crate::admin::problems::journal::ProblemJournal;
use crate::admin::status::StatusView;
use crate::error::Result;
use crate::peers::Peers;
use crate::peers::wire::node_stats::{NodeStats, StatsExtras};
use crate::protocols::etcd::compact_revision;
use crate::raft::NodeId;
use crate::replica::headroom::DiskSpace;
use crate::replica::resources::{ClusterResources, DiskRoom, VoterResources};
use crate::replica::space::DiskFigures;
use crate::replica::surroundings::PublishedSurroundings;
use crate::runtime::memory_plan::MemoryPlan;
use crate::runtime::threads::spawn;
use crate::runtime::{memory, notify};
use crate::server::stats_sampler::StatsSampler;
use crate::service::cluster::archivers::{self, ArchiverActivity};
use crate::service::cluster::drain::DrainPhase;
use crate::service::cluster::topology::DOWN_AFTER;
use crate::service::eviction;
use crate::storage::files::membership::Role;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);
/// Free space is measured again before a disk that writes this fast can have reached its headroom.
const FASTEST_BYTES_PER_MS: u64 = 1 << 20;
const SPACE_INTERVAL_MIN: Duration = Duration::from_millis(10);
/// How often this node's state is compared with its last stats, and the peers' reports are taken.
const HEALTH_INTERVAL: Duration = Duration::from_millis(100);

struct Vitals {
    status: Arc<StatusView>,
    board: Arc<StatsBoard>,
    surroundings: Arc<PublishedSurroundings>,
    /// This node's latest stats.
    stats: NodeStats,
    extras: StatsExtras,
    sampler: StatsSampler,
    disk_room: DiskRoom,
    archivers: ArchiverActivity,
    journal: ProblemJournal,
    /// The line that systemd last got.
    notified: String,
}

/// Starts the thread, which runs until the process exits.
pub(super) fn start(
    status: &Arc<StatusView>,
    board: Arc<StatsBoard>,
    surroundings: &Arc<PublishedSurroundings>,
) -> Result<()> {
    let vitals = Vitals {
        status: Arc::clone(status),
        board,
        surroundings: Arc::clone(surroundings),
        stats: NodeStats::default(),
        extras: StatsExtras::default(),
        sampler: StatsSampler::default(),
        disk_room: DiskRoom::default(),
        archivers: ArchiverActivity::default(),
        journal: ProblemJournal::default(),
        notified: String::new(),
    };
    spawn("vitals", move || vitals.run())?;
    Ok(())
}

impl Vitals {
    fn run(mut self) {
        let mut next = Instant::now();
        loop {
            let is_member = self.status.member.get().is_some();
            self.expire_bans();
            self.measure_disk();
            let problems = self.status.problems();
            self.report_problems(&problems);
            self.sample_stats(&problems);
            self.send_stats();
            self.board.record_second();
            self.status.record_leader_progress();
            self.status.advance_trends(&problems);
            if let Some(member) = self.status.member.get() {
                backups::keep_cached(&member.store);
            }
            self.publish_eviction();
            self.publish_connected_archiver();
            next = (next + INTERVAL).max(Instant::now());
            if is_member {
                self.watch_space_until(next);
            } else {
                self.wait_for_membership(next);
                next = Instant::now();
            }
        }
    }

    /// Returns early once the log is open, because a new leader may wait for this node's wall clock.
    fn wait_for_membership(&self, end: Instant) {
        while self.status.member.get().is_none() && Instant::now() < end {
            std::thread::sleep(SPACE_INTERVAL_MIN);
        }
    }

    fn watch_space_until(&mut self, end: Instant) {
        loop {
            self.publish_history_positions();
            let pause = self.space_interval();
            let left = end.saturating_duration_since(Instant::now());
            self.watch_health_for(pause.min(left));
            if left <= pause {
                return;
            }
            let sent_free_bytes = self.stats.free_bytes;
            self.measure_disk();
            let report = self.disk_figures().report;
            let sent_report = std::mem::replace(&mut self.extras.space, report);
            if self.stats.free_bytes != sent_free_bytes || report != sent_report {
                self.send_stats();
            }
        }
    }

    fn watch_health_for(&mut self, time: Duration) {
        let end = Instant::now() + time;
        loop {
            self.publish_resources();
            self.send_changed_health();
            self.send_fallen_capacity();
            self.publish_older_voter();
            std::thread::sleep(end.saturating_duration_since(Instant::now()).min(HEALTH_INTERVAL));
            if Instant::now() >= end {
                return;
            }
        }
    }

    fn send_fallen_capacity(&mut self) {
        let latest = self.surroundings.latest();
        let Some((sent, capacity)) = self.extras.index_capacity.zip(latest.own_index_capacity) else { return };
        if sent.saturating_sub(capacity) > memory::margin() / 16 {
            self.extras.index_capacity = Some(capacity);
            self.extras.index_stop = latest.own_index_stop;
            self.send_stats();
        }
    }

    fn send_changed_health(&mut self) {
        let health = own_health(&self.status);
        let links = self.links();
        let state = |stats: &NodeStats| (stats.leads, stats.live, stats.ready, stats.short_of_room, stats.term);
        if state(&health) == state(&self.stats) && links == self.extras.links {
            return;
        }
        let NodeStats { leads, live, ready, short_of_room, term, applied, .. } = health;
        self.stats = NodeStats { leads, live, ready, short_of_room, term, applied, ..self.stats.clone() };
        self.extras.links = links;
        self.send_stats();
    }

    fn links(&self) -> Option<Vec<NodeId>> {
        let member = self.status.member.get()?;
        Some(linked_members(&*member.peers, &self.status.position.latest()))
    }

    fn space_interval(&self) -> Duration {
        let disks = self.disk_figures();
        // After a start, the replica has yet to see the first measurement.
        let is_counted = disks.report.is_some() || self.stats.size_bytes == 0;
        let distance = if is_counted { disks.distance } else { 0 };
        Duration::from_millis(distance / FASTEST_BYTES_PER_MS).max(SPACE_INTERVAL_MIN)
    }

    fn disk_figures(&self) -> DiskFigures {
        self.status.member.get().map(|member| *member.shared.space.disks.lock()).unwrap_or_default()
    }

    /// After an error, the last measurement stays in force.
    fn measure_disk(&mut self) {
        let measure = |held| rustix::fs::statvfs(&self.status.data_dir).ok().map(|space| (space, held));
        let measured = match self.status.member.get() {
            Some(member) => member.reserve.while_steady(|held| measure(Some(held))).flatten(),
            None => measure(None),
        };
        let Some((space, held)) = measured else { return };
        let size = space.f_blocks.saturating_mul(space.f_frsize);
        let disk = DiskSpace::measured(space.f_bavail.saturating_mul(space.f_frsize), size);
        self.surroundings.update(|surroundings| surroundings.measure_own_disk(disk, held));
        let free = self.surroundings.latest().own_disk.free.min(size);
        self.stats.free_bytes = free;
        self.stats.size_bytes = size;
        self.status.metrics.disk_free_bytes.set(free);
        self.status.metrics.disk_size_bytes.set(size);
    }

    fn sample_stats(&mut self, problems: &Problems) {
        let status = &*self.status;
        let NodeStats { free_bytes, size_bytes, .. } = self.stats;
        self.stats = NodeStats { free_bytes, size_bytes, ..self.sampler.sample(status, problems) };
        self.extras = StatsExtras {
            admin_url: status.admin_url.clone(),
            departing: status.member.get().map_or_else(Vec::new, |member| member.departures.lock().clone()),
            needs_drain: status.drain_phase() != DrainPhase::Drained,
            memory_bytes: Some(memory::size()),
            free_memory: Some(memory::records::lasting_free()),
            index_capacity: self.surroundings.latest().own_index_capacity,
            index_stop: self.surroundings.latest().own_index_stop,
            critical: Some(problems.critical().map(str::to_owned).collect()),
            unix_ms: None,
            carried_ms: None,
            log: None,
            space: self.disk_figures().report,
            links: self.links(),
            placement: status.member.get().map(|member| member.shared.placement.lock().report),
        };
    }

    fn send_stats(&self) {
        if let Some(member) = self.status.member.get() {
            member.peers.send_stats(&self.stats, &self.extras);
        }
        self.board.show_own(&self.stats, &self.extras);
    }

    fn cluster_resources(&self, peers: &Peers) -> ClusterResources {
        let mut cluster = ClusterResources::default();
        let position = self.status.position.latest();
        for voter in position.members().iter().filter(|member| member.role == Role::Voter) {
            if voter.number == peers.own() {
                cluster.own =
                    Some(resources_in(voter.number, &self.stats, &self.extras, self.stats.index_bytes, Duration::ZERO));
            } else {
                let heard = peers.stats_of(voter.number);
                let resources = heard.map(|heard| {
                    resources_in(voter.number, &heard.stats, &heard.extras, self.stats.index_bytes, heard.at.elapsed())
                });
                cluster.peers.push(resources.unwrap_or_default());
            }
        }
        cluster
    }

    fn publish_resources(&self) {
        let Some(member) = self.status.member.get() else { return };
        let cluster = self.cluster_resources(&member.peers);
        memory::records::set_peers(
            cluster.peers_free_memory().unwrap_or(u64::MAX),
            cluster.peers_keep_room_for_records(),
        );
        memory::set_peers_size(cluster.peers_memory_bytes().unwrap_or(u64::MAX));
        self.surroundings.update(|surroundings| surroundings.take_reports(&cluster, &self.disk_room));
    }

    /// Publishes the rules of eviction, and samples the room on the disks.
    fn publish_eviction(&mut self) {
        let Some((member, values)) = self.status.member.get().zip(self.status.values.get()) else { return };
        eviction::publish_rules(values, &member.shared);
        let cluster = self.cluster_resources(&member.peers);
        self.disk_room.sample(&cluster);
    }

    /// Publishes how much history the archivers and etcd's clients still need.
    fn publish_history_positions(&self) {
        let Some((member, values)) = self.status.member.get().zip(self.status.values.get()) else { return };
        archivers::publish(&member.store, member.cluster, &self.surroundings);
        // While the compact revision is unreadable, the history is kept as far as its budget allows.
        if let Ok(revision) = compact_revision(values) {
            self.surroundings.update(|surroundings| surroundings.compact_revision = revision);
        }
    }

    fn publish_connected_archiver(&mut self) {
        let Some(member) = self.status.member.get() else { return };
        let archives = archivers::list(&member.store, member.cluster);
        let positions = archives.iter().map(|(_, archive)| (archive.id, archive.index));
        let slowest = self.archivers.slowest_connected(positions, Instant::now());
        self.surroundings.update(|surroundings| surroundings.connected_archiver = slowest);
    }

    fn publish_older_voter(&self) {
        let Some(member) = self.status.member.get() else { return };
        let position = self.status.position.latest();
        let mut voters = position.members().iter().filter(|member| member.role == Role::Voter);
        let may_be_older = |node| member.peers.stats_of(node).is_none_or(|heard| heard.extras.placement.is_none());
        let has_older = voters.any(|voter| voter.number != member.peers.own() && may_be_older(voter.number));
        member.shared.has_older_voter.store(has_older, Relaxed);
    }

    fn expire_bans(&self) {
        let Some(member) = self.status.member.get() else { return };
        let is_ready = |node| {
            member.peers.stats_of(node).is_some_and(|heard| heard.at.elapsed() < DOWN_AFTER && heard.stats.ready)
        };
        member.shared.bans.expire(Instant::now(), is_ready);
    }

    /// Reports changes to the log and to systemd.
    fn report_problems(&mut self, problems: &Problems) {
        // A node that stops cuts its own links, which the checks may have taken for a problem.
        if !self.status.member.get().is_some_and(|member| member.peers.is_stopping()) {
            self.journal.log(problems);
        }
        if let Some(text) = self.service_status(problems)
            && text != self.notified
        {
            notify::update(&text);
            self.notified = text;
        }
    }

    /// Returns the line for `systemctl status`, or `None` while startup still reports its own progress.
    fn service_status(&self, problems: &Problems) -> Option<String> {
        let position = self.status.current();
        if self.status.member.get().is_none() && position.damage.is_none() {
            return None;
        }
        let state = if position.leader.is_some() { "serves" } else { "waits for a leader" };
        Some(problems.trouble().map_or_else(|| state.to_owned(), |trouble| format!("needs attention. {trouble}")))
    }
}

fn resources_in(
    node: NodeId,
    stats: &NodeStats,
    extras: &StatsExtras,
    own_index_bytes: u64,
    age: Duration,
) -> VoterResources {
    // Release 0.4.0 reports only a capacity. Its index also counts the holes that deleted keys have left.
    let holes = if extras.index_stop.is_none() { stats.index_bytes.saturating_sub(own_index_bytes) } else { 0 };
    let index_capacity = extras.index_capacity.map(|bytes| bytes.saturating_sub(holes));
    let margin = extras.memory_bytes.map_or(0, |bytes| MemoryPlan::of(bytes).margin());
    let estimated_free =
        extras.index_capacity.map(|bytes| bytes.saturating_sub(stats.index_bytes).saturating_add(margin / 2));
    VoterResources {
        node: Some(node),
        age,
        applied: stats.applied,
        space: extras.space,
        disk: DiskSpace::measured(stats.free_bytes, stats.size_bytes),
        file_bytes: stats.disk_bytes,
        memory_bytes: extras.memory_bytes,
        free_memory: extras.free_memory.or(estimated_free),
        keeps_room_for_records: extras.free_memory.is_some(),
        index_capacity,
        index_stop: extras.index_stop.or(index_capacity),
    }
}
