//! The corruption matrix of Protocol-Aware Recovery, with real processes: four entries on three nodes, each copy intact
//! or corrupt. If every entry has an intact copy, the cluster serves all of them; otherwise all nodes refuse to start.
//! `APEXKV_MASKS` sets how many of the 4,096 cases are sampled (default 2, or 8 in `make proof`).
//! `src/peers/repair/tests.rs` runs them without processes.

use crate::disks::repair::{stopped_with_values, value, wait_repaired};
use crate::harness::files::{copy_directory, find};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, rounds};
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::os::unix::fs::FileExt;

const ENTRIES: usize = 4;

/// Corrupts a node's copy of a value: one byte, or the whole value.
fn corrupt(node: &Node, number: usize, whole: bool) {
    let (segment, at) = find(node.segments(), &value(number));
    let noise = vec![0xA5; if whole { value(number).len() } else { 1 }];
    let file = std::fs::OpenOptions::new().write(true).open(segment).expect("the file is ours");
    file.write_all_at(&noise, at).expect("the file is ours");
}

/// Returns whether some entry has no intact copy.
fn is_lost(mask: u32) -> bool {
    (0..ENTRIES).any(|entry| (0..3).all(|node| mask & 1 << (ENTRIES * node + entry) != 0))
}

fn check(cluster: &mut Cluster, mask: u32) {
    cluster.nodes.iter_mut().for_each(Node::start);
    if is_lost(mask) {
        for node in &mut cluster.nodes {
            let (status, said) = (node.wait_exit(), node.output());
            assert_eq!(status.code(), Some(7), "mask {mask:012b}: {said}");
            assert!(said.contains("no node of the cluster has a good copy"), "mask {mask:012b}: {said}");
        }
        return;
    }
    cluster.wait_leader();
    (0..3).for_each(|node| wait_repaired(cluster, node));
    let mut client = cluster.client(TIMEOUT);
    for number in 0..ENTRIES {
        let found = client.get(format!("key {number}").as_bytes()).expect("the cluster works");
        assert!(found == Some(value(number)), "mask {mask:012b}: key {number}");
    }
    cluster.stop_all();
}

#[test]
fn four_entries_on_three_nodes_recover_where_a_copy_of_each_is_left_and_are_refused_where_none_is() {
    let seed = apexkv_kit::seed();
    let count = apexkv_kit::setting::<u64>("APEXKV_MASKS").unwrap_or(rounds(2, 8));
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut masks: Vec<u32> = (1..1 << (3 * ENTRIES)).collect();
    masks.shuffle(&mut random);
    // The first two cases have different outcomes.
    let other = masks.iter().position(|mask| is_lost(*mask) != is_lost(masks[0])).expect("there are both kinds");
    masks.swap(1, other);
    let mut cluster = stopped_with_values(ENTRIES);
    let kept: Vec<_> = cluster.nodes.iter().map(|node| node.data.with_extension("kept")).collect();
    cluster.nodes.iter().zip(&kept).for_each(|(node, kept)| copy_directory(&node.data, kept));
    for mask in masks.into_iter().take(count as usize) {
        for (number, kept) in kept.iter().enumerate() {
            let node = &cluster.nodes[number];
            std::fs::remove_dir_all(&node.data).expect("the scratch directory is writable");
            copy_directory(kept, &node.data);
            for entry in (0..ENTRIES).filter(|entry| mask & 1 << (ENTRIES * number + entry) != 0) {
                corrupt(node, entry, random.random_bool(0.5));
            }
        }
        check(&mut cluster, mask);
    }
}
