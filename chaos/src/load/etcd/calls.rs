//! The clients that send random transactions and ranges, each to one node, and record them.

use super::history::{Call, Compare, KEYS, Mode, Operation, Outcome, Pair, Reply, Request};
use super::round::Round;
use crate::load::session::REPLY_TIMEOUT;
use crate::load::survivors::DisruptionKind;
use crate::tls;
use apexkv_chaos::etcd::{Error, encode, list, number};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use std::ops::Range;
use std::time::{Duration, Instant};

/// The pause after a reply, which leaves time for the other workloads, and after an error.
const PAUSE: Duration = Duration::from_millis(4);
const BACKOFF: Duration = Duration::from_millis(30);

/// Sends calls to a node until the round ends.
pub(super) fn run(round: &Round<'_>, node: usize, mut rng: ChaCha8Rng) {
    let mut client = tls::etcd_client(&round.session.settings.etcd_endpoints[node], REPLY_TIMEOUT);
    // What the client has last seen of each key, so that compares often succeed.
    let mut known = [Pair::default(); KEYS as usize];
    let mut revision = round.start;
    while round.is_calling() {
        let id = round.next_id();
        let request = random_request(&mut rng, &known, round.start..revision + 1);
        let (path, body) = to_json(round, id, &request);
        let invoked = round.session.microseconds();
        let sent = Instant::now();
        let result = client.call(path, &body);
        let returned = round.session.microseconds();
        let outcome = match result {
            Ok(reply) => Outcome::Replied(parse_reply(round, &request, &reply)),
            Err(Error::Io(_)) => Outcome::Unknown,
            Err(Error::Connect(_)) => Outcome::Refused,
            // etcd's errors share a few status codes, so its clients tell them apart by their text.
            Err(Error::Status { message, .. }) if message == "etcdserver: request timed out" => {
                if request.mode == Mode::Write {
                    round.session.note_disruption(DisruptionKind::EtcdTimeout, node, sent..Instant::now());
                }
                Outcome::Unknown
            }
            Err(Error::Status { message, .. })
                if message.ends_with("compacted") && matches!(request.mode, Mode::ReadAt(_)) =>
            {
                Outcome::Refused
            }
            Err(error) => {
                round.expect_unavailable(node, &error);
                Outcome::Refused
            }
        };
        if let Outcome::Replied(reply) = &outcome {
            for pair in reply.results.iter().flatten() {
                known[usize::from(pair.key % KEYS)] = *pair;
            }
            revision = revision.max(reply.revision);
        }
        let pause = if matches!(outcome, Outcome::Replied(_)) { PAUSE } else { BACKOFF };
        round.history.lock().calls.push(Call { id, node, request, invoked, returned, outcome });
        std::thread::sleep(pause);
    }
}

/// One key, or several.
pub(super) fn random_keys(rng: &mut ChaCha8Rng) -> Range<u8> {
    let first = rng.random_range(0..KEYS);
    let last = if rng.random() { first } else { rng.random_range(first..KEYS) };
    first..last + 1
}

fn random_request(rng: &mut ChaCha8Rng, known: &[Pair], revisions: Range<i64>) -> Request {
    let range =
        |mode, keys| Request { mode, compares: Vec::new(), success: vec![Operation::Get(keys)], failure: Vec::new() };
    let mode = match rng.random_range(0..10) {
        0 | 1 => return range(Mode::Read, random_keys(rng)),
        2 => return range(Mode::Serializable, random_keys(rng)),
        3 => return range(Mode::ReadAt(rng.random_range(revisions)), random_keys(rng)),
        4 => Mode::Read,
        _ => Mode::Write,
    };
    let count = rng.random_range(0..3);
    let compares = (0..count).map(|_| random_compare(rng, known, revisions.end)).collect();
    Request { mode, compares, success: random_branch(rng, mode), failure: random_branch(rng, mode) }
}

fn random_compare(rng: &mut ChaCha8Rng, known: &[Pair], next_revision: i64) -> Compare {
    let keys = random_keys(rng);
    match rng.random_range(0..5) {
        0 => Compare::ModifiedIs(keys.start..keys.start + 1, known[usize::from(keys.start)].modified),
        1 | 2 => Compare::ModifiedBefore(keys, next_revision),
        3 => Compare::CreatedIs(keys, 0),
        _ => Compare::VersionAbove(keys, rng.random_range(0..2)),
    }
}

/// No key is written twice, which etcd refuses.
fn random_branch(rng: &mut ChaCha8Rng, mode: Mode) -> Vec<Operation> {
    let mut written = Vec::new();
    let mut operations = Vec::new();
    for _ in 0..rng.random_range(1..5) {
        let keys = random_keys(rng);
        let choice = rng.random_range(0..6);
        if mode != Mode::Write || choice < 2 || keys.clone().any(|key| written.contains(&key)) {
            operations.push(Operation::Get(keys));
            continue;
        }
        written.extend(keys.clone());
        operations.push(if choice == 2 { Operation::Delete(keys) } else { Operation::Put(keys.start) });
    }
    operations
}

/// The path and the body.
fn to_json(round: &Round<'_>, id: u64, request: &Request) -> (&'static str, Value) {
    if let Some(keys) = only_range(request) {
        let revision = if let Mode::ReadAt(revision) = request.mode { revision } else { 0 };
        return (
            "kv/range",
            round.range(keys, json!({"revision": revision, "serializable": request.mode == Mode::Serializable})),
        );
    }
    let compare = |compare: &Compare| match compare {
        Compare::ModifiedIs(keys, number) => round.range(keys, json!({"target": "MOD", "mod_revision": number})),
        Compare::ModifiedBefore(keys, number) => {
            round.range(keys, json!({"target": "MOD", "result": "LESS", "mod_revision": number}))
        }
        Compare::CreatedIs(keys, number) => round.range(keys, json!({"target": "CREATE", "create_revision": number})),
        Compare::VersionAbove(keys, number) => {
            round.range(keys, json!({"target": "VERSION", "result": "GREATER", "version": number}))
        }
    };
    let operation = |operation: &Operation| match operation {
        Operation::Get(keys) => json!({"request_range": round.range(keys, json!({}))}),
        Operation::Put(key) => {
            json!({"request_put": {"key": round.key(*key), "value": encode(id.to_string()), "prev_kv": true}})
        }
        Operation::Delete(keys) => json!({"request_delete_range": round.range(keys, json!({"prev_kv": true}))}),
    };
    let branch = |operations: &[Operation], succeeded: bool| -> Value {
        let mut branch: Vec<Value> = operations.iter().map(operation).collect();
        if request.mode == Mode::Write {
            branch.push(round.put_receipt(id, succeeded));
        }
        branch.into()
    };
    let compares: Value = request.compares.iter().map(compare).collect();
    (
        "kv/txn",
        json!({
            "compare": compares,
            "success": branch(&request.success, true),
            "failure": branch(&request.failure, false),
        }),
    )
}

fn only_range(request: &Request) -> Option<&Range<u8>> {
    match &request.success[..] {
        [Operation::Get(keys)] if request.mode != Mode::Write && request.compares.is_empty() => Some(keys),
        _ => None,
    }
}

fn parse_reply(round: &Round<'_>, request: &Request, reply: &Value) -> Reply {
    let revision = number(&reply["header"]["revision"]);
    let pairs = |pairs: &[Value]| pairs.iter().map(|pair| round.parse_pair(pair)).collect::<Vec<_>>();
    if only_range(request).is_some() {
        return Reply { revision, succeeded: true, results: vec![pairs(list(&reply["kvs"]))] };
    }
    let result = |response: &Value| match response["response_put"].get("prev_kv") {
        Some(previous) => vec![round.parse_pair(previous)],
        None => [
            pairs(list(&response["response_range"]["kvs"])),
            pairs(list(&response["response_delete_range"]["prev_kvs"])),
        ]
        .concat(),
    };
    let mut results: Vec<_> = list(&reply["responses"]).iter().map(result).collect();
    if request.mode == Mode::Write {
        // That of the receipt.
        results.pop();
    }
    Reply { revision, succeeded: reply["succeeded"] == true, results }
}
