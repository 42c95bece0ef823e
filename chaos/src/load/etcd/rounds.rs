//! Runs the rounds: starts their clients, reads the receipts, checks the history and deletes the keys.

use super::findings::EtcdFindings;
use super::round::Round;
use super::{calls, checker, watchers};
use crate::load::session::LoadSession;
use crate::tls;
use apexkv_chaos::etcd::{encode, list, number};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::{Value, json};
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

/// How long the clients of a round send calls.
const ROUND: Duration = Duration::from_secs(10);
/// The timeout of one attempt to read the receipts, and the pause before the next.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const BACKOFF: Duration = Duration::from_millis(50);

/// Runs rounds until the session ends.
pub(crate) fn run(session: &LoadSession) -> EtcdFindings {
    let findings = Mutex::<EtcdFindings>::default();
    let mut number = 0;
    while session.is_writing() {
        if let Err(failure) = run_round(session, &findings, number) {
            findings.lock().failure = Some(failure);
            break;
        }
        number += 1;
    }
    findings.into_inner()
}

fn run_round(session: &LoadSession, findings: &Mutex<EtcdFindings>, round_number: u64) -> Result<(), String> {
    let prefix = format!("{}-etcd-{round_number}/", session.settings.prefix);
    let start = number(&insist(session, "kv/range", &under(&prefix))?["header"]["revision"]);
    let round = Round {
        session,
        findings,
        history: Mutex::default(),
        start,
        prefix,
        calls_until: Instant::now() + ROUND,
        ids: AtomicU64::new(0),
        end: OnceLock::new(),
    };
    let receipts = thread::scope(|scope| {
        let receipts = run_clients(scope, &round, round_number);
        // The watchers need an end even if the round has failed.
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
    insist(session, "kv/deleterange", &under(&round.prefix))?;
    Ok(())
}

/// Starts the watchers and the clients, and waits for the clients. Returns the range of the receipts.
fn run_clients<'scope>(
    scope: &'scope Scope<'scope, '_>,
    round: &'scope Round<'_>,
    round_number: u64,
) -> Result<Value, String> {
    let settings = &round.session.settings;
    let spawn_at_each_node = |name: &str, salt: u64, client: fn(&Round<'_>, usize, ChaCha8Rng)| {
        let mut threads = Vec::new();
        for node in 0..settings.etcd_endpoints.len() {
            let rng =
                ChaCha8Rng::seed_from_u64(settings.seed ^ (salt << 56) ^ (round_number << 40) ^ ((node as u64) << 32));
            let builder = thread::Builder::new().name(format!("etcd-{name}-{node}"));
            let spawned = builder.spawn_scoped(scope, move || client(round, node, rng));
            threads.push(spawned.map_err(|error| format!("cannot start a client thread: {error}"))?);
        }
        Ok::<_, String>(threads)
    };
    spawn_at_each_node("watcher", 1, watchers::run)?;
    for client in spawn_at_each_node("client", 2, calls::run)? {
        client.join().expect("a panic aborts the process, so every client returns");
    }
    insist(round.session, "kv/range", &under(&round.receipt_prefix()))
}

/// Returns a request for all keys of the workload that have this prefix.
fn under(prefix: &str) -> Value {
    json!({"key": encode(prefix), "range_end": encode(format!("{prefix}~"))})
}

/// Tries the nodes in turn until one answers a call that may be repeated, or the timeout has passed.
fn insist(session: &LoadSession, path: &str, request: &Value) -> Result<Value, String> {
    let deadline = Instant::now() + session.settings.patience;
    let mut endpoints = session.settings.etcd_endpoints.iter().cycle();
    loop {
        let endpoint = endpoints.next().expect("the workload runs only with endpoints");
        match tls::etcd_client(endpoint, READ_TIMEOUT).call(path, request) {
            Ok(reply) => return Ok(reply),
            Err(error) if Instant::now() > deadline => return Err(format!("{path} at {endpoint}: {error}")),
            Err(_) => thread::sleep(BACKOFF),
        }
    }
}
