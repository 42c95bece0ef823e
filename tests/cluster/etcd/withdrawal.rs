//! A node that cannot serve sends its clients away, on every port, and still answers what needs no leader.

use super::{Etcd, attempt, call, named, pair, refusal, value, with};
use crate::harness::proxy;
use crate::harness::redis::{Redis, Reply, assert_closed};
use apexkv_kit::wait_until;
use rustix::process::Signal;
use serde_json::json;

pub(super) const WITHDRAWN: &str = "clients are sent to other nodes";

fn assert_turns_away(etcd: &Etcd, node: usize) {
    etcd.cluster.nodes[node].wait_logged(WITHDRAWN);
    assert_eq!(attempt(&mut etcd.gateway(node), "kv/put", &pair("key", "2")), refusal(14, "no leader"));
    assert_eq!(etcd.get(node, "/health?serializable=false")["health"], "false");
    assert_eq!(etcd.cluster.nodes[node].http_get("/livez").0, 200);
}

#[test]
fn a_node_that_is_cut_off_sends_its_clients_away_until_it_is_back() {
    let mut etcd = Etcd::new(3);
    let links = proxy::between_all(&mut etcd.cluster);
    let sentinels = [3, 4, 5].map(|number| format!("127.0.0.1:{}", etcd.cluster.spare_port(number)));
    for (node, address) in etcd.cluster.nodes.iter_mut().zip(&sentinels) {
        node.flags.extend(["--listen-sentinel".to_owned(), address.clone()]);
    }
    let etcd = etcd.start();
    let [leader, cut, _] = etcd.roles();
    let node = &etcd.cluster.nodes[cut];
    let set_partitioned = |is_partitioned| {
        for (_, link) in links.iter().filter(|((from, to), _)| *from == cut || *to == cut) {
            link.set_partitioned(is_partitioned);
        }
    };
    let mut redis = node.redis();
    assert_eq!(redis.run("SET key 1"), Reply::ok());
    etcd.cluster.wait_caught_up(leader);
    let mut blocked = node.redis();
    blocked.send(&["BLPOP queue 0"]).expect("the connection is open");
    wait_until("the client waits", || node.http_get("/metrics").1.contains("apexkv_blocked_clients 1"));
    let mut sentinel = Redis::connect(&sentinels[cut]).expect("the port is open");
    sentinel.subscribe("+switch-master");

    // A read is in flight when the link breaks.
    let mut reader = node.redis();
    etcd.cluster.nodes[leader].signal(Signal::STOP);
    reader.send(&["PING", "GET key"]).expect("the connection is open");
    reader.receive().expect("PING needs no leader");
    set_partitioned(true);
    etcd.cluster.nodes[leader].signal(Signal::CONT);
    assert!(reader.receive().expect("the read is answered").is_error("NOLEADER"));
    assert_closed(reader);
    assert_closed(blocked);
    assert_closed(sentinel);
    assert_turns_away(&etcd, cut);
    // With a timeout that was set, a command waits even here.
    redis.send(&["SET other 1"]).expect("the connection is open");
    let mut gateway = etcd.gateway(cut);
    assert_eq!(value(&call(&mut gateway, "kv/range", &with(named("key"), "serializable", true))), "1");
    call(&mut gateway, "maintenance/status", &json!({}));
    assert_eq!(etcd.get(cut, "/health?exclude=NOSPACE&serializable=true")["health"], "true");

    set_partitioned(false);
    assert_eq!(redis.receive().expect("the connection stays open"), Reply::ok());
    node.wait_ready();
    call(&mut gateway, "kv/put", &pair("key", "3"));
}

#[test]
fn a_node_that_waits_for_admission_sends_its_clients_away() {
    let mut etcd = Etcd::started(3);
    let [_, emptied, _] = etcd.roles();
    let node = &mut etcd.cluster.nodes[emptied];
    node.kill();
    std::fs::remove_dir_all(&node.data).expect("the directory is the test's");
    let timeout = node.flags.iter().position(|flag| flag == "--redis-timeout").expect("the cluster sets it");
    node.flags.drain(timeout..timeout + 2);
    node.start();
    node.wait_status("answers", |_| true);
    let mut redis = node.redis();
    assert_turns_away(&etcd, emptied);
    assert!(!redis.run("PING").is_error(""));
    assert!(redis.run("SET key 2").is_error("NOLEADER"));
    assert_closed(redis);
    assert_eq!(etcd.get(emptied, "/health?serializable=true")["health"], "false");
}
