//! Disks that hang for seconds. A majority without the hung disk still commits. The leader stays even if its own disk
//! hangs, and serves from memory.

use crate::harness::Cluster;
use crate::harness::node::{NodeStatus, STALL_VARIABLE, TIMEOUT};
use std::time::{Duration, Instant};

/// How long a disk hangs: longer than these clusters' election timeouts, but far shorter than `--disk-stall-handover`.
const HUNG: Duration = Duration::from_millis(4000);
/// Pause between writes, so that all writes during a stall fit into a small segment on any machine. Once the segments
/// preallocated before the stall are full, a leader correctly responds BUSY.
const PAUSE: Duration = Duration::from_millis(5);

/// Three nodes whose syncs can be stalled.
fn stallable_cluster(election_timeout: &str, handover: &str) -> Cluster {
    let mut cluster =
        Cluster::new(3).with_flags(&["--election-timeout", election_timeout, "--disk-stall-handover", handover]);
    let scratch = cluster.scratch().to_path_buf();
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        node.environment.push((STALL_VARIABLE.to_owned(), scratch.join(format!("stall-{number}")).into()));
    }
    cluster.start_all();
    cluster
}

/// The election timeout is long enough that a busy machine is not mistaken for a dead leader, and short enough that a
/// leader that stopped sending heartbeats during the stall would be deposed.
fn patient_cluster() -> Cluster {
    stallable_cluster("1500ms", "10m")
}

/// Stalls the disk of one node and writes and reads meanwhile.
fn serve_while_stalled(cluster: &Cluster, stalled: usize) {
    let (leader, before) = cluster.wait_leader();
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"before").expect("the cluster works");
    cluster.wait_caught_up(leader);
    let has_synced = |status: &NodeStatus| status.number("durable_index") == status.number("last_index");
    let durable = cluster.nodes[stalled].wait_status("has synced everything", has_synced).number("durable_index");

    cluster.nodes[stalled].stall_syncs(true);
    let began = Instant::now();
    let mut number = 0;
    // The disk hangs until after the loop, so every answer came without it.
    while began.elapsed() < HUNG || number <= 5 {
        let value = format!("value {number}").repeat(50).into_bytes();
        let version = client.set(b"key", &value).unwrap_or_else(|error| {
            let statuses: Vec<_> = cluster.nodes.iter().map(|node| node.status()).collect();
            panic!(
                "write {number} after {:?} failed although a majority has a working disk: {error}; {statuses:?}",
                began.elapsed()
            )
        });
        assert_eq!(client.get_versioned(b"key").expect("the leader serves"), Some((version, value)), "write {number}");
        number += 1;
        std::thread::sleep(PAUSE);
    }
    let during = cluster.nodes[stalled].wait_status("answers while its disk hangs", |_| true);
    assert!(during.number("durable_index") <= durable + 1, "nothing becomes durable on a hung disk: {during:?}");
    cluster.nodes[stalled].stall_syncs(false);

    let (leader_after, after) = cluster.wait_leader();
    assert_eq!((leader_after, after.number("term")), (leader, before.number("term")), "a hung disk changes no leader");
    let commit = after.number("commit_index");
    cluster.nodes[stalled].wait_status("its disk has caught up", |status| status.number("durable_index") >= commit);
}

#[test]
fn a_follower_whose_disk_hangs_changes_nothing_for_the_others() {
    let cluster = patient_cluster();
    let (leader, _) = cluster.wait_leader();
    serve_while_stalled(&cluster, (leader + 1) % 3);
}

#[test]
fn a_leader_whose_disk_hangs_commits_and_serves_what_it_has_not_written() {
    let mut cluster = patient_cluster();
    let (leader, _) = cluster.wait_leader();
    serve_while_stalled(&cluster, leader);
    // Writes acknowledged during the stall were on the followers' disks, and have since reached the leader's.
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    let value = cluster.client(TIMEOUT).get(b"key").expect("the cluster works").expect("the key was acknowledged");
    assert!(value.starts_with(b"value "), "the key holds '{}'", value.escape_ascii());
}

#[test]
fn a_leader_whose_disk_hangs_permanently_transfers_leadership() {
    let cluster = stallable_cluster("1s", "500ms");
    let (old, before) = cluster.wait_leader();
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"before").expect("the cluster works");
    cluster.nodes[old].stall_syncs(true);
    client.set(b"key", b"after").expect("a majority has a working disk");
    let others: Vec<usize> = (0..3).filter(|number| *number != old).collect();
    cluster.wait_new_leader(&others, &before);
    assert_eq!(cluster.client_of(&others, TIMEOUT).get(b"key").expect("a majority is up"), Some(b"after".to_vec()));
    cluster.nodes[old].stall_syncs(false);
}
