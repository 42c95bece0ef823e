//! `--founded-file`: nodes that have lost their data join a cluster, but bootstrap none.

use crate::harness::Cluster;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::tool;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

const REMEDIES: &str = "restore a backup, or delete that file";

fn file_of(node: &Node) -> PathBuf {
    node.data.with_extension("founded")
}

fn guarded(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count);
    for node in &mut cluster.nodes {
        node.environment.push(("APEXKV_FOUNDED_FILE".to_owned(), file_of(node).into()));
    }
    cluster
}

fn assert_waits(node: &Node) {
    node.wait_logged(REMEDIES);
    assert_eq!((node.http_get("/livez").0, node.http_get("/readyz").0), (200, 503));
}

#[test]
fn a_single_node_without_its_data_waits_until_the_file_is_deleted() {
    let mut cluster = guarded(1);
    cluster.start_all();
    let node = &mut cluster.nodes[0];
    node.stop();
    fs::remove_dir_all(&node.data).expect("it exists");
    node.start();
    assert_waits(node);
    node.stop();
    node.start();
    assert_waits(node);
    fs::remove_file(file_of(node)).expect("the member has created it");
    node.wait_ready();
    assert_eq!(node.count_logged(REMEDIES), 1);
    assert!(file_of(node).exists());
}

#[test]
fn an_unreadable_file_counts_and_a_dangling_link_does_not() {
    let mut cluster = guarded(1);
    let target = cluster.scratch().join("loop");
    let node = &mut cluster.nodes[0];
    symlink(&target, &target).expect("a link");
    symlink(&target, file_of(node)).expect("a link");
    node.start();
    assert_waits(node);
    fs::remove_file(target).expect("it exists");
    node.wait_ready();
}

#[test]
fn the_file_of_one_node_holds_back_all_nodes() {
    let mut cluster = guarded(3);
    let file = file_of(&cluster.nodes[2]);
    fs::write(&file, "").expect("a writable directory");
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.nodes.iter().for_each(assert_waits);
    fs::remove_file(file).expect("it exists");
    cluster.nodes.iter().for_each(Node::wait_ready);
}

#[test]
fn a_slow_founder_joins_although_the_file_has_appeared() {
    let mut cluster = guarded(3);
    // The slow node answers its peers, but cannot fetch its invitation.
    let closed = format!("127.0.0.1:{}", cluster.spare_port(0));
    let dial = format!("--dial={}={closed},{}={closed}", cluster.nodes[0].id, cluster.nodes[1].id);
    cluster.nodes[2].flags.push(dial);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.nodes[0].wait_ready();
    let slow = &mut cluster.nodes[2];
    fs::write(file_of(slow), "").expect("a writable directory");
    assert_waits(slow);
    slow.stop();
    slow.flags.pop();
    slow.start();
    slow.wait_logged("bootstrap: joining cluster");
    slow.wait_ready();
}

#[test]
fn waiting_nodes_join_a_restored_cluster_of_one() {
    let mut cluster = guarded(3);
    cluster.start_all();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    cluster.wait_caught_up(cluster.wait_leader().0);
    cluster.stop_all();
    let backup = cluster.scratch().join("backup");
    let data = cluster.nodes[0].data.display().to_string();
    assert_eq!(tool(&["backup", &data], &backup).code, Some(0));
    for node in &mut cluster.nodes {
        fs::remove_dir_all(&node.data).expect("it exists");
        node.flags.push("--join".to_owned());
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.nodes.iter().for_each(assert_waits);
    // The restore takes the directory as the waiting node leaves it.
    cluster.nodes[0].stop();
    let restored =
        tool(&["restore", "--id", &cluster.nodes[0].id, "--data-dir", &data, "--request-timeout=5s"], &backup);
    assert_eq!(restored.code, Some(0), "{}", restored.err);
    cluster.nodes[0].start();
    cluster.nodes.iter().for_each(Node::wait_ready);
    assert_eq!(cluster.client(TIMEOUT).get(b"key").expect("the cluster works"), Some(b"value".to_vec()));
}
