//! Runs the rounds: starts their clients, reads the receipts, checks the history and deletes the keys.

use super::findings::EtcdFindings;
use super::round::Round;
use super::{calls, checker, watchers};
use crate::load::session::LoadSession;
use apexkv_chaos::etcd::{Client, encode, list, number};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::{Value, json};
use std::thread;
use std::time::{Duration, Instant};

/// How long the clients of a round send calls.
const ROUND: Duration = Duration::from_secs(10);
/// The timeout of one attempt to read the receipts, and the pause before the next.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const BACKOFF: Duration = Duration::from_millis(50);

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

/// Tries the nodes in turn until one answers a call that may be repeated, or the timeout has passed.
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
