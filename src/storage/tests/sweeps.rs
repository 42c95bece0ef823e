//! Tests of the sweeps for tombstones. No deleted key may return, and obsolete tombstones must go at a bounded cost.

use super::scaled::{ScaledNode, scaled, seeds};
use super::*;
use crate::storage::disk::simulated::OperationKind;
use crate::storage::files::hint::hint_name;
use crate::storage::log::jobs::MergeJob;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Values that stay, jobs that are deleted at once, and sessions whose dead puts remain between the values.
struct Load {
    random: ChaCha8Rng,
    sessions: u64,
}

impl Load {
    fn new(seed: u64) -> Load {
        Load { random: ChaCha8Rng::seed_from_u64(seed), sessions: 0 }
    }

    /// Writes about a segment, with `values` of a kilobyte among it.
    fn write(&mut self, node: &mut ScaledNode, values: u64) {
        for _ in 0..values {
            node.set(format!("value {}", node.engine.last().index).as_bytes(), 1_000);
        }
        for _ in 0..3 {
            self.sessions += 1;
            node.set(format!("session {}", self.sessions).as_bytes(), 1);
            let age_max = if self.random.random_bool(0.7) { 9 } else { self.sessions };
            let older = format!("session {}", self.sessions.saturating_sub(self.random.random_range(0..age_max)));
            if self.random.random_bool(0.8) {
                node.delete(older.as_bytes());
            } else {
                node.set(older.as_bytes(), 2);
            }
        }
        for _ in 0..8 * (12 - values) {
            let job = format!("job {:012}", node.engine.last().index);
            node.set(job.as_bytes(), 1);
            node.delete(job.as_bytes());
        }
    }

    fn write_and_retire(&mut self, node: &mut ScaledNode) {
        let values = [0, 10, 11][self.random.random_range(0..3)];
        self.write(node, values);
        node.retire(SEGMENT * self.random.random_range(0..4));
    }
}

/// Counts the hints on the disk.
fn assert_few_tombstones(node: &ScaledNode) {
    let (mut puts, mut records) = (0, 0);
    for file in node.engine.log.files.values() {
        let hint = file.hint(&*node.engine.hinter.disk).expect("intact");
        puts += hint.keys().filter(|key| key.value_bytes.is_some()).count();
        records += hint.keys().count();
    }
    assert!(records <= 2 * puts + 100, "{records} hinted records for {puts} puts");
}

/// Runs a job while the hint of one segment is corrupt.
fn run_with_bad_hint(node: &mut ScaledNode, job: &MergeJob, random: &mut ChaCha8Rng) {
    let files = node.engine.log.files.values();
    let victim = files.max_by_key(|file| (!file.segment.header().data, random.random::<u32>()));
    let name = hint_name(victim.expect("a job has files").segment.id());
    node.device.rot(&name, 100, 1).expect("rotted");
    let merged = node.run(job);
    node.device.rot(&name, 100, 1).expect("repaired");
    match merged {
        Ok(merged) => {
            node.engine.merger.assert_no_key_returns(&node.engine.log, &merged);
            node.list(merged).expect("listed");
        }
        Err(error) => {
            corrupt_offset(&error, &name);
            let goes_on = node.engine.log.leave_unmerged(&name);
            assert!(goes_on || job.pass.is_none(), "a failed pass stops all merges");
        }
    }
}

#[test]
fn no_deleted_key_returns_whatever_happens_during_sweeps() {
    for seed in seeds(8, 300) {
        let mut node = ScaledNode::new(seed, scaled(16));
        let mut load = Load::new(seed);
        let mut pins = Vec::new();
        let mut filtered = 0;
        while filtered < 30 {
            assert!(load.sessions < 3_000, "only {filtered} merges have had a filter");
            let Some(job) = node.engine.log.next_merge(load.random.random_bool(0.03)) else {
                load.write_and_retire(&mut node);
                continue;
            };
            filtered += u64::from(job.filter.is_some());
            while load.random.random_bool(0.45) {
                load.write_and_retire(&mut node);
            }
            match load.random.random_range(0..30) {
                0 => {
                    node.device.power_off_at(load.random.random_range(1..30));
                    let _ = node.run(&job).and_then(|merged| node.list(merged));
                    node = node.crash();
                    continue;
                }
                1..6 => {
                    run_with_bad_hint(&mut node, &job, &mut load.random);
                    continue;
                }
                6..9 => node.engine.log.void_filter_pass(),
                9 => pins.push(node.engine.log.snapshot()),
                10..13 => pins.clear(),
                _ => {}
            }
            let merged = node.run(&job).expect("merged");
            node.engine.merger.assert_no_key_returns(&node.engine.log, &merged);
            node.list(merged).expect("listed");
        }
        node = node.crash();
        node.settle();
        assert_few_tombstones(&node);
        node.crash();
    }
}

/// The bytes that are read and written for each entry. The manifest has a bounded size, so it does not count.
fn cost_per_entry(seed: u64, size: u64) -> [u64; 2] {
    let mut node = ScaledNode::new(seed, scaled(apexkv_kit::rounds(32, 16)));
    let mut load = Load::new(seed);
    node.device.record();
    for round in 0..apexkv_kit::rounds(15, 40) * size {
        load.write(&mut node, if round % 3 == 0 { 0 } else { 11 });
        node.settle();
    }
    let read = node.device.bytes_read();
    let mut writes = node.device.recorded();
    writes.retain(|operation| operation.kind == OperationKind::Write && operation.name != "manifest");
    let written = writes.iter().map(|operation| operation.bytes.len() as u64).sum();
    assert_few_tombstones(&node);
    [read, written].map(|bytes: u64| bytes / node.engine.last().index)
}

#[test]
#[expect(clippy::print_stdout, reason = "a failure must show its seed")]
fn a_store_of_sixteen_times_the_size_costs_at_most_twice_as_much_per_entry() {
    for seed in seeds(1, 10) {
        let costs = [1, 4, 16].map(|size| cost_per_entry(seed, size));
        println!("bytes read and written per entry: {costs:?}");
        let [read, written] = costs[0];
        assert!(costs.iter().all(|cost| cost[0] <= 2 * read && cost[1] <= 2 * written), "{costs:?}");
    }
}

#[test]
fn needed_tombstones_are_not_swept_again_until_their_values_go() {
    let mut node = ScaledNode::new(1, scaled(16));
    let long_key = |number: u32| format!("{number:0280}").into_bytes();
    for number in 0..400 {
        node.set(&long_key(number), 0);
        node.set(&number.to_le_bytes(), 900);
    }
    for number in 0..400 {
        node.delete(&long_key(number));
    }
    node.set(b"filler", 12_000);
    node.settle();
    let tombstones = |node: &ScaledNode| node.engine.log.files.values().map(|file| file.counts.tombstones).sum::<u64>();
    assert!(tombstones(&node) > 350);
    let before = node.merged_bytes;
    for number in 0..100_u64 {
        node.set(&number.to_le_bytes(), 500);
        node.settle();
    }
    assert!(node.merged_bytes - before < 100_000, "{before}, then {}", node.merged_bytes);
    for number in 0..400_u32 {
        node.set(&number.to_le_bytes(), 0);
    }
    node.set(b"filler", 12_000);
    node.settle();
    assert!(tombstones(&node) < 100, "{}", tombstones(&node));
    node.crash();
}
