//! A proxy in trouble says why.

use crate::clients::blocking::run_all;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::Redis;
use crate::harness::{Cluster, tool};
use apexkv_kit::ports::dead_endpoint;
use apexkv_kit::wait_until;
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;

/// Returns a node with TLS, its proxy, and a connection that has logged in.
fn start_protected(flags: &[&str]) -> (Cluster, ProxyProcess, Redis) {
    let mut cluster = Cluster::new(1).with_flags(flags);
    cluster.certify(Path::new(env!("CARGO_BIN_EXE_apexkv")));
    cluster.start_all();
    let certs = cluster.scratch().join("certs");
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |all| all.arg("--tls-dir").arg(certs));
    let mut redis = proxy.redis();
    run_all(&mut redis, &login(&cluster));
    (cluster, proxy, redis)
}

fn login(cluster: &Cluster) -> String {
    format!("AUTH root {}", String::from_utf8_lossy(cluster.nodes[0].root.as_ref().expect("there is a secret")))
}

#[test]
fn a_wrong_ca_shows_although_the_open_links_work() {
    let (cluster, proxy, mut redis) = start_protected(&[]);
    let [ca, other] = ["certs/ca.pem", "other"].map(|name| cluster.scratch().join(name));
    let right = std::fs::read(&ca).expect("the file exists");
    let made =
        tool::run(Command::new(env!("CARGO_BIN_EXE_apexkv")).args(["certs", "nodes", "a:1", "--dir"]).arg(&other));
    assert_eq!(made.code, Some(0), "{}", made.err);
    wait_until("the status link is open", || proxy.metric("unreachable_members") == 0);
    std::fs::copy(other.join("ca.pem"), &ca).expect("the file exists");
    proxy.signal(Signal::HUP);
    wait_until("the log has the reason", || proxy.log().contains("check ca.pem"));
    assert!(proxy.http_get("/readyz").is_ok_and(|page| page.contains(" 503 ") && page.contains("certificate")));
    assert_eq!(proxy.metric("has_leader"), 0);
    run_all(&mut redis, "INCR n");
    assert!(proxy.redis().wire("PING").contains("check ca.pem"));

    std::fs::write(&ca, right).expect("the scratch directory is writable");
    proxy.signal(Signal::HUP);
    wait_until("the proxy is ready without any traffic", || proxy.passes("/readyz"));
}

#[test]
fn a_full_leader_refuses_new_connections_and_keeps_the_status_link() {
    let (cluster, proxy, first) = start_protected(&["--max-connections", "16"]);
    wait_until("the status link is open", || proxy.metric("unreachable_members") == 0);
    let mut admitted = vec![first];
    let refusal = loop {
        let mut redis = proxy.redis();
        match redis.wire(&login(&cluster)) {
            reply if reply == "+OK" => redis.subscribe("c"),
            refusal => break refusal,
        }
        admitted.push(redis);
    };
    assert_eq!(refusal, "-ERR max number of clients reached");
    wait_until("the log has the remedy", || proxy.log().contains("--max-connections"));
    assert!(!proxy.log().contains("the leader is gone"));
}

#[test]
fn without_tls_the_error_of_a_full_leader_reaches_the_application() {
    let cluster = Cluster::single(&["--max-connections", "16"]);
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    let mut admitted = Vec::new();
    let refusal = loop {
        let mut redis = proxy.redis();
        match redis.wire("SUBSCRIBE c") {
            refusal if refusal.starts_with('-') => break refusal,
            _ => admitted.push(redis),
        }
    };
    assert_eq!(refusal, "-ERR max number of clients reached");
}

#[test]
fn the_metrics_count_unreachable_members_and_working_endpoints() {
    let mut cluster = Cluster::started(3);
    let leader = cluster.wait_leader().0;
    let endpoints = format!("{},{}", dead_endpoint(), cluster.nodes[leader].client_address);
    let proxy = ProxyProcess::start(&cluster, &endpoints, |command| command);
    wait_until("one endpoint works", || proxy.metric("reachable_endpoints") == 1);
    wait_until("all members are reachable", || proxy.metric("unreachable_members") == 0);
    cluster.nodes[(leader + 1) % 3].kill();
    wait_until("one member is unreachable", || proxy.metric("unreachable_members") == 1);
}
