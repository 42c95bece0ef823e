//! Calls while the leader changes or is out of reach. Each put has a key of its own, whose version then counts how
//! often it was applied.

use super::{Etcd, Refusal, attempt, below, call, named, pair, refusal, value, with};
use crate::harness::node::{STALL_VARIABLE, TIMEOUT};
use crate::harness::{proxy, wait_for};
use apexkv_chaos::etcd::{Client, decode, list, number};
use rustix::process::Signal;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

/// Stops the writers, also if the test panics.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

/// Puts and reads through `nodes` before, during and after `disturb`. Checks that no read fails, that each acknowledged
/// put was applied once, and no other twice. Returns the errors of the puts.
fn errors_during(etcd: &mut Etcd, nodes: &[usize], disturb: impl FnOnce(&mut Etcd)) -> Vec<Refusal> {
    let (is_done, rounds) = (AtomicBool::new(false), [(); 6].map(|()| AtomicUsize::new(0)));
    let write = |writer: usize, mut client: Client| {
        let mut outcomes = Vec::new();
        while !is_done.load(SeqCst) {
            let key = format!("put/{writer}/{}", outcomes.len());
            let outcome = attempt(&mut client, "kv/put", &pair(&key, "1")).map(drop);
            assert!(value(&call(&mut client, "kv/range", &named(&key))) == "1" || outcome.is_err(), "{key} is missing");
            outcomes.push((key, outcome));
            rounds[writer].fetch_add(1, SeqCst);
        }
        outcomes
    };
    let wait_for_progress = || {
        let goals = rounds.each_ref().map(|rounds| rounds.load(SeqCst) + 5);
        wait_for("progress of all writers", TIMEOUT, || {
            rounds.iter().zip(goals).all(|(rounds, goal)| rounds.load(SeqCst) >= goal).then_some(())
        });
    };
    let outcomes: Vec<_> = std::thread::scope(|scope| {
        let clients = nodes.iter().cycle().take(rounds.len()).map(|node| etcd.gateway(*node)).enumerate();
        let writers: Vec<_> = clients.map(|(writer, client)| scope.spawn(move || write(writer, client))).collect();
        let stop = Stop(&is_done);
        wait_for_progress();
        disturb(etcd);
        wait_for_progress();
        drop(stop);
        writers.into_iter().flat_map(|writer| writer.join().expect("no writer panics")).collect()
    });
    let stored = call(&mut etcd.gateway(nodes[0]), "kv/range", &with(below("put"), "keys_only", true));
    let versions: BTreeMap<_, _> =
        list(&stored["kvs"]).iter().map(|key| (decode(&key["key"]), number(&key["version"]))).collect();
    for (key, outcome) in &outcomes {
        let version = versions.get(key.as_bytes());
        assert!(
            version == Some(&1) || version.is_none() && outcome.is_err(),
            "{key} has version {version:?} after {outcome:?}"
        );
    }
    outcomes.into_iter().filter_map(|(_, outcome)| outcome.err()).collect()
}

#[test]
fn when_the_leader_dies_only_the_writes_in_flight_fail() {
    for signal in [Signal::KILL, Signal::STOP] {
        let mut etcd = Etcd::started(3);
        let [leader, followers @ ..] = etcd.roles();
        let errors = errors_during(&mut etcd, &followers, |etcd| etcd.cluster.nodes[leader].signal(signal));
        // A writer may send one more put before its node has noticed that the link is closed.
        assert!(errors.len() <= 12, "{errors:?}");
        errors.into_iter().for_each(|error| assert_eq!(Err::<(), _>(error), refusal(14, "request timed out")));
    }
}

#[test]
fn a_planned_handover_fails_no_call() {
    let mut etcd = Etcd::started(3);
    let [first, second, third] = etcd.roles();
    assert_eq!(errors_during(&mut etcd, &[first, second, third], |etcd| etcd.cluster.transfer_to(second)), []);
    call(&mut etcd.gateway(first), "kv/deleterange", &below("put"));
    assert_eq!(errors_during(&mut etcd, &[first, third], |etcd| etcd.cluster.nodes[second].stop()), []);
}

#[test]
fn a_write_whose_link_breaks_is_not_sent_again() {
    let mut etcd = Etcd::new(3);
    let links = proxy::between_all(&mut etcd.cluster);
    for node in &mut etcd.cluster.nodes {
        node.environment.push((STALL_VARIABLE.to_owned(), node.data.with_extension("stall").into()));
        node.flags.extend(["--disk-stall-handover".to_owned(), "60s".to_owned()]);
    }
    let etcd = etcd.start();
    let ([leader, follower, other], nodes) = (etcd.roles(), &etcd.cluster.nodes);
    for (path, request) in [("kv/put", pair("key", "1")), ("lease/grant", json!({"TTL": 600}))] {
        // The reply proves that the link is open.
        call(&mut etcd.gateway(follower), "kv/range", &named("key"));
        let before = nodes[leader].wait_status("answers", |_| true).number("last_index");
        [follower, other].iter().for_each(|node| nodes[*node].stall_syncs(true));
        let mut client = etcd.gateway(follower);
        let call = std::thread::spawn(move || attempt(&mut client, path, &request));
        nodes[leader].wait_status("has the entry", |status| status.number("last_index") > before);
        [true, false].into_iter().for_each(|is_blocked| links[&(follower, leader)].set_forwarding_blocked(is_blocked));
        [follower, other].iter().for_each(|node| nodes[*node].stall_syncs(false));
        assert_eq!(call.join().expect("it does not panic"), refusal(14, "request timed out"), "{path}");
        nodes[leader].wait_status("has applied the entry", |status| {
            status.number("applied_index") == status.number("last_index")
        });
    }
    let mut client = etcd.gateway(follower);
    assert_eq!(call(&mut client, "kv/range", &named("key"))["kvs"][0]["version"], "1");
    assert_eq!(list(&call(&mut client, "lease/leases", &json!({}))["leases"]).len(), 1);
}

#[test]
fn without_a_majority_only_local_calls_succeed() {
    let mut etcd = Etcd::started(3);
    let [leader, followers @ ..] = etcd.roles();
    let written = call(&mut etcd.gateway(leader), "kv/put", &pair("key", "1"));
    followers.iter().for_each(|node| etcd.cluster.nodes[*node].signal(Signal::STOP));
    let impatient = || etcd.gateway(leader).with_header("Grpc-Metadata-hasleader", "true");
    // These arrive while the node still takes itself for the leader.
    let reads = [
        ("kv/range", named("key")),
        ("kv/range", with(named("key"), "revision", written["header"]["revision"].clone())),
        ("kv/txn", json!({"success": [{"request_range": named("key")}]})),
        ("lease/timetolive", json!({"ID": 1})),
        ("lease/leases", json!({})),
        ("lease/keepalive", json!({"ID": 1})),
        ("cluster/member/list", json!({"linearizable": true})),
    ];
    std::thread::scope(|scope| {
        for (path, request) in &reads {
            let mut client = impatient();
            scope.spawn(move || assert_eq!(attempt(&mut client, path, request), refusal(14, "no leader"), "{path}"));
        }
    });
    let mut client = impatient();
    // Silent nodes could be serving behind a partition, but these are known to be down.
    for node in followers {
        etcd.cluster.nodes[node].kill();
    }
    assert_eq!(attempt(&mut client, "kv/put", &pair("key", "2")), refusal(14, "no leader"));
    assert_eq!(value(&call(&mut client, "kv/range", &with(named("key"), "serializable", true))), "1");
    assert_eq!(list(&call(&mut client, "cluster/member/list", &json!({}))["members"]).len(), 3);
    let status = call(&mut client, "maintenance/status", &json!({}));
    assert_eq!((number(&status["leader"]), &status["errors"]), (0, &json!(["etcdserver: no leader"])));
    assert_eq!(etcd.get(leader, "/health")["health"], "false");

    // Any other client waits for the next leader.
    let mut patient = etcd.gateway(leader);
    let waiting = std::thread::spawn(move || call(&mut patient, "kv/put", &with(pair("key", "3"), "prev_kv", true)));
    for node in followers {
        etcd.cluster.nodes[node].start();
    }
    assert_eq!(decode(&waiting.join().expect("the put succeeds")["prev_kv"]["value"]), b"1");
}
