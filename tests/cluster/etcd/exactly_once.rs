//! One write of each kind is in the leader's log, and not committed, when something goes wrong.

use super::withdrawal::WITHDRAWN;
use super::{Etcd, Refusal, attempt, below, call, named, pair, refusal, revision, value, with};
use crate::harness::node::{NodeStatus, STALL_VARIABLE};
use crate::harness::proxy::{self, Proxies};
use apexkv_chaos::etcd::{decode, encode, list};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::cell::Cell;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// After a stall of this length, the leader may hold writes instead of appending them.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// A call in flight.
struct Pending {
    node: usize,
    path: &'static str,
    request: Value,
    thread: JoinHandle<Result<Value, Refusal>>,
}

/// A cluster whose links and disks the test controls.
struct Scene {
    etcd: Etcd,
    links: Proxies,
    leader: usize,
    followers: [usize; 2],
    stalled_since: Cell<Option<Instant>>,
}

impl Scene {
    fn start(mut etcd: Etcd) -> Scene {
        let links = proxy::between_all(&mut etcd.cluster);
        for node in &mut etcd.cluster.nodes {
            node.environment.push((STALL_VARIABLE.to_owned(), node.data.with_extension("stall").into()));
            node.flags.extend(["--disk-stall-handover".to_owned(), "60s".to_owned()]);
        }
        let etcd = etcd.start();
        let [leader, followers @ ..] = etcd.roles();
        Scene { etcd, links, leader, followers, stalled_since: Cell::new(None) }
    }

    fn stall_followers(&self, is_stalled: bool) {
        if is_stalled {
            self.etcd.cluster.wait_acknowledged(self.leader);
        }
        self.stalled_since.set(is_stalled.then(Instant::now));
        for follower in self.followers {
            self.etcd.cluster.nodes[follower].stall_syncs(is_stalled);
        }
    }

    fn isolate_leader(&self, is_isolated: bool) {
        for follower in self.followers {
            self.links[&(self.leader, follower)].set_partitioned(is_isolated);
            self.links[&(follower, self.leader)].set_partitioned(is_isolated);
        }
    }

    /// Breaks the forwarding link of the first follower.
    fn break_link(&self) {
        let link = &self.links[&(self.followers[0], self.leader)];
        link.set_forwarding_blocked(true);
        link.set_forwarding_blocked(false);
    }

    fn send(&self, node: usize, path: &'static str, request: Value) -> Pending {
        let mut client = self.etcd.gateway(node);
        let sent = request.clone();
        let thread = std::thread::spawn(move || attempt(&mut client, path, &sent));
        Pending { node, path, request, thread }
    }

    /// Waits for the result. If an election took so long that the node sent the client away, that asks again.
    fn result(&self, Pending { node, path, request, thread }: Pending) -> Result<Value, Refusal> {
        let result = thread.join().expect("the node answers");
        if result != refusal(14, "no leader") {
            return result;
        }
        self.etcd.cluster.nodes[node].wait_logged(WITHDRAWN);
        self.etcd.cluster.nodes[node].wait_logged("serves all clients");
        attempt(&mut self.etcd.gateway(node), path, &request)
    }

    /// Sends a write, and waits until the leader's log has grown, or it may have stopped appending.
    fn propose(&self, node: usize, path: &'static str, request: Value) -> Pending {
        let leader = &self.etcd.cluster.nodes[self.leader];
        let before = leader.wait_status("answers", |_| true).number("last_index");
        let pending = self.send(node, path, request);
        let may_hold = || self.stalled_since.get().is_some_and(|since| since.elapsed() > ELECTION_TIMEOUT);
        leader.wait_status("has the entry", |status| {
            status.number("last_index") > before || !status.leads() || may_hold()
        });
        pending
    }

    /// Calls `hold`, which must prevent commits, sends the writes to `node`, and calls `disturb`. Each write must then
    /// get its true reply, and take effect once.
    fn assert_exactly_once(&self, node: usize, hold: impl FnOnce(), disturb: impl FnOnce()) {
        let mut client = self.etcd.gateway(node);
        for id in [1, 2] {
            call(&mut client, "lease/grant", &json!({"TTL": 600, "ID": id}));
        }
        for key in ["put", "swapped", "range/a", "range/b"] {
            call(&mut client, "kv/put", &pair(key, "old"));
        }
        let last = revision(&call(&mut client, "kv/put", &with(pair("leased", "old"), "lease", 1)));
        let swap = |key: &str| {
            json!({
                "compare": [{"key": encode(key), "target": "VERSION", "version": 1}],
                "success": [{"request_put": pair(key, "new")}, {"request_range": named(key)}],
            })
        };
        hold();
        let pending = [
            self.propose(node, "kv/put", with(pair("put", "new"), "prev_kv", true)),
            // It waits for the put, and never gets an entry.
            self.send(node, "kv/txn", with(swap("put"), "compare", json!([{"key": encode("put"), "version": 9}]))),
            self.propose(node, "kv/txn", swap("swapped")),
            self.propose(node, "kv/deleterange", with(below("range"), "prev_kv", true)),
            self.propose(node, "kv/compaction", json!({"revision": last})),
            self.propose(node, "lease/grant", json!({"TTL": 700})),
            self.propose(node, "lease/grant", json!({"TTL": 600, "ID": 3})),
            self.propose(node, "lease/revoke", json!({"ID": 1})),
            self.propose(node, "lease/keepalive", json!({"ID": 2})),
        ];
        disturb();
        let results = pending.map(|pending| self.result(pending));
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        let [put, failed, swapped, deleted, _, granted, _, revoked, renewed] = results.map(Result::unwrap_or_default);

        assert_eq!(decode(&put["prev_kv"]["value"]), b"old");
        let stored = &call(&mut client, "kv/range", &named("put"))["kvs"][0];
        assert_eq!(stored["version"], "2");
        assert_eq!(stored["mod_revision"], put["header"]["revision"]);
        assert_ne!(failed["succeeded"], true);
        assert_eq!(swapped["succeeded"], true);
        assert_eq!(value(&swapped["responses"][1]["response_range"]), "new");
        assert_eq!(deleted["deleted"], "2");
        assert_eq!(list(&deleted["prev_kvs"]).len(), 2);
        assert_eq!(granted["TTL"], "700");
        assert_eq!(renewed["TTL"], "600");
        let leases = call(&mut client, "lease/leases", &json!({}));
        assert_eq!(leases["leases"], json!([{"ID": "2"}, {"ID": "3"}, {"ID": granted["ID"]}]));
        let at_revocation = with(named("leased"), "revision", revision(&revoked));
        assert!(call(&mut client, "kv/range", &at_revocation)["kvs"].is_null());
    }

    /// Ends the isolation of the leader once another node leads.
    fn depose_leader(&self, before: &NodeStatus) {
        self.etcd.cluster.wait_new_leader(&self.followers, before);
        self.isolate_leader(false);
    }
}

#[test]
fn a_write_whose_link_breaks_gets_its_reply_from_the_log() {
    let scene = Scene::start(Etcd::new(3));
    let disturb = || {
        scene.break_link();
        scene.stall_followers(false);
    };
    scene.assert_exactly_once(scene.followers[0], || scene.stall_followers(true), disturb);
}

#[test]
fn a_write_whose_leader_dies_gets_its_reply_from_the_log() {
    let scene = Scene::start(Etcd::new(3));
    let disturb = || {
        scene.etcd.cluster.nodes[scene.leader].signal(Signal::KILL);
        scene.stall_followers(false);
    };
    scene.assert_exactly_once(scene.followers[0], || scene.stall_followers(true), disturb);
}

#[test]
fn the_etcd_clients_of_a_deposed_leader_get_the_replies_of_entries_that_commit() {
    let scene = Scene::start(Etcd::new(3).at_level(2));
    let (_, before) = scene.etcd.cluster.wait_leader();
    let disturb = || {
        scene.isolate_leader(true);
        scene.stall_followers(false);
        scene.depose_leader(&before);
    };
    scene.assert_exactly_once(scene.leader, || scene.stall_followers(true), disturb);
}

#[test]
fn the_etcd_clients_of_a_deposed_leader_have_overwritten_writes_resent() {
    let scene = Scene::start(Etcd::new(3));
    let (_, before) = scene.etcd.cluster.wait_leader();
    scene.assert_exactly_once(scene.leader, || scene.isolate_leader(true), || scene.depose_leader(&before));
}

#[test]
fn at_level_2_a_write_whose_link_breaks_is_not_sent_again() {
    let scene = Scene::start(Etcd::new(3).at_level(2));
    let [follower, _] = scene.followers;
    let mut client = scene.etcd.gateway(follower);
    let leader = &scene.etcd.cluster.nodes[scene.leader];
    // One at a time, because the leader may hold a write behind an entry that does not commit.
    for (path, request) in [("kv/put", pair("key", "1")), ("lease/grant", json!({"TTL": 600}))] {
        // The reply proves that the link is open.
        call(&mut client, "kv/range", &named("key"));
        scene.stall_followers(true);
        let before = leader.wait_status("answers", |_| true).number("last_index");
        let pending = scene.send(follower, path, request);
        leader.wait_status("has the entry", |status| status.number("last_index") > before);
        scene.break_link();
        scene.stall_followers(false);
        assert_eq!(scene.result(pending), refusal(14, "request timed out"));
    }
    call(&mut client, "kv/put", &pair("after both", "1"));
    assert_eq!(call(&mut client, "kv/range", &named("key"))["kvs"][0]["version"], "1");
    assert_eq!(list(&call(&mut client, "lease/leases", &json!({}))["leases"]).len(), 1);
}
