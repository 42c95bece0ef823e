//! Runs the rounds: starts their clients, reads the receipts, checks the history and deletes the keys.

use super::history::{History, Mode, Outcome, Pair, Receipt};
use super::{calls, checker, watchers};
use crate::load::coordination::findings::Violations;
use crate::load::session::LoadSession;
use apexkv_chaos::etcd::{Client, Error, decode, encode, list, number};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// How long the clients of a round send calls.
const ROUND: Duration = Duration::from_secs(10);
/// The timeout of one attempt to read the receipts, and the pause before the next.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const BACKOFF: Duration = Duration::from_millis(50);
/// The gRPC codes for a node that is overloaded or unavailable.
const UNAVAILABLE: [i64; 2] = [8, 14];

/// The counts of the checked rounds, and the violations.
#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdFindings {
    /// Acknowledged writing transactions.
    pub(crate) writes: u64,
    /// Writing transactions without a definite reply.
    pub(crate) unknown: u64,
    pub(crate) reads: u64,
    /// Events received, summed over all watches.
    pub(crate) events: u64,
    /// The nodes that have delivered an event.
    pub(crate) nodes: BTreeSet<usize>,
    /// Replies with progress and no event.
    pub(crate) bookmarks: u64,
    pub(crate) streams: u64,
    /// How often a watch skipped revisions that no node had.
    pub(crate) compactions: u64,
    /// Watchers that did not reach the end of their round.
    pub(crate) behind: u64,
    /// Why a round could not be started or checked.
    pub(crate) failure: Option<String>,
    pub(crate) violations: Violations,
}

impl EtcdFindings {
    /// Describes why the workload proves nothing, if that is so.
    pub(crate) fn idle(&self) -> Option<&'static str> {
        let idle = [
            (self.failure.is_some(), "a round of the etcd clients could not be checked"),
            (self.writes == 0, "no etcd transaction was acknowledged"),
            (self.reads == 0, "no etcd read was answered"),
            (self.events == 0, "no etcd watch received an event"),
            (self.bookmarks == 0, "no etcd watch received progress"),
            (self.behind > 0, "an etcd watch did not catch up with the writes"),
        ];
        idle.into_iter().find(|(is_idle, _)| *is_idle).map(|(_, what)| what)
    }

    fn count(&mut self, history: &History) {
        for call in &history.calls {
            match (&call.outcome, call.request.mode) {
                (Outcome::Replied(_), Mode::Write) => self.writes += 1,
                (Outcome::Unknown, Mode::Write) => self.unknown += 1,
                (Outcome::Replied(_), _) => self.reads += 1,
                _ => {}
            }
        }
        for delivery in &history.deliveries {
            self.events += delivery.events.len() as u64;
            self.bookmarks += u64::from(delivery.events.is_empty());
            self.nodes.extend((!delivery.events.is_empty()).then_some(delivery.node));
        }
    }
}

/// What the clients of a round share.
pub(super) struct Round<'a> {
    pub(super) session: &'a LoadSession,
    pub(super) findings: &'a Mutex<EtcdFindings>,
    pub(super) history: Mutex<History>,
    /// A revision before the first write.
    pub(super) start: i64,
    prefix: String,
    calls_until: Instant,
    ids: AtomicU64,
    /// The revision that the watchers must reach, and by when.
    end: OnceLock<(i64, Instant)>,
}

/// Runs rounds until the session ends.
pub(crate) fn run(session: &LoadSession) -> EtcdFindings {
    let findings = Mutex::<EtcdFindings>::default();
    let failure = (0..).take_while(|_| session.is_writing()).find_map(|number| run_round(session, &findings, number).err());
    EtcdFindings { failure, ..findings.into_inner() }
}

fn run_round(session: &LoadSession, findings: &Mutex<EtcdFindings>, round_number: u64) -> Result<(), String> {
    let prefix = format!("{}-etcd-{round_number}/", session.settings.prefix);
    let under = |prefix: &str| json!({"key": encode(prefix), "range_end": encode(format!("{prefix}~"))});
    let start = number(&insist(session, "kv/range", &under(&prefix))?["header"]["revision"]);
    let (history, ids, end) = Default::default();
    let round = &Round { session, findings, history, start, prefix, calls_until: Instant::now() + ROUND, ids, end };
    let receipts = thread::scope(|scope| {
        let spawn_at_each_node = |name: &str, salt: u64, client: fn(&Round<'_>, usize, ChaCha8Rng)| {
            let spawn = |node: usize| {
                let rng = ChaCha8Rng::seed_from_u64(session.settings.seed ^ salt << 56 ^ round_number << 40 ^ (node as u64) << 32);
                thread::Builder::new().name(format!("etcd-{name}-{node}")).spawn_scoped(scope, move || client(round, node, rng))
            };
            let threads = (0..session.settings.etcd_endpoints.len()).map(spawn).collect::<Result<Vec<_>, _>>();
            threads.map_err(|error| format!("cannot start a client thread: {error}"))
        };
        let receipts =
            spawn_at_each_node("watcher", 1, watchers::run).and_then(|_| spawn_at_each_node("client", 2, calls::run)).and_then(|clients| {
                clients.into_iter().for_each(|client| client.join().expect("a panic aborts the process, so every client returns"));
                insist(session, "kv/range", &under(&round.receipt_prefix()))
            });
        let end = receipts.as_ref().map_or(0, |reply| number(&reply["header"]["revision"]));
        round.end.get_or_init(|| (end, Instant::now() + session.settings.patience));
        receipts
    })?;
    let mut history = std::mem::take(&mut *round.history.lock());
    history.end = number(&receipts["header"]["revision"]);
    history.receipts = list(&receipts["kvs"]).iter().map(|pair| round.parse_receipt(pair)).collect();
    let checked = checker::check(&history);
    findings.lock().count(&history);
    findings.lock().violations.record(checked);
    insist(session, "kv/deleterange", &under(&round.prefix)).map(drop)
}

/// Tries the nodes in turn until one answers a call that may be repeated, or the patience is exhausted.
fn insist(session: &LoadSession, path: &str, request: &Value) -> Result<Value, String> {
    let (deadline, mut endpoints) = (Instant::now() + session.settings.patience, session.settings.etcd_endpoints.iter().cycle());
    loop {
        let endpoint = endpoints.next().expect("the workload runs only with endpoints");
        match Client::new(endpoint, READ_TIMEOUT).call(path, request) {
            Ok(reply) => return Ok(reply),
            Err(error) if Instant::now() > deadline => return Err(format!("{path} at {endpoint}: {error}")),
            Err(_) => thread::sleep(BACKOFF),
        }
    }
}

impl Round<'_> {
    pub(super) fn is_calling(&self) -> bool {
        self.session.is_writing() && Instant::now() < self.calls_until
    }

    /// Whether the round has an end, and `position` has reached it.
    pub(super) fn has_ended_at(&self, position: i64) -> bool {
        self.end.get().is_some_and(|(end, _)| position >= *end)
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.end.get().is_some_and(|(_, deadline)| Instant::now() > *deadline)
    }

    pub(super) fn next_id(&self) -> u64 {
        self.ids.fetch_add(1, Relaxed) + 1
    }

    pub(super) fn violated(&self, text: String) {
        self.findings.lock().violations.record(Err(text));
    }

    /// Reports an error that no fault explains.
    pub(super) fn expect_unavailable(&self, node: usize, error: &Error) {
        if matches!(error, Error::Status { code, .. } if !UNAVAILABLE.contains(code)) {
            self.violated(format!("node {} refused a valid call: {error}", node + 1));
        }
    }

    pub(super) fn key(&self, key: u8) -> Value {
        encode(format!("{}key/{key}", self.prefix))
    }

    /// Adds the keys to the fields of a request.
    pub(super) fn range(&self, keys: &Range<u8>, mut fields: Value) -> Value {
        fields["key"] = self.key(keys.start);
        fields["range_end"] = if keys.len() > 1 { self.key(keys.end) } else { Value::Null };
        fields
    }

    /// A foreign key or value becomes one that no call writes, which the checker reports.
    pub(super) fn parse_pair(&self, pair: &Value) -> Pair {
        let value = pair.get("value").map_or(Some(0), |value| parse_after("", value));
        Pair {
            key: parse_after(&format!("{}key/", self.prefix), &pair["key"]).unwrap_or(u8::MAX),
            value: value.unwrap_or(u64::MAX),
            created: number(&pair["create_revision"]),
            modified: number(&pair["mod_revision"]),
            version: number(&pair["version"]),
        }
    }

    fn receipt_prefix(&self) -> String {
        format!("{}receipt/", self.prefix)
    }

    pub(super) fn put_receipt(&self, id: u64, succeeded: bool) -> Value {
        json!({"request_put": {"key": encode(format!("{}{id}", self.receipt_prefix())), "value": encode(succeeded.to_string())}})
    }

    fn parse_receipt(&self, pair: &Value) -> (u64, Receipt) {
        let (revision, version) = (number(&pair["mod_revision"]), number(&pair["version"]));
        let receipt = Receipt { revision, succeeded: decode(&pair["value"]) == b"true", version };
        (parse_after(&self.receipt_prefix(), &pair["key"]).unwrap_or(u64::MAX), receipt)
    }
}

fn parse_after<T: std::str::FromStr>(prefix: &str, field: &Value) -> Option<T> {
    String::from_utf8(decode(field)).ok()?.strip_prefix(prefix)?.parse().ok()
}
