//! A node's metrics, shared by all threads: [`Counter`], [`Gauge`], [`Histogram`], and [`Since`] for the age of an
//! operation in progress. All are relaxed atomics, so neither updating nor reading takes a lock. Nothing depends on
//! them except the rate limit of background work.

use apexkv_client::protocol::{Command, Status};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// A monotonic counter that starts at 0 with the process.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub fn increment(&self) {
        self.add(1);
    }

    /// Adds `amount`.
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    fn value(&self) -> MetricValue {
        MetricValue::Total(self.get())
    }
}

/// A value that can go up and down.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    /// Sets the value.
    pub fn set(&self, level: u64) {
        self.0.store(level, Relaxed);
    }

    /// Adds one.
    pub fn raise(&self) {
        self.0.fetch_add(1, Relaxed);
    }

    /// Subtracts one. Must be paired with an earlier [`Gauge::raise`].
    pub fn lower(&self) {
        self.0.fetch_sub(1, Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    fn value(&self) -> MetricValue {
        MetricValue::Level(self.get())
    }
}

/// A histogram of durations. An observation costs two atomic additions.
#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [AtomicU64; BUCKETS],
    nanoseconds: AtomicU64,
}

/// The upper bounds double from 1 µs to 8.4 s. The last bucket is unbounded.
const BUCKETS: usize = 25;

impl Histogram {
    /// Records one duration.
    pub fn observe(&self, took: Duration) {
        self.observe_many(took, 1);
    }

    /// Records the same duration `count` times.
    pub fn observe_many(&self, took: Duration, count: u64) {
        let nanoseconds = took.as_nanos() as u64;
        let below = nanoseconds.div_ceil(1000).saturating_sub(1);
        let bucket = (u64::BITS - below.leading_zeros()) as usize;
        self.buckets[bucket.min(BUCKETS - 1)].fetch_add(count, Relaxed);
        self.nanoseconds.fetch_add(nanoseconds.saturating_mul(count), Relaxed);
    }

    /// Returns the current counts.
    pub fn get(&self) -> HistogramSnapshot {
        HistogramSnapshot {
            buckets: std::array::from_fn(|at| self.buckets[at].load(Relaxed)),
            nanoseconds: self.nanoseconds.load(Relaxed),
        }
    }

    fn value(&self) -> MetricValue {
        MetricValue::Times(self.get())
    }
}

/// The counts of a [`Histogram`] at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistogramSnapshot {
    buckets: [u64; BUCKETS],
    nanoseconds: u64,
}

impl HistogramSnapshot {
    /// Returns the number of observations.
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Returns the sum of all durations, in seconds.
    pub fn seconds(&self) -> f64 {
        self.nanoseconds as f64 / 1e9
    }

    /// Returns the observations made after `earlier`.
    pub fn since(&self, earlier: HistogramSnapshot) -> HistogramSnapshot {
        let buckets = std::array::from_fn(|at| self.buckets[at] - earlier.buckets[at]);
        HistogramSnapshot { buckets, nanoseconds: self.nanoseconds.saturating_sub(earlier.nanoseconds) }
    }

    /// Estimates the quantile `fraction` by interpolating within its bucket. Returns `None` if there are no
    /// observations.
    pub fn quantile(&self, fraction: f64) -> Option<Duration> {
        let wanted = fraction * self.count() as f64;
        let mut lower = 0.0;
        let mut before = 0;
        for (bound, sum) in self.cumulative() {
            if sum > before && sum as f64 >= wanted {
                let share = (wanted - before as f64) / (sum - before) as f64;
                let upper = if bound.is_finite() { bound } else { lower };
                return Some(Duration::from_secs_f64(lower + (upper - lower) * share));
            }
            lower = bound;
            before = sum;
        }
        None
    }

    /// Returns each bucket's upper bound in seconds, with the number of observations up to that bound.
    pub fn cumulative(&self) -> impl Iterator<Item = (f64, u64)> {
        let bound = |at| if at == BUCKETS - 1 { f64::INFINITY } else { (1_u64 << at) as f64 / 1e6 };
        self.buckets.iter().enumerate().scan(0, move |sum, (at, count)| {
            *sum += count;
            Some((bound(at), *sum))
        })
    }
}

/// The start time of an operation that is in progress.
#[derive(Debug, Default)]
pub struct Since(AtomicU64);

static CLOCK: LazyLock<Instant> = LazyLock::new(Instant::now);

impl Since {
    /// Marks the start of the operation.
    pub fn begin(&self) {
        self.0.store(CLOCK.elapsed().as_nanos() as u64 + 1, Relaxed);
    }

    /// Marks the end of the operation.
    pub fn end(&self) {
        self.0.store(0, Relaxed);
    }

    /// Returns how long the operation has been in progress, or `None` if it is not.
    pub fn elapsed(&self) -> Option<Duration> {
        let began = self.0.load(Relaxed);
        if began == 0 {
            return None;
        }
        Some(CLOCK.elapsed().saturating_sub(Duration::from_nanos(began - 1)))
    }

    fn value(&self) -> MetricValue {
        MetricValue::Seconds(self.elapsed().unwrap_or_default().as_secs_f64())
    }
}

/// The name, help text and current value of one field of [`Metrics`].
#[derive(Debug)]
pub struct MetricSample {
    /// Its name in STATUS.
    pub name: &'static str,
    /// Its Prometheus name and label, without `apexkv_`. `None` if it is not exported.
    pub metric: Option<&'static str>,
    /// Its help text.
    pub help: &'static str,
    /// Its value.
    pub value: MetricValue,
}

/// The value of a [`MetricSample`].
#[derive(Debug, PartialEq)]
pub enum MetricValue {
    /// From a [`Counter`].
    Total(u64),
    /// From a [`Gauge`].
    Level(u64),
    /// From a [`Since`], in seconds; 0 while nothing is in progress.
    Seconds(f64),
    /// From a [`Histogram`].
    Times(HistogramSnapshot),
}

/// Declares the struct together with its visitor, so that the visitor cannot miss a field. One line of help applies to
/// all fields up to the next semicolon. STATUS shows counters and gauges; `/metrics` shows the fields that have a
/// Prometheus name.
macro_rules! metrics {
    ($(#[doc = $doc:literal] $($name:ident: $kind:ident $(as $metric:literal)?),+;)*) => {
        /// All metrics of one node.
        #[derive(Debug, Default)]
        pub struct Metrics {
            $($(#[doc = $doc] pub $name: $kind,)+)*
        }

        impl Metrics {
            /// Passes every metric to `visit`, in order of declaration.
            pub fn each(&self, visit: &mut dyn FnMut(Figure)) {
                $($(visit(Figure {
                    name: stringify!($name),
                    metric: None$(.or(Some($metric)))?,
                    help: $doc,
                    value: self.$name.value(),
                });)+)*
            }
        }
    };
}

metrics! {
    /// Well-formed requests, by command.
    requests_set: Counter as "requests_total{command=\"set\"}",
    requests_get: Counter as "requests_total{command=\"get\"}",
    requests_del: Counter as "requests_total{command=\"del\"}",
    requests_cas: Counter as "requests_total{command=\"cas\"}",
    requests_getv: Counter as "requests_total{command=\"getv\"}",
    requests_scan: Counter as "requests_total{command=\"scan\"}",
    requests_ping: Counter as "requests_total{command=\"ping\"}",
    requests_status: Counter as "requests_total{command=\"status\"}",
    requests_backup: Counter as "requests_total{command=\"backup\"}",
    requests_txn: Counter as "requests_total{command=\"txn\"}",
    requests_update: Counter as "requests_total{command=\"update\"}",
    requests_peek: Counter as "requests_total{command=\"peek\"}",
    requests_auth: Counter as "requests_total{command=\"auth\"}",
    requests_member: Counter as "requests_total{command=\"member\"}";
    /// Requests rejected with BAD_REQUEST, or with BUSY because there was no memory to receive them.
    requests_refused: Counter;
    /// Responses sent to clients, by status.
    responses_ok: Counter as "responses_total{status=\"OK\"}",
    responses_error: Counter as "responses_total{status=\"ERROR\"}",
    responses_not_found: Counter as "responses_total{status=\"NOT_FOUND\"}",
    responses_not_leader: Counter as "responses_total{status=\"NOT_LEADER\"}",
    responses_unknown: Counter as "responses_total{status=\"UNKNOWN\"}",
    responses_conflict: Counter as "responses_total{status=\"CONFLICT\"}",
    responses_busy: Counter as "responses_total{status=\"BUSY\"}",
    responses_bad_request: Counter as "responses_total{status=\"BAD_REQUEST\"}",
    responses_denied: Counter as "responses_total{status=\"DENIED\"}";
    /// Time from a request's arrival to its reply, excluding rejected requests.
    read_duration: Histogram as "request_duration_seconds{kind=\"read\"}",
    write_duration: Histogram as "request_duration_seconds{kind=\"write\"}";
    /// Time from appending a write to the leader's log until the leader has applied it.
    commit_duration: Histogram as "commit_duration_seconds";
    /// Batches rejected with BUSY, by reason. `index` means that the key index has reached its memory limit.
    busy_index: Counter as "busy_total{reason=\"index\"}";
    /// The leader's disk is too slow.
    busy_disk: Counter as "busy_total{reason=\"disk\"}";
    /// Too much data is waiting for a quorum.
    busy_quorum: Counter as "busy_total{reason=\"quorum\"}";
    /// Too few nodes have free space and a working disk.
    busy_nodes: Counter as "busy_total{reason=\"nodes\"}";
    /// The leader's disk is full.
    busy_room: Counter as "busy_total{reason=\"room\"}";
    /// A leadership transfer is in progress.
    busy_no_leader: Counter as "busy_total{reason=\"no_leader\"}";
    /// Batches rejected with BUSY because too many bytes were queued for the Raft thread.
    client_batches_busy: Counter as "busy_total{reason=\"inbox\"}";
    /// Open client connections.
    connections_open: Gauge as "client_connections";
    /// Maximum number of client connections.
    connections_limit: Gauge as "client_connections_limit";
    /// Client connections accepted since startup.
    connections_accepted: Counter as "client_connections_accepted_total";
    /// Idle client connections evicted to free a slot for a new client.
    connections_replaced: Counter;
    /// Client connections refused because the connection limit was reached.
    connections_turned_away: Counter as "client_connections_refused_total";
    /// Client connections closed because the client stopped reading its responses or did not complete a frame in time.
    connections_cut: Counter as "client_connections_cut_total";
    /// Connections without TLS since startup, where `--tls-mode` allows them.
    plain_clients: Counter as "plain_connections_total{port=\"client\"}",
    plain_peers: Counter as "plain_connections_total{port=\"peer\"}",
    plain_admins: Counter as "plain_connections_total{port=\"admin\"}";
    /// Client connections whose TLS handshake failed.
    handshakes_failed: Counter as "client_handshakes_failed_total";
    /// Unix time at which this node's certificate or its CA expires; 1 if other nodes refuse this node, 0 without TLS.
    certificate_end: Gauge as "tls_certificate_expiry_timestamp_seconds";
    /// Batches that connections handed to the Raft thread.
    client_batches: Counter;
    /// Bytes received from clients, and bytes of responses written to their sockets.
    client_bytes_in: Counter as "client_bytes_total{direction=\"in\"}",
    client_bytes_out: Counter as "client_bytes_total{direction=\"out\"}";
    /// Times that a client's socket was full and the flusher had to send the rest of its responses.
    client_sends_blocked: Counter;
    /// Memory limit of the key index.
    index_limit_bytes: Gauge as "index_limit_bytes";
    /// Merges whose outputs are durable.
    merges: Counter as "merges_total";
    /// Bytes that merges have read and written.
    merged_bytes: Counter as "merged_bytes_total";
    /// Snapshots transferred completely, by direction.
    snapshots_sent: Counter as "snapshots_total{direction=\"out\"}",
    snapshots_received: Counter as "snapshots_total{direction=\"in\"}";
    /// Bytes of records within snapshots, by direction.
    snapshot_bytes_out: Counter as "snapshot_bytes_total{direction=\"out\"}",
    snapshot_bytes_in: Counter as "snapshot_bytes_total{direction=\"in\"}";
    /// Bytes of old files that the scrub has read to check for corruption.
    scrubbed_bytes: Counter as "scrubbed_bytes_total";
    /// Corrupt locations found while this node was running.
    damage_found: Counter as "damage_found_total";
    /// Batches of records written to the log's files.
    log_batches: Counter as "log_batches_total";
    /// Syncs of the log's files.
    log_syncs: Counter as "log_syncs_total";
    /// Time to write and sync a batch of records.
    log_sync_duration: Histogram as "log_sync_duration_seconds";
    /// How long the log writer's current write or sync has been in progress; 0 if there is none.
    log_sync_pending: Since as "log_sync_pending_seconds";
    /// Syncs of term and vote.
    hard_state_syncs: Counter;
    /// Times that the next log segment could not be created for lack of disk space, quota or file descriptors.
    segments_short: Counter;
    /// Size of the disk space reserve; 0 while it is in use, or if the disk was too full to create it.
    reserve_bytes: Gauge as "disk_reserve_bytes";
    /// Free space on the file system of the data directory.
    disk_free_bytes: Gauge as "disk_free_bytes";
    /// Size of the file system of the data directory.
    disk_size_bytes: Gauge as "disk_size_bytes";
    /// Bytes written to the log's files.
    log_bytes: Counter as "log_written_bytes_total";
    /// Entries applied to the key index.
    entries_applied: Counter as "entries_applied_total";
    /// Elections that this node started.
    elections_started: Counter as "raft_elections_started_total";
    /// Elections that this node won.
    elections_won: Counter as "raft_elections_won_total";
    /// Times that this node stepped down as leader.
    step_downs: Counter as "raft_step_downs_total";
    /// Times that this node, as leader, found that the state hashes differ and that none has a majority.
    state_hash_alarms: Counter;
    /// ReadIndex rounds started.
    read_rounds: Counter as "read_rounds_total";
    /// Messages sent to peers and received from them.
    peer_messages_out: Counter as "peer_messages_total{direction=\"out\"}",
    peer_messages_in: Counter as "peer_messages_total{direction=\"in\"}";
    /// Messages to peers that were dropped because a queue was full or a link was down.
    peer_messages_dropped: Counter as "peer_messages_dropped_total";
    /// Events in the Raft thread's inbox.
    inbox_depth: Gauge as "raft_inbox_depth";
    /// Time since the Raft thread's loop last ran.
    raft_turn: Since;
}

impl Metrics {
    /// Counts a well-formed request.
    pub fn count_request(&self, command: Command) {
        let counter = match command {
            Command::Set => &self.requests_set,
            Command::Get => &self.requests_get,
            Command::Del => &self.requests_del,
            Command::Cas => &self.requests_cas,
            Command::Getv => &self.requests_getv,
            Command::Scan => &self.requests_scan,
            Command::Ping => &self.requests_ping,
            Command::Status => &self.requests_status,
            Command::Backup => &self.requests_backup,
            Command::Txn => &self.requests_txn,
            Command::Update => &self.requests_update,
            Command::Peek => &self.requests_peek,
            Command::Auth => &self.requests_auth,
            Command::Member => &self.requests_member,
        };
        counter.increment();
    }

    /// Counts responses with the same status.
    pub fn count_responses(&self, status: Status, count: u64) {
        let counter = match status {
            Status::Ok => &self.responses_ok,
            Status::Error => &self.responses_error,
            Status::NotFound => &self.responses_not_found,
            Status::NotLeader => &self.responses_not_leader,
            Status::Unknown => &self.responses_unknown,
            Status::Conflict => &self.responses_conflict,
            Status::Busy => &self.responses_busy,
            Status::BadRequest => &self.responses_bad_request,
            Status::Denied => &self.responses_denied,
        };
        counter.add(count);
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{HistogramSnapshot as Counts, MetricSample as Figure, MetricValue as Value};

#[cfg(test)]
mod tests;
