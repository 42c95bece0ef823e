//! Calls while the leader changes or is out of reach. Each put has a key of its own, whose version then counts how
//! often it was applied.

use super::{Etcd, Refusal, attempt, below, call, named, pair, refusal, value, with};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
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

/// Puts, reads and uses leases through `nodes` before, during and after `disturb`. Checks that only puts fail, that
/// each acknowledged one was applied once, and no other twice. Returns the errors of the puts.
fn errors_during(etcd: &mut Etcd, nodes: &[usize], disturb: impl FnOnce(&mut Etcd)) -> Vec<Refusal> {
    etcd.cluster.wait_all_upgraded();
    let (is_done, rounds) = (AtomicBool::new(false), [(); 6].map(|()| AtomicUsize::new(0)));
    let write = |writer: usize, mut client: Client| {
        let mut outcomes = Vec::new();
        while !is_done.load(SeqCst) {
            let key = format!("put/{writer}/{}", outcomes.len());
            let outcome = attempt(&mut client, "kv/put", &pair(&key, "1")).map(drop);
            assert!(value(&call(&mut client, "kv/range", &named(&key))) == "1" || outcome.is_err(), "{key} is missing");
            let lease = json!({"ID": writer + 1, "TTL": 600});
            call(&mut client, "lease/grant", &lease);
            assert_eq!(call(&mut client, "lease/keepalive", &json!({"ID": writer + 1}))["TTL"], "600");
            call(&mut client, "lease/revoke", &json!({"ID": writer + 1}));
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
fn a_killed_or_frozen_leader_fails_no_call() {
    for signal in [Signal::KILL, Signal::STOP] {
        let mut etcd = Etcd::started(3);
        let [leader, followers @ ..] = etcd.roles();
        let errors = errors_during(&mut etcd, &followers, |etcd| etcd.cluster.nodes[leader].signal(signal));
        assert_eq!(errors, []);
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
