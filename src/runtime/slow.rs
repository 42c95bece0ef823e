//! The slow log: requests that took longer than `--slow`. At most one per second is logged; `/slow` on the admin port
//! lists the most recent ones.
//!
//! A fast request costs one comparison when its reply is sent. The Raft thread records when writes pass each stage,
//! once for all writes of one iteration of its loop ([`WriteTimings`]).
//!
//! | stage | the request waited for |
//! |---|---|
//! | inbox | the leader's Raft thread |
//! | own disk | the leader's fsync |
//! | majority | the network and the followers' disks |
//! | apply | earlier writes |
//! | answer | the thread that replies |

use crate::runtime::log_output::escaped;
use crate::runtime::notices::Throttle;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};

/// Maximum number of requests kept, and likewise of write timings.
pub(crate) const KEPT_MAX: usize = 128;
/// Timings are kept if they span at least a tenth of the threshold, because a request can also lose time before and
/// after them.
const TIMINGS_THRESHOLD_DIVISOR: u64 = 10;
const OFF: u64 = u64::MAX;

/// The slow requests of this process.
static SLOW: SlowLog = SlowLog::new();

/// Sets the threshold for slow requests; zero disables the slow log. Returns whether the threshold changed.
pub fn set_limit(limit: Duration) -> bool {
    let nanoseconds = if limit.is_zero() { OFF } else { limit.as_nanos() as u64 };
    let before = SLOW.limit.swap(nanoseconds, Relaxed);
    before != nanoseconds
}

/// Records a completed request if it was slow.
pub fn answered(took: Duration, request: impl FnOnce() -> SlowRequest) {
    answered_to(None, "", took, request);
}

/// Like [`answered`], with the request's client and the name of its command.
#[inline]
pub(crate) fn answered_to(
    client: Option<&dyn SlowClient>,
    command: &'static str,
    took: Duration,
    request: impl FnOnce() -> SlowRequest,
) {
    if took.as_nanos() as u64 >= SLOW.limit.load(Relaxed) {
        SLOW.note(client, command, request(), took);
    }
}

/// Takes the label of a client from the node that has forwarded its batch.
pub(crate) fn name_client(label_request: u64, client: ClientLabel) {
    SLOW.name_client(label_request, client);
}

/// Returns the label that [`name_client`] has recently got.
pub(crate) fn forwarded_label(label_request: u64) -> Option<ClientLabel> {
    SLOW.recent.lock().label(label_request)
}

/// Records the timings of entries that have been applied. Must be called in log order.
pub fn applied(round: WriteTimings) {
    let took = round.applied.saturating_duration_since(round.logged);
    if took.as_nanos() as u64 >= SLOW.limit.load(Relaxed) / TIMINGS_THRESHOLD_DIVISOR {
        SLOW.add(round);
    }
}

/// Returns the most recent slow requests as JSON, newest first.
pub fn json() -> String {
    SLOW.json()
}

/// Returns the most recent slow requests, newest first.
pub(crate) fn recent() -> Vec<SlowEntry> {
    SLOW.recent()
}

/// Returns the id for an entry of SLOWLOG. Slow requests and slow commands share one sequence.
pub(crate) fn next_id() -> u64 {
    static NEXT_ID: AtomicU64 = AtomicU64::new(0);
    NEXT_ID.fetch_add(1, Relaxed)
}

/// Returns the threshold for slow requests, or `None` if the slow log is disabled.
pub(crate) fn limit() -> Option<Duration> {
    let nanoseconds = SLOW.limit.load(Relaxed);
    (nanoseconds != OFF).then(|| Duration::from_nanos(nanoseconds))
}

/// How SLOWLOG and the status page name a client. It is empty for the client of another node.
#[derive(Clone, Default)]
pub(crate) struct ClientLabel {
    pub(crate) address: String,
    pub(crate) name: String,
}

/// The sender of a request. It is asked only if the request was slow.
pub(crate) trait SlowClient {
    /// Returns the id under which another node may send the label to [`name_client`], and the label as known here. Must
    /// not block.
    fn identify(&self, entry: u64) -> (u64, ClientLabel);
}

/// The first bytes of a key, padded with zeros. Its size is fixed, so keeping it needs no allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyPrefix([u8; 12]);

impl KeyPrefix {
    /// Returns the prefix of `key`.
    pub fn of(key: &[u8]) -> KeyPrefix {
        let mut start = [0; 12];
        let length = key.len().min(start.len());
        start[..length].copy_from_slice(&key[..length]);
        KeyPrefix(start)
    }

    /// Returns bytes with which the key certainly starts. Zeros at the end may be padding.
    fn known_start(&self) -> &[u8] {
        let length = self.0.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        &self.0[..length]
    }
}

/// Shows the key up to its first slash or colon, which usually names an application. The rest may be private.
impl fmt::Display for KeyPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KeyPrefix(bytes) = self;
        if *bytes == [0; 12] {
            return f.write_str("several keys");
        }
        let shown = match bytes.iter().position(|byte| matches!(byte, b'/' | b':')) {
            Some(end) => &bytes[..=end],
            None => bytes.split(|byte| *byte == 0).next().unwrap_or_default(),
        };
        let more =
            if shown.ends_with(b"/") || shown.ends_with(b":") || shown.len() == bytes.len() { "…" } else { "" };
        write!(f, "{}{more}", escaped(&String::from_utf8_lossy(shown)))
    }
}

/// A slow request, or a slow batch of reads.
#[derive(Clone, Copy, Debug)]
pub struct SlowRequest {
    /// What it asked for.
    pub kind: SlowRequestKind,
    /// Its key, or the first one.
    pub key: KeyPrefix,
    /// When it arrived.
    pub arrived: Instant,
    /// Why the request failed, if it did.
    pub failure: Option<&'static str>,
    /// The log index of a write that took effect.
    pub version: Option<u64>,
}

/// What a request asks for.
#[derive(Clone, Copy, Debug)]
pub enum SlowRequestKind {
    /// A write.
    Write {
        /// Size of its record.
        bytes: usize,
    },
    /// Reads that were confirmed together.
    Reads {
        /// The number of reads.
        count: usize,
    },
}

/// When the writes from one iteration of the Raft thread's loop passed each stage.
#[derive(Clone, Copy, Debug)]
pub struct WriteTimings {
    /// Log index of the last entry.
    pub last: u64,
    /// Number of entries.
    pub count: u64,
    /// When the entries were appended to the log.
    pub logged: Instant,
    /// When they were durable on this node; never later than `committed`.
    pub durable: Instant,
    /// When they were durable on a majority.
    pub committed: Instant,
    /// When they were applied.
    pub applied: Instant,
}

struct SlowLog {
    /// The threshold, in nanoseconds.
    limit: AtomicU64,
    lines: Throttle,
    recent: Mutex<RecentEntries>,
}

struct RecentEntries {
    rounds: VecDeque<WriteTimings>,
    requests: VecDeque<SlowEntry>,
    /// The labels from other nodes. A batch's label is sent once, and may arrive before a request of it turns out slow.
    labels: VecDeque<(u64, ClientLabel)>,
}

impl RecentEntries {
    fn label(&self, label_request: u64) -> Option<ClientLabel> {
        self.labels.iter().find(|(asked, _)| *asked == label_request).map(|(_, label)| label.clone())
    }
}

#[derive(Clone)]
pub(crate) struct SlowEntry {
    /// See [`next_id`].
    pub(crate) id: u64,
    pub(crate) at: SystemTime,
    pub(crate) took: Duration,
    pub(crate) request: SlowRequest,
    /// The name of the first command, or empty if it is unknown.
    pub(crate) command: &'static str,
    pub(crate) client: ClientLabel,
    label_request: u64,
    /// Set for a write that took effect.
    round: Option<WriteTimings>,
}

fn push<T>(queue: &mut VecDeque<T>, new: T) {
    if queue.len() == KEPT_MAX {
        queue.pop_front();
    }
    queue.push_back(new);
}

impl SlowLog {
    const fn new() -> SlowLog {
        SlowLog {
            limit: AtomicU64::new(OFF),
            lines: Throttle::new(Duration::from_secs(1)),
            recent: Mutex::new(RecentEntries {
                rounds: VecDeque::new(),
                requests: VecDeque::new(),
                labels: VecDeque::new(),
            }),
        }
    }

    fn add(&self, round: WriteTimings) {
        push(&mut self.recent.lock().rounds, round);
    }

    fn name_client(&self, label_request: u64, client: ClientLabel) {
        let mut recent = self.recent.lock();
        for entry in recent.requests.iter_mut().filter(|entry| entry.label_request == label_request) {
            entry.client = client.clone();
        }
        push(&mut recent.labels, (label_request, client));
    }

    #[cold]
    fn note(&self, client: Option<&dyn SlowClient>, command: &'static str, request: SlowRequest, took: Duration) {
        let id = next_id();
        let (label_request, local) = client.map_or((id, ClientLabel::default()), |client| client.identify(id));
        let mut recent = self.recent.lock();
        let client = recent.label(label_request).unwrap_or(local);
        let round = request.version.and_then(|version| {
            let at = recent.rounds.partition_point(|round| round.last < version);
            recent.rounds.get(at).filter(|round| round.last - round.count < version).copied()
        });
        let slow = SlowEntry { id, at: SystemTime::now(), took, request, command, client, label_request, round };
        push(&mut recent.requests, slow.clone());
        drop(recent);
        if let Some(left_out) = self.lines.allow() {
            log::warn!(target: "slow", "{slow}{left_out}");
        }
    }

    fn recent(&self) -> Vec<SlowEntry> {
        self.recent.lock().requests.iter().rev().cloned().collect()
    }

    fn json(&self) -> String {
        self.recent().iter().map(SlowEntry::json).collect::<Value>().to_string()
    }
}

impl SlowEntry {
    /// Returns each stage with the milliseconds that the write spent in it.
    fn stages(&self) -> Option<[(&'static str, u64); 5]> {
        let WriteTimings { logged, durable, committed, applied, .. } = self.round?;
        let arrived = self.request.arrived;
        let milliseconds = |from: Instant, to: Instant| to.saturating_duration_since(from).as_millis() as u64;
        Some([
            ("inbox", milliseconds(arrived, logged)),
            ("own disk", milliseconds(logged, durable)),
            ("majority", milliseconds(durable, committed)),
            ("apply", milliseconds(committed, applied)),
            ("answer", milliseconds(applied, arrived + self.took)),
        ])
    }

    /// Returns the entry as JSON, without its client. Hides the key if `may_show` returns false for its known start.
    pub(crate) fn redacted_json(&self, may_show: impl Fn(&[u8]) -> bool) -> Value {
        let mut object = self.json();
        let start = self.request.key.known_start();
        if !start.is_empty() && !may_show(start) {
            object["key"] = json!("(hidden)");
        }
        object
    }

    fn json(&self) -> Value {
        let SlowEntry { at, took, request, .. } = self;
        let mut object = Map::new();
        let mut put = |name: &str, value: Value| object.insert(name.to_owned(), value);
        put("time", json!(humantime::format_rfc3339_millis(*at).to_string()));
        match request.kind {
            SlowRequestKind::Write { bytes } => {
                put("kind", json!("write"));
                put("bytes", json!(bytes));
            }
            SlowRequestKind::Reads { count } => {
                put("kind", json!("read"));
                put("keys", json!(count));
            }
        }
        put("key", json!(request.key.to_string()));
        put("took_ms", json!(took.as_millis() as u64));
        if let Some(stages) = self.stages() {
            for (name, time) in stages {
                put(&format!("{}_ms", name.replace(' ', "_")), json!(time));
            }
        }
        put("failure", json!(request.failure));
        Value::Object(object)
    }
}

impl fmt::Display for SlowEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SlowEntry { took, request, .. } = self;
        match request.kind {
            SlowRequestKind::Write { bytes } => write!(f, "slow write of {bytes} bytes to {}", request.key)?,
            SlowRequestKind::Reads { count: 1 } => write!(f, "slow read of {}", request.key)?,
            SlowRequestKind::Reads { count } => write!(f, "slow read of {count} keys, the first one {}", request.key)?,
        }
        write!(f, ": {} ms", took.as_millis())?;
        if let Some(failure) = request.failure {
            write!(f, "; the reply was: {failure}")?;
        } else if let Some(stages) = self.stages() {
            let mut separator = ": ";
            for (name, time) in stages {
                write!(f, "{separator}{name} {time}")?;
                separator = ", ";
            }
        } else if matches!(request.kind, SlowRequestKind::Reads { .. }) {
            f.write_str(", waiting for the values, for earlier writes of the same connection, or for a majority")?;
        }
        Ok(())
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{KeyPrefix as KeyStart, SlowRequest as Request, SlowRequestKind as Kind, WriteTimings as Round};

#[cfg(test)]
mod tests;
