//! Bootstrap: nodes form exactly one cluster whatever order they start in, and none while their command lines disagree.

use crate::harness::Cluster;
use crate::harness::node::{Node, NodeStatus, TIMEOUT};
use std::time::Duration;

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

fn is_empty(status: &NodeStatus) -> bool {
    status.0["cluster_id"].is_null() && status.text("leader").is_empty() && status.number("last_index") == 0
}

/// Expects that all nodes belong to one cluster that works, and that a restart does not change the cluster.
fn assert_one_cluster(cluster: &mut Cluster) {
    let (leader, status) = cluster.wait_leader();
    let id = status.text("cluster_id").to_owned();
    assert_eq!(id.len(), 32, "a cluster id: {id}");
    let version = cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    cluster.wait_caught_up(leader);
    for node in &cluster.nodes {
        assert_eq!(node.wait_status("answers", |_| true).text("cluster_id"), id);
        node.wait_logged(&format!("ready id={} client={} admin=", node.id, node.client_address));
        assert_eq!(node.count_logged("ready id="), 1);
    }
    cluster.stop_all();
    cluster.start_all();
    assert_eq!(cluster.wait_leader().1.text("cluster_id"), id);
    let found = cluster.client(TIMEOUT).get_versioned(b"key").expect("the cluster works");
    assert_eq!(found, Some((version, b"value".to_vec())));
}

/// Starts nodes one after another, each when all earlier nodes have logged which nodes they wait for.
fn start_in_order(order: &[usize]) -> Cluster {
    let mut cluster = Cluster::with_default_timeouts(3);
    for (at, number) in order.iter().enumerate() {
        for absent in &order[at..] {
            let id = cluster.nodes[*absent].id.clone();
            order[..at].iter().for_each(|waiting| cluster.nodes[*waiting].wait_logged(&id));
        }
        for waiting in &order[..at] {
            cluster.nodes[*waiting].wait_logged("not bootstrapped yet, waiting for");
            assert!(
                is_empty(&cluster.nodes[*waiting].wait_status("answers", |_| true)),
                "two nodes of three do not bootstrap"
            );
        }
        cluster.nodes[*number].start();
    }
    cluster
}

#[test]
fn nodes_bootstrap_one_cluster_in_every_start_order() {
    for order in ORDERS {
        assert_one_cluster(&mut start_in_order(&order));
    }
}

#[test]
fn nodes_killed_during_bootstrap_still_form_one_cluster() {
    let mut cluster = Cluster::with_default_timeouts(3);
    for round in 0..12 {
        cluster.nodes.iter_mut().for_each(Node::start);
        // Each round gets a little further into the bootstrap before a node is killed.
        let victim = round % 3;
        std::thread::sleep(Duration::from_millis(4 * round as u64));
        cluster.nodes[victim].kill();
        let others = (0..3).filter(|number| *number != victim);
        others.for_each(|number| cluster.nodes[number].kill());
    }
    cluster.start_all();
    assert_one_cluster(&mut cluster);
}

#[test]
fn nodes_that_start_together_warn_of_nothing() {
    let cluster = Cluster::started(3);
    cluster.wait_leader();
    for node in &cluster.nodes {
        node.wait_ready();
        assert_eq!(node.count_logged("WARN"), 0, "{}", node.all_output());
    }
}

#[test]
fn a_node_without_peers_is_a_cluster_of_one() {
    assert_one_cluster(&mut Cluster::started(1));
}

#[test]
fn five_nodes_bootstrap_a_cluster_and_survive_two_failures() {
    let mut cluster = Cluster::started(5);
    let (leader, _) = cluster.wait_leader();
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"before").expect("the cluster works");
    cluster.nodes[leader].kill();
    cluster.nodes[(leader + 1) % 5].kill();
    client.set(b"key", b"after").expect("three of five are up");
    assert_eq!(client.get(b"key").expect("three of five are up"), Some(b"after".to_vec()));
}

#[test]
fn command_lines_with_different_members_do_not_bootstrap_and_say_so() {
    let mut cluster = Cluster::with_default_timeouts(3);
    let other = format!("127.0.0.1:{}", cluster.spare_port(0));
    cluster.nodes[2].peers[0].clone_from(&other);
    cluster.nodes.iter_mut().for_each(Node::start);
    for number in [1, 2] {
        cluster.nodes[number].wait_logged("give all nodes the same set");
        cluster.nodes[number].wait_logged(&other);
    }
    for node in &cluster.nodes {
        assert!(is_empty(&node.wait_status("answers", |_| true)), "{} belongs to a cluster", node.id);
        assert_eq!(node.count_logged("ready id="), 0);
    }
    cluster.assert_no_quorum();
    // Once this node restarts with the right members, the bootstrap completes.
    cluster.nodes[2].stop();
    cluster.nodes[2].peers[0] = cluster.nodes[0].id.clone();
    cluster.nodes[2].start();
    assert_one_cluster(&mut cluster);
}

#[test]
fn a_member_no_longer_needs_the_peers_flag() {
    let mut cluster = Cluster::started(3);
    cluster.stop_all();
    for node in &mut cluster.nodes {
        node.peers.clear();
    }
    cluster.start_all();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
}

/// The initial member of a cluster that has since grown loses its disk, and starts with its original command line.
#[test]
fn an_empty_node_known_to_a_running_cluster_does_not_bootstrap_another() {
    let mut cluster = Cluster::started(3);
    cluster.wait_leader();
    let node = &mut cluster.nodes[0];
    node.stop();
    std::fs::remove_dir_all(&node.data).expect("the scratch directory is writable");
    node.peers.clear();
    node.environment.push(("APEXKV_TEST_LISTEN_MS".to_owned(), "10000".into()));
    node.start();
    node.wait_logged("not bootstrapping, because");
    node.wait_logged("name one of its members with --peers");
    assert!(is_empty(&node.wait_status("answers", |_| true)));
    assert_eq!(node.count_logged("not bootstrapping"), 1, "{}", node.output());
}

#[test]
fn a_peer_name_that_does_not_resolve_is_tried_again_and_logged_once() {
    let mut cluster = Cluster::new(1);
    let node = &mut cluster.nodes[0];
    node.peers = vec!["no-such-host.invalid:18002".to_owned(), "also-no-such-host.invalid:18003".to_owned()];
    node.start();
    node.wait_logged("no-such-host.invalid:18002 (the name does not resolve");
    node.wait_logged("also-no-such-host.invalid:18003 (the name does not resolve");
    // Many retries later, the node has not logged it again.
    let tried = node.wait_status("answers", |_| true).number("uptime_ms") + 1500;
    let status = node.wait_status("goes on", |status| status.number("uptime_ms") > tried);
    assert!(is_empty(&status));
    assert!(node.count_logged("does not resolve") <= 4, "{}", node.output());
    node.stop();
}
