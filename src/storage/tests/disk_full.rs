//! Tests of full disks, exhausted quotas and exhausted file descriptors.
//!
//! Nothing is lost, no temporary file remains, and the node continues once there is space. Segments never use the
//! reserve.

use super::*;
use crate::storage::disk::simulated::{CrashPolicy, Effect, Errno, Fault};
use crate::storage::files::reserve::NAME;
use crate::storage::files::segment::spare_length;
use crate::storage::inspect::{InspectHooks, inspect};
use crate::storage::log::jobs::MergeJob;
use crate::storage::log::preparer::SPARE;

const SHORTAGES: [Errno; 4] = [Errno::NOSPC, Errno::DQUOT, Errno::MFILE, Errno::NFILE];
const RESERVE: u64 = 8 << 10;

fn names(device: &SimulatedDisk) -> Vec<String> {
    device.boot().list().expect("listed")
}

fn has_reserve(device: &SimulatedDisk) -> bool {
    names(device).iter().any(|name| name == NAME)
}

fn reserving(device: &SimulatedDisk) -> Result<Engine> {
    Engine::open_reserving(device.boot(), SEGMENT, RESERVE)
}

/// Makes the n-th operation from now fail, once.
fn fail(device: &SimulatedDisk, nth: u64, errno: Errno) {
    device.inject(Fault { kind: None, name: String::new(), nth, lasting: false, effect: Effect::Fail(errno) });
}

fn full<T: std::fmt::Debug>(outcome: std::result::Result<T, PrepareError>) -> String {
    match outcome {
        Err(PrepareError::Full(reason)) => reason,
        other => panic!("expected a shortage, found {other:?}"),
    }
}

/// Returns a node with a preallocated segment. Its first segment is sealed and applied, but has no hint yet.
fn with_a_hint_due(device: &SimulatedDisk, reserve: u64) -> Engine {
    let mut engine = Engine::open_reserving(device.boot(), SEGMENT, reserve).expect("opened");
    engine.set_term(1).expect("stored");
    while engine.log.next_hint(engine.applier.applied()).is_none() {
        engine.set(format!("key {}", engine.last().index).as_bytes(), &[1; 3000]).expect("staged");
        engine.flush().expect("flushed");
        engine.apply();
    }
    engine.preparer.keep_reserve().expect("there is space");
    engine
}

fn make_hint(engine: &Engine) -> std::result::Result<(), PrepareError> {
    let job = engine.log.next_hint(engine.applier.applied()).expect("one is due");
    let (first, last) = job.range();
    engine.hinter.make(&job.with_effects(engine.applier.effects(first, last), engine.applier.hash_after(last)))?;
    Ok(())
}

/// Checks that a restart recovers everything that was acknowledged, and leaves no temporary file.
fn assert_starts(device: &SimulatedDisk, contents: &Contents, last: u64, what: &str) {
    let mut engine = reserving(device).unwrap_or_else(|error| panic!("{what}: {error}"));
    engine.apply_to(last);
    assert!(engine.contents() == *contents, "{what}");
    let left: Vec<String> = names(device).into_iter().filter(|name| name.ends_with(".tmp")).collect();
    assert!(left.is_empty(), "{what}: {left:?}");
    engine.ensure_capacity(|log| log.room_after_truncation(100)).unwrap_or_else(|error| panic!("{what}: {error}"));
}

/// Runs `work` with the n-th disk operation failing, for every n and every kind of shortage, and then cuts the power
/// and restarts. `work` returns whether it noticed the failure.
fn at_every_call(
    min_operations: u64,
    prepare: impl Fn(&SimulatedDisk) -> Engine,
    work: impl Fn(&SimulatedDisk, &mut Engine, Errno, &str) -> bool,
) {
    for errno in SHORTAGES {
        let mut nth = 1;
        loop {
            let device = SimulatedDisk::new(nth);
            let mut engine = prepare(&device);
            let contents = engine.contents();
            let last = engine.last().index;
            fail(&device, nth, errno);
            let what = format!("operation {nth} fails with {errno}");
            let noticed = work(&device, &mut engine, errno, &what);
            device.clear_faults();
            drop(engine);
            let image = device.snapshot();
            for policy in [CrashPolicy::LoseAll, CrashPolicy::KeepAll, CrashPolicy::Random] {
                device.restore(image.clone());
                device.crash(&policy);
                assert_starts(&device, &contents, last, &format!("{what}, {policy:?}"));
            }
            if !noticed {
                break;
            }
            nth += 1;
        }
        assert!(nth > min_operations, "only {nth} operations were tried");
    }
}

#[test]
fn a_segment_that_cannot_be_made_leaves_nothing_and_is_made_later() {
    let prepare = |device: &SimulatedDisk| with_a_hint_due(device, 0);
    at_every_call(6, prepare, |device, engine, _, what| {
        let before = names(device);
        let segment = match engine.preparer.prepare(0) {
            Ok(_) => return false,
            outcome => full(outcome),
        };
        assert!(
            segment.contains("simulated/0000") && segment.contains(".log needs 16384 bytes, the file system has "),
            "{segment}"
        );
        assert_eq!(names(device), before, "{what}");
        engine.ensure_capacity(|log| log.room_after_truncation(100)).unwrap_or_else(|error| panic!("{what}: {error}"));
        engine.set(b"key 1", &[1; 3000]).expect("staged");
        true
    });
}

#[test]
fn a_hint_that_cannot_be_made_leaves_nothing_and_is_made_later() {
    let prepare = |device: &SimulatedDisk| with_a_hint_due(device, 0);
    at_every_call(5, prepare, |device, engine, _, what| {
        let before = names(device);
        match make_hint(engine) {
            Ok(()) => return false,
            outcome => assert!(full(outcome).contains(".hint"), "{what}"),
        }
        assert_eq!(names(device), before, "{what}");
        make_hint(engine).unwrap_or_else(|error| panic!("{what}: {error:?}"));
        true
    });
}

#[test]
fn a_hint_on_a_full_disk_uses_the_reserve() {
    let prepare = |device: &SimulatedDisk| with_a_hint_due(device, RESERVE);
    at_every_call(5, prepare, |device, engine, errno, what| {
        let lacks_space = [Errno::NOSPC, Errno::DQUOT].contains(&errno);
        assert!(has_reserve(device), "{what}");
        let noticed = match make_hint(engine) {
            Ok(()) => !has_reserve(device),
            outcome => !full(outcome).is_empty(),
        };
        // Releasing the reserve frees space, not file descriptors.
        assert_eq!(has_reserve(device), !(noticed && lacks_space), "{what}");
        assert!(
            !noticed || lacks_space == names(device).iter().any(|name| name.ends_with(".hint")),
            "{what}: {:?}",
            names(device)
        );
        engine.preparer.keep_reserve().expect("there is space");
        assert!(has_reserve(device), "{what}");
        noticed
    });
}

#[test]
fn a_reserve_that_cannot_be_made_leaves_nothing_and_is_made_later() {
    let prepare = |device: &SimulatedDisk| {
        let engine = with_a_hint_due(device, RESERVE);
        let loan = engine.preparer.reserve.lend().expect("removed");
        assert!(loan.is_some() && !has_reserve(device));
        engine
    };
    at_every_call(4, prepare, |device, engine, _, what| {
        let before = names(device);
        match engine.preparer.keep_reserve() {
            Ok(()) => return false,
            outcome => assert!(full(outcome).contains("simulated/reserve needs 8192 bytes"), "{what}"),
        }
        assert_eq!((names(device), engine.preparer.reserve_held()), (before, 0), "{what}");
        engine.preparer.keep_reserve().unwrap_or_else(|error| panic!("{what}: {error:?}"));
        assert_eq!(engine.preparer.reserve_held(), RESERVE);
        true
    });
}

#[test]
fn a_segment_never_takes_the_reserve_or_the_space_needed_to_recreate_it() {
    let device = SimulatedDisk::new(1);
    let mut engine = reserving(&device).expect("opened");
    engine.preparer.keep_reserve().expect("there is space");
    device.set_free_bytes(Some(SEGMENT - 1));
    let reason = full(engine.preparer.prepare(0));
    assert!(reason.ends_with("00000001.log needs 16384 bytes, the file system has 16383 left"), "{reason}");

    // The reserve is not recreated while its space is on loan.
    let loan = engine.preparer.reserve.lend().expect("removed");
    assert!(loan.is_some() && engine.preparer.reserve.lend().expect("nothing to do").is_none());
    engine.preparer.keep_reserve().expect("nothing to do");
    assert_eq!(engine.preparer.reserve_held(), 0);
    let reason = full(engine.preparer.prepare(0));
    assert!(
        reason.ends_with("00000001.log needs 16384 bytes and the reserve 8192, the file system has 24575 left"),
        "{reason}"
    );

    // Another process has taken the space meanwhile.
    drop(loan);
    device.set_free_bytes(Some(RESERVE - 1));
    assert!(full(engine.preparer.keep_reserve()).contains("has 8191 left"));
    device.set_free_bytes(Some(SEGMENT + RESERVE - 1));
    full(engine.preparer.prepare(0));
    engine.preparer.keep_reserve().expect("there is space for it");
    full(engine.preparer.prepare(0));
    device.set_free_bytes(Some(SEGMENT));
    engine.preparer.prepare(0).expect("there is space");
    assert_eq!(device.boot().free_bytes().expect("known"), 0);
}

#[test]
fn a_restart_keeps_or_resizes_the_reserve() {
    let device = SimulatedDisk::new(1);
    let open = |bytes| Engine::open_reserving(device.boot(), SEGMENT, bytes).expect("opened");
    for (bytes, held_at_start) in
        [(RESERVE, 0), (RESERVE, RESERVE), (2 * RESERVE, 0), (2 * RESERVE, 2 * RESERVE), (0, 0), (RESERVE, 0)]
    {
        let engine = open(bytes);
        assert_eq!(engine.preparer.reserve_held(), held_at_start, "asked for {bytes}");
        assert_eq!(has_reserve(&device), held_at_start > 0, "asked for {bytes}");
        engine.preparer.keep_reserve().expect("there is space");
        assert_eq!(engine.preparer.reserve_held(), bytes);
        drop(engine);
        device.kill();
    }
    let hooks = InspectHooks { marks: &|_| Ok(()), progress: &|done, all| assert!(done <= all, "{done} of {all}") };
    let report = inspect(device.boot(), &hooks).expect("no node runs on the directory").report;
    assert_eq!((&report.damage[..], &report.notes[..]), (&[][..], &[][..]));
}

#[test]
fn a_node_starts_votes_and_serves_on_a_full_disk() {
    for reserve in [0, RESERVE] {
        let device = SimulatedDisk::new(1);
        let mut engine = with_a_hint_due(&device, reserve);
        engine.ensure_capacity(|log| log.room_after_truncation(100)).expect("there is space");
        for start in 0..3 {
            let contents = engine.contents();
            let last = engine.last().index;
            drop(engine);
            // A restart must work with no free byte, not even the few that were free before.
            device.crash(if start == 1 { &CrashPolicy::KeepAll } else { &CrashPolicy::LoseAll });
            device.set_free_bytes(Some(0));
            engine = Engine::open_reserving(device.boot(), SEGMENT, RESERVE).expect("a start needs no space");
            engine.apply_to(last);
            assert!(engine.contents() == contents, "start {start}");
            engine.set_term(10 + start).expect("a vote needs no space");
            // Appending continues until the preallocated segment is full.
            while engine.log.room(3000) == LogSpace::Yes {
                engine.set(b"more", &[start as u8; 3000]).expect("staged");
                engine.flush().expect("flushed");
                engine.apply();
            }
            assert!(full(engine.preparer.prepare(0)).contains("needs 16384 bytes"));
        }
        device.set_free_bytes(None);
        engine.ensure_capacity(|log| log.room(3000)).expect("there is space again");
        engine.set(b"after", b"value").expect("staged");
        engine.flush().expect("flushed");
    }
}

#[test]
fn a_merge_on_a_full_disk_shrinks_until_it_fits_the_reserve() {
    const BYTES: u64 = 256 << 10;
    for free in [0, BYTES / 4, BYTES / 2, BYTES - 1] {
        let device = SimulatedDisk::new(1);
        let mut engine = Engine::open_reserving(device.boot(), BYTES, BYTES).expect("opened");
        engine.set_term(1).expect("stored");
        engine.preparer.keep_reserve().expect("there is space");
        for number in 0..640 {
            let key = if number % 2 == 0 { b"garbage".to_vec() } else { format!("live {number}").into_bytes() };
            engine.set(&key, &[1; 4000]).expect("staged");
            engine.flush().expect("flushed");
            engine.apply();
        }
        while engine.hint().expect("hinted") {}
        while engine.retire(0).expect("retired") {}
        device.set_free_bytes(Some(free));
        let before = engine.log.file_bytes().0;
        let mut attempts = 0;
        while engine.log.file_bytes().0 > before * 3 / 4 {
            attempts += 1;
            assert!(attempts < 30, "free {free}: no merge frees space");
            let job = engine.log.next_merge(false).expect("half is garbage");
            match engine.merger.merge(&job, &mut |_| {}) {
                Ok(merged) => {
                    let completion = engine.writer.run(Job::Merge(merged)).expect("named");
                    engine.log.completed(&completion);
                    drop((job, completion));
                    engine.discard().expect("removed");
                    // The server recreates the reserve whenever it asks for a segment.
                    let _ = engine.preparer.keep_reserve();
                }
                Err(PrepareError::Full(_)) => engine.log.merge_had_no_room(),
                Err(PrepareError::Fatal(error)) => panic!("free {free}: {error}"),
            }
        }
    }
}

#[test]
fn a_disk_without_any_space_merges_the_files_whose_deletions_have_hints() {
    const BYTES: u64 = 256 << 10;
    for (hinted, unhinted) in [(0..300, 300..600), (300..600, 0..300)] {
        let device = SimulatedDisk::new(1);
        let mut engine = Engine::open_reserving(device.boot(), BYTES, 0).expect("opened");
        engine.set_term(1).expect("stored");
        for number in 0..600 {
            engine.set(&key(number), &[1; 4000]).expect("staged");
        }
        for number in hinted {
            engine.propose(&Operation::Delete { key: &key(number) }).expect("staged");
        }
        for number in 600..700 {
            engine.set(&key(number), &[1; 4000]).expect("staged");
        }
        engine.flush().expect("flushed");
        engine.apply();
        while engine.hint().expect("hinted") {}
        while engine.retire(0).expect("retired") {}
        for number in unhinted {
            engine.propose(&Operation::Delete { key: &key(number) }).expect("staged");
        }
        engine.flush().expect("flushed");
        engine.apply();
        device.set_free_bytes(Some(0));
        for attempt in 0.. {
            assert!(attempt < 40, "no merge fits");
            let job = engine.log.next_merge(true).expect("most files are garbage");
            match engine.merger.merge(&job, &mut |_| {}) {
                Ok(declined) if declined.is_pass() => engine.log.merged(&declined),
                Ok(_) => break,
                Err(_) => engine.log.merge_had_no_room(),
            }
        }
    }
}

#[test]
fn scattered_deletions_free_space_and_then_their_tombstones_go() {
    const BYTES: u64 = 256 << 10;
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), BYTES).expect("opened");
    engine.set_term(1).expect("stored");
    for number in 0..1000 {
        engine.set(&key(number), &[1; 2000]).expect("staged");
    }
    engine.flush().expect("flushed");
    engine.apply();
    while engine.hint().expect("hinted") {}
    // The log continues in spare segments, as on a full disk.
    for _ in 0..4 {
        let segment = engine.preparer.prepare(SPARE).expect("there is space");
        let Completion::Listed(segment) = engine.writer.run(Job::List(segment)).expect("listed") else {
            panic!("it was not listed")
        };
        engine.log.add_prepared(segment);
    }
    engine.log.prepared.clear();
    for removed in [0..1000, 1000..1100] {
        assert!(engine.log.end_early());
        for number in removed.step_by(100) {
            let id = EntryId { term: 1, index: engine.last().index + 1 };
            let records = sealed_operation(id, &Operation::Delete { key: &key(number) });
            engine.applier.stage(&records);
            let locations = engine.log.append(records);
            engine.applier.place(&locations);
        }
        engine.flush().expect("flushed");
        engine.apply();
        while engine.hint().expect("hinted") {}
    }
    while engine.retire(0).expect("retired") {}
    let spares =
        |job: &MergeJob| job.inputs.iter().filter(|input| input.segment.length() == spare_length(BYTES)).count();
    let usual = engine.log.next_merge(false).expect("tombstones take little of their segments");
    assert_eq!(spares(&usual), usual.inputs.len(), "one value of a hundred was removed");
    drop(usual);

    let (before, _) = engine.log.file_bytes();
    while let Some(job) = engine.log.next_merge(true) {
        let counted = engine.log.counted_bytes();
        let merged = engine.merger.merge(&job, &mut |_| {}).expect("there is space");
        let completion = engine.writer.run(Job::Merge(merged)).expect("named");
        engine.log.completed(&completion);
        drop((job, completion));
        engine.discard().expect("removed");
        assert!(engine.log.counted_bytes() <= counted, "a merge of a full disk takes space");
    }
    assert!(
        engine.log.files.values().all(|file| file.counts.deletion_bytes <= file.end / 256),
        "{:?}",
        engine.log.files
    );
    let (after, _) = engine.log.file_bytes();
    assert!(after + 10 * 2000 < before, "{before} bytes became {after}");
}

#[test]
fn on_a_full_disk_obsolete_tombstones_do_not_wait_for_every_little_gain() {
    const BYTES: u64 = 64 << 10;
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), BYTES).expect("opened");
    engine.set_term(1).expect("stored");
    let short = 2_000..26_000;
    for number in 0..short.end {
        let value: &[u8] = if short.contains(&number) { b"" } else { &[1; 2000] };
        engine.set(&key(number), value).expect("staged");
    }
    // Each file of long values loses one.
    for number in short.clone().chain((0..short.start).step_by(30)) {
        engine.propose(&Operation::Delete { key: &key(number) }).expect("staged");
    }
    engine.flush().expect("flushed");
    engine.apply();
    while engine.hint().expect("hinted") {}
    while engine.retire(0).expect("retired") {}
    let tombstones = |log: &Log| log.files.values().map(|file| file.counts.deletion_bytes).sum::<u64>();
    let before = tombstones(&engine.log);
    let contents = engine.contents();
    for _ in 0..40 {
        let job = engine.log.next_merge(true).expect("files with one deleted value are left");
        let merged = engine.merger.merge(&job, &mut |_| {}).expect("there is space");
        let completion = engine.writer.run(Job::Merge(merged)).expect("named");
        engine.log.completed(&completion);
    }
    let after = tombstones(&engine.log);
    assert!(after < before * 2 / 3, "{before} bytes of tombstones became {after}");
    assert!(engine.contents() == contents);
}

fn key(number: u32) -> Vec<u8> {
    format!("key {number:04}").into_bytes()
}

#[test]
fn the_first_segment_of_a_directory_is_short() {
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), 20 << 20).expect("opened");
    let lengths: Vec<u64> =
        (0..3).map(|_| engine.preparer.prepare(0).expect("there is space").length() >> 20).collect();
    assert_eq!(lengths, [16, 20, 20]);
}

/// A full disk has space to copy about one segment.
#[test]
fn merged_files_are_no_longer_than_segments() {
    const BYTES: u64 = 64 << 10;
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), BYTES).expect("opened");
    engine.set_term(1).expect("stored");
    for number in 0..200 {
        engine.set(&key(number % 2 * number), &[1; 2000]).expect("staged");
    }
    engine.flush().expect("flushed");
    engine.apply();
    while engine.hint().expect("hinted") {}
    while engine.retire(0).expect("retired") {}
    assert!(engine.merge().expect("half is garbage"));
    let merged = engine.log.files.values().filter(|file| file.segment.header().data);
    let lengths: Vec<u64> = merged.map(|file| file.segment.length()).collect();
    assert!(lengths.len() > 1 && lengths.iter().all(|length| *length <= BYTES), "{lengths:?}");
}

#[test]
fn after_a_restart_with_longer_segments_no_old_segment_counts_as_spare() {
    const BYTES: u64 = 64 << 10;
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), BYTES).expect("opened");
    engine.set_term(1).expect("stored");
    for number in 0..300 {
        engine.set(&key(number), &[1; 2000]).expect("staged");
    }
    engine.flush().expect("flushed");
    let spare = engine.preparer.prepare(SPARE).expect("there is space");
    engine.writer.run(Job::List(spare)).expect("listed");
    drop(engine);
    let engine = Engine::open_with(device.boot(), 16 * BYTES).expect("opened");
    assert_eq!((engine.log.spares(), engine.log.prepared()), (0, 1), "it is too short for a spare one now");
    assert!(!engine.log.has_many_spares(), "{} usual segments count as spare ones", engine.log.segments.len());
}
