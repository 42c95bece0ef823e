//! Builds the `/metrics` response from the node's counters, its log position and the operating system's process
//! statistics. A lock is held only while a pointer is copied.

use crate::admin::backups::last_backup_ms;
use crate::admin::node_stats::{MemberStats, StatsBoard};
use crate::admin::prometheus::{MetricsText, label};
use crate::admin::status::{ClusterHandles, StatusView};
use crate::raft::RoleName;
use crate::replica::position::Position;
use crate::runtime::clocks::wall_clock_offset;
use crate::runtime::grants::account::{Totals, totals};
use crate::runtime::grants::audit;
use crate::runtime::log_output;
use crate::service::cluster::archivers;
use crate::service::cluster::clock::machine_time;
use crate::storage::files::feature::Feature;
use crate::watch::node::Watches;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::sync::atomic::Ordering;
use std::time::SystemTime;

pub(super) fn render(status: &StatusView, board: &StatsBoard) -> String {
    let mut text = MetricsText::default();
    let position = status.current();
    status.metrics.each(&mut |figure| text.metric(&figure));
    let lost = log_output::lines_lost() as f64;
    text.counter("log_lines_lost_total", "Log lines dropped because standard error was too slow.", lost);
    let help = "Log segments that were started without fill, under bulk load.";
    text.counter("log_segments_without_fill_total", help, status.segments_without_fill.get() as f64);
    add_position(&mut text, &position, status.position.fork().is_some());
    for (cause, urgency) in status.problems().by_cause() {
        let help = "The problems of this node, by cause: 0 none, 1 notice, 2 warning, 3 critical.";
        let value = urgency.map_or(0, |urgency| urgency as u8);
        text.gauge(&format!("problem{{cause=\"{cause}\"}}"), help, f64::from(value));
    }
    let help =
        "Whether the forwarding link to the leader is broken, so that this node cannot serve Redis or etcd clients.";
    text.gauge("forward_link_broken", help, f64::from(status.forward_failure().is_some()));
    if let Some(member) = status.member.get() {
        add_cluster(&mut text, &position, member, board);
        // A node that does not know the members yet sees no majority.
        let spare = status.members(&position).map_or(-1, |members| members.margin().spare);
        let help = "How many voters may fail. Below 0, no majority is live, and the cluster is unavailable.";
        text.gauge("cluster_quorum_margin", help, spare as f64);
        add_watches(&mut text, &member.watches);
        text.gauge("storage_files", "Segments and data files in the manifest.", member.peers.listed_files() as f64);
        let help = "How long the last round of the scrub took, or the running round if that is longer.";
        let round_ms = member.shared.space.scrub_round_ms.load(Ordering::Relaxed);
        text.gauge("scrub_round_seconds", help, round_ms as f64 / 1e3);
        let help = "How much later than configured an election may begin, because nodes run late or links are slow.";
        text.gauge("election_delay_seconds", help, member.shared.time.election_delay().as_secs_f64());
    }
    if let Some(etcd) = status.etcd.get() {
        etcd.each(&mut |metric, help, value| text.value(metric, help, &value));
    }
    if let Some(ClusterHandles { read_lease: lease, .. }) = status.member.get() {
        let help = "Whether this node holds a read lease, so that it answers reads without a ReadIndex round.";
        text.gauge("read_lease_held", help, f64::from(lease.is_held(machine_time)));
        text.counter("reads_by_lease_total", "Reads that a read lease has confirmed.", lease.reads.get() as f64);
    }
    let reads = status.member.get().map_or(0, |member| member.shared.follower_reads.load(Ordering::Relaxed));
    text.counter(
        "follower_reads_total",
        "Linearizable reads that this node has answered without leading.",
        reads as f64,
    );
    let blocked = status.member.get().map_or(0, |member| member.shared.blocked_clients.load(Ordering::Relaxed));
    text.gauge("blocked_clients", "Clients that wait in a blocking command, like BLPOP.", blocked as f64);
    let version = env!("CARGO_PKG_VERSION");
    let revision = option_env!("APEXKV_REVISION").unwrap_or("unknown");
    let build = format!("build_info{{version=\"{version}\",revision=\"{}\"}}", label(revision));
    text.gauge(&build, "Version and revision of this node.", 1.0);
    add_grants(&mut text);
    add_process(&mut text, status);
    text.finish()
}

fn add_grants(text: &mut MetricsText) {
    let Totals { granted_bytes, waiters, waits } = totals();
    text.gauge("memory_granted_bytes", "Free memory that is promised to running work.", granted_bytes as f64);
    text.gauge("memory_waiters", "Requests and other work that wait for memory.", waiters as f64);
    text.counter("memory_waits_total", "Times that work had to wait for memory.", waits as f64);
    if let Some(overdrafts) = audit::overdrafts() {
        text.counter(
            "memory_overdrafts_total",
            "Times that work took more memory than was granted.",
            overdrafts as f64,
        );
    }
}

fn add_position(text: &mut MetricsText, position: &Position, is_forked: bool) {
    let flag = |flag: bool| u64::from(flag);
    let gauges = [
        ("raft_term", "Current Raft term.", position.term),
        ("raft_is_leader", "Whether this node is the leader.", flag(position.role == Some(RoleName::Leader))),
        ("raft_has_leader", "Whether this node knows a leader.", flag(position.leader.is_some())),
        ("raft_commit_index", "Index of the last entry known to be committed.", position.commit),
        ("raft_applied_index", "Index of the last entry applied to the state.", position.applied),
        ("raft_durable_index", "Index of the last entry synced to this node's disk.", position.durable),
        (
            "disk_used_bytes",
            "Size of log and data files, including the space that is preallocated for the log.",
            position.disk_bytes,
        ),
        ("disk_file_bytes", "Size of the files that are no longer part of the log.", position.file_bytes),
        ("disk_live_bytes", "Live data in the files that are no longer part of the log.", position.live_bytes),
        (
            "storage_short_of_room",
            "Whether the disk is too full for the next log segment.",
            flag(position.no_room.is_some()),
        ),
        ("storage_damaged", "Whether corrupt data was found on this node.", flag(position.damage.is_some())),
        (
            "state_diverged",
            "Whether this node's log contradicts the leader's, or no majority holds the same data.",
            flag(is_forked || position.state_hash_alarm.is_some()),
        ),
    ];
    for (metric, help, number) in gauges {
        text.gauge(metric, help, number as f64);
    }
}

fn add_cluster(text: &mut MetricsText, position: &Position, member: &ClusterHandles, board: &StatsBoard) {
    let seen = board.member_stats();
    let voters = seen.iter().filter(|seen| seen.is_voter).count();
    text.gauge("cluster_members", "Number of cluster members.", seen.len() as f64);
    text.gauge("cluster_voters", "Number of voting members.", voters as f64);
    for MemberStats { id, round_trip, .. } in &seen {
        if let Some(round_trip) = round_trip {
            let metric = format!("peer_round_trip_seconds{{peer=\"{}\"}}", label(id));
            text.gauge(&metric, "Round-trip time to a peer.", round_trip.as_secs_f64());
        }
    }
    for MemberStats { id, node, .. } in seen.iter().filter(|seen| seen.node != member.peers.own()) {
        if let Some(clock) = member.peers.clock_of(*node) {
            let metric = format!("peer_clock_skew_seconds{{peer=\"{}\"}}", label(id));
            let lead_ms = clock.lead_over(wall_clock_offset());
            text.gauge(&metric, "How far a peer's wall clock is ahead of this node's.", lead_ms as f64 / 1e3);
        }
    }
    let help = "Whether the wall clocks of a majority of voters agree, so that TTLs can count an outage.";
    text.gauge("clocks_agree", help, f64::from(member.shared.time.agreed_offset().is_some()));
    text.gauge("keys", "Number of keys in all databases.", member.store.keys_of_all_databases() as f64);
    text.gauge("index_bytes", "Memory used by the key index.", member.store.index_bytes() as f64);
    let evicted = member.shared.space.evicted_keys.load(Ordering::Relaxed);
    text.counter("evicted_keys_total", "Keys that this node has evicted as the leader.", evicted as f64);
    let restarted = member.shared.cursors.restarted_scans.load(Ordering::Relaxed);
    let help = "Scans that started again at the first key, because their cursor was unknown.";
    text.counter("restarted_scans_total", help, restarted as f64);
    let help = "Times that a command has let others pass while its values were read from the disk.";
    text.counter("cold_loads_total", help, member.shared.cold_loads.load(Ordering::Relaxed) as f64);
    text.gauge("leases", "Number of leases.", member.store.leases() as f64);
    text.gauge("sessions", "Number of sessions for exactly-once writes.", member.store.sessions() as f64);
    text.gauge(
        "pop_receipts",
        "Popped items that are kept until their delivery is acknowledged.",
        member.store.receipts() as f64,
    );
    let orphaned = member.store.orphaned_elements();
    text.gauge("orphaned_elements", "Elements of deleted collections that are still to be removed.", orphaned as f64);
    let history = member.store.history();
    text.gauge("history_bytes", "Memory used by the history of changes.", history.bytes() as f64);
    text.gauge(
        "history_oldest_revision",
        "The first revision whose changes are still in the history.",
        history.oldest() as f64,
    );
    if let Some(committed) = &position.committed_members {
        text.gauge("feature_level", "The feature level of the cluster.", f64::from(committed.membership.level));
        // A cluster at level 1 records no backups, and must not look like one that has never had any.
        if Feature::LastBackup.is_available_at(committed.membership.level)
            && let Some(began_ms) = last_backup_ms(&member.store)
        {
            let help = "When the last stored backup began, in seconds since the Unix epoch; 0 if none is recorded.";
            text.gauge("last_backup_timestamp_seconds", help, (began_ms / 1000) as f64);
        }
    }
    if let Some(copy) = archivers::copy(&member.store, member.cluster) {
        let help = "The newest time that the copy of the archive can restore, in seconds since the Unix epoch.";
        text.gauge("archive_copy_timestamp_seconds", help, (copy.unix_ms / 1000) as f64);
    }
    for (user, archive) in archivers::list(&member.store, member.cluster) {
        let labels = format!("{{user=\"{}\",archive=\"{}\"}}", label(&user), archive.id);
        let help = "The newest time that a continuous backup can restore, in seconds since the Unix epoch.";
        text.gauge(&format!("archive_timestamp_seconds{labels}"), help, (archive.unix_ms / 1000) as f64);
        text.gauge(
            &format!("archive_revision{labels}"),
            "The last revision in a continuous backup.",
            archive.index as f64,
        );
        text.gauge(&format!("archive_gaps{labels}"), "Number of gaps in a continuous backup.", archive.gaps as f64);
    }
    if position.role != Some(RoleName::Leader) {
        return;
    }
    let id = |node| label(&member.peers.id_of(node));
    for (node, matched) in &position.matched {
        let lag = position.last.index.saturating_sub(matched.index);
        text.gauge(
            &format!("raft_follower_lag_entries{{peer=\"{}\"}}", id(*node)),
            "Replication lag of a follower, in entries.",
            lag as f64,
        );
    }
    for node in member.peers.others().keys() {
        let up = u8::from(member.peers.alive(*node));
        text.gauge(
            &format!("raft_peer_up{{peer=\"{}\"}}", id(*node)),
            "Whether the link from a peer is open.",
            f64::from(up),
        );
    }
}

fn add_watches(text: &mut MetricsText, watches: &Watches) {
    let metrics = &watches.metrics;
    text.counter(
        "requests_total{command=\"watch\"}",
        "Well-formed requests, by command.",
        metrics.requests.get() as f64,
    );
    text.gauge("watches", "Number of open watches.", watches.count() as f64);
    text.counter("watch_events_total", "Events sent to watchers.", metrics.events.get() as f64);
    let help = "Times that a watcher was sent the whole state, because the history no longer had its next events.";
    text.counter("watch_resyncs_total", help, metrics.resyncs.get() as f64);
}

/// Omits any metric that the operating system does not report.
fn add_process(text: &mut MetricsText, status: &StatusView) {
    if let Ok(started) = status.started_at.duration_since(SystemTime::UNIX_EPOCH) {
        text.gauge(
            "process_start_time_seconds",
            "Start time of the process, in seconds since the Unix epoch.",
            started.as_secs_f64(),
        );
    }
    let used = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = used.tv_sec as f64 + used.tv_nsec as f64 / 1e9;
    text.counter("process_cpu_seconds_total", "CPU time used by the process.", seconds);
    let proc_status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let number = |name: &str| {
        proc_status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse::<f64>().ok())
    };
    if let Some(kilobytes) = number("VmRSS:") {
        text.gauge(
            "process_resident_memory_bytes",
            "Resident memory of the process, including mapped files.",
            kilobytes * 1024.0,
        );
    }
    if let Some(threads) = number("Threads:") {
        text.gauge("process_threads", "Number of threads.", threads);
    }
    if let Ok(files) = std::fs::read_dir("/proc/self/fd") {
        text.gauge("process_open_fds", "Number of open file descriptors.", files.count() as f64);
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        text.gauge("process_max_fds", "Maximum number of open file descriptors.", limit as f64);
    }
}
