//! Nodes with wiped, foreign, copied or rolled-back directories. None of them counts towards a quorum, both sides log
//! why, and the cluster keeps working.

use crate::harness::files::copy_directory;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, STEADY, wait_for};
use crate::members::changes::add;
use apexkv_client::Error;
use std::path::PathBuf;
use std::time::Duration;

/// Asserts that the cluster works without `outsider`, and that it cannot substitute for a member that is down.
fn assert_does_not_count(cluster: &mut Cluster, outsider: usize) {
    let mut members: Vec<usize> = (0..3).filter(|number| *number != outsider).collect();
    let mut client = cluster.client_of(&members, TIMEOUT);
    client.set(b"beside an outsider", b"value").expect("two of three are up");
    let (leader, status) = cluster.wait_leader();
    assert!(members.contains(&leader), "the outsider leads");
    let peer = status.0["peers"]
        .as_array()
        .and_then(|peers| peers.iter().find(|peer| peer["id"] == cluster.nodes[outsider].id.as_str()));
    assert_eq!(
        peer.map(|peer| &peer["alive"]),
        Some(&serde_json::Value::Bool(false)),
        "the outsider counts as alive: {status:?}"
    );

    members.retain(|number| *number != leader);
    for down in [members[0], leader] {
        cluster.nodes[down].kill();
        cluster.assert_no_quorum();
        cluster.nodes[down].start();
        client.set(b"beside an outsider", b"again").expect("two of three are up");
    }
}

/// A node that does not lead.
fn follower(cluster: &Cluster) -> usize {
    (cluster.wait_leader().0 + 1) % 3
}

#[test]
fn a_wiped_node_waits_for_an_order_and_the_others_go_on() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&["--replace-after", "0"]);
    cluster.start_all();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    for wiped in 0..2 {
        cluster.nodes[wiped].stop();
        let kept = cluster.scratch().join(format!("kept-{wiped}"));
        std::fs::rename(&cluster.nodes[wiped].data, &kept).expect("the scratch directory is writable");
        cluster.nodes[wiped].start();
        let node = &cluster.nodes[wiped];
        node.wait_logged(&format!("apexkv-client member replace {}", node.id));
        // A node writes at most one such line a second.
        let expected = format!("asks to become a member: {} is a member of cluster", node.id);
        let others = || cluster.nodes.iter().filter(|other| other.id != node.id);
        wait_for("the others tell of the wiped node", TIMEOUT, || {
            others().any(|other| other.count_logged(&expected) > 0).then_some(())
        });
        assert_does_not_count(&mut cluster, wiped);
        let status = cluster.nodes[wiped].wait_status("answers", |_| true);
        assert_eq!((status.number("keys"), status.number("last_index")), (0, 0), "the wiped node took something in");
        // Its own newest directory brings it back.
        cluster.nodes[wiped].stop();
        std::fs::remove_dir_all(&cluster.nodes[wiped].data).expect("the scratch directory is writable");
        std::fs::rename(&kept, &cluster.nodes[wiped].data).expect("the scratch directory is writable");
        cluster.nodes[wiped].start();
        let (leader, _) = cluster.wait_leader();
        cluster.wait_caught_up(leader);
    }
}

#[test]
fn two_wiped_nodes_do_not_bootstrap_an_empty_cluster_beside_the_survivor() {
    for survivor in 0..3 {
        // With the short default timeout, many elections fit into the time in which no write may succeed.
        let mut cluster = Cluster::with_default_timeouts(3);
        cluster.start_all();
        cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
        cluster.stop_all();
        let wiped: Vec<usize> = (0..3).filter(|number| *number != survivor).collect();
        for number in &wiped {
            std::fs::remove_dir_all(&cluster.nodes[*number].data).expect("the scratch directory is writable");
            // The wiped nodes start first: they must wait for the third node before they decide.
            cluster.nodes[*number].start();
        }
        let waits_for = cluster.nodes[survivor].id.clone();
        wiped.iter().for_each(|number| cluster.nodes[*number].wait_logged(&format!("waiting for {waits_for}")));
        cluster.nodes[survivor].start();
        for number in &wiped {
            cluster.nodes[*number].wait_logged("with another disk");
        }
        cluster.assert_no_quorum();
        for number in wiped {
            let status = cluster.nodes[number].wait_status("answers", |_| true);
            assert!(status.0["cluster_id"].is_null(), "{} belongs to a cluster: {status:?}", cluster.nodes[number].id);
        }
    }
}

#[test]
fn a_node_of_another_cluster_is_refused_and_both_say_why() {
    let mut cluster = Cluster::steady(3);
    let first = cluster.wait_leader().1.text("cluster_id").to_owned();
    cluster.client(TIMEOUT).set(b"key", b"first cluster").expect("the cluster works");
    cluster.stop_all();
    let kept: Vec<_> = cluster.nodes.iter().map(|node| node.data.with_extension("kept")).collect();
    for (node, kept) in cluster.nodes.iter().zip(&kept) {
        std::fs::rename(&node.data, kept).expect("the scratch directory is writable");
    }
    cluster.start_all();
    let second = cluster.wait_leader().1.text("cluster_id").to_owned();
    assert_ne!(first, second);
    cluster.stop_all();
    for number in [0, 1] {
        cluster.nodes[number].data.clone_from(&kept[number]);
    }
    cluster.start_all();
    // Nodes 0 and 1 are of the first cluster, node 2 is of the second.
    for number in [0, 1] {
        let id = &cluster.nodes[2].id;
        cluster.nodes[number].wait_logged(&format!("{id} belongs to cluster {second} and this node to {first}"));
        let id = &cluster.nodes[number].id;
        cluster.nodes[2].wait_logged(&format!("{id} belongs to cluster {first} and this node to {second}"));
    }
    let found = cluster.client_of(&[0, 1], TIMEOUT).get(b"key").expect("two of three are up");
    assert_eq!(found, Some(b"first cluster".to_vec()));
    assert_does_not_count(&mut cluster, 2);
}

/// Copies the directory of a stopped follower, lets the original acknowledge more writes, and then swaps in the copy.
/// Returns the node's number and the original directory.
fn swap_in_old_copy(cluster: &mut Cluster) -> (usize, PathBuf) {
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"before the copy").expect("the cluster works");
    let copied = follower(cluster);
    let copy = cluster.scratch().join("copy");
    cluster.nodes[copied].stop();
    copy_directory(&cluster.nodes[copied].data, &copy);
    cluster.nodes[copied].start();
    cluster.nodes[copied].wait_logged("ready id=");
    for peer in &cluster.nodes[copied].peers {
        cluster.nodes[copied].wait_logged(&format!("linked to {peer}"));
    }
    client.set(b"key", b"after the copy").expect("the cluster works");
    cluster.wait_acknowledged(cluster.wait_leader().0);
    cluster.nodes[copied].stop();
    client.set(b"key", b"after the original").expect("the cluster works");
    (copied, std::mem::replace(&mut cluster.nodes[copied].data, copy))
}

#[test]
fn an_old_copy_of_a_directory_is_refused_and_the_original_is_welcome() {
    let mut cluster = Cluster::steady(3);
    let (copied, original) = swap_in_old_copy(&mut cluster);
    cluster.nodes[copied].start();
    let id = cluster.nodes[copied].id.clone();
    for number in (0..3).filter(|number| *number != copied) {
        cluster.nodes[number]
            .wait_logged(&format!("a peer is refused: {id} runs on an old copy of its data directory"));
    }
    cluster.nodes[copied].wait_logged("it refuses this node");
    assert_does_not_count(&mut cluster, copied);

    cluster.nodes[copied].kill();
    cluster.nodes[copied].data = original;
    cluster.nodes[copied].start();
    let found = cluster.client(TIMEOUT).get(b"key").expect("the cluster works");
    assert_eq!(found, Some(b"after the original".to_vec()));
    cluster.wait_caught_up(cluster.wait_leader().0);
}

/// After some starts, the copy's boot counter passes the original's. The leader still refuses it, because the copy
/// lacks acknowledged entries.
#[test]
fn an_old_copy_that_is_started_often_is_refused_for_what_it_forgot() {
    let mut cluster = Cluster::steady(3);
    let (leader, before) = cluster.wait_leader();
    let (copied, original) = swap_in_old_copy(&mut cluster);
    let id = cluster.nodes[copied].id.clone();
    for _ in 0..4 {
        cluster.nodes[copied].start();
        cluster.nodes[copied].wait_logged("it refuses this node");
        cluster.nodes[copied].kill();
    }
    cluster.nodes[copied].start();
    cluster.nodes[leader].wait_logged(&format!("a peer is refused: {id} was rolled back"));
    cluster.nodes[copied].wait_logged("was rolled back");
    let now = cluster.wait_leader();
    assert_eq!((now.0, now.1.number("term")), (leader, before.number("term")), "the copy disturbed the cluster");
    let other = 3 - leader - copied;
    cluster.nodes[other].kill();
    cluster.assert_no_quorum();
    cluster.nodes[copied].kill();
    cluster.nodes[copied].data = original;
    cluster.nodes[copied].start();
    cluster.nodes[other].start();
    let found = cluster.client(TIMEOUT).get(b"key").expect("the cluster works");
    assert_eq!(found, Some(b"after the original".to_vec()));
}

/// A second process with a member's id, a directory of its own, and other ports.
fn twin(cluster: &Cluster, number: usize) -> Node {
    let member = &cluster.nodes[number];
    let port = cluster.spare_port(0);
    let mut twin =
        Node::new(port, member.peers.clone(), cluster.scratch().join("twin"), cluster.scratch().join("twin.stderr"));
    let listen = [("--listen-peer", port), ("--listen-client", port + 1000), ("--listen-admin", port + 2000)];
    twin.flags = listen.iter().flat_map(|(flag, port)| [(*flag).to_owned(), format!("127.0.0.1:{port}")]).collect();
    twin.id.clone_from(&member.id);
    twin
}

#[test]
fn a_second_node_with_the_id_of_a_member_stays_out() {
    let mut cluster = Cluster::steady(3);
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"value").expect("the cluster works");
    let (_, before) = cluster.wait_leader();
    for number in 0..3 {
        let mut twin = twin(&cluster, number);
        twin.start();
        twin.wait_logged("with another disk");
        match twin.client(Duration::from_secs(1)).set(b"key", b"twin") {
            Err(Error::Unavailable { .. } | Error::Unknown { .. }) => {}
            other => panic!("a node outside the cluster answered {other:?}"),
        }
        let status = twin.wait_status("answers", |_| true);
        assert!(
            !status.leads() && status.number("last_index") == 0,
            "a node outside the cluster took something in: {status:?}"
        );
        twin.stop();
        std::fs::remove_dir_all(&twin.data).expect("the scratch directory is writable");
    }
    assert_eq!(client.get(b"key").expect("the cluster works"), Some(b"value".to_vec()));
    assert_eq!(cluster.wait_leader().1.number("term"), before.number("term"), "the twins disturbed the cluster");
    cluster.nodes.iter_mut().for_each(|node| assert!(node.is_running()));
}

#[test]
fn a_copy_that_runs_beside_the_original_stays_out() {
    let mut cluster = Cluster::steady(3);
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"value").expect("the cluster works");
    let copied = follower(&cluster);
    cluster.nodes[copied].stop();
    let mut twin = twin(&cluster, copied);
    copy_directory(&cluster.nodes[copied].data, &twin.data);
    cluster.nodes[copied].start();
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    cluster.nodes[leader].wait_status("hears the original", |status| {
        status.0["peers"].as_array().is_some_and(|peers| peers.iter().all(|peer| peer["alive"] == true))
    });
    twin.start();
    twin.wait_logged("old copy of its data directory");
    client.set(b"key", b"newer").expect("the cluster works");
    assert_eq!(client.get(b"key").expect("the cluster works"), Some(b"newer".to_vec()));
    twin.kill();
}

/// The clone first has the original's settings, and then an address of its own and a higher boot counter.
#[test]
fn a_clone_is_refused_and_its_original_still_counts() {
    let mut cluster = Cluster::steady(3);
    let cloned = follower(&cluster);
    let other = (cloned + 1) % 3;
    cluster.wait_acknowledged(cluster.wait_leader().0);
    cluster.nodes[cloned].stop();
    let mut clone = twin(&cluster, cloned);
    copy_directory(&cluster.nodes[cloned].data, &clone.data);
    clone.start();
    clone.wait_logged("counts only once it answers at its address");
    clone.kill();
    cluster.nodes[cloned].start();
    cluster.wait_caught_up(cluster.wait_leader().0);
    clone.flags.push(format!("--advertise-peer=127.0.0.1:{}", cluster.spare_port(0)));
    clone.start();
    clone.wait_logged("runs twice");
    cluster.nodes[other]
        .wait_status("reports the clone", |status| status.0["problems"].to_string().contains("a clone of"));
    cluster.nodes[other].kill();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the original still counts");
}

/// The copy predates the cluster's growth, so it knows no other member.
#[test]
fn an_old_copy_from_when_a_node_was_alone_does_not_lead() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY);
    let initial_member = cluster.nodes[0].id.clone();
    cluster.nodes[0].peers.clear();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_ready();
    cluster.nodes[0].stop();
    let copy = cluster.scratch().join("copy");
    copy_directory(&cluster.nodes[0].data, &copy);
    for node in &mut cluster.nodes {
        node.peers.retain(|peer| *peer == initial_member);
        node.start();
    }
    add(&cluster, &[1, 2]);
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");

    cluster.nodes[0].stop();
    cluster.nodes[0].data = copy;
    cluster.nodes[0].peers = vec![cluster.nodes[1].id.clone()];
    let (code, said) = cluster.nodes[0].start_expecting_exit();
    assert!(
        code == Some(7) && said.contains("is an old copy") && said.contains("knows later members"),
        "{code:?}: {said}"
    );
    let found = cluster.client_of(&[1, 2], TIMEOUT).get(b"key").expect("two of three are up");
    assert_eq!(found, Some(b"value".to_vec()));
}

/// A member is silent, and a process at another address asks to replace it under its id. A cluster without TLS on one
/// machine replaces dead members automatically, so only the address check protects the data.
#[test]
fn a_node_at_another_address_does_not_replace_a_dead_member() {
    let mut cluster = Cluster::steady(3).with_flags(&["--replace-after", "500ms"]);
    cluster.stop_all();
    cluster.start_all();
    let dead = follower(&cluster);
    cluster.nodes[dead].kill();
    let mut twin = twin(&cluster, dead);
    twin.start();
    let id = cluster.nodes[dead].id.clone();
    let listed = |cluster: &Cluster| {
        let (_, status) = cluster.wait_leader();
        let members = status.0["members"].as_array().cloned().unwrap_or_default();
        members.into_iter().filter(|member| member["id"] == id.as_str()).collect::<Vec<_>>()
    };
    let is_long_silent =
        |cluster: &Cluster| listed(cluster).iter().any(|member| member["heard_ms"].as_u64() > Some(4_000));
    wait_for("the leader has missed the member for long", TIMEOUT, || is_long_silent(&cluster).then_some(()));
    twin.wait_logged("with another disk");
    assert_eq!(listed(&cluster).len(), 1, "the twin is neither a join request nor a member");
    twin.stop();
    // The same empty directory at the address of the member is welcome.
    cluster.nodes[dead].data.clone_from(&twin.data);
    cluster.nodes[dead].start();
    cluster.nodes[dead].wait_logged("admitted to cluster");
}
