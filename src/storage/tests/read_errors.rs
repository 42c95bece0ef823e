//! Tests of failed reads.
//!
//! An unreadable sector is corruption, which other nodes can repair. A lack of file descriptors or permissions is not,
//! and must not cause a quarantine.

use super::*;
use crate::storage::compaction::snapshot::SnapshotError;
use crate::storage::disk::mapping::NOTE;
use crate::storage::disk::simulated::{CrashPolicy, Errno};
use crate::storage::files::manifest::{BEFORE_QUARANTINE, Manifest};
use crate::storage::files::slots::SlotFile;
use crate::storage::files::{hint, manifest};
use crate::storage::tests::merges::{ModeledEngine, SMALL};
use crate::storage::tests::snapshots::{chunks, sender};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Bootstraps a member of a two-node cluster.
fn bootstrap(device: &SimulatedDisk) {
    let mut directory = Directory::open(device.boot(), ID).expect("empty");
    let uuid = directory.identity().uuid;
    let members = [(ID, uuid), ("localhost:8002", 9)].map(|(id, uuid)| InitialMember { id: id.into(), uuid });
    directory.found(&BootstrapRecord { cluster: 0xC1, members: members.to_vec() }).expect("bootstrapped");
}

/// Returns a member of a two-node cluster, with files of all kinds.
fn member(device: &SimulatedDisk) -> ModeledEngine {
    bootstrap(device);
    let mut random = ChaCha8Rng::seed_from_u64(7);
    let mut pair = ModeledEngine::open(device, Contents::new());
    pair.write_many(200, &mut random, 20);
    pair.settle(2 * SMALL).expect("merged");
    pair
}

fn open(device: &SimulatedDisk) -> Result<OpenedStorage> {
    open_directory(device.boot())?.open_log(&Options { segment_bytes: SMALL, reserve_bytes: 0 })?.or_quarantine()
}

fn start(device: &SimulatedDisk) -> OpenedStorage {
    open(device).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the names of all segments' hints, oldest first.
fn hints(device: &SimulatedDisk) -> Vec<String> {
    let names = device.boot().list().expect("listed");
    names
        .iter()
        .filter(|name| names.contains(&name.replace(".hint", ".log")) && name.ends_with(".hint"))
        .cloned()
        .collect()
}

#[test]
fn a_temporary_open_failure_is_not_corruption() {
    let device = SimulatedDisk::new(1);
    let pair = member(&device);
    for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::ACCESS] {
        device.refuse_to_open(Some((".hint", errno)));
        let job = pair.engine.log.next_scrub(0).expect("there are files").1;
        let error = pair.engine.scrubber.scrub(&job, &mut |_| {}).expect_err("its hint cannot be read");
        assert!(matches!(error, Error::Io { .. }), "{error}");
    }
    drop(pair.engine);
    device.crash(&CrashPolicy::LoseAll);
    for (name, errno) in [(".hint", Errno::MFILE), (".log", Errno::NFILE), (".data", Errno::MFILE)] {
        device.refuse_to_open(Some((name, errno)));
        let error = open(&device).err().unwrap_or_else(|| panic!("{name}: it started"));
        assert!(matches!(&error, Error::Io { .. }) && error.to_string().contains(name), "{error}");
        device.crash(&CrashPolicy::LoseAll);
    }
    device.refuse_to_open(None);
    assert_eq!(start(&device).floor, EntryId::default(), "nothing was quarantined");
    device.crash(&CrashPolicy::LoseAll);
    ModeledEngine::open(&device, pair.model).check("with descriptors again");
}

#[test]
fn merges_wait_for_descriptors() {
    let device = SimulatedDisk::new(1);
    let mut pair = member(&device);
    let mut random = ChaCha8Rng::seed_from_u64(8);
    pair.write_many(100, &mut random, 20);
    while pair.engine.hint().expect("hinted") {}
    while pair.engine.retire(0).expect("retired") {}
    let job = pair.engine.log.next_merge(false).expect("there is garbage");
    device.refuse_to_open(Some((".hint", Errno::MFILE)));
    let outcome = pair.engine.merger.merge(&job, &mut |_| {});
    assert!(matches!(&outcome, Err(PrepareError::Full(reason)) if reason.contains(".hint")), "{outcome:?}");
    device.refuse_to_open(None);
    drop(job);
    assert!(pair.engine.merge().expect("merged"));
    pair.check("merged");
}

#[test]
fn a_hint_of_a_newer_version_is_refused_and_not_quarantined() {
    let device = SimulatedDisk::new(1);
    let pair = member(&device);
    drop(pair.engine);
    device.crash(&CrashPolicy::LoseAll);
    let name = hints(&device).remove(0);
    let known = device.durable(&name).expect("it exists");
    let mut newer = known.clone();
    hint::set_version(&mut newer, 5);
    device.delete(&name).expect("it exists");
    device.put(&name, &newer);
    let error = open(&device).expect_err("it started");
    assert!(matches!(&error, Error::Directory(text) if text.contains(&name) && text.contains("version 5")), "{error}");
    device.crash(&CrashPolicy::LoseAll);
    device.delete(&name).expect("it exists");
    device.put(&name, &known);
    ModeledEngine::open(&device, pair.model).check("by the newer version");
}

#[test]
fn a_record_of_a_newer_version_is_refused_and_not_quarantined() {
    let device = SimulatedDisk::new(1);
    let mut engine = member(&device).engine;
    let id = EntryId { term: engine.hard_state.term, index: engine.last().index + 1 };
    let newer = sealed(id, Kind::Command, &[200, 1, 0, 0, 0]);
    engine.ensure_capacity(|log| log.room(newer.len())).expect("there is space");
    engine.log.append(newer);
    engine.flush().expect("written");
    drop(engine);
    device.crash(&CrashPolicy::LoseAll);
    for _ in 0..2 {
        let error = open(&device).expect_err("it started").to_string();
        assert!(error.contains("start a newer apexkv"), "{error}");
        device.crash(&CrashPolicy::LoseAll);
    }
}

#[test]
fn an_unreadable_sector_is_corruption_and_is_quarantined() {
    let device = SimulatedDisk::new(1);
    let mut pair = member(&device);
    let job = pair.engine.log.next_scrub(0).expect("there are files").1;
    let name = job.file().0.to_owned();
    device.make_unreadable(&name, 4096).expect("it exists");
    corrupt_offset(&pair.engine.scrubber.scrub(&job, &mut |_| {}).expect_err("a sector is lost"), &name);
    drop(job);
    // Recovery does not read the values of hinted files, but it does read the segments after them.
    for _ in 0..6 {
        pair.engine.set(b"key", &[1; 3_000]).expect("staged");
        pair.engine.flush().expect("flushed");
    }
    let segment = pair.engine.log.segments.iter().rfind(|holder| holder.sealed.is_some()).expect("one is sealed");
    let name = segment.segment.name().to_owned();
    let end = pair.engine.last();
    drop(pair.engine);
    device.crash(&CrashPolicy::LoseAll);
    device.make_unreadable(&name, 4096).expect("it exists");
    let opened = start(&device);
    assert_eq!((opened.floor, opened.log.last()), (end, EntryId::default()));
}

#[test]
fn recovery_reads_an_unreadable_sector_only_a_few_times() {
    let device = SimulatedDisk::new(1);
    bootstrap(&device);
    let mut engine = Engine::open_with(device.boot(), 1 << 20).expect("bootstrapped");
    engine.set_term(1).expect("stored");
    for number in 0..100_u8 {
        engine.set(&[number], b"value").expect("staged");
        engine.flush().expect("flushed");
    }
    engine.apply();
    let located = engine.store.lookup(&[99]).expect("applied");
    let name = located.segment.name().to_owned();
    let offset = u64::from(located.offset);
    drop((located, engine));
    device.crash(&CrashPolicy::LoseAll);
    device.make_unreadable(&name, offset).expect("it exists");
    drop(Engine::open_with(device.boot(), 1 << 20));
    // Each failed read can take a real disk a second.
    let failed = device.failed_reads();
    assert!((1..20).contains(&failed), "{failed} reads failed");
}

#[test]
fn a_single_node_loses_only_the_value_on_an_unreadable_page() {
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("bootstrapped");
    engine.set_term(1).expect("stored");
    for number in 0..40_u8 {
        engine.set(&[number], &[number; 2_000]).expect("staged");
        engine.flush().expect("flushed");
    }
    engine.apply();
    while engine.hint().expect("made") {}
    let located = engine.store.lookup(&[1]).expect("applied");
    let name = located.segment.name().to_owned();
    let sector = u64::from(located.offset) + 1_000;
    drop((located, engine));
    device.kill();
    device.make_unreadable(&name, sector).expect("it exists");
    device.put(NOTE, b"fatal: a page cannot be read");
    // The note is gone at the second start.
    for _ in 0..2 {
        let engine = Engine::open_with(device.boot(), SMALL).expect("one value is no reason to refuse");
        for key in 0..10_u8 {
            let located = engine.store.lookup(&[key]).expect("applied");
            let mut value = Vec::new();
            match engine.store.read(&[key], &located, &mut value) {
                Ok(()) => assert!(key != 1 && value == [key; 2_000]),
                Err(error) => assert!(key == 1 && corrupt_offset(&error, &name) < sector, "{key}: {error}"),
            }
        }
        drop(engine);
        device.kill();
    }
}

#[test]
fn a_node_without_further_file_numbers_can_still_start() {
    let device = SimulatedDisk::new(1);
    drop(Engine::open(device.boot()).expect("bootstrapped"));
    device.kill();
    let (mut file, payload) = SlotFile::open(&device.boot(), manifest::NAME).expect("there");
    let manifest = Manifest { last_id: manifest::ID_MAX - 1, ..Manifest::decode(&payload).expect("valid") };
    file.write(&manifest.encode()).expect("written");
    device.kill();
    for left in [1, 0, 0] {
        let mut engine = Engine::open(device.boot()).expect("it can be read");
        let made: Vec<_> = (0..2).map_while(|_| engine.preparer.prepare(0).ok()).collect();
        assert_eq!(made.len(), left);
        for segment in made {
            engine.writer.run(Job::List(segment)).expect("listed");
        }
        let outcome = engine.preparer.prepare(0);
        assert!(
            matches!(&outcome, Err(PrepareError::Full(reason)) if reason.contains("numbers are used up")),
            "{outcome:?}"
        );
        drop(engine);
        device.kill();
    }
}

#[test]
fn corruption_in_a_received_snapshot_is_not_blamed_on_the_local_log() {
    let sender = sender(&mut ChaCha8Rng::seed_from_u64(5));
    let sent = chunks(&sender, 1 << 20);
    let finish = |harm: &dyn Fn(&SimulatedDisk)| {
        let device = SimulatedDisk::new(2);
        let pair = ModeledEngine::open(&device, Contents::new());
        let before = device.boot().list().expect("listed");
        let mut writer = pair.engine.snapshots.begin(sender.snapshot.last, sender.snapshot.hash);
        for (from, bytes) in &sent {
            writer.take(*from, bytes).expect("taken");
        }
        harm(&device);
        let outcome = writer.finish(sender.snapshot.membership.clone()).map(|received| received.last);
        assert_eq!(device.boot().list().expect("listed"), before, "nothing of it stays");
        outcome
    };
    let full = finish(&|device| device.refuse_to_open(Some((".hint", Errno::MFILE))));
    assert!(matches!(full, Err(SnapshotError::Full(_))), "{full:?}");
    let spoil = |device: &SimulatedDisk| {
        let names = device.boot().list().expect("listed");
        for name in names.iter().filter(|name| name.ends_with(".data")) {
            device.rot(name, 4096 + 50, 1).expect("rotted");
            device.delete(&name.replace(".data", ".hint")).expect("it exists");
        }
        assert!(names.iter().any(|name| name.ends_with(".data")), "{names:?}");
    };
    let bad = finish(&spoil);
    assert!(matches!(bad, Err(SnapshotError::Bad(_))), "{bad:?}");
}

#[test]
fn a_stale_quarantine_list_that_a_power_cut_brings_back_is_removed() {
    let device = SimulatedDisk::new(1);
    drop(member(&device));
    device.crash(&CrashPolicy::LoseAll);
    device.put(BEFORE_QUARANTINE, b"of long ago");
    drop(start(&device));
    assert!(!device.boot().list().expect("listed").iter().any(|name| name == BEFORE_QUARANTINE));
    // Nor does the stale list take the place of a new one.
    device.crash(&CrashPolicy::LoseAll);
    device.put(BEFORE_QUARANTINE, b"of long ago");
    device.delete(&hints(&device)[0]).expect("it exists");
    assert!(start(&device).floor.term > 0);
    assert_ne!(device.durable(BEFORE_QUARANTINE).expect("kept"), b"of long ago");
}

#[test]
fn an_unreadable_sector_after_the_end_of_a_segment_is_not_corruption() {
    let device = SimulatedDisk::new(1);
    let mut pair = ModeledEngine::open(&device, Contents::new());
    for number in 0..3 {
        pair.write(&[Operation::Set { key: &[number], value: b"value" }]).expect("written");
    }
    let name = pair.engine.store.lookup(&[0]).expect("it is there").file_and_offset().0;
    let last = pair.engine.last().index;
    // Another leader's entry replaces the last one.
    pair.engine.set(b"superseded", b"").expect("staged");
    pair.engine.flush().expect("flushed");
    pair.engine.truncate(last + 1);
    pair.write(&[Operation::Set { key: &[0], value: b"next" }]).expect("written");
    device.make_unreadable(&name, SMALL - 512).expect("an existing file");
    drop(pair.engine);
    device.crash(&CrashPolicy::LoseAll);
    let mut pair = ModeledEngine::open(&device, pair.model);
    assert!(pair.engine.hint().expect("hinted"));
    let scrub = pair.engine.log.next_scrub(0).expect("there are files").1;
    pair.engine.scrubber.scrub(&scrub, &mut |_| {}).expect("it reads the entries only");
    assert!(pair.engine.retire(0).expect("retired"));
    let job = pair.engine.log.next_merge(true).expect("most of the segment is free");
    pair.engine.merger.merge(&job, &mut |_| {}).expect("merged");
    pair.check("after a merge");
}
