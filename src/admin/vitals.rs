//! Cluster-wide statistics for the status page and the metrics. Once per second, a thread samples this node's stats, sends them to the
//! other members, and records the total request rates. Any node can therefore show the whole cluster. The Raft thread is not involved.

use crate::admin::health::own_health;
use crate::admin::members::Members;
use crate::admin::status::StatusView;
use crate::error::Result;
use crate::peers::wire::vitals::{TROUBLE_MAX, Vitals};
use crate::raft::{NodeId, RoleName};
use crate::runtime::metrics::Counts;
use crate::runtime::notify;
use crate::runtime::threads::spawn;
use crate::storage::files::membership::{Member, Role};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

const INTERVAL: Duration = Duration::from_secs(1);
/// A node whose latest stats are older than this is shown as down.
const AWAY_AFTER: Duration = Duration::from_secs(3);
/// Older rates are ignored, because the same clients may have moved to another node since.
const RATES_OLD_AFTER: Duration = Duration::from_millis(1500);
/// Length of the history, at one row per second.
const HISTORY_ROWS: usize = 300;
/// Latency percentiles cover this many one-second samples.
const LATENCY_SAMPLES: usize = 10;

pub(super) struct Board {
    status: Arc<StatusView>,
    shown: Mutex<Shown>,
}

#[derive(Default)]
struct Shown {
    own: Arc<Vitals>,
    /// One row per second: the reads, writes and syncs of all nodes, and the leader's member number (0 for none).
    history: VecDeque<[u32; 4]>,
}

/// A member, as this node sees it.
pub(super) struct Seen {
    pub(super) node: NodeId,
    pub(super) id: String,
    pub(super) vitals: Arc<Vitals>,
    /// The age of the stats, or this node's uptime if none have arrived.
    pub(super) age: Duration,
    pub(super) is_up: bool,
    pub(super) votes: bool,
    pub(super) round_trip: Option<Duration>,
}

/// The values of the counters at one instant.
struct Sample {
    at: Instant,
    reads: Counts,
    writes: Counts,
    syncs: u64,
}

/// Starts the sampling thread, which runs until the process exits.
pub(super) fn start(status: &Arc<StatusView>) -> Result<Arc<Board>> {
    let board = Arc::new(Board { status: Arc::clone(status), shown: Mutex::default() });
    let beating = Arc::clone(&board);
    let beat = move || {
        let (mut samples, mut next, mut notified) = (VecDeque::new(), Instant::now(), String::new());
        loop {
            beating.beat(&mut samples);
            if let Some(text) = beating.service_status().filter(|text| *text != notified) {
                notify::update(&text);
                notified = text;
            }
            next = (next + INTERVAL).max(Instant::now());
            std::thread::sleep(next.saturating_duration_since(Instant::now()));
        }
    };
    spawn("vitals", beat)?;
    Ok(board)
}

impl Board {
    fn beat(&self, samples: &mut VecDeque<Sample>) {
        let own = Arc::new(self.take(samples));
        if let Some(member) = self.status.member.get() {
            member.peers.send_vitals(&own);
        }
        self.shown.lock().own = own;
        let seen = self.seen();
        let fresh = || seen.iter().filter(|seen| seen.age < RATES_OLD_AFTER);
        let sum = |rate: fn(&Vitals) -> u32| fresh().fold(0_u32, |sum, seen| sum.saturating_add(rate(&seen.vitals)));
        let row = [
            sum(|vitals| vitals.reads),
            sum(|vitals| vitals.writes),
            sum(|vitals| vitals.syncs),
            self.leader().map_or(0, |leader| leader.0),
        ];
        let mut shown = self.shown.lock();
        if shown.history.is_empty() && row[3] == 0 {
            // Do not record the node's own startup as a period without a leader.
            return;
        }
        shown.history.push_back(row);
        if shown.history.len() > HISTORY_ROWS {
            shown.history.pop_front();
        }
    }

    /// Returns the line for `systemctl status`, or `None` while startup still reports its own progress.
    fn service_status(&self) -> Option<String> {
        let position = self.status.current();
        if self.status.member.get().is_none() && position.damage.is_none() {
            return None;
        }
        let state = if position.leader.is_some() { "serves" } else { "waits for a leader" };
        Some(self.status.trouble().map_or_else(|| state.to_owned(), |trouble| format!("needs attention. {trouble}")))
    }

    /// Samples this node's stats.
    fn take(&self, samples: &mut VecDeque<Sample>) -> Vitals {
        let (status, position) = (&*self.status, self.status.current());
        let metrics = &status.metrics;
        let now = Sample {
            at: Instant::now(),
            reads: metrics.read_duration.get(),
            writes: metrics.write_duration.get(),
            syncs: metrics.log_syncs.get(),
        };
        let last = samples.back().unwrap_or(&now);
        let passed = now.at.duration_since(last.at).as_secs_f64().max(0.5);
        let rate = |now: u64, last: u64| ((now - last) as f64 / passed).round() as u32;
        let first = samples.front().unwrap_or(&now);
        let latency = |now: Counts, first: Counts| {
            let recent = now.since(first);
            [0.5, 0.99].map(|part| recent.quantile(part).map_or(0, |time| time.as_micros().clamp(1, u128::from(u32::MAX)) as u32))
        };
        if let Ok(space) = rustix::fs::statvfs(&status.data_dir) {
            metrics.disk_free_bytes.set(space.f_bavail.saturating_mul(space.f_frsize));
            metrics.disk_size_bytes.set(space.f_blocks.saturating_mul(space.f_frsize));
        }
        let store = status.member.get().map(|member| &member.store);
        let vitals = Vitals {
            leads: position.role == Some(RoleName::Leader),
            damaged: position.damage.is_some(),
            differs: position.state_hash_alarm.is_some(),
            keys: store.map_or(0, |store| store.keys()),
            index_bytes: store.map_or(0, |store| store.index_bytes()),
            disk_bytes: position.disk_bytes,
            free_bytes: metrics.disk_free_bytes.get(),
            size_bytes: metrics.disk_size_bytes.get(),
            uptime_ms: status.started.elapsed().as_millis() as u64,
            clients: metrics.connections_open.get() as u32,
            reads: rate(now.reads.count(), last.reads.count()),
            writes: rate(now.writes.count(), last.writes.count()),
            syncs: rate(now.syncs, last.syncs),
            read_us: latency(now.reads, first.reads),
            write_us: latency(now.writes, first.writes),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            trouble: shortened(status.trouble().unwrap_or_default()),
            ..own_health(status)
        };
        samples.push_back(now);
        if samples.len() > LATENCY_SAMPLES {
            samples.pop_front();
        }
        vitals
    }

    /// Returns the stats of all members, ordered by member number. Empty until this node has opened its log.
    pub(super) fn seen(&self) -> Vec<Seen> {
        let Some(member) = self.status.member.get() else { return Vec::new() };
        let (own, uptime) = (Arc::clone(&self.shown.lock().own), self.status.started.elapsed());
        let see = |other: &Member| {
            let (node, id, votes) = (other.number, other.id.clone(), other.role == Role::Voter);
            if node == member.peers.own() {
                return Seen { node, id, vitals: Arc::clone(&own), age: Duration::ZERO, is_up: true, votes, round_trip: None };
            }
            let heard = member.peers.heard(node);
            let age = heard.as_ref().map_or(uptime, |heard| heard.at.elapsed());
            let (is_up, round_trip) = (heard.is_some() && age < AWAY_AFTER, heard.as_ref().and_then(|heard| heard.round_trip));
            Seen { node, id, vitals: heard.map(|heard| heard.vitals).unwrap_or_default(), age, is_up, votes, round_trip }
        };
        self.status.current().members().iter().map(see).collect()
    }

    /// Returns the leader according to Raft. Node stats would report a new leader up to a second late.
    fn leader(&self) -> Option<NodeId> {
        self.status.current().leader
    }

    /// Returns the body of `/cluster`.
    pub(super) fn json(&self) -> String {
        let (seen, member, position) = (self.seen(), self.status.member.get(), self.status.current());
        let members = self.status.members(&position);
        let times = |times: [u32; 2]| if times == [0, 0] { Value::Null } else { json!(times) };
        let leader = self.leader();
        let latency = seen.iter().find(|seen| Some(seen.node) == leader).map(|leader| (leader.vitals.read_us, leader.vitals.write_us));
        let (read, write) = latency.unwrap_or_default();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        json!({
            "now_ms": now.as_millis() as u64,
            "cluster_id": member.map(|member| format!("{:032x}", member.cluster)),
            "id": self.status.id,
            "needed": members.as_ref().map_or(1, |members| members.quorum().needed()),
            "members": members.as_ref().map_or_else(|| json!([]), Members::json),
            "trouble": self.status.trouble(),
            "nodes": seen.iter().map(|seen| node(seen, leader)).collect::<Value>(),
            "latency": { "read": times(read), "write": times(write) },
            "history": self.shown.lock().history,
        })
        .to_string()
    }
}

fn node(seen: &Seen, leader: Option<NodeId>) -> Value {
    let Seen { node, id, vitals, age, is_up, .. } = seen;
    json!({
        "number": node.0,
        "id": id,
        "voter": seen.votes,
        "up": is_up,
        "away_ms": if *is_up { 0 } else { age.as_millis() as u64 },
        "leads": Some(*node) == leader,
        "live": *is_up && vitals.live,
        "ready": *is_up && vitals.ready,
        "term": vitals.term,
        "applied": vitals.applied,
        "keys": vitals.keys,
        "index_bytes": vitals.index_bytes,
        "disk_bytes": vitals.disk_bytes,
        "free_bytes": vitals.free_bytes,
        "size_bytes": vitals.size_bytes,
        "full": vitals.short_of_room,
        "clients": vitals.clients,
        "uptime_ms": vitals.uptime_ms,
        "version": vitals.version,
        "trouble": Some(&vitals.trouble).filter(|trouble| !trouble.is_empty()),
    })
}

/// Truncates `text` to the length that node stats can carry.
fn shortened(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TROUBLE_MAX));
    text
}
