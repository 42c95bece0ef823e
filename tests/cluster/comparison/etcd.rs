//! Replays calls at the JSON gateways of three nodes, and compares the replies and the events with those that etcd has
//! given.
//!
//! ```text
//! call 2 kv/put {"key":"YQ=="}     a call at node 2
//!   {"header":{"revision":"2"}}    the reply of etcd, or `error: ` and its error
//! watch 0 {"key":"YQ=="}           creates a watch at node 0; followed by the first reply
//! events                           followed by the events of the oldest open watch, or by the reply that cancels it
//! restart                          kills and starts all nodes
//! ```
//!
//! A recording has etcd's revisions. etcd numbers its changes without gaps, so its revision n stands for the cluster's
//! n-th change.

use super::faults::restart_all;
use super::replay::lines_of;
use crate::harness::node::TIMEOUT;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use apexkv_chaos::etcd::{Client, Error, Stream, decode, encode, list, number};
use apexkv_kit::wait_for;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::path::Path;

/// Requests name the leases from 1 to this.
pub(crate) const LEASES: i64 = 4;
/// Added to a revision of the future, so that it is one for the cluster, too.
const FUTURE: i64 = 1 << 40;

/// A normalized reply or event, or the text of an error.
type Outcome = Result<Value, String>;

/// Starts a cluster, replays a recording, and fails the test at the first difference.
pub(crate) fn replay(path: &Path) {
    let mut replay = Replay::start();
    let lines = lines_of(path);
    assert!(!lines.is_empty(), "{} has no calls", path.display());
    for step in lines.chunk_by(|_, (_, next)| next.starts_with(' ')) {
        let (line, request) = &step[0];
        replay.place = format!("{}:{line}: {request}", path.display());
        let expected: Vec<Outcome> = step[1..].iter().map(|(_, reply)| parse_outcome(reply.trim_start())).collect();
        let parse_node = |text: &str| text.parse::<usize>().expect("a node has a number");
        match (&request.splitn(4, ' ').collect::<Vec<_>>()[..], &expected[..]) {
            (["call", node, method, request], [reply]) => replay.call(parse_node(node), method, request, reply),
            (["watch", node, request], [reply]) => replay.watch(parse_node(node), parse_json(request), reply),
            (["events"], events) => replay.compare_events(events),
            (["restart"], []) => replay.restart(),
            _ => panic!("{}: this is no step of a recording", replay.place),
        }
    }
}

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn parse_outcome(text: &str) -> Outcome {
    match text.strip_prefix("error: ") {
        Some(error) => Err(error.to_owned()),
        None => Ok(parse_json(text)),
    }
}

pub(crate) fn show(outcome: &Outcome) -> String {
    match outcome {
        Ok(reply) => reply.to_string(),
        Err(error) => format!("error: {error}"),
    }
}

struct Replay {
    cluster: Cluster,
    addresses: Vec<String>,
    ours: Vec<Client>,
    /// The cluster's revision for each of etcd's, from 1 on.
    revisions: Vec<i64>,
    /// The open watches, each with its request.
    watches: VecDeque<(Value, Stream)>,
    /// The current step, for messages.
    place: String,
}

impl Replay {
    fn start() -> Replay {
        let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
        let addresses: Vec<String> = (0..3).map(|spare| format!("127.0.0.1:{}", cluster.spare_port(spare))).collect();
        for (node, address) in cluster.nodes.iter_mut().zip(&addresses) {
            node.flags.extend(["--listen-etcd".to_owned(), address.clone()]);
        }
        cluster.start_all();
        let mut replay = Replay {
            cluster,
            addresses,
            ours: Vec::new(),
            revisions: Vec::new(),
            watches: VecDeque::new(),
            place: String::new(),
        };
        replay.connect();
        let empty = replay.revision_at(0, false).expect("the cluster has a leader");
        replay.revisions.push(empty);
        replay
    }

    /// Also waits until each node answers.
    fn connect(&mut self) {
        self.ours = self.addresses.iter().map(|address| Client::new(address, TIMEOUT)).collect();
        for node in 0..3 {
            self.cluster.nodes[node].wait_ready();
            wait_for("the node answers", TIMEOUT, || self.revision_at(node, false));
        }
    }

    fn restart(&mut self) {
        restart_all(&mut self.cluster);
        self.connect();
    }

    /// etcd's revision.
    fn revision(&self) -> i64 {
        self.revisions.len() as i64
    }

    fn revision_at(&mut self, node: usize, serializable: bool) -> Option<i64> {
        self.ours[node]
            .call("kv/range", &json!({"key": encode("a"), "serializable": serializable}))
            .ok()
            .map(|reply| revision_of(&reply))
    }

    /// Waits until a node has applied all calls so far, so that what it answers by itself is not stale.
    fn catch_up(&mut self, node: usize) {
        let last = self.revision_at(node, false).expect("the cluster has a leader");
        wait_for("the node has caught up", TIMEOUT, || self.revision_at(node, true).filter(|applied| *applied >= last));
    }

    fn call(&mut self, node: usize, method: &str, request: &str, theirs: &Outcome) {
        if request.contains("serializable") {
            self.catch_up(node);
        }
        let translated = self.translate_request(parse_json(request));
        let ours = self.ours[node].call(method, &translated);
        if let (Ok(ours), Ok(theirs)) = (&ours, theirs)
            && revision_of(theirs) > self.revision()
        {
            // The reply to a revocation may name a later entry than the one that has deleted the keys.
            let revision = if method == "lease/revoke" { self.next_change(node) } else { revision_of(ours) };
            assert!(
                self.revisions.last().is_some_and(|last| revision > *last),
                "{} has not raised the revision: {ours}",
                self.place
            );
            self.revisions.push(revision);
        }
        let ours = self.outcome(ours);
        if !(method == "kv/txn" && has_several_faults(request, [&ours, theirs])) {
            self.assert_same(Some(&ours), Some(theirs));
        }
    }

    fn next_change(&self, node: usize) -> i64 {
        let start = self.revisions.last().expect("the first revision is known") + 1;
        let request =
            json!({"create_request": {"key": encode([0]), "range_end": encode([0]), "start_revision": start}});
        let mut stream = self.ours[node].stream("watch", &[request]).expect("the node answers");
        let [_, events] = [(); 2].map(|()| stream.receive().expect("the revocation has deleted keys"));
        number(&events["events"][0]["kv"]["mod_revision"])
    }

    fn watch(&mut self, node: usize, request: Value, theirs: &Outcome) {
        self.catch_up(node);
        let mut translated = self.translate_request(request.clone());
        if number(&request["start_revision"]) > self.revision() {
            translated["start_revision"] = (self.revisions[self.revisions.len() - 1] + 1).into();
        }
        let mut stream =
            self.ours[node].stream("watch", &[json!({"create_request": translated})]).expect("the node answers");
        self.assert_same(Some(&self.outcome(stream.receive())), Some(theirs));
        if !is_cancellation(theirs) {
            self.watches.push_back((request, stream));
        }
    }

    fn compare_events(&mut self, theirs: &[Outcome]) {
        let (request, stream) = self.watches.pop_front().expect("a watch is open");
        let last = self.revisions[last_event(&request, self.revision()) as usize - 1];
        let ours: Vec<Outcome> = collect_events(stream, last).into_iter().map(|event| self.outcome(event)).collect();
        self.place += &format!(" of {request}");
        for at in 0..ours.len().max(theirs.len()) {
            self.assert_same(ours.get(at), theirs.get(at));
        }
    }

    fn outcome(&self, reply: Result<Value, Error>) -> Outcome {
        reply.map(|reply| normalize(self.translate_reply(reply))).map_err(|error| error.to_string())
    }

    fn assert_same(&self, ours: Option<&Outcome>, theirs: Option<&Outcome>) {
        let shown = |outcome: Option<&Outcome>| outcome.map_or("nothing more".to_owned(), show);
        assert!(ours == theirs, "{}\netcd:   {}\nApexKV: {}", self.place, shown(theirs), shown(ours));
    }

    fn translate_request(&self, mut request: Value) -> Value {
        visit_fields(&mut request, &mut |name, field| {
            if let (true, revision @ 1..) = (is_revision(name), number(field)) {
                *field = self.revisions.get(revision as usize - 1).map_or(FUTURE + revision, |ours| *ours).into();
            }
        });
        request
    }

    /// A header may name any revision up to the next change. All other revisions must be those of changes.
    fn translate_reply(&self, mut reply: Value) -> Value {
        visit_fields(&mut reply, &mut |name, field| {
            if is_revision(name) {
                *field = match self.revisions.binary_search(&number(field)) {
                    Ok(at) => (at + 1).to_string(),
                    Err(after) if name == "revision" => after.to_string(),
                    Err(_) => format!("{field}, which changed nothing"),
                }
                .into();
            }
        });
        reply
    }
}

fn is_revision(field: &str) -> bool {
    field.ends_with("revision") || field == "rev"
}

pub(crate) fn revision_of(reply: &Value) -> i64 {
    number(&reply["header"]["revision"])
}

pub(crate) fn is_cancellation(outcome: &Outcome) -> bool {
    outcome.as_ref().is_ok_and(|reply| reply["canceled"] == true)
}

/// Returns the revision of a watch's last event. The current revision has deleted all keys, and the one before it has
/// put them.
pub(crate) fn last_event(watch: &Value, current: i64) -> i64 {
    current - i64::from(watch["filters"][0] == "NODELETE")
}

/// Returns the events up to the revision `last`, however the server groups them, or what has ended the watch.
pub(crate) fn collect_events(mut stream: Stream, last: i64) -> Vec<Result<Value, Error>> {
    let revision = |event: &Value| number(&event["kv"]["mod_revision"]);
    let mut events = Vec::new();
    while events.last().is_none_or(|event| revision(event) < last) {
        let reply = match stream.receive() {
            Ok(reply) if reply["canceled"] != true => reply,
            end => return vec![end],
        };
        for mut event in list(&reply["events"]).iter().cloned() {
            if let Some(id) = reply.get("watch_id") {
                event["watch_id"] = id.clone();
            }
            events.push(event);
        }
    }
    // Within a revision, etcd keeps the order of the operations.
    for same in events.chunk_by_mut(|a, b| revision(a) == revision(b)) {
        same.sort_by_key(|event| decode(&event["kv"]["key"]));
    }
    events.into_iter().map(Ok).collect()
}

/// Whether each side has refused a transaction for a fault that it may have. Which of several is reported first is not
/// specified.
fn has_several_faults(request: &str, outcomes: [&Outcome; 2]) -> bool {
    const FAULTS: [(&str, &str); 3] =
        [("key not found", "\"ignore_"), ("lease not found", "\"lease\""), ("required revision", "\"revision\"")];
    let fault = |outcome: &Outcome| {
        let message = outcome.as_ref().err()?;
        FAULTS.iter().position(|(text, field)| message.contains(text) && request.contains(field))
    };
    matches!(outcomes.map(fault), [Some(ours), Some(theirs)] if ours != theirs)
}

/// Removes what differs between any two servers.
pub(crate) fn normalize(mut reply: Value) -> Value {
    let is_lease_info = reply.get("grantedTTL").is_some();
    visit_fields(&mut reply, &mut |name, field| match name {
        "header" => *field = json!({"revision": field["revision"]}),
        "ID" if number(field) > LEASES => *field = "chosen by the server".into(),
        // The remaining time, in hours.
        "TTL" if is_lease_info => *field = ((number(field) + 3_599) / 3_600).into(),
        "keys" | "leases" => {
            if let Value::Array(items) = field {
                items.sort_by_key(Value::to_string);
            }
        }
        _ => {}
    });
    reply
}

/// Visits the fields of all objects, the inner ones first.
fn visit_fields(value: &mut Value, visit: &mut dyn FnMut(&str, &mut Value)) {
    match value {
        Value::Array(items) => {
            for item in items {
                visit_fields(item, visit);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                visit_fields(field, visit);
                visit(name, field);
            }
        }
        _ => {}
    }
}
