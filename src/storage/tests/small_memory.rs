//! Tests of the bounds that a node's memory puts on its files.

use super::*;
use crate::storage::disk::simulated::{self, CrashPolicy, Fault};
use crate::storage::files::data_file::{DataFiles, ValueFile};
use crate::storage::files::hint::{self, hint_name};
use crate::storage::files::hint_merge::HintMerge;
use crate::storage::files::sizing::Sizing;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const USUAL_SEGMENT: u64 = 256 << 10;
const HINT_BYTES: u64 = 16 << 10;
const SMALL_NODE: Sizing = Sizing::of(64 * HINT_BYTES);

fn open(device: &SimulatedDisk, sizing: Sizing) -> Engine {
    let mut directory = open_directory(device.boot()).expect("opened");
    directory.sizing = sizing;
    let opened = directory.open_log(&Options { segment_bytes: USUAL_SEGMENT, reserve_bytes: 0 }).expect("opened");
    let mut engine = Engine::of(opened.or_quarantine().expect("intact"));
    engine.apply();
    engine.set_term(engine.hard_state.term + 1).expect("stored");
    engine
}

fn key(number: u64) -> Vec<u8> {
    format!("key:{number:012}").into_bytes()
}

fn set_all(engine: &mut Engine, numbers: impl Iterator<Item = u64>, value: &[u8]) {
    for number in numbers {
        engine.set(&key(number), value).expect("staged");
    }
    engine.flush().expect("written");
    engine.apply();
}

/// Writes all hints, and merges until nothing is left to merge.
fn compact(engine: &mut Engine) {
    while engine.hint().expect("hinted") {}
    engine.retire(0).expect("retired");
    for _ in 0..100 {
        if !engine.merge().expect("merged") {
            return;
        }
    }
    panic!("merges do not end");
}

#[test]
fn files_of_a_large_node_are_merged_one_at_a_time_into_files_with_small_hints() {
    let device = SimulatedDisk::new(1);
    set_all(&mut open(&device, Sizing::UNLIMITED), 0..20_000, b"");
    let mut engine = open(&device, SMALL_NODE);
    set_all(&mut engine, (0..20_000).step_by(2), b"new");
    let contents = engine.contents();
    while engine.hint().expect("hinted") {}
    engine.retire(0).expect("retired");
    let job = engine.log.next_merge(false).expect("half of the values are garbage");
    let merged = engine.merger.merge(&job, &mut |_| {}).expect("merged");
    assert!(job.inputs.len() > 1 && merged.inputs.len() == 1, "{:?}", merged.inputs);
    assert!(merged.outputs.len() > 1);
    for output in &merged.outputs {
        assert!(output.hint(&*engine.hinter.disk).expect("intact").bytes() as u64 <= HINT_BYTES + 200);
    }
    let completion = engine.writer.run(Job::Merge(merged)).expect("listed");
    engine.log.completed(&completion);
    compact(&mut engine);
    drop(engine);
    assert_eq!(open(&device, SMALL_NODE).contents(), contents);
}

#[test]
fn short_segments_are_joined_only_once_they_are_many() {
    let mut engine = open(&SimulatedDisk::new(1), Sizing { file_weight: 8, ..SMALL_NODE });
    set_all(&mut engine, 0..100, &[1; 11_000]);
    compact(&mut engine);
    assert_eq!(engine.log.files.len(), 99);
    assert!(engine.log.files.values().all(|file| file.segment.length() == HINT_BYTES));
    set_all(&mut engine, 100..400, &[1; 11_000]);
    compact(&mut engine);
    assert!(engine.log.files.len() <= 256, "{} files", engine.log.files.len());
    assert_eq!(engine.contents().len(), 400);
}

#[test]
fn a_chosen_segment_size_holds_in_any_memory() {
    let mut engine = open(&SimulatedDisk::new(1), Sizing { has_fixed_segments: true, ..SMALL_NODE });
    assert_eq!(engine.preparer.prepare(0).expect("prepared").length(), USUAL_SEGMENT);
}

/// Writes overlapping files of puts and tombstones. Also returns the newest version of each key.
fn random_files(engine: &Engine, seed: u64) -> (Vec<ValueFile>, BTreeMap<Vec<u8>, u64>) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut files = DataFiles::new(&engine.merger.owner, USUAL_SEGMENT);
    let mut newest = BTreeMap::new();
    for file in 1..=20 {
        // Keys differ before and after their 16th byte, or only in their length.
        for (length, last) in (0..20).flat_map(|length| [(length, 0), (length, 1), (length, 255)]) {
            if random.random_bool(0.5) {
                continue;
            }
            let key = &[vec![0; length], vec![last]].concat();
            let index = 100 * random.random_range(0..1_000) + file;
            let operation =
                if random.random() { Operation::Set { key, value: b"" } } else { Operation::Delete { key } };
            files.append(EntryId { term: 1, index }, operation.into()).expect("written");
            let version = newest.entry(key.clone()).or_insert(0u64);
            *version = index.max(*version);
        }
        files.finish_file().expect("written");
    }
    (files.keep(), newest)
}

fn merge_of<'a>(disk: &'a dyn Disk, files: &[ValueFile]) -> HintMerge<'a> {
    let mut merge = HintMerge::new(disk, files.len(), SMALL_NODE);
    for file in files {
        merge.add(file.segment.id(), &file.hint(disk).expect("readable")).expect("added");
    }
    merge
}

#[test]
fn a_start_meets_only_the_newest_state_of_each_key_even_if_a_hint_is_lost() {
    let seed = rand::random();
    let engine = open(&SimulatedDisk::new(1), SMALL_NODE);
    let (files, newest) = random_files(&engine, seed);
    let disk = &*engine.hinter.disk;
    disk.remove(&hint_name(files[3].segment.id())).expect("removed");
    let mut visited = Vec::new();
    merge_of(disk, &files).run(|_, found| visited.push((found.key.to_vec(), found.version))).expect("intact");
    assert_eq!(visited, Vec::from_iter(newest), "seed {seed}");
}

#[test]
fn a_hint_that_changes_during_a_start_fails_the_start() {
    let engine = open(&SimulatedDisk::new(1), SMALL_NODE);
    let (files, _) = random_files(&engine, 1);
    let disk = &*engine.hinter.disk;
    let merge = merge_of(disk, &files);
    let hint = disk.open(&hint_name(files[3].segment.id())).expect("opened");
    hint.write_at(&[b"x"], hint.length().expect("a length") - 1).expect("written");
    let error = merge.run(|_, found| assert!(!found.key.ends_with(b"x"))).expect_err("noticed");
    assert!(matches!(error, Error::Io { .. }), "{error}");
}

#[test]
fn rebuilt_hints_that_exceed_their_memory_are_stored() {
    let engine = open(&SimulatedDisk::new(1), SMALL_NODE);
    let (files, newest) = random_files(&engine, 1);
    let disk = &*engine.hinter.disk;
    let mut merge = HintMerge::new(disk, files.len(), Sizing::of(4 * HINT_BYTES));
    for file in &files {
        disk.remove(&hint_name(file.segment.id())).expect("removed");
        merge.add(file.segment.id(), &file.hint(disk).expect("rebuilt")).expect("added");
    }
    let is_stored = |file: &ValueFile| hint::read(disk, file.segment.header()).expect("read").is_ok();
    assert!(!is_stored(&files[0]) && files[5..].iter().all(is_stored));
    let mut versions = Vec::new();
    merge.run(|_, found| versions.push(found.version)).expect("intact");
    assert_eq!(versions, Vec::from_iter(newest.into_values()));
}

#[test]
fn a_power_cut_while_a_start_stores_rebuilt_hints_loses_nothing() {
    const JUNK: &[u8] = b"junk";
    let device = SimulatedDisk::new(1);
    let mut engine = open(&device, SMALL_NODE);
    // Half of the values are garbage, so merges move the others to data files.
    set_all(&mut engine, (0..2_400).flat_map(|number| [number; 2]), b"value");
    compact(&mut engine);
    let contents = engine.contents();
    let mut headers: Vec<_> = engine.log.files.values().map(|file| *file.segment.header()).collect();
    headers.retain(|header| header.data);
    drop(engine);
    device.crash(&CrashPolicy::KeepAll);
    for header in &headers {
        device.delete(&hint_name(header.id)).expect("deleted");
    }
    for header in headers.iter().step_by(2) {
        device.put(&hint_name(header.id), JUNK);
    }
    let image = device.snapshot();

    for policy in [CrashPolicy::LoseAll, CrashPolicy::KeepAll, CrashPolicy::Random] {
        let mut nth = 0;
        let mut is_cut_short = true;
        while is_cut_short {
            nth += 1;
            device.restore(image.clone());
            let effect = simulated::Effect::PowerOff;
            device.inject(Fault { kind: None, name: ".hint.tmp".to_owned(), nth, lasting: false, effect });
            let mut directory = open_directory(device.boot()).expect("opened");
            directory.sizing = SMALL_NODE;
            drop(directory.open_log(&Options { segment_bytes: USUAL_SEGMENT, reserve_bytes: 0 }));
            is_cut_short = device.is_off();
            device.clear_faults();
            device.crash(&policy);

            for header in &headers {
                let is_replaced = device.durable(&hint_name(header.id)).is_ok_and(|bytes| bytes != JUNK);
                let is_intact = hint::read(&*device.boot(), header).expect("read").is_ok();
                assert_eq!(is_replaced, is_intact, "hint {} after cut {nth}, {policy:?}", header.id);
            }
            assert!(open(&device, SMALL_NODE).contents() == contents, "cut {nth}, {policy:?}");
            let names = device.list().expect("listed");
            assert!(!names.iter().any(|name| name.ends_with(".tmp")), "{names:?}");
        }
        assert!(nth > 6, "the start has stored fewer than two hints, in {nth} steps");
    }
}
