//! An old cluster and one that was restored from it, with TLS. The one that serves goes on, and the other waits.

use crate::comparison::client::{client, output_of};
use crate::harness::node::{Node, NodeStatus, TIMEOUT};
use crate::harness::proxy::between_all;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply, open_tls};
use crate::harness::{Cluster, wait_for};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The node that is restored.
const SURVIVOR: usize = 2;
const OLD: [usize; 2] = [0, 1];

fn certified(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count);
    cluster.certify(env!("CARGO_BIN_EXE_apexkv").as_ref());
    cluster
}

/// Starts the nodes, and gives all of them a key. Returns the id of the cluster.
pub(super) fn start_with_key(cluster: &mut Cluster) -> String {
    cluster.start_all();
    cluster.client(TIMEOUT).set(b"before", b"1").expect("the cluster serves");
    let (leader, status) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    status.text("cluster_id").to_owned()
}

/// Restores `source` as a cluster of one, and starts it. Returns the node's previous directory.
fn restore_as(node: &mut Node, source: &Path) -> PathBuf {
    let restored = node.data.with_extension("restored");
    let before = std::mem::replace(&mut node.data, restored);
    let peers = std::mem::replace(&mut node.peers, vec![node.id.clone()]);
    let mut command = Command::new(&node.binary);
    command.env_clear().envs(node.environment.iter().cloned());
    let result = output_of(command.arg("restore").arg(source).args(node.arguments()));
    assert_eq!(result.code, Some(0), "{}", result.output());
    node.peers = peers;
    node.start();
    before
}

/// Restores the survivor from its own directory, which it returns.
fn recover(cluster: &mut Cluster) -> PathBuf {
    let survivor = &mut cluster.nodes[SURVIVOR];
    survivor.kill();
    let before = restore_as(survivor, &survivor.data.clone());
    survivor.client(TIMEOUT).set(b"after", b"1").expect("the successor serves");
    before
}

pub(super) fn lose_site_and_recover(cluster: &mut Cluster) -> PathBuf {
    for node in OLD {
        cluster.nodes[node].kill();
    }
    recover(cluster)
}

fn problem(status: &NodeStatus) -> Option<&str> {
    let problems = status.0["problems"].as_array()?;
    problems.iter().find(|problem| problem["cause"] == "two_clusters")?["text"].as_str()
}

pub(super) fn wait_problem(node: &Node, words: &str) -> String {
    let status = node.wait_status(words, |status| problem(status).is_some_and(|text| text.contains(words)));
    problem(&status).expect("it was found").to_owned()
}

fn restart(node: &mut Node) {
    node.kill();
    node.start();
}

/// A node that waits would have campaigned many times before it sends its clients away.
fn assert_waits(cluster: &Cluster, number: usize) -> String {
    let node = &cluster.nodes[number];
    let text = wait_problem(node, "It waits");
    node.wait_logged("clients are sent to other nodes");
    let status = node.wait_status("answers", |_| true);
    assert!(status.0["leader"].is_null() && status.0["counters"]["elections_started"] == 0, "{}", status.0);
    let any_age = Duration::from_millis(u32::MAX.into());
    let stale_read = node.client(Duration::from_millis(300)).get_recent(b"before", any_age);
    assert!(stale_read.is_err(), "{stale_read:?}");
    text
}

fn start_proxy(cluster: &Cluster) -> ProxyProcess {
    let endpoints = Vec::from_iter(cluster.nodes.iter().map(|node| node.client_address.as_str())).join(",");
    let certs = cluster.scratch().join("certs");
    ProxyProcess::spawn(cluster, &endpoints, |command| command.arg("--tls-dir").arg(certs))
}

fn get_as_root(cluster: &Cluster, mut redis: Redis, key: &str) -> Reply {
    let secret = cluster.nodes[0].root.clone().expect("the cluster has users");
    assert!(!redis.value(vec!["AUTH".into(), "root".into(), secret]).is_error());
    redis.call(&["GET", key]).expect("a reply")
}

#[test]
fn an_old_majority_that_returns_waits_through_restarts_until_its_own_member_is_back() {
    let mut cluster = certified(3);
    let old_id = start_with_key(&mut cluster);
    let old_directory = lose_site_and_recover(&mut cluster);
    let new_id = cluster.nodes[SURVIVOR].wait_status("answers", |_| true).text("cluster_id").to_owned();
    for node in OLD {
        cluster.nodes[node].start();
    }
    for node in OLD {
        let text = assert_waits(&cluster, node);
        assert!(text.contains(&old_id) && text.contains(&format!("--ignore-cluster {new_id}")), "{text}");
    }
    let proxy = start_proxy(&cluster);
    wait_for("the proxy", TIMEOUT, || proxy.passes("/readyz").then_some(()));
    assert_eq!(get_as_root(&cluster, proxy.redis(), "after"), Reply::text("1"));

    cluster.nodes[SURVIVOR].kill();
    for node in OLD {
        restart(&mut cluster.nodes[node]);
    }
    for node in OLD {
        assert_waits(&cluster, node);
    }

    cluster.nodes[SURVIVOR].data = old_directory;
    cluster.nodes[SURVIVOR].start();
    assert_eq!(cluster.wait_leader().1.text("cluster_id"), old_id);
    for node in &cluster.nodes {
        node.wait_status("has no problem", |status| problem(status).is_none());
    }
}

#[test]
fn a_node_that_has_joined_the_successor_makes_old_nodes_wait_and_the_flag_releases_them() {
    let mut cluster = certified(5);
    start_with_key(&mut cluster);
    for node in [3, 4] {
        cluster.nodes[node].kill();
    }
    lose_site_and_recover(&mut cluster);
    let joined = &mut cluster.nodes[3];
    joined.data.set_extension("empty");
    joined.flags.push("--join=learner".to_owned());
    joined.start();
    let has_keys = |status: &NodeStatus| status.0["keys"] == 2;
    let new_id = joined.wait_status("has joined", has_keys).text("cluster_id").to_owned();
    cluster.nodes[SURVIVOR].kill();

    for node in [0, 1, 4] {
        cluster.nodes[node].start();
    }
    for node in [0, 1, 4] {
        assert_waits(&cluster, node);
    }
    cluster.nodes[3].kill();
    for node in [0, 1, 4] {
        cluster.nodes[node].flags.extend(["--ignore-cluster".to_owned(), new_id.clone()]);
        restart(&mut cluster.nodes[node]);
    }
    let mut old = cluster.client_of(&OLD, TIMEOUT);
    assert_eq!(old.get(b"before").expect("the old cluster serves"), Some(b"1".to_vec()));
}

#[test]
fn a_restore_on_one_member_of_a_healthy_cluster_waits_and_never_becomes_a_successor() {
    let mut cluster = certified(3);
    start_with_key(&mut cluster);
    cluster.transfer_to(0);
    let mistaken = &mut cluster.nodes[SURVIVOR];
    mistaken.kill();
    // The node stays out of elections for twice this time, unless it waits anyway.
    mistaken.environment.push(("APEXKV_TEST_LISTEN_MS".to_owned(), "10000".into()));
    restore_as(mistaken, &mistaken.data.clone());
    assert_waits(&cluster, SURVIVOR);
    cluster.nodes[SURVIVOR].environment.clear();

    for node in OLD {
        cluster.nodes[node].kill();
    }
    restart(&mut cluster.nodes[SURVIVOR]);
    assert_waits(&cluster, SURVIVOR);
    for node in OLD {
        cluster.nodes[node].start();
    }
    cluster.client_of(&OLD, TIMEOUT).set(b"production", b"1").expect("the old cluster serves");
    assert_waits(&cluster, SURVIVOR);
}

#[test]
fn old_nodes_that_start_beside_an_unused_restore_serve() {
    let mut cluster = certified(3);
    start_with_key(&mut cluster);
    cluster.stop_all();
    let mistaken = &mut cluster.nodes[SURVIVOR];
    mistaken.environment.push(("APEXKV_TEST_LISTEN_MS".to_owned(), "600000".into()));
    restore_as(mistaken, &mistaken.data.clone());
    mistaken.wait_status("answers", |_| true);
    for node in OLD {
        cluster.nodes[node].start();
    }
    cluster.client_of(&OLD, TIMEOUT).set(b"production", b"1").expect("the old cluster serves");
    assert_waits(&cluster, SURVIVOR);
}

#[test]
fn a_second_restore_from_the_same_source_waits_for_the_first() {
    let mut cluster = certified(3);
    start_with_key(&mut cluster);
    let source = lose_site_and_recover(&mut cluster);
    let member = &mut cluster.nodes[0];
    member.data.set_extension("empty");
    member.flags.push("--join=learner".to_owned());
    member.start();
    member.wait_status("has joined", |status| status.0["keys"] == 2);
    member.kill();
    member.environment.push(("APEXKV_TEST_LISTEN_MS".to_owned(), "10000".into()));
    restore_as(member, &source);
    assert_waits(&cluster, 0);
}

#[test]
fn a_staging_copy_with_the_peers_and_certificates_of_production_stops_nothing() {
    let mut cluster = Cluster::new(3);
    let staging = cluster.add_node();
    cluster.certify(env!("CARGO_BIN_EXE_apexkv").as_ref());
    let mut copy = cluster.nodes.pop().expect("it was added");
    start_with_key(&mut cluster);
    cluster.stop_all();
    restore_as(&mut copy, &cluster.nodes[staging - 1].data);
    copy.client(TIMEOUT).set(b"staging", b"1").expect("the copy serves");
    cluster.start_all();
    restart(&mut copy);
    for node in cluster.nodes.iter().chain([&copy]) {
        let status = node.wait_status("has a leader", |status| !status.0["leader"].is_null());
        assert_eq!(problem(&status), None);
    }
}

#[test]
fn a_site_that_was_only_cut_off_keeps_serving_and_everybody_is_told() {
    let mut cluster = certified(3);
    let links = between_all(&mut cluster);
    let old_id = start_with_key(&mut cluster);
    cluster.transfer_to(0);
    let cut = |is_cut: bool| {
        let of_survivor = links.iter().filter(|((from, to), _)| [*from, *to].contains(&SURVIVOR));
        of_survivor.for_each(|(_, link)| link.set_partitioned(is_cut));
    };
    cut(true);
    recover(&mut cluster);
    cut(false);
    for node in &cluster.nodes {
        assert!(wait_problem(node, "Another cluster serves").contains(&old_id));
    }
    let login = ["--user", "root", "--secret-file", "certs/root.secret", "--tls-dir", "certs", "status"];
    let status = output_of(&mut client(&cluster, &login)).out;
    assert!(status.contains("2 different clusters") && status.contains(&format!("cluster {old_id}:")), "{status}");

    for node in &mut cluster.nodes {
        restart(node);
    }
    let certs = cluster.scratch().join("certs");
    for (number, expected) in [(0, Reply::Nil), (SURVIVOR, Reply::text("1"))] {
        wait_problem(&cluster.nodes[number], "Another cluster serves");
        cluster.nodes[number].wait_status("has a leader", |status| !status.0["leader"].is_null());
        let redis = Redis::over(open_tls(&cluster.nodes[number].client_address, &certs).expect("the port is open"));
        assert_eq!(get_as_root(&cluster, redis, "after"), expected);
    }

    // During the restarts, a proxy would have chosen whichever cluster served alone.
    let proxy = start_proxy(&cluster);
    wait_for("the proxy's refusal", TIMEOUT, || proxy.log().contains("two clusters serve").then_some(()));
    assert!(proxy.redis().call(&["PING"]).is_err());
    for node in OLD {
        cluster.nodes[node].kill();
    }
    wait_for("the proxy", TIMEOUT, || proxy.passes("/readyz").then_some(()));
    assert_eq!(get_as_root(&cluster, proxy.redis(), "after"), Reply::text("1"));
}
