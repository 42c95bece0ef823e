//! A store with grown files and a long log goes back to release 0.4.0, as `docs/upgrading.md` says. Files grow only
//! above 1,024 segments, so each node holds over a gibibyte.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, STEADY, wait_for};
use crate::nodes::old;
use apexkv_client::Client;
use std::path::PathBuf;

const MIB: u64 = 1 << 20;
/// Four values fill a segment.
const VALUE_BYTES: usize = 250 << 10;
const KEYS: u32 = 4_400;
/// Half of the first keys are deleted, and merges move the other half to grown files.
const THINNED: u32 = 400;

fn set(client: &mut Client, key: u32) {
    client.set(&key.to_le_bytes(), &vec![key as u8; VALUE_BYTES]).expect("there is space");
}

fn delete(client: &mut Client, keys: impl Iterator<Item = u32>) {
    for key in keys {
        client.delete(&key.to_le_bytes()).expect("deletes are always taken");
    }
}

fn grown_files(node: &Node) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(&node.data).expect("the directory exists").flatten();
    let data_files = entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "data"));
    data_files.filter(|entry| entry.metadata().is_ok_and(|file| file.len() > MIB)).map(|entry| entry.path()).collect()
}

#[test]
fn a_large_store_goes_back() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&["--retain-log-bytes", "128MiB"]);
    let path = cluster.scratch().join("disk");
    let disk = SmallDisk::new(&mut cluster.nodes[0], &path, 1_300 * MIB);
    cluster.start_all();
    cluster.transfer_to(0);
    cluster.nodes[2].stop();
    let mut client = cluster.client_of(&[0, 1], 3 * TIMEOUT);
    for key in 0..KEYS {
        if key == KEYS - 20 {
            delete(&mut client, (0..THINNED).step_by(2));
        }
        set(&mut client, key);
    }
    wait_for("the files have grown", 3 * TIMEOUT, || (grown_files(&cluster.nodes[0]).len() >= 20).then_some(()));
    assert_eq!(cluster.nodes[0].metric("disk_reserve_bytes"), 4 * MIB);

    // The old release takes a snapshot of the grown files, and then starts on such files.
    for number in [2, 1, 0] {
        let node = &mut cluster.nodes[number];
        if node.is_running() {
            node.stop();
        }
        node.binary = old();
        let at = node.flags.iter().position(|flag| flag == "--segment-bytes").expect("every node has the flag");
        node.flags[at + 1] = "2MiB".to_owned();
        node.start();
        let written = client.set(b"restarted", b"").expect("a majority runs");
        wait_for("it has caught up", 15 * TIMEOUT, || {
            (node.status()?.number("applied_index") >= written).then_some(())
        });
    }
    assert!(cluster.nodes[2].output().contains("received a snapshot"), "{}", cluster.nodes[2].output());

    // These deletes leave too little garbage for a merge, until the disk is full.
    let node = &cluster.nodes[0];
    let mut client = cluster.client(3 * TIMEOUT);
    delete(&mut client, (1..THINNED).step_by(8));
    let mut keys = KEYS + 20;
    for key in KEYS..keys {
        set(&mut client, key);
    }
    cluster.wait_caught_up(cluster.wait_leader().0);
    let grown = grown_files(node);
    disk.fill();
    wait_for("the disk is full", 3 * TIMEOUT, || {
        set(&mut client, keys);
        keys += 1;
        node.output().contains("no new log segment").then_some(())
    });
    wait_for("grown files are merged", 3 * TIMEOUT, || grown.iter().any(|file| !file.exists()).then_some(()));
    disk.free_if_simulated();
    node.wait_status("has space again", |status| status.0["no_room"].is_null());

    for leader in [0, 2] {
        cluster.transfer_to(leader);
        for key in (0..THINNED).chain((THINNED..keys).step_by(50)) {
            let is_deleted = key < THINNED && (key % 2 == 0 || key % 8 == 1);
            let value = client.get(&key.to_le_bytes()).expect("the cluster serves");
            assert!(value == (!is_deleted).then(|| vec![key as u8; VALUE_BYTES]), "key {key} at node {leader}");
        }
    }
}
