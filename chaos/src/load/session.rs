//! The state that the threads of one run share: settings, counters and the outage tracker. Starts no threads.

use super::history::{Violation, WriteNumber};
use super::outage::{LeaderEvent, Outage, OutageTracker};
use super::proxied::Incident;
use super::record::OperationLog;
use super::survivors::{Disruption, DisruptionKind};
use super::throughput::Throughput;
use crate::screen::{Colour, Screen, short_endpoint, short_time};
use crate::tls;
use apexkv_client::{Client, FailedAttempt, Failure};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Timeout for connecting to one address of a node.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// How long Redis and etcd clients wait for a reply: longer than a node's own timeout of 5 s and a `pause` fault.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// The TTL of a client's exactly-once session, which stays in the cluster for this long after the run.
const SESSION_TTL: Duration = Duration::from_secs(60);

/// The parameters of the load.
#[derive(Clone, Debug)]
pub(crate) struct LoadSettings {
    /// Client addresses of the nodes.
    pub(crate) endpoints: Vec<String>,
    /// Prefix of all keys of this run.
    pub(crate) prefix: String,
    /// Number of writer threads, each with its own keys.
    pub(crate) writers: usize,
    /// Number of mixed clients, which share a few keys.
    pub(crate) mixed: usize,
    /// Whether there are Redis clients at every node.
    pub(crate) redis: bool,
    /// Whether watches, locks, leases and the exactly-once counter are checked.
    pub(crate) coordination: bool,
    /// Whether job queues and other collections are checked.
    pub(crate) queues: bool,
    /// Admin addresses of the nodes of a scratch cluster. Empty for any other cluster, whose settings and leftovers are
    /// not the run's own.
    pub(crate) scratch_admin_ports: Vec<String>,
    /// Addresses of the etcd API of the nodes. Empty if that is not checked.
    pub(crate) etcd_endpoints: Vec<String>,
    /// The address of the proxy, if the Redis clients use one in place of their nodes.
    pub(crate) proxy: Option<String>,
    /// Total number of the writers' keys; at least one per writer.
    pub(crate) keys: u64,
    /// Maximum writes per second, summed over all writers.
    pub(crate) rate: Option<f64>,
    /// Pipeline depth of a writer.
    pub(crate) depth: usize,
    /// Maximum size of the writers' values; 0 for the shortest possible values.
    pub(crate) value_bytes: usize,
    /// Timeout of a write. After it the outcome is unknown and the writer tries another node.
    pub(crate) attempt_timeout: Duration,
    /// How long watchers may take to catch up after the last write.
    pub(crate) patience: Duration,
    /// Seed of the order in which keys are written.
    pub(crate) seed: u64,
    /// Whether writes, outages and new leaders are printed while the load runs.
    pub(crate) show_events: bool,
}

impl LoadSettings {
    /// Returns whether the bank workload runs.
    pub(crate) fn has_bank(&self) -> bool {
        self.mixed > 0 || self.redis
    }

    /// Returns the key without its prefix, for messages.
    pub(crate) fn short_key(number: u64) -> String {
        format!("user_{number}")
    }

    /// Returns the key as it is stored.
    pub(crate) fn key(&self, number: u64) -> String {
        format!("{}-{}", self.prefix, LoadSettings::short_key(number))
    }
}

/// Returns a random key prefix, so that concurrent runs do not collide.
pub(crate) fn random_prefix() -> String {
    format!("chaos-{:06x}", rand::random::<u32>() & 0xff_ffff)
}

/// Shared by all writers and mixed clients.
pub(crate) struct LoadSession {
    pub(crate) settings: LoadSettings,
    pub(crate) screen: Arc<Screen>,
    pub(crate) started: Instant,
    pub(super) tracker: Mutex<OutageTracker>,
    pub(super) writing: AtomicBool,
    numbers: AtomicU64,
    acknowledged: AtomicU64,
    /// Whether "Cluster Down" has been printed before the first acknowledgement.
    never_up: AtomicBool,
    mixed: AtomicU64,
    /// The operations of the mixed clients.
    pub(super) record: Mutex<OperationLog>,
    pub(super) throughput: Mutex<Throughput>,
    pub(super) disruptions: Mutex<Vec<Disruption>>,
    /// What the clients of the proxy have seen.
    pub(super) incidents: Arc<Mutex<Vec<Incident>>>,
}

impl LoadSession {
    /// Creates a session that starts now.
    pub(super) fn new(settings: LoadSettings, screen: &Arc<Screen>) -> LoadSession {
        LoadSession {
            settings,
            screen: Arc::clone(screen),
            started: Instant::now(),
            tracker: Mutex::default(),
            writing: AtomicBool::new(true),
            numbers: AtomicU64::new(0),
            acknowledged: AtomicU64::new(0),
            never_up: AtomicBool::new(false),
            mixed: AtomicU64::new(0),
            record: Mutex::default(),
            throughput: Mutex::default(),
            disruptions: Mutex::default(),
            incidents: Arc::default(),
        }
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.writing.load(Ordering::Relaxed)
    }

    /// Allocates the number of the next write, unique within the run.
    pub(crate) fn next_number(&self) -> WriteNumber {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Allocates the number of the next operation of the mixed clients, starting at 0.
    pub(crate) fn next_mixed(&self) -> u64 {
        self.mixed.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the time since the start of the session.
    pub(crate) fn microseconds(&self) -> u64 {
        microseconds(self.started)
    }

    pub(super) fn note_disruption(&self, kind: DisruptionKind, node: usize, during: Range<Instant>) {
        let during = during.start - self.started..during.end - self.started;
        self.disruptions.lock().push(Disruption { kind, node, during });
    }

    /// Returns the number of writes acknowledged so far.
    pub(crate) fn acknowledged_so_far(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Builds a client for one thread. If `exactly_once`, it repeats a write whose response was lost, where the cluster
    /// supports that.
    pub(crate) fn client(&self, exactly_once: bool) -> Client {
        let builder = client(&self.settings.endpoints, self.settings.attempt_timeout).exactly_once(exactly_once);
        builder.build().expect("endpoints and timeouts were validated during argument parsing")
    }

    /// Counts an acknowledged write or a completed operation of a mixed client, for the throughput plot.
    pub(crate) fn count_response(&self) {
        self.throughput.lock().count(self.started.elapsed());
    }

    /// Records that `endpoint` acknowledged a write on an attempt that started at `began`.
    pub(crate) fn write_acknowledged(&self, key: u64, number: WriteNumber, endpoint: &str, began: Instant) {
        self.acknowledged.fetch_add(1, Ordering::Relaxed);
        self.count_response();
        let change = self.tracker.lock().acknowledged(endpoint, began, Instant::now());
        self.announce(change);
        if self.settings.show_events {
            let via = short_endpoint(endpoint);
            self.screen.sample(|| {
                format!("Set {} = {} (via {via})", LoadSettings::short_key(key), super::history::name_of(number))
            });
        }
    }

    /// Records a failed attempt that started at `began`.
    pub(crate) fn attempt_failed(&self, attempt: &FailedAttempt, began: Instant) {
        // A redirect comes from a healthy cluster. So does BUSY, as long as it is temporary.
        let down = match &attempt.failure {
            Failure::NotLeader { leader } => leader.is_none(),
            Failure::Busy(_) => false,
            Failure::NotConnected(_) | Failure::NoAnswer(_) | Failure::Malformed(_) => true,
        };
        if down {
            self.failed_at(&attempt.endpoint, began);
        }
    }

    /// Records that `endpoint` did not respond to a write.
    pub(crate) fn failed_at(&self, endpoint: &str, began: Instant) {
        let change = self.tracker.lock().failed(endpoint, began, Instant::now());
        self.announce(change);
    }

    /// Records that no node accepted a write in time.
    pub(crate) fn failed_everywhere(&self, began: Instant) {
        let mut tracker = self.tracker.lock();
        let leader = tracker.leader().map(str::to_owned);
        let change = match &leader {
            Some(leader) => tracker.failed(leader, began, Instant::now()),
            None => {
                // No leader has been seen yet, so there is no outage to start. Print the message only once.
                let was_announced = self.never_up.swap(true, Ordering::Relaxed);
                (!was_announced).then(|| LeaderEvent::Down { leader: String::new() })
            }
        };
        drop(tracker);
        self.announce(change);
    }

    fn announce(&self, change: Option<LeaderEvent>) {
        let Some(change) = change else { return };
        if !self.settings.show_events {
            return;
        }
        let text = match change {
            LeaderEvent::Found { leader } => format!("Connected; the leader is {}", short_endpoint(&leader)),
            LeaderEvent::Down { .. } => self.screen.paint(Colour::Red, "Cluster Down! Retrying..."),
            LeaderEvent::Back(outage) => {
                let found = format!(
                    "Leader found again via {} after {}",
                    short_endpoint(&outage.new_leader),
                    short_time(outage.length())
                );
                self.screen.paint(Colour::Green, found)
            }
            LeaderEvent::Moved { old_leader, new_leader } => {
                format!("Leadership moved from {} to {}", short_endpoint(&old_leader), short_endpoint(&new_leader))
            }
        };
        self.screen.line(text);
    }

    /// Prints a violation.
    pub(crate) fn announce_violation(&self, key: u64, violation: &Violation) {
        self.screen
            .line(self.screen.paint(Colour::Red, format!("VIOLATION {}: {violation}", LoadSettings::short_key(key))));
    }

    /// Returns the first outage that ended after `instant`.
    pub(crate) fn outage_ended_after(&self, instant: Instant) -> Option<Outage> {
        self.tracker.lock().outages().iter().find(|outage| outage.until > instant).cloned()
    }
}

/// Returns a client builder with the chaos tool's standard settings. Its clients send each write at most once, so that
/// every lost response shows as an unknown outcome.
pub(crate) fn client(endpoints: &[String], timeout: Duration) -> apexkv_client::Builder {
    let attempt = timeout.min(Duration::from_millis(500));
    let builder = tls::client().endpoints(endpoints).exactly_once(false).session_ttl(SESSION_TTL);
    builder.timeout(timeout).connect_timeout(CONNECT_TIMEOUT.min(timeout)).read_attempt_timeout(attempt)
}

/// The clock of recorded histories: microseconds since `started`.
pub(super) fn microseconds(started: Instant) -> u64 {
    u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX)
}
