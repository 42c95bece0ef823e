//! Clients of the three nodes and of etcd. etcd numbers its changes without gaps, so its revision n stands for the cluster's n-th change.

use super::generator::LEASES;
use super::reference::Reference;
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{Client, Error, Stream, decode, encode, list, number};
use serde_json::{Value, json};

/// Added to a revision of the future, so that it is one for the cluster, too.
const FUTURE: i64 = 1 << 40;

/// What was compared.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) replies: usize,
    pub(super) errors: usize,
    pub(super) events: usize,
}

pub(super) struct Pair {
    addresses: Vec<String>,
    ours: Vec<Client>,
    theirs: Client,
    /// The cluster's revision for each of etcd's, from 1 on.
    revisions: Vec<i64>,
    pub(super) counts: Counts,
}

/// A watch on both sides.
pub(super) struct Watch {
    request: Value,
    ours: Stream,
    theirs: Stream,
}

impl Pair {
    pub(super) fn new(addresses: Vec<String>, reference: &Reference) -> Pair {
        let theirs = Client::new(&reference.address, TIMEOUT);
        let mut pair = Pair { addresses, ours: Vec::new(), theirs, revisions: Vec::new(), counts: Counts::default() };
        pair.reconnect();
        let empty = pair.revision_at(0, false).expect("the cluster has a leader");
        pair.revisions.push(empty);
        pair
    }

    /// Also waits until each node answers.
    pub(super) fn reconnect(&mut self) {
        self.ours = self.addresses.iter().map(|address| Client::new(address, TIMEOUT)).collect();
        (0..3).for_each(|node| _ = wait_for("the node answers", TIMEOUT, || self.revision_at(node, false)));
    }

    /// etcd's revision.
    pub(super) fn revision(&self) -> i64 {
        self.revisions.len() as i64
    }

    fn revision_at(&mut self, node: usize, serializable: bool) -> Option<i64> {
        self.ours[node].call("kv/range", &json!({"key": encode("a"), "serializable": serializable})).ok().map(|reply| revision_of(&reply))
    }

    /// Waits until a node has applied all calls so far, so that what it answers by itself is not stale.
    fn catch_up(&mut self, node: usize) {
        let last = self.revision_at(node, false).expect("the cluster has a leader");
        wait_for("the node has caught up", TIMEOUT, || self.revision_at(node, true).filter(|applied| *applied >= last));
    }

    /// Makes a call on both sides, and fails the test if the results differ. Returns whether it has succeeded.
    pub(super) fn compare(&mut self, node: usize, path: &str, request: &Value) -> bool {
        let text = request.to_string();
        if text.contains("serializable") {
            self.catch_up(node);
        }
        let translated = self.translate_request(request.clone());
        let ours = self.ours[node].call(path, &translated);
        // etcd overlooks a put within a deletion that has no end or is in a nested transaction, and then writes the key twice.
        let may_overlook =
            text.contains("request_delete_range") && (text.contains(r#""range_end":"AA==""#) || text.contains("request_txn"));
        if may_overlook && matches!(&ours, Err(Error::Status { message, .. }) if message.contains("duplicate key")) {
            return false;
        }
        let theirs = self.theirs.call(path, request);
        if let (Ok(ours), Ok(theirs)) = (&ours, &theirs)
            && revision_of(theirs) > self.revision()
        {
            // The reply to a revocation may name a later entry than the one that has deleted the keys.
            let revision = if path == "lease/revoke" { self.next_change(node) } else { revision_of(ours) };
            assert!(self.revisions.last().is_some_and(|last| revision > *last), "{path} {request} has not raised the revision: {ours}");
            self.revisions.push(revision);
        }
        let is_ok = theirs.is_ok();
        *if is_ok { &mut self.counts.replies } else { &mut self.counts.errors } += 1;
        if !(path == "kv/txn" && has_several_faults(&text, [&ours, &theirs])) {
            self.assert_same(&format!("{path} {request} at node {node}"), ours, theirs);
        }
        is_ok
    }

    fn next_change(&self, node: usize) -> i64 {
        let start = self.revisions.last().expect("the first revision is known") + 1;
        let request = json!({"create_request": {"key": encode([0]), "range_end": encode([0]), "start_revision": start}});
        let mut stream = self.ours[node].stream("watch", &[request]).expect("the node answers");
        let [_, events] = [(); 2].map(|()| stream.receive().expect("the revocation has deleted keys"));
        number(&events["events"][0]["kv"]["mod_revision"])
    }

    /// Creates a watch on both sides. Returns it unless it has ended on both.
    pub(super) fn watch(&mut self, node: usize, request: Value) -> Option<Watch> {
        self.catch_up(node);
        let (start, mut translated) = (number(&request["start_revision"]), self.translate_request(request.clone()));
        if start > self.revision() {
            translated["start_revision"] = (self.revisions[self.revisions.len() - 1] + 1).into();
        }
        let open = |client: &Client, request: &Value| client.stream("watch", &[json!({"create_request": request})]).expect("an answer");
        let (mut ours, mut theirs) = (open(&self.ours[node], &translated), open(&self.theirs, &request));
        let created = theirs.receive();
        let is_refused = created.as_ref().is_ok_and(|reply| reply["canceled"] == true);
        self.assert_same(&format!("watch {request} at node {node}"), ours.receive(), created);
        (!is_refused).then_some(Watch { request, ours, theirs })
    }

    /// Compares the events of a watch up to the last revision, which deletes all keys, or the one before, which puts them.
    pub(super) fn compare_events(&mut self, Watch { request, ours, theirs }: Watch) {
        let last = self.revision() - i64::from(request["filters"][0] == "NODELETE");
        // The sides may group the revisions differently.
        let collect = |mut stream: Stream, last: i64| {
            let mut events = Vec::new();
            while events.last().is_none_or(|event: &Value| number(&event["kv"]["mod_revision"]) < last) {
                let reply = stream.receive()?;
                if reply["canceled"] == true {
                    return Ok(reply);
                }
                events.extend(
                    list(&reply["events"]).iter().map(|event| json!({"watch_id": reply["watch_id"], "kv": event["kv"], "event": event})),
                );
            }
            // Within a revision, etcd keeps the order of the operations.
            events
                .chunk_by_mut(|a, b| a["kv"]["mod_revision"] == b["kv"]["mod_revision"])
                .for_each(|same| same.sort_by_key(|event| decode(&event["kv"]["key"])));
            Ok(Value::from(events))
        };
        let (ours, theirs) = (collect(ours, self.revisions[last as usize - 1]), collect(theirs, last));
        self.counts.events += theirs.as_ref().map_or(0, |events| list(events).len());
        self.assert_same(&format!("watch {request}"), ours, theirs);
    }

    fn assert_same(&self, what: &str, ours: Result<Value, Error>, theirs: Result<Value, Error>) {
        let ours = ours.map(|reply| normalize(self.translate_reply(reply))).map_err(|error| error.to_string());
        let theirs = theirs.map(normalize).map_err(|error| error.to_string());
        let (ours, theirs) = match (ours, theirs) {
            (Ok(ours), Ok(theirs)) if ours == theirs => return,
            (Err(ours), Err(theirs)) if ours == theirs && ours.contains("(code") => return,
            (Ok(Value::Array(ours)), Ok(Value::Array(theirs))) => {
                let at = ours.iter().zip(&theirs).take_while(|(ours, theirs)| ours == theirs).count();
                (Ok(json!(ours.get(at))), Ok(json!(theirs.get(at))))
            }
            other => other,
        };
        let [ours, theirs] = [ours, theirs].map(|result| result.map_or_else(|error| error, |reply| reply.to_string()));
        panic!("{what}, at etcd's revision {}\n ApexKV: {ours}\n etcd:   {theirs}", self.revision());
    }

    fn translate_request(&self, mut request: Value) -> Value {
        visit_fields(&mut request, &mut |name, field| {
            if let (true, revision @ 1..) = (name.ends_with("revision"), number(field)) {
                *field = self.revisions.get(revision as usize - 1).map_or(FUTURE + revision, |ours| *ours).into();
            }
        });
        request
    }

    /// A header may name any revision up to the next change. All other revisions must be those of changes.
    fn translate_reply(&self, mut reply: Value) -> Value {
        visit_fields(&mut reply, &mut |name, field| {
            if name.ends_with("revision") {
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

fn revision_of(reply: &Value) -> i64 {
    number(&reply["header"]["revision"])
}

/// Whether each side has refused a transaction for a fault that it may have. Which of several is reported first is not specified.
fn has_several_faults(request: &str, results: [&Result<Value, Error>; 2]) -> bool {
    const FAULTS: [(&str, &str); 3] =
        [("key not found", "\"ignore_"), ("lease not found", "\"lease\""), ("required revision", "\"revision\"")];
    let fault = |result: &Result<Value, Error>| {
        let message = result.as_ref().err()?.to_string();
        FAULTS.iter().position(|(text, field)| message.contains(text) && request.contains(field))
    };
    matches!(results.map(fault), [Some(ours), Some(theirs)] if ours != theirs)
}

/// Removes what differs between any two servers.
fn normalize(mut reply: Value) -> Value {
    let is_lease_info = reply.get("grantedTTL").is_some();
    visit_fields(&mut reply, &mut |name, field| match name {
        "header" => *field = json!({"revision": field["revision"]}),
        "ID" if number(field) > LEASES => *field = "chosen by the server".into(),
        // The remaining time, in hours.
        "TTL" if is_lease_info => *field = ((number(field) + 3_599) / 3_600).into(),
        "keys" | "leases" => field.as_array_mut().into_iter().for_each(|items| items.sort_by_key(Value::to_string)),
        _ => {}
    });
    reply
}

/// Visits the fields of all objects, the inner ones first.
fn visit_fields(value: &mut Value, visit: &mut dyn FnMut(&str, &mut Value)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| visit_fields(item, visit)),
        Value::Object(fields) => {
            for (name, field) in fields {
                visit_fields(field, visit);
                visit(name, field);
            }
        }
        _ => {}
    }
}
