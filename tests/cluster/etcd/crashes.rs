//! A request that crashes a node costs only that node, in every protocol and on every kind of thread.

// Only debug builds crash on demand.
#![cfg(debug_build)]

use super::{Etcd, named, pair};
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Reply, sha_of};
use apexkv_kit::{wait_for, wait_until};
use serde_json::json;
use std::fmt::Debug;
use std::os::unix::process::ExitStatusExt;
use std::thread;

const LEADER: usize = 0;
const FOLLOWER: usize = 1;
const SCRIPT: &str = "redis.call('incr', 'effects') return redis.call('get', KEYS[1])";

fn crashable_nodes() -> Etcd {
    let mut etcd = Etcd::new(3);
    for node in &mut etcd.cluster.nodes {
        node.environment.push(("APEXKV_TEST_CRASHES".to_owned(), "1".into()));
    }
    let etcd = etcd.start();
    etcd.cluster.wait_all_upgraded();
    wait_linked(&etcd);
    etcd
}

/// Waits until each node has exchanged stats with both peers, so that all control links are open.
fn wait_linked(etcd: &Etcd) {
    for node in &etcd.cluster.nodes {
        node.wait_ready();
        wait_until("all links are open", || node.http_get("/metrics").1.matches("round_trip_seconds{").count() == 2);
    }
}

#[track_caller]
fn assert_refused(reply: impl Debug) {
    let reply = format!("{reply:?}");
    assert!(reply.contains("has crashed a node"), "{reply}");
}

/// Sends a request to the node with this `role`, and retries it at once at the other nodes. Checks that exactly one
/// node dies, of `signal`, and that the third node's client notices nothing. Returns the output of the dead node, after
/// starting that node again.
fn costs_one_node<T: Debug>(
    etcd: &mut Etcd,
    role: usize,
    signal: i32,
    send: impl Fn(&Etcd, usize) -> T + Sync,
) -> String {
    let roles = etcd.roles();
    let mut bystander = etcd.cluster.nodes[roles[2]].redis();
    assert_eq!(bystander.run("SET count 0"), Reply::ok());
    thread::scope(|scope| {
        let sender = scope.spawn(|| {
            send(etcd, roles[role]);
            assert_refused(send(etcd, roles[2]));
        });
        let mut count = 0;
        while !sender.is_finished() {
            count += 1;
            assert_eq!(bystander.wire("INCR count"), format!(":{count}"));
        }
    });
    let dead = wait_for("a node dies", TIMEOUT, || etcd.cluster.nodes.iter_mut().position(|node| !node.is_running()));
    assert_eq!(etcd.cluster.nodes[dead].wait_exit().signal(), Some(signal));
    let problem = format!("a request that has crashed {}", etcd.cluster.nodes[dead].id);
    for survivor in (0..3).filter(|node| *node != dead) {
        assert_refused(send(etcd, survivor));
        let node = &etcd.cluster.nodes[survivor];
        assert_eq!(node.redis().run("SET after 1"), Reply::ok());
        node.wait_status("it reports the ban", |status| status.0["problems"].to_string().contains(&problem));
        assert!(!node.output().contains("crash-by"), "arguments are not logged");
    }
    let output = etcd.cluster.nodes[dead].output();
    etcd.cluster.nodes[dead].start();
    wait_linked(etcd);
    output
}

fn redis(args: &[&str]) -> impl Fn(&Etcd, usize) -> std::io::Result<Reply> + Sync {
    |etcd, node| etcd.cluster.nodes[node].redis().call(args)
}

#[test]
fn each_kind_of_crash_in_a_forwarded_script_costs_one_node() {
    let etcd = &mut crashable_nodes();
    for (key, signal, last_words) in [
        ("crash-by-panic", libc::SIGABRT, "a bug in ApexKV"),
        ("crash-by-abort", libc::SIGABRT, ""),
        ("crash-by-segfault", libc::SIGSEGV, ""),
        ("crash-by-overflow", libc::SIGABRT, "has overflowed its stack"),
    ] {
        let output = costs_one_node(etcd, FOLLOWER, signal, redis(&["EVAL", SCRIPT, "1", key]));
        assert!(output.contains(last_words), "{output}");
    }
    let leader = &etcd.cluster.nodes[etcd.roles()[LEADER]];
    leader.wait_logged("command eval");
    let sha = sha_of(SCRIPT);
    let mut client = leader.redis();
    assert_refused(client.transact(&["INCR effects", &format!("EVALSHA {sha} 1 crash-by-overflow")]));
    assert_eq!(client.run(&format!("EVALSHA {sha} 1 effects")), Reply::text("1"), "only this run has had an effect");
}

#[test]
fn a_stored_script_is_banned_at_a_leader_that_has_not_cached_it() {
    let etcd = &mut crashable_nodes();
    let sha = sha_of(SCRIPT);
    let loaded = redis(&["SCRIPT", "LOAD", SCRIPT])(etcd, etcd.roles()[LEADER]);
    assert_eq!(loaded.expect("a reply"), Reply::text(&sha));
    costs_one_node(etcd, FOLLOWER, libc::SIGABRT, redis(&["EVALSHA", &sha.to_uppercase(), "1", "crash-by-abort"]));
}

#[test]
fn a_redis_command_that_crashes_the_thread_of_a_connection_or_link_costs_one_node() {
    let etcd = &mut crashable_nodes();
    costs_one_node(etcd, FOLLOWER, libc::SIGSEGV, redis(&["SET", "crash-by-segfault", "1"]));
    costs_one_node(etcd, FOLLOWER, libc::SIGABRT, redis(&["GET", "crash-by-overflow"]));
    costs_one_node(etcd, FOLLOWER, libc::SIGABRT, redis(&["BLPOP", "crash-by-panic", "0"]));
    costs_one_node(etcd, LEADER, libc::SIGABRT, redis(&["SUBSCRIBE", "crash-by-panic"]));
}

#[test]
fn a_native_request_that_crashes_costs_one_node() {
    let etcd = &mut crashable_nodes();
    let client = |etcd: &Etcd| etcd.cluster.client(TIMEOUT);
    costs_one_node(etcd, LEADER, libc::SIGABRT, |etcd, _| client(etcd).add(b"crash-by-panic", 1));
    costs_one_node(etcd, LEADER, libc::SIGABRT, |etcd, _| client(etcd).set(b"crash-by-abort", b"1"));
    costs_one_node(etcd, LEADER, libc::SIGSEGV, |etcd, _| client(etcd).get(b"crash-by-segfault"));
}

#[test]
fn an_etcd_call_that_crashes_costs_one_node() {
    let etcd = &mut crashable_nodes();
    for (path, request) in [("kv/put", pair("crash-by-panic", "1")), ("kv/range", named("crash-by-overflow"))] {
        costs_one_node(etcd, FOLLOWER, libc::SIGABRT, |etcd, node| etcd.gateway(node).call(path, &request));
    }
    let create = [json!({"create_request": named("crash-by-segfault")})];
    costs_one_node(etcd, FOLLOWER, libc::SIGSEGV, |etcd, node| etcd.gateway(node).stream("watch", &create)?.receive());
}
