//! Shows the stats of all members, and the recent request rates, on the status page and in the metrics. The members
//! exchange their stats (`server/vitals.rs`), so any node can show the whole cluster.

use crate::admin::members::Members;
use crate::admin::status::StatusView;
use crate::peers::wire::node_stats::{NodeStats, StatsExtras};
use crate::raft::NodeId;
use crate::service::cluster::topology::DOWN_AFTER;
use crate::storage::files::membership::{LEVEL_MAX, Member, Role};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Older rates are ignored, because the same clients may have moved to another node since.
const RATES_STALE_AFTER: Duration = Duration::from_millis(1500);
/// Length of the history, at one row per second.
const HISTORY_ROWS: usize = 300;

pub(crate) struct StatsBoard {
    status: Arc<StatusView>,
    latest: Mutex<LatestStats>,
}

#[derive(Default)]
struct LatestStats {
    own: Arc<NodeStats>,
    extras: Arc<StatsExtras>,
    /// One row per second: the reads, writes and syncs of all nodes, and the leader's member number (0 for none).
    history: VecDeque<[u32; 4]>,
}

/// A member, as this node sees it.
pub(super) struct MemberStats {
    pub(super) node: NodeId,
    pub(super) id: String,
    pub(super) stats: Arc<NodeStats>,
    /// The age of the stats, or this node's uptime if none have arrived.
    pub(super) age: Duration,
    pub(super) is_up: bool,
    pub(super) is_voter: bool,
    pub(super) round_trip: Option<Duration>,
    extras: Arc<StatsExtras>,
}

impl StatsBoard {
    pub(super) fn new(status: Arc<StatusView>) -> StatsBoard {
        StatsBoard { status, latest: Mutex::default() }
    }

    pub(crate) fn show_own(&self, stats: &NodeStats, extras: &StatsExtras) {
        let mut latest = self.latest.lock();
        latest.own = Arc::new(stats.clone());
        latest.extras = Arc::new(extras.clone());
    }

    /// Adds the current rates of all nodes to the history.
    pub(crate) fn record_second(&self) {
        let seen = self.member_stats();
        let fresh = || seen.iter().filter(|seen| seen.age < RATES_STALE_AFTER);
        let sum = |rate: fn(&NodeStats) -> u32| fresh().fold(0_u32, |sum, seen| sum.saturating_add(rate(&seen.stats)));
        let leader = self.leader().map_or(0, |leader| leader.0);
        let row = [sum(|stats| stats.reads), sum(|stats| stats.writes), sum(|stats| stats.syncs), leader];
        let mut latest = self.latest.lock();
        if latest.history.is_empty() && leader == 0 {
            // Do not record the node's own startup as a period without a leader.
            return;
        }
        latest.history.push_back(row);
        if latest.history.len() > HISTORY_ROWS {
            latest.history.pop_front();
        }
    }

    /// Returns the stats of all members, ordered by member number. Empty until this node has opened its log.
    pub(super) fn member_stats(&self) -> Vec<MemberStats> {
        let Some(member) = self.status.member.get() else { return Vec::new() };
        let own = Arc::clone(&self.latest.lock().own);
        let uptime = self.status.started.elapsed();
        let see = |other: &Member| {
            let node = other.number;
            let id = other.id.clone();
            let is_voter = other.role == Role::Voter;
            if node == member.peers.own() {
                return MemberStats {
                    node,
                    id,
                    stats: Arc::clone(&own),
                    age: Duration::ZERO,
                    is_up: true,
                    is_voter,
                    round_trip: None,
                    extras: Arc::clone(&self.latest.lock().extras),
                };
            }
            let heard = member.peers.stats_of(node);
            let age = heard.as_ref().map_or(uptime, |heard| heard.at.elapsed());
            let is_up = heard.is_some() && age < DOWN_AFTER;
            let round_trip = heard.as_ref().and_then(|heard| heard.round_trip);
            let (stats, extras) = heard.map(|heard| (heard.stats, heard.extras)).unwrap_or_default();
            MemberStats { node, id, stats, age, is_up, is_voter, round_trip, extras }
        };
        self.status.current().members().iter().map(see).collect()
    }

    /// Returns the leader according to Raft. Node stats would report a new leader up to a second late.
    fn leader(&self) -> Option<NodeId> {
        self.status.current().leader
    }

    /// Returns the body of `/cluster`.
    pub(super) fn json(&self) -> String {
        let seen = self.member_stats();
        let member = self.status.member.get();
        let position = self.status.current();
        let members = self.status.members(&position);
        let times = |times: [u32; 2]| if times == [0, 0] { Value::Null } else { json!(times) };
        let leader = self.leader();
        let at_leader = seen.iter().find(|seen| Some(seen.node) == leader);
        let read = at_leader.map_or([0, 0], |leader| leader.stats.read_us);
        let write = at_leader.map_or([0, 0], |leader| leader.stats.write_us);
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let problems = self.status.problems();
        json!({
            "now_ms": now.as_millis() as u64,
            "cluster_id": member.map(|member| format!("{:032x}", member.cluster)),
            "id": self.status.id,
            "feature_level": position.committed_members.as_ref().map(|entry| entry.membership.level),
            "supported_level": LEVEL_MAX,
            "needed": members.as_ref().map_or(1, |members| members.quorum().needed()),
            "quorum": members.as_ref().map(Members::quorum_json),
            "members": members.as_ref().map_or_else(|| json!([]), Members::json),
            "trouble": problems.trouble(),
            "problems": problems.json(),
            "nodes": seen.iter().map(|seen| node(seen, leader)).collect::<Value>(),
            "latency": { "read": times(read), "write": times(write) },
            "backup": self.status.backup_json(&position),
            "history": self.latest.lock().history,
            "proxies": member.map_or_else(Vec::new, |member| member.shared.proxies.busiest()),
        })
        .to_string()
    }
}

fn node(seen: &MemberStats, leader: Option<NodeId>) -> Value {
    let MemberStats { node, id, stats, age, is_up, .. } = seen;
    json!({
        "number": node.0,
        "id": id,
        "admin_url": seen.extras.admin_url.as_deref(),
        "voter": seen.is_voter,
        "up": is_up,
        "away_ms": if *is_up { 0 } else { age.as_millis() as u64 },
        "leads": Some(*node) == leader,
        "live": *is_up && stats.live,
        "ready": *is_up && stats.ready,
        "term": stats.term,
        "applied": stats.applied,
        "keys": stats.keys,
        "index_bytes": stats.index_bytes,
        "disk_bytes": stats.disk_bytes,
        "free_bytes": stats.free_bytes,
        "size_bytes": stats.size_bytes,
        "full": stats.short_of_room,
        "critical": seen.extras.critical,
        "clients": stats.clients,
        "uptime_ms": stats.uptime_ms,
        "version": stats.version,
        "trouble": (!stats.trouble.is_empty()).then_some(&stats.trouble),
    })
}
