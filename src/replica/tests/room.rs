//! Tests of the count of disk space, on a sole voter with a small simulated disk.

use super::collections::{record, upgraded};
use super::*;
use crate::replica::eviction::EvictionRules;
use crate::storage::files::expiry_field::{REAL, mark_evictable};
use crate::storage::files::record::Op;
use crate::storage::log::jobs::Completion;
use std::assert_matches;

const DISK_BYTES: u64 = 24 << 20;
const JOBS_PER_ENTRY: u64 = 1_000;

fn on_a_small_disk() -> Alone {
    let alone = upgraded(Limits::default());
    alone.disk.set_size(Some(DISK_BYTES));
    alone
}

/// Neighbouring jobs lie in different files.
fn job(number: u64) -> [u8; 8] {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes()
}

fn push(entry: u64) -> Vec<u8> {
    let keys: Vec<_> = (entry * JOBS_PER_ENTRY..(entry + 1) * JOBS_PER_ENTRY).map(job).collect();
    record(&keys.iter().map(|key| Operation::Set { key, value: &[7; 40] }.into()).collect::<Vec<Op<'_>>>())
}

fn remove(keys: &[[u8; 8]]) -> Vec<u8> {
    record(&keys.iter().map(|key| Operation::Remove { key }.into()).collect::<Vec<Op<'_>>>())
}

impl Alone {
    pub(super) fn measure_disk(&mut self) {
        let (free, size) = self.disk.free_bytes_and_size();
        let mut surroundings = self.replica.surroundings.clone();
        surroundings.measure_own_disk(DiskSpace { free, size }, self.replica.log.reserve.while_steady(|held| held));
        self.replica.set_surroundings(surroundings);
    }

    /// Measures the disk before each turn.
    fn takes(&mut self, record: Vec<u8>) -> bool {
        self.measure_disk();
        let timed = self.replica.node().term();
        self.replica.handle(Event::Client(ClientBatch { timed, ..batch(vec![Request::Write { slot: 0 }], record) }));
        loop {
            if let Some(reply) = self.turn().replies.pop() {
                return matches!(reply.outcome, Outcome::Written { .. });
            }
            self.replica.tick(1);
            self.measure_disk();
        }
    }

    /// Returns the jobs that were accepted, in an order that has nothing to do with their files.
    fn fill_with_jobs(&mut self) -> Vec<[u8; 8]> {
        let entries = (0..).take_while(|entry| self.takes(push(*entry))).count() as u64;
        let mut jobs: Vec<_> = (0..entries * JOBS_PER_ENTRY).map(job).collect();
        jobs.sort_unstable();
        jobs
    }

    fn bytes_of_files(&self, endings: &[&str]) -> u64 {
        let mut names = self.disk.list().expect("the disk works");
        names.retain(|name| endings.iter().any(|ending| name.ends_with(ending)));
        names.iter().map(|name| self.disk.durable(name).expect("the file is listed").len() as u64).sum()
    }
}

#[test]
fn short_jobs_that_fill_the_disk_can_be_deleted_in_any_order() {
    let mut alone = on_a_small_disk();
    let jobs = alone.fill_with_jobs();
    assert!(!alone.takes(remove(&jobs)), "one entry with all deletes would leave no space for its hint");
    for (step, keys) in jobs.chunks(2_000).enumerate() {
        assert!(alone.takes(remove(keys)), "step {step}: {:?}", alone.replica.space_report());
        assert!(!alone.replica.preparing.is_disk_full(), "step {step}: a segment has lacked space");
    }
    alone.pass(100);
    assert!(alone.takes(push(0)));
}

/// Otherwise the disk would count as full, and spare segments would take the space of the next merge.
#[test]
fn a_disk_without_room_keeps_its_short_segments_while_merged_files_await_their_removal() {
    let mut alone = on_a_small_disk();
    let jobs = alone.fill_with_jobs();
    let mut least_room = 0;
    for keys in jobs.chunks(2_000).take(20) {
        assert!(alone.takes(remove(keys)));
        // Another program takes all room, but leaves the floor.
        let room = alone.replica.space_report().expect("the disk is measured").room;
        alone.disk.set_size(Some(DISK_BYTES - room.max(0) as u64));
        for _ in 0..10 {
            alone.measure_disk();
            alone.pass(1);
            alone.replica.count_room_if_near();
            let report = alone.replica.space_report().expect("the disk is measured");
            least_room = least_room.min(report.room);
            let has_short_segments = alone.replica.log.demand.orders.lock().short_segments.is_some();
            assert!(has_short_segments || report.slack < 0, "{report:?}");
        }
        alone.disk.set_size(Some(DISK_BYTES));
    }
    assert!(least_room < -(alone.replica.log.usual_bytes() as i64) / 2, "no merge has taken the floor: {least_room}");
}

/// Otherwise a follower could not store an entry that its leader has admitted, and all deletes would wait behind it.
#[test]
fn each_large_value_that_the_count_admits_gets_its_segment() {
    let mut alone = on_a_small_disk();
    let set = |bytes| record(&[Operation::Set { key: b"k", value: &vec![7; bytes] }.into()]);
    // Garbage gives slack, but no free space.
    for _ in 0..20 {
        assert!(alone.takes(set(400_000)));
    }
    alone.measure_disk();
    let free = alone.replica.surroundings.own_disk.free as usize;
    let stored = (0..DISK_BYTES as usize).rev().step_by(200_000).find(|bytes| {
        let is_stored = alone.takes(set(*bytes));
        assert_eq!(alone.replica.preparing.reason(alone.replica.now), None, "{bytes} bytes");
        is_stored
    });
    assert!(stored > Some(free), "{stored:?} bytes are stored, and {free} were free");
}

#[test]
fn a_cache_of_short_values_evicts_as_much_as_its_large_batches_add() {
    let mut alone = on_a_small_disk();
    let eviction_rules = Some(Arc::new(EvictionRules { settings: Vec::new(), prefixes: Vec::new() }));
    alone.replica.set_surroundings(Surroundings { eviction_rules, ..Surroundings::default() });
    // Other data shortens the test.
    for number in 0..11 {
        assert!(alone.takes(record(&[Operation::Set { key: &[number], value: &[7; 900_000] }.into()])));
    }
    for entry in 0..14 {
        let keys: Vec<_> = (entry * 6_000..(entry + 1) * 6_000).map(job).collect();
        let life = mark_evictable(REAL + 3_600_000 + entry);
        let sets = keys.iter().map(|key| Operation::SetWithLife { key, value: &[7; 40], life }.into());
        assert!(alone.takes(record(&sets.collect::<Vec<Op<'_>>>())), "entry {entry} is refused");
    }
    assert!(alone.replica.evictor.evicted > 0);
}

#[test]
fn the_count_equals_the_files_and_foresees_their_hints() {
    let mut alone = on_a_small_disk();
    let footprint = |alone: &Alone| alone.replica.log.footprint(&alone.replica.applier);
    for entry in 0..40 {
        assert!(alone.takes(push(entry)));
        assert!(alone.takes(remove(&[job(entry), job(u64::MAX - entry)])));
    }
    alone.pass(100);
    let before = footprint(&alone);
    assert_eq!(before.files, alone.bytes_of_files(&[".log", ".data", ".hint"]));
    let hints_before = alone.bytes_of_files(&[".hint"]);
    assert!(alone.replica.log.end_early());
    alone.pass(100);
    let written = alone.bytes_of_files(&[".hint"]) - hints_before;
    // The hint also names the term of its entries.
    assert_eq!(written, before.unwritten_hints + 16);
    assert_eq!((footprint(&alone).weight, footprint(&alone).unwritten_hints), (before.weight, 0));
}

#[test]
fn a_hint_that_lacked_space_is_written_as_soon_as_space_is_freed() {
    let remove_files: fn(&mut Alone) = |alone| alone.replica.handle(Event::Disk(Completion::Forgotten));
    let enlarge_disk: fn(&mut Alone) = |alone| {
        alone.disk.set_size(Some(2 * DISK_BYTES));
        alone.measure_disk();
    };
    for free_space in [remove_files, enlarge_disk] {
        let mut alone = on_a_small_disk();
        assert!(alone.takes(push(0)));
        alone.pass(100);
        alone.replica.handle(Event::NotHinted { retry: true });
        assert!(alone.replica.log.end_early());
        alone.pass(100);
        assert_eq!(alone.replica.log.hinted(), 0);
        free_space(&mut alone);
        alone.turn();
        assert!(alone.replica.log.hinted() > 0);
    }
}

#[test]
fn a_tight_disk_counts_as_cleaning_while_a_failed_hint_pauses_but_not_for_ever() {
    let mut alone = on_a_small_disk();
    let jobs = alone.fill_with_jobs();
    assert!(alone.takes(remove(&jobs[..1])));
    let is_cleaning_after_failures = |alone: &mut Alone, rounds: u64| {
        for _ in 0..rounds {
            alone.replica.handle(Event::NotHinted { retry: true });
            alone.replica.log.end_early();
            alone.pass(100);
        }
        alone.replica.count_room_if_near();
        assert!(alone.replica.log.is_hint_due(alone.replica.node().commit()));
        alone.replica.space_report().expect("the disk is measured").is_cleaning
    };
    assert!(is_cleaning_after_failures(&mut alone, 50));
    assert!(!is_cleaning_after_failures(&mut alone, 200));

    // After a hint has been written, the next failure gets the whole wait again.
    assert!(alone.replica.maintenance.hint_fails_since.is_some());
    alone.pass(30_000);
    assert_eq!(alone.replica.maintenance.hint_fails_since, None);
}

#[test]
fn a_store_that_an_earlier_release_has_filled_goes_on_until_it_has_shrunk_once() {
    let counted = on_a_small_disk().fill_with_jobs().len() as u64 / JOBS_PER_ENTRY;
    let mut alone = on_a_small_disk();
    for entry in 0..counted + 5 {
        assert_matches!(
            alone.outcome_of(batch(vec![Request::Write { slot: 0 }], push(entry))),
            Outcome::Written { .. }
        );
    }
    assert!(alone.takes(push(counted + 5)));
    assert!(!alone.replica.log.reserve.is_counted());
    let jobs: Vec<_> = (0..counted * JOBS_PER_ENTRY).map(job).collect();
    assert!(jobs.chunks(1_000).all(|keys| alone.takes(remove(keys))));
    for _ in 0..20 {
        alone.pass(100);
        alone.measure_disk();
    }
    assert!(alone.replica.log.reserve.is_counted(), "{:?}", alone.replica.account.own);
    alone.workers.preparer.keep_reserve().expect("there is space");
    assert!(alone.disk.list().expect("the disk works").contains(&"space-counted.tmp".to_owned()));
}
