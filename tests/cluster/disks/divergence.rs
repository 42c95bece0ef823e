//! Nodes whose state does not match their log. The cluster detects this, and a node that differs from a majority exits.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::{Command as Request, Status};
use apexkv_client::{Connection, Pipeline};
use std::path::PathBuf;
use std::time::Instant;

/// The only key of these tests.
const KEY: &[u8] = b"key";
/// Nodes compare their states after each multiple of this index.
const SPACING: u64 = 1024;
/// Requests in flight.
const DEPTH: u64 = 64;

/// Writes the key until the leader has applied entry `index`, or exits.
fn write_until(leader: &Node, index: u64) {
    let deadline = Instant::now() + TIMEOUT;
    let mut pipeline =
        Pipeline::new(Connection::open(&leader.client_address, TIMEOUT, deadline).expect("the client port is open"));
    loop {
        let Some(applied) = leader.status().map(|status| status.number("applied_index")) else { return };
        let count = DEPTH.min(index.saturating_sub(applied));
        if count == 0 {
            return;
        }
        (0..count).for_each(|_| pipeline.push(Request::Set, KEY, &[b"value"]));
        if pipeline.flush(deadline).is_err() {
            return;
        }
        for _ in 0..count {
            let Ok(answer) = pipeline.receive(deadline) else { return };
            // The node is about to exit, or has lost leadership.
            if answer.status == Status::Unknown {
                return;
            }
            assert_eq!(answer.status, Status::Ok);
        }
    }
}

/// Writes the key, and enough data after it that every node seals the segment and writes its hint file.
fn write_hinted_key(cluster: &Cluster) {
    let mut client = cluster.client_without_session(TIMEOUT);
    let half_a_segment = vec![0; 600 << 10];
    let version = client.set(KEY, &half_a_segment).expect("the cluster works");
    client.set(b"another key", &half_a_segment).expect("the cluster works");
    for node in &cluster.nodes {
        node.wait_status("has a hint for the key", |status| status.number("hinted_index") >= version);
    }
}

fn hint_files(node: &Node) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(&node.data).expect("the data directory is readable").flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "hint"))
        .collect()
}

/// Restarts a node with the key removed from its hint file, from which startup loads the keys. The log still has the
/// key. The node's state hash diverges with the next write of the key.
fn restart_without_key(cluster: &mut Cluster, number: usize) {
    let node = &mut cluster.nodes[number];
    node.stop();
    let read = |path: PathBuf| (std::fs::read(&path).expect("the file is ours"), path);
    // A hint file ends with its greatest key, preceded by 24 bytes of metadata.
    let (mut bytes, path) =
        hint_files(node).into_iter().map(read).find(|(bytes, _)| bytes.ends_with(KEY)).expect("a hint names the key");
    bytes.truncate(bytes.len() - KEY.len() - 24);
    let keys = u64::from_le_bytes(bytes[96..104].try_into().expect("8 bytes"));
    bytes[96..104].copy_from_slice(&(keys - 1).to_le_bytes());
    let mut crc = crc32fast::Hasher::new();
    crc.update(&bytes[..12]);
    crc.update(&bytes[16..]);
    bytes[12..16].copy_from_slice(&crc.finalize().to_le_bytes());
    std::fs::write(&path, &bytes).expect("the file is ours");
    node.start();
    node.wait_status("follows", |status| !status.text("leader").is_empty());
}

fn next_checkpoint(node: &Node) -> u64 {
    let last = node.wait_status("answers", |_| true).number("last_index");
    (last + 200).next_multiple_of(SPACING)
}

/// Waits for the node's state hash after entry `index`, and returns it.
fn hash_after(node: &Node, index: u64) -> String {
    let status = node.wait_status("has a state hash", |status| status.0["state_hash"]["index"] == index);
    status.0["state_hash"]["hash"].as_str().expect("text").to_owned()
}

fn alarms(node: &Node) -> u64 {
    node.wait_status("answers", |_| true).0["counters"]["state_hash_alarms"].as_u64().expect("there is such a counter")
}

/// Asserts that the node exits with an explanation while the others continue, and that the suggested remedy works:
/// without its hint files, it replays its whole log.
fn assert_exits_and_recovers(cluster: &mut Cluster, number: usize) {
    assert_eq!(cluster.nodes[number].wait_exit().code(), Some(7));
    let said = cluster.nodes[number].output();
    let line = said
        .lines()
        .find(|line| line.starts_with("fatal: "))
        .unwrap_or_else(|| panic!("it does not say why it exits: {said}"));
    assert!(line.contains("after entry ") && line.contains("start it again"), "{line}");

    let (leader, _) = cluster.wait_leader();
    let next = next_checkpoint(&cluster.nodes[leader]);
    hint_files(&cluster.nodes[number]).iter().for_each(|path| std::fs::remove_file(path).expect("the file is ours"));
    cluster.nodes[number].start();
    write_until(&cluster.nodes[leader], next);
    let hashes: Vec<String> = cluster.nodes.iter().map(|node| hash_after(node, next)).collect();
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
    for node in &mut cluster.nodes {
        assert!(node.is_running());
        node.wait_status("nothing is wrong", |status| status.0["state_hash_alarm"].is_null());
    }
}

#[test]
fn a_follower_that_differs_from_the_others_exits() {
    let mut cluster = Cluster::steady(3);
    let (leader, _) = cluster.wait_leader();
    let follower = (leader + 1) % 3;
    write_hinted_key(&cluster);
    restart_without_key(&mut cluster, follower);
    let (leader, _) = cluster.wait_leader();
    let index = next_checkpoint(&cluster.nodes[leader]);
    write_until(&cluster.nodes[leader], index);
    assert_exits_and_recovers(&mut cluster, follower);
}

#[test]
fn an_idle_leader_that_differs_from_the_others_exits() {
    let mut cluster = Cluster::steady(3);
    write_hinted_key(&cluster);
    restart_without_key(&mut cluster, 0);
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let (leader, _) = cluster.wait_leader();
        if leader == 0 {
            break;
        }
        assert!(Instant::now() < deadline, "node 0 was not elected");
        cluster.nodes[leader].stop();
        cluster.wait_leader();
        cluster.nodes[leader].start();
    }
    // Too few entries to reach the next multiple of `SPACING`. Nodes also compare their states when idle.
    let last = cluster.nodes[0].wait_status("answers", |_| true).number("last_index");
    write_until(&cluster.nodes[0], last + 200);
    assert_exits_and_recovers(&mut cluster, 0);
}

#[test]
fn without_a_majority_that_agrees_all_nodes_go_on_and_status_shows_an_alarm() {
    let mut cluster = Cluster::steady(2);
    write_hinted_key(&cluster);
    restart_without_key(&mut cluster, 0);
    let (leader, _) = cluster.wait_leader();
    let index = next_checkpoint(&cluster.nodes[leader]);
    write_until(&cluster.nodes[leader], index);
    let text = wait_for("an alarm", TIMEOUT, || {
        let status = cluster.nodes[leader].status()?;
        status.0["state_hash_alarm"].as_str().map(str::to_owned)
    });
    assert!(text.contains("after entry "), "{text}");
    let before = alarms(&cluster.nodes[leader]);
    assert!(before > 0, "{before}");
    // Standard error is written asynchronously.
    cluster.nodes[leader].wait_logged(&text);
    assert_eq!(cluster.nodes[leader].count_logged(&text), 1, "it is said once for each entry");
    write_until(&cluster.nodes[leader], index + SPACING);
    wait_for("the next alarm", TIMEOUT, || (alarms(&cluster.nodes[leader]) > before).then_some(()));
    assert!(cluster.nodes.iter_mut().all(Node::is_running));
}
