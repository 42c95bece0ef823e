//! Makes random calls at a real etcd, and writes them down with its replies. `comparison::etcd` describes the format.

use super::generator::{Generator, KEYS};
use super::reference::Reference;
use crate::comparison::etcd::{collect_events, is_cancellation, last_event, normalize, revision_of, show};
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_chaos::etcd::{Client, Error, Stream, decode, encode, list};
use serde_json::{Value, json};

/// Starts an etcd, and returns the recording of so many rounds of 250 calls.
pub(super) fn record(seed: u64, round_count: usize) -> String {
    let scratch = Cluster::new(1);
    let reference = Reference::start(&scratch);
    let mut recorder = Recorder {
        etcd: Client::new(&reference.address, TIMEOUT),
        generator: Generator::new(seed),
        revision: 1,
        counts: Counts::default(),
        text: format!(
            "# Random calls from the seed {seed}, with the replies of etcd 3.4. `make record` writes this file.\n"
        ),
    };
    for round in 0..round_count {
        recorder.round(round % 8 == 1);
    }
    recorder.other_services();
    let counts = recorder.counts;
    assert!(counts.replies > 100 * round_count && counts.errors > 0 && counts.events > 0, "{counts:?}");
    recorder.text
}

/// What was recorded.
#[derive(Debug, Default)]
struct Counts {
    replies: usize,
    errors: usize,
    events: usize,
}

struct Recorder {
    etcd: Client,
    generator: Generator,
    revision: i64,
    counts: Counts,
    text: String,
}

impl Recorder {
    fn round(&mut self, restarts: bool) {
        for _ in 0..50 {
            self.random_call();
        }
        // Only while no watch is open: whether a compaction overtakes one is a matter of timing.
        let compacted = self.generator.revision(self.revision).max(1);
        if self.call("kv/compaction", &json!({"revision": compacted, "physical": true})) {
            self.generator.compacted = compacted;
        }
        if restarts {
            self.text += "restart\n";
            for revision in (1..=self.revision).rev().take(40) {
                self.call("kv/range", &json!({"key": encode([0]), "range_end": encode([0]), "revision": revision}));
            }
        }
        let mut watches = Vec::new();
        for step in 0..200 {
            if step % 25 == 0 {
                watches.extend(self.random_watch());
            }
            self.random_call();
        }
        // Every watch gets an event from one of these two, which tells when it is complete.
        let puts: Value = KEYS.iter().map(|key| json!({"request_put": {"key": encode(key)}})).collect();
        assert!(self.call("kv/txn", &json!({"success": puts})));
        assert!(self.call("kv/deleterange", &json!({"key": encode([0]), "range_end": encode([0])})));
        for (request, stream) in watches {
            self.text += "events\n";
            for event in collect_events(stream, last_event(&request, self.revision)) {
                self.counts.events += usize::from(self.write_reply(event).is_ok_and(|event| event.get("kv").is_some()));
            }
        }
    }

    /// Makes the calls for locks, elections and maintenance that need not wait, and the transactions that write a key
    /// twice.
    fn other_services(&mut self) {
        let everything = json!({"key": encode([0]), "range_end": encode([0])});
        let [name, key] = ["e", "e/1"].map(encode);
        self.call("lease/grant", &json!({"ID": 1, "TTL": 86_400}));
        self.call("lock/lock", &json!({"name": encode("l"), "lease": 1}));
        self.call("lock/lock", &json!({"name": encode("l"), "lease": 99}));
        self.call("election/leader", &json!({"name": name}));
        self.call("election/campaign", &json!({"name": name, "lease": 1, "value": encode("1")}));
        let [current, former] =
            [0, 1].map(|age| json!({"name": name, "key": key, "rev": self.revision - age, "lease": 1}));
        for request in [json!({}), json!({"leader": former}), json!({"leader": current, "value": encode("2")})] {
            self.call("election/proclaim", &request);
            self.call("kv/range", &everything);
            self.call("election/leader", &json!({"name": name}));
            self.call("election/resign", &request);
        }
        for request in [json!({}), json!({"key": encode("l/1")}), json!({"key": encode("l/1")})] {
            self.call("lock/unlock", &request);
        }
        self.call("maintenance/transfer-leadership", &json!({"targetID": 99}));
        let [put, other] = ["a", "b"].map(|key| json!({"request_put": {"key": encode(key)}}));
        let delete = json!({"request_delete_range": everything});
        for success in [json!([put, other]), json!([delete, put]), json!([other, delete])] {
            self.call("kv/txn", &json!({"success": success}));
            self.call("kv/range", &everything);
        }
    }

    fn random_call(&mut self) {
        let (method, request) = self.generator.call(self.revision);
        // etcd overlooks a put within a deletion that has no end or is in a nested transaction, and then writes the key
        // twice.
        let text = request.to_string();
        let may_overlook = text.contains(r#""range_end":"AA==""#) || text.contains("request_txn");
        if !(may_overlook && puts_within_deletion(&request)) {
            self.call(method, &request);
        }
    }

    /// Returns whether the call has succeeded.
    fn call(&mut self, method: &str, request: &Value) -> bool {
        self.text += &format!("call {} {method} {request}\n", self.generator.below(3));
        let reply = self.etcd.call(method, request);
        let Ok(reply) = self.write_reply(reply) else {
            self.counts.errors += 1;
            return false;
        };
        self.counts.replies += 1;
        self.revision = self.revision.max(revision_of(&reply));
        true
    }

    /// Returns the request and the stream, unless etcd has refused the watch.
    fn random_watch(&mut self) -> Option<(Value, Stream)> {
        let request = self.generator.watch(self.revision);
        self.text += &format!("watch {} {request}\n", self.generator.below(3));
        let mut stream = self.etcd.stream("watch", &[json!({"create_request": request})]).expect("etcd answers");
        let created = self.write_reply(stream.receive());
        (!is_cancellation(&created)).then_some((request, stream))
    }

    fn write_reply(&mut self, reply: Result<Value, Error>) -> Result<Value, String> {
        assert!(matches!(reply, Ok(_) | Err(Error::Status { .. })), "etcd does not answer: {reply:?}");
        let outcome = reply.map(normalize).map_err(|error| error.to_string());
        self.text += &format!("  {}\n", show(&outcome));
        outcome
    }
}

/// Whether a transaction has a put and a deletion of its key that may both run.
fn puts_within_deletion(txn: &Value) -> bool {
    [list(&txn["success"]), list(&txn["failure"])].into_iter().any(|branch| {
        branch.iter().enumerate().any(|(at, operation)| {
            let others = branch[..at].iter().chain(&branch[at + 1..]);
            let deletions: Vec<&Value> = others.flat_map(|other| requests_in(other, "request_delete_range")).collect();
            let is_deleted = |put: &Value| deletions.iter().any(|deletion| contains(deletion, &decode(&put["key"])));
            requests_in(operation, "request_put").into_iter().any(is_deleted)
                || puts_within_deletion(&operation["request_txn"])
        })
    })
}

/// Returns the requests of one kind in an operation, at any depth.
fn requests_in<'a>(operation: &'a Value, kind: &str) -> Vec<&'a Value> {
    let txn = &operation["request_txn"];
    let nested = list(&txn["success"]).iter().chain(list(&txn["failure"]));
    nested.flat_map(|nested| requests_in(nested, kind)).chain(operation.get(kind)).collect()
}

fn contains(range: &Value, key: &[u8]) -> bool {
    let start = decode(&range["key"]);
    match &decode(&range["range_end"])[..] {
        b"" => key == start,
        b"\0" => key >= &start[..],
        end => key >= &start[..] && key < end,
    }
}
