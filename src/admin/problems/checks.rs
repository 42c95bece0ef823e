//! One function for each cause of a problem. Each says how urgent it is, what is wrong, and what helps.

use super::trends::{ArchiveHealth, Trends};
use crate::admin::links::describe_missing_links;
use crate::admin::margin::Impairment;
use crate::net::tls::expiry::{CA_REMEDY, EXPIRY_WARNING, Expiry, describe_ca_end};
use crate::peers::Peers;
use crate::peers::majority::describe_loss;
use crate::peers::snapshot_room::NoRoom;
use crate::raft::{Fork, RoleName};
use crate::replica::agreed_time::SPREAD_MAX_MS;
use crate::replica::controller::upgrade::UpgradeBlockers;
use crate::replica::hold::Obstacle;
use crate::replica::position::Position;
use crate::replica::real_time::UncountedOutage;
use crate::replica::space::{AMPLE_FREE_BYTES, DiskFigures, WARNING_PERCENT};
use crate::runtime::clocks::wall_clock_offset;
use crate::runtime::metrics::Metrics;
use crate::runtime::notify;
use crate::service::bans::Bans;
use crate::service::cluster::clock::PublishedTime;
use crate::service::limits::LEASES_AND_SESSIONS_MAX;
use crate::service::scripts::holdups::{Holdup, Holdups};
use crate::service::users::Users;
use crate::storage::files::cluster_id;
use crate::storage::files::manifest::{FEWER_FILES, FILES_MAX, are_too_many};
use crate::storage::files::membership::LEVEL_MAX;
use crate::storage::index::store::Store;
use Urgency::{Critical, Notice, Warning};
use indicatif::{HumanBytes, HumanDuration};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// With eviction, a cache is meant to fill most of the index, and so of the memory.
const EVICTING_WARNING_PERCENT: u64 = 95;
/// A sync that has been pending for this long is a stall.
const DISK_STALL_THRESHOLD: Duration = Duration::from_secs(1);
/// A node that has just started may learn of its leader before its other links are open.
const LINK_DELAY: Duration = Duration::from_secs(1);
/// In how many samples in a row the forwarding link must have been down.
const UNLINKED_SECONDS: u64 = 2;
/// Nodes that start together have found each other after this many seconds.
const CONNECT_SECONDS: u64 = 3;
/// Even repeated elections are over after this many seconds.
const ELECTION_SECONDS: u64 = 10;
/// A node that restarts is usually linked and up to date again after this many seconds.
const RESTART_SECONDS: u64 = 10;
/// So many terms in a row without a commit are no accident.
const FRUITLESS_TERMS: u64 = 3;
/// An outage that TTLs have not counted is a problem for this long.
const PAUSED_TTLS_TIME: Duration = Duration::from_secs(900);
/// A holdup has ended once no long command has run for this time.
const HOLDUP_END_TIME: Duration = Duration::from_secs(1);
/// As in the alert `ApexKVArchiveLags`.
const ARCHIVE_LAG_MAX: Duration = Duration::from_secs(120);
/// As in the alert `ApexKVArchiveCopyOld`.
const COPY_AGE_MAX: Duration = Duration::from_secs(600);

/// The numbers are the values of the metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::admin) enum Urgency {
    /// It may be intended.
    Notice = 1,
    /// Requests will fail unless somebody acts.
    Warning = 2,
    /// Requests fail, or would if this node were the leader.
    Critical = 3,
}

pub(super) type Diagnosis = Option<(Urgency, String)>;

/// What the checks read.
pub(in crate::admin) struct Observed<'a> {
    pub(in crate::admin) metrics: &'a Metrics,
    pub(in crate::admin) member: Option<ObservedMember<'a>>,
    pub(in crate::admin) position: Arc<Position>,
    pub(in crate::admin) fork: Option<Fork>,
    pub(in crate::admin) leader_age: Duration,
    pub(in crate::admin) forward_failure: Option<String>,
    pub(in crate::admin) trends: Trends,
    pub(in crate::admin) expiry: Option<Expiry>,
}

/// What exists only once the node belongs to a cluster.
#[derive(Clone, Copy)]
pub(in crate::admin) struct ObservedMember<'a> {
    pub(in crate::admin) peers: &'a Peers,
    pub(in crate::admin) store: &'a Store,
    pub(in crate::admin) cluster: u128,
    pub(in crate::admin) disks: DiskFigures,
    pub(in crate::admin) lacks_segment_room: bool,
    pub(in crate::admin) evicts: bool,
    pub(in crate::admin) is_cache_crowded_out: bool,
    pub(in crate::admin) is_cache_at_capacity: bool,
    pub(in crate::admin) bans: &'a Bans,
    pub(in crate::admin) holdups: &'a Holdups,
    pub(in crate::admin) users: Option<&'a Users>,
    pub(in crate::admin) time: &'a PublishedTime,
}

/// Returns the used percentage of a limit, if it calls for a warning. A limit of 0 is not known yet.
fn high_percent(used: u64, limit: u64) -> Option<u64> {
    used.saturating_mul(100).checked_div(limit).filter(|percent| *percent >= WARNING_PERCENT)
}

fn is_in_quarantine(node: &Observed<'_>) -> bool {
    node.member.is_some_and(|member| member.peers.has_quarantined_files(node.position.floor))
}

pub(super) fn corruption(node: &Observed<'_>) -> Diagnosis {
    let position = &node.position;
    let text = if position.without_state {
        "It lost data to corruption and cannot serve clients. It fetches everything again once another node has all \
         data."
    } else if is_in_quarantine(node) {
        let progress = format!("{} of {} entries", position.last.index, position.floor.index);
        &format!("Its data was corrupt and is being fetched again from the other nodes: {progress}.")
    } else if position.damage.is_none() {
        return None;
    } else if node.fork.is_some() {
        "It found corrupt data, which it cannot repair while its log contradicts the leader's. Do not restart it."
    } else if node.member.is_none() {
        "Its data is corrupt and is being repaired from the other nodes; at least one of them must be running."
    } else if position.is_sole_voter() {
        "It found corrupt data, and no other voter has a copy. Check its disk. Promote a learner, or restore a backup."
    } else {
        "It found corrupt data. It repairs itself as soon as the other nodes can help. Check its disk."
    };
    Some((Critical, text.to_owned()))
}

/// The node waits for a bootstrap or for its admission, or was removed.
pub(super) fn startup(node: &Observed<'_>) -> Diagnosis {
    if node.member.is_some() || node.position.damage.is_some() {
        return None;
    }
    let progress = notify::latest();
    (!progress.is_empty()).then_some((Warning, progress))
}

pub(super) fn two_clusters(node: &Observed<'_>) -> Diagnosis {
    Some((Critical, node.member?.peers.succession().describe_conflict()?))
}

/// Such a node lacks a leader on purpose.
fn waits_for_other_cluster(node: &Observed<'_>) -> bool {
    node.member.is_some_and(|member| member.peers.succession().waits())
}

pub(super) fn disk(node: &Observed<'_>) -> Diagnosis {
    disk_space(node).or_else(|| rate_files(node.member?.peers.listed_files()))
}

pub(super) fn rate_files(count: usize) -> Diagnosis {
    let remedy = format!("Unless merges lower the number, {FEWER_FILES}.");
    are_too_many(count, 1)
        .then(|| (Warning, format!("It has {count} files, and refuses writes at {FILES_MAX}. {remedy}")))
}

fn disk_space(node: &Observed<'_>) -> Diagnosis {
    let disks = node.member.map(|member| member.disks).unwrap_or_default();
    if let Some(reason) = &node.position.no_room {
        let remedy = if disks.takes_removals {
            "Delete keys or enlarge the disk; it then resumes automatically."
        } else {
            "Even deletes lack space. Remove other programs' files or enlarge the disk; it then resumes automatically."
        };
        return Some((Critical, format!("Its disk is full, so it cannot accept writes. {remedy} Details: {reason}.")));
    }
    let size = node.metrics.disk_size_bytes.get();
    if size == 0 {
        return None;
    }
    let free_now = node.metrics.disk_free_bytes.get();
    let free = free_now.min(disks.counted_free);
    if disks.refuses_producers {
        // An earlier release may have filled the disk beyond the count.
        let free = if free == 0 { free_now } else { free };
        let text = format!(
            "Its disk is full. The last {} are kept for deletes and for the workers of queues (--headroom-bytes). \
             Delete keys or enlarge the disk; refused writes then resume automatically.",
            HumanBytes(free)
        );
        return Some((Critical, text));
    }
    let remedy = "Delete keys or enlarge the disk before writes are refused.";
    if node.member.is_some_and(|member| member.lacks_segment_room) {
        let free = HumanBytes(free_now);
        return Some((
            Warning,
            format!("Its disk is almost full: {free} are too few for another log segment. {remedy}"),
        ));
    }
    let used =
        if free < AMPLE_FREE_BYTES { size.saturating_sub(free) } else { node.position.disk_bytes + free_now - free };
    high_percent(used, used.saturating_add(free))?;
    let when = if free < free_now / 10 * 9 { " once compaction has rewritten its values" } else { "" };
    Some((
        Warning,
        format!("Its disk is almost full: {} of {} are free{when}. {remedy}", HumanBytes(free), HumanBytes(size)),
    ))
}

pub(super) fn divergence(node: &Observed<'_>) -> Diagnosis {
    if node.fork.is_some() {
        let text = "Its log contradicts the leader's, as after a restore of volumes from different moments. It may \
                    hold writes that no other node has, and a restart may delete them. If the cluster accepts writes, \
                    stop the node, save its data directory, and then replace the node.";
        return Some((Critical, text.to_owned()));
    }
    let text = "The nodes hold different data, and no majority agrees. See state_hash_alarm in /status.";
    node.position.state_hash_alarm.is_some().then(|| (Critical, text.to_owned()))
}

pub(super) fn disk_stall(node: &Observed<'_>) -> Diagnosis {
    let pending = node.metrics.log_sync_pending.elapsed().filter(|pending| *pending > DISK_STALL_THRESHOLD)?;
    let remedy = "Check the disk, and what else uses it.";
    Some((Critical, format!("Its disk has not responded for {} s. {remedy}", pending.as_secs())))
}

pub(super) fn certificate(node: &Observed<'_>) -> Diagnosis {
    rate_expiry(node.expiry?, SystemTime::now())
}

/// Even an expired CA is only a warning, because the nodes still accept each other.
pub(super) fn rate_expiry(expiry: Expiry, now: SystemTime) -> Diagnosis {
    let remedy = "Renew it with `apexkv certs nodes`.";
    let Some(end) = expiry.node.filter(|end| *end > now) else {
        return Some((Critical, format!("Its certificate has expired, or the other nodes refuse it. {remedy}")));
    };
    let mut warnings = Vec::new();
    if let Some(state) = expiry.ca.and_then(|ca_end| describe_ca_end(ca_end, now)) {
        warnings.push(format!("The certificate of its CA {state}. {CA_REMEDY}."));
    }
    if end < now + EXPIRY_WARNING {
        warnings.push(format!("Its certificate expires within 14 days. {remedy}"));
    }
    (!warnings.is_empty()).then(|| (Warning, warnings.join(" ")))
}

pub(super) fn majority(node: &Observed<'_>) -> Diagnosis {
    if node.position.leader.is_some()
        || node.trends.leaderless_seconds < CONNECT_SECONDS
        || waits_for_other_cluster(node)
    {
        return None;
    }
    let peers = node.member?.peers;
    let loss = describe_loss(node.position.members(), |voter| voter == peers.own() || peers.alive(voter))?;
    Some((Critical, format!("It {loss}")))
}

pub(super) fn leader(node: &Observed<'_>) -> Diagnosis {
    if waits_for_other_cluster(node) {
        return None;
    }
    let needs_snapshot = node.position.floor.term > 0 || snapshot_shortage(node).is_some();
    // Such a node learns of no commits even under a good leader.
    let takes_no_entries = node.position.no_room.is_some() || node.fork.is_some() || needs_snapshot;
    let awaits_commit = node.position.commit == node.trends.commit && !takes_no_entries;
    if awaits_commit && node.trends.fruitless_terms >= FRUITLESS_TERMS {
        let text = "Elections keep repeating, and no leader lasts long enough to commit. Check the links and disks \
                    with `apexkv doctor`; if they are slow, raise --election-timeout on all nodes.";
        return Some((Critical, text.to_owned()));
    }
    if node.position.leader.is_some() || node.trends.election_seconds < ELECTION_SECONDS || majority(node).is_some() {
        return None;
    }
    let text = "It reaches a majority, but knows no leader. Fix what `apexkv-client status` shows for the other \
                nodes, and check that they reach each other in both directions.";
    Some((Critical, text.to_owned()))
}

pub(super) fn read_only(node: &Observed<'_>) -> Diagnosis {
    let text = "The cluster is read-only. Unless its data has moved or is moving to another server, run \
                `apexkv-client move unfence`.";
    node.trends.is_read_only.then(|| (Warning, text.to_owned()))
}

pub(super) fn link(node: &Observed<'_>) -> Diagnosis {
    if node.trends.missing_link_seconds < RESTART_SECONDS || majority(node).is_some() || waits_for_other_cluster(node) {
        return None;
    }
    let peers = node.member?.peers;
    Some((Warning, describe_missing_links(peers, &peers.id_of(peers.own()), &node.position)?))
}

pub(super) fn cloned_peer(node: &Observed<'_>) -> Diagnosis {
    let peers = node.member?.peers;
    let id = peers.id_of(peers.cloned_peer()?);
    let remedy = "Stop the clone, which could take that member's place when the member restarts.";
    Some((Warning, format!("It refuses a clone of {id}. {remedy}")))
}

pub(super) fn behind(node: &Observed<'_>) -> Diagnosis {
    let peers = node.member.map(|member| member.peers);
    if let Some(cause) = snapshot_shortage(node) {
        return Some((Warning, describe_shortage(&cause)));
    }
    if node.member.is_some() && node.position.floor.term > 0 && !is_in_quarantine(node) {
        let text = "It has dropped its obsolete files to make room for the leader's snapshot. Keep the other nodes \
                    running until it is ready.";
        return Some((Warning, text.to_owned()));
    }
    if node.trends.impaired_seconds < RESTART_SECONDS {
        return None;
    }
    let remedy = "Check its log, its disk and its link from the leader.";
    let text = if peers.is_some_and(Peers::receives_snapshot) {
        "It is behind the leader, and receives a snapshot. Keep the other nodes running until it is ready.".to_owned()
    } else if let Some(Impairment::Behind { applied, target }) = node.trends.impairment {
        format!("It is at least {} entries behind the leader. {remedy}", target - applied)
    } else {
        format!("It does not keep up with the cluster, and is at entry {}. {remedy}", node.position.applied)
    };
    Some((Warning, text))
}

fn snapshot_shortage(node: &Observed<'_>) -> Option<NoRoom> {
    let shortage = node.member?.peers.snapshot_shortage()?;
    // Another leader may have had the snapshot's entries in its log.
    (node.position.commit < shortage.snapshot.last.index).then_some(shortage.cause)
}

fn describe_shortage(cause: &NoRoom) -> String {
    let (missing, advice) = match cause {
        NoRoom::TooManyFiles { is_quarantine_in_the_way } => {
            let remedy = if *is_quarantine_in_the_way { "start the other voters" } else { FEWER_FILES };
            return format!("It cannot catch up, because {cause}. To make room for the leader's snapshot, {remedy}.");
        }
        NoRoom::DiskTooSmall(bytes) => (HumanBytes(*bytes).to_string(), String::new()),
        NoRoom::Quarantine(bytes) => (
            HumanBytes(*bytes).to_string(),
            " Or start the other voters: it drops its quarantined files once a majority has all data.".to_owned(),
        ),
        NoRoom::OldSender(reason) => (
            "room".to_owned(),
            format!(" Under a leader of 0.5.0 or later, it can drop its obsolete files. Details: {reason}."),
        ),
        NoRoom::DuringTransfer(reason) => ("room".to_owned(), format!(" Details: {reason}.")),
    };
    format!(
        "It cannot catch up, because its disk lacks {missing} for the leader's snapshot. Enlarge the disk, or free \
         space on it; the leader retries within a minute.{advice}"
    )
}

pub(super) fn banned_request(node: &Observed<'_>) -> Diagnosis {
    let member = node.member?;
    let crashed = member.peers.id_of(member.bans.last_crashed()?);
    let remedy = "Start that node, stop the client (see request_refused in the logs), and report the bug.";
    Some((Warning, format!("It refuses a request that has crashed {crashed}. {remedy}")))
}

pub(super) fn index(node: &Observed<'_>) -> Diagnosis {
    if node.member?.is_cache_at_capacity {
        return None;
    }
    let used = node.member?.store.index_bytes();
    let limit = node.metrics.index_limit_bytes.get();
    if node.member?.evicts && high_percent(used, limit)? < EVICTING_WARNING_PERCENT {
        return None;
    }
    rate_index(used, limit)
}

pub(super) fn rate_index(used: u64, limit: u64) -> Diagnosis {
    let percent = high_percent(used, limit)?;
    let size = HumanBytes(limit);
    let remedy = "Delete keys, or give all voters more memory and raise any --max-index-bytes.";
    Some(if used >= limit {
        (
            Critical,
            format!(
                "Its index of keys is full ({size}), so as the leader it accepts only reads, deletes and queue \
                 workers. {remedy}"
            ),
        )
    } else {
        (Warning, format!("Its index of keys is at {percent} % of {size}, and at 100 % writes are refused. {remedy}"))
    })
}

pub(super) fn eviction(node: &Observed<'_>) -> Diagnosis {
    let text = "It evicts every cache entry at once, because other data fills 90 % of the index or half of the disk. \
                Delete keys, add memory or disk space, or check evict-prefixes.";
    node.member?.is_cache_crowded_out.then(|| (Warning, text.to_owned()))
}

pub(super) fn forwarding(node: &Observed<'_>) -> Diagnosis {
    // The link to a leader that dies breaks a moment before Raft notices, and a new one takes a moment to open.
    if node.trends.unlinked_seconds < UNLINKED_SECONDS {
        return None;
    }
    let failure = node.forward_failure.as_ref()?;
    let remedy = "Check proxies and firewalls on the way to the leader's peer port.";
    Some((Critical, format!("It cannot serve Redis or etcd clients: {failure}. {remedy}")))
}

pub(super) fn leases(node: &Observed<'_>) -> Diagnosis {
    rate_leases(node.member?.store.leases_and_sessions())
}

pub(super) fn rate_leases(count: u64) -> Diagnosis {
    let limit = LEASES_AND_SESSIONS_MAX as u64;
    high_percent(count, limit)?;
    let urgency = if count >= limit { Critical } else { Warning };
    let remedy = "Revoke leases, use shorter TTLs, or reuse clients.";
    Some((urgency, format!("The cluster has {count} leases and sessions, and grants no more than {limit}. {remedy}")))
}

pub(super) fn connections(node: &Observed<'_>) -> Diagnosis {
    let open = node.metrics.connections_open.get();
    let limit = node.metrics.connections_limit.get();
    let is_refusing = node.trends.refused_connections.is_lasting();
    if !is_refusing {
        high_percent(open, limit)?;
    }
    let busiest = node.member.and_then(|member| member.users?.busiest_user());
    let busiest = busiest.map_or(String::new(), |(user, count)| format!("The user {user} has {count}. "));
    let remedy = format!("{busiest}Use fewer, or raise --max-connections and any system limit that its log names.");
    if is_refusing {
        return Some((Critical, format!("It refuses new clients, with {open} of {limit} connections open. {remedy}")));
    }
    Some((Warning, format!("It has {open} of at most {limit} client connections. {remedy}")))
}

/// Every user can read the text, so it names no key or argument.
pub(super) fn long_command(node: &Observed<'_>) -> Diagnosis {
    let now = Instant::now();
    let Holdup { user, command, began, until } = node.member?.holdups.latest(now)?;
    let command = command.to_uppercase();
    let seconds = (until - began).as_secs();
    let text = if now.saturating_duration_since(until) < HOLDUP_END_TIME {
        format!(
            "{command} of the user {user} has been holding other clients up for {seconds} s. End a script with SCRIPT \
             KILL, or stop the user with `apexkv-client user disable {user}`."
        )
    } else {
        format!(
            "{command} of the user {user} has held other clients up for {seconds} s. SLOWLOG GET shows the command."
        )
    };
    Some((Warning, text))
}

pub(super) fn memory(node: &Observed<'_>) -> Diagnosis {
    let percent = high_percent(node.trends.memory_in_use, node.trends.memory_limit)?;
    if node.member.is_some_and(|member| member.evicts) && percent < EVICTING_WARNING_PERCENT {
        return None;
    }
    let urgency = if percent >= 100 { Critical } else { Warning };
    let limit = HumanBytes(node.trends.memory_limit);
    let remedy = "Give it more memory, or delete keys.";
    Some((
        urgency,
        format!("It uses {percent} % of its {limit} of memory, above which it is throttled or killed. {remedy}"),
    ))
}

/// Only the node with the wrong clock reports it, unless no majority agrees on a time.
pub(super) fn clock(node: &Observed<'_>) -> Diagnosis {
    let ObservedMember { peers, time, .. } = node.member?;
    let own = wall_clock_offset();
    let (lead_ms, other) = match time.agreed_offset() {
        Some(agreed) => (own - agreed, "the majority"),
        None => {
            let members = node.position.members().iter();
            let leads =
                members.filter_map(|member| Some((-peers.clock_of(member.number)?.lead_over(own), &*member.id)));
            leads.max_by_key(|(lead_ms, _)| lead_ms.abs())?
        }
    };
    let seconds = lead_ms.abs() as f64 / 1e3;
    let side = if lead_ms > 0 { "ahead of" } else { "behind" };
    let remedy = "Synchronize the clocks: TTLs count an outage only if most clocks agree.";
    (lead_ms.unsigned_abs() > SPREAD_MAX_MS)
        .then(|| (Warning, format!("Its clock is {seconds:.1} s {side} {other}. {remedy}")))
}

pub(super) fn paused_ttls(node: &Observed<'_>) -> Diagnosis {
    let member = node.member?;
    let last_outage = *member.time.uncounted_outage.lock();
    let (outage, ended) = last_outage?;
    let reason = match outage {
        UncountedOutage::NoAgreedTime => "no majority of the clocks agreed".to_owned(),
        UncountedOutage::NoEpoch => "no majority of the clocks agreed when the outage began".to_owned(),
        UncountedOutage::TooLong { ms } => {
            format!("{} exceed --ttl-outage-max", HumanDuration(Duration::from_millis(ms)))
        }
    };
    let remedy = "Check the clocks, and delete tokens that should have expired.";
    (ended.elapsed() < PAUSED_TTLS_TIME)
        .then(|| (Warning, format!("TTLs paused during the last outage, because {reason}. {remedy}")))
}

/// Requests keep failing, and no other problem of this node explains that.
pub(super) fn overload(node: &Observed<'_>) -> Diagnosis {
    let trends = &node.trends;
    let text = if let Some(obstacle) = trends.obstacle
        && trends.obstructions.is_lasting()
    {
        describe_obstacle(obstacle)
    } else if trends.too_few_disks.is_lasting() {
        describe_obstacle(Obstacle::Majority)
    } else if trends.disk_backlog.is_lasting() {
        "It refuses writes, because its disk cannot keep up. Reduce the load, or use a faster disk."
    } else if trends.quorum_backlog.is_lasting() {
        "It refuses writes, because the other nodes cannot keep up. Reduce the load, or check their disks and links."
    } else if trends.failures.is_lasting() {
        "Requests to it keep being refused, or time out. Fix any problem of the leader; otherwise the clients' \
         errors and /slow show what is short."
    } else {
        return None;
    };
    Some((Critical, text.to_owned()))
}

/// The obstacle is on other nodes, or it comes and goes between the checks.
fn describe_obstacle(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::ReadOnly => {
            "It refuses writes, because the cluster keeps turning read-only. Look for a running move."
        }
        Obstacle::Index => "It refuses writes, because the index of keys keeps filling up. Delete keys, or add memory.",
        Obstacle::Disk => {
            "It refuses writes, because too few voters have disk space for them. Delete keys, or enlarge the disks."
        }
        Obstacle::Majority => {
            "It refuses writes, because too few nodes have free space and a working disk. Fix the disks of the others."
        }
    }
}

/// A rolling restart changes the leader too, so this is only a notice.
pub(super) fn elections(node: &Observed<'_>) -> Diagnosis {
    let text = "The leader has changed at least four times in 15 minutes. Unless nodes were restarted, check the links \
                and disks with `apexkv doctor`.";
    node.trends.leader_changes.are_frequent().then(|| (Notice, text.to_owned()))
}

/// No request fails because of an archive, so its lag is only a notice. Nothing else watches the copy.
pub(super) fn archive(node: &Observed<'_>) -> Diagnosis {
    let ArchiveHealth { lag, has_gap, copy_age } = node.trends.archives;
    if lag > ARCHIVE_LAG_MAX {
        let remedy = "Read the archiver's log. If the archiver is gone for good, run `apexkv-client backup --forget`.";
        return Some((Notice, format!("The continuous backup is {} behind. {remedy}", HumanDuration(lag))));
    }
    if copy_age > COPY_AGE_MAX {
        let remedy = "Read the log of apexkv-offsite.service. If the copy is gone for good, run `apexkv-client backup \
                      --forget`.";
        return Some((Warning, format!("The copy of the archive is {} old. {remedy}", HumanDuration(copy_age))));
    }
    let text = "The continuous backup has a gap. See `apexkv timeline`, and raise --history-disk-bytes.";
    has_gap.then(|| (Notice, text.to_owned()))
}

/// Only the leader reports this, because it decides on an upgrade.
pub(super) fn feature_level(node: &Observed<'_>) -> Diagnosis {
    let ObservedMember { peers, cluster, .. } = node.member?;
    let membership = &node.position.members.as_ref()?.membership;
    let is_settled = node.position.role == Some(RoleName::Leader) && node.leader_age > LINK_DELAY;
    if membership.level >= LEVEL_MAX || !is_settled {
        return None;
    }
    let levels = peers.supported_levels();
    let supported = |member| if member == peers.own() { Some(LEVEL_MAX) } else { levels.of(member) };
    let unasked = cluster_id::marked_level(cluster).filter(|level| *level > membership.level);
    let blockers = UpgradeBlockers::find(membership, unasked.unwrap_or(LEVEL_MAX), supported);
    let state =
        if blockers.is_empty() { format!("all members support level {}", blockers.level) } else { blockers.describe() };
    let remedy = if unasked.is_some() {
        "It upgrades itself as soon as it can."
    } else if blockers.is_empty() {
        "Run `apexkv-client upgrade`; after that, there is no way back to an older release."
    } else {
        "Then run `apexkv-client upgrade`."
    };
    let level = membership.level;
    Some((Notice, format!("The cluster is at feature level {level}, and lacks newer features; {state}. {remedy}")))
}
