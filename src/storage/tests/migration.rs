//! Tests of migrating data directories that were written by the real binaries of commit 5e1ee27.

use super::crashes::policies;
use super::*;
use crate::raft::NodeId;
use crate::storage::disk::simulated::{CrashPolicy, Errno, OperationKind};
use crate::storage::files::state_hash::StateHash;
use crate::storage::files::{fill, hint, slots};
use crate::storage::inspect::{InspectHooks, Inspected, inspect};
use crate::storage::repair::OpenOutcome;

/// The fixtures that can be migrated, and how many nodes each has.
const CLUSTERS: [(&str, usize); 4] = [("whole", 3), ("compacted", 3), ("small", 1), ("restored", 1)];

fn device(name: &str, number: usize) -> Arc<SimulatedDisk> {
    let device = SimulatedDisk::new(1);
    for (name, content) in fixtures::directory(&format!("5e1ee27/{name}.{number}")).iter() {
        device.put(name, content);
    }
    device
}

/// Opens the log, which must need no repair.
fn open(device: &SimulatedDisk, number: usize) -> Result<Engine> {
    let directory = Directory::open(device.boot(), &fixtures::legacy_id(number))?;
    let OpenOutcome::Opened(opened) =
        directory.open_log(&Options { segment_bytes: 1 << 20, reserve_bytes: 1 << 20 })?
    else {
        panic!("node {number} considers its log corrupt")
    };
    assert_eq!(opened.admission.number, NodeId(number as u32));
    Ok(Engine::of(*opened))
}

/// Returns the last entry, the hard state, the contents and the state hash after applying all entries.
fn state(mut engine: Engine) -> (EntryId, HardState, Contents, StateHash) {
    engine.apply();
    (engine.last(), engine.hard_state, engine.contents(), engine.applier.hash())
}

fn inspect_device(device: &SimulatedDisk) -> Inspected {
    inspect(device.boot(), &InspectHooks { marks: &crate::peers::members::watermarks::check, progress: &|_, _| {} })
        .expect("inspected")
}

/// Returns the node with the longest log in a cluster.
fn leader(name: &str, count: usize) -> usize {
    (1..=count)
        .max_by_key(|number| inspect_device(&device(name, *number)).report.log.expect("a log").last)
        .expect("a node")
}

/// Asserts that only the format versions of 0.1.0 are left after a power cut, so that 0.1.0 can open the directory too.
fn assert_migrated(device: &SimulatedDisk, what: &str) {
    device.crash(&CrashPolicy::LoseAll);
    let version = |name: &str| slots::read_contents(&*device.boot(), name).expect("readable").payload[0];
    assert_eq!((version("identity"), version("manifest")), (2, 5), "{what}");
    for name in device.list().expect("listed").iter().filter(|name| hint::id_of(name).is_some()) {
        assert_eq!(device.durable(name).expect("it is there")[8], 3, "{what}: {name}");
    }
}

#[test]
fn keys_keep_values_and_versions_and_a_full_disk_suffices() {
    for (name, count) in CLUSTERS {
        let newest = leader(name, count);
        for number in 1..=count {
            let device = device(name, number);
            let what = format!("{name}.{number}");
            drop(device.boot().lock("lock").expect("locked"));
            device.set_free_bytes(Some(0));
            let first = state(open(&device, number).expect("migrated"));
            assert_migrated(&device, &what);
            assert!(state(open(&device, number).expect("opened again")) == first, "{what}");
            let (.., mut contents, _) = first;
            if number == newest {
                assert_eq!(contents.remove(&b"uncommitted"[..]).is_some(), count > 1, "{what}");
                assert!(contents == fixtures::legacy_keys(name), "{what}");
            }
        }
    }
}

#[test]
fn the_state_hash_is_that_of_a_node_that_applies_the_whole_log_or_is_unknown() {
    let number = leader("whole", 3);
    let device = device("whole", number);
    assert!(
        device.list().expect("listed").iter().any(|name| hint::id_of(name).is_some()),
        "legacy hashes are in hints"
    );
    let mut migrated = open(&device, number).expect("migrated");
    let mut fresh = Engine::open(SimulatedDisk::new(1).boot()).expect("new");
    fresh.set_term(migrated.hard_state.term).expect("stored");
    for record in migrated.records() {
        fresh.stage(&record).expect("staged");
    }
    fresh.flush().expect("flushed");
    let migrated = state(migrated).3;
    let fresh = state(fresh).3;
    assert!(migrated == fresh && migrated.is_known(), "{migrated} and {fresh}");

    let hash = |name: &str, number: usize| state(open(&self::device(name, number), number).expect("migrated")).3;
    assert!(hash("restored", 1).is_known());
    assert_eq!(hash("compacted", leader("compacted", 3)), StateHash::UNKNOWN);
}

#[test]
fn a_power_cut_a_kill_or_a_failed_sync_at_any_operation_loses_nothing() {
    // The first keeps its hints; the second recomputes its state hash.
    for (name, count) in [("compacted", 3), ("restored", 1)] {
        let number = leader(name, count);
        let device = device(name, number);
        let image = device.snapshot();
        let expected = state(open(&device, number).expect("migrated"));
        let survive = |what: &str| {
            assert!(
                state(open(&device, number).unwrap_or_else(|error| panic!("{what}: {error}"))) == expected,
                "{what}"
            );
            assert_migrated(&device, what);
        };
        for nth in 1.. {
            device.restore(image.clone());
            device.fail_at(OperationKind::Sync, nth, Errno::IO);
            let done = open(&device, number).is_ok();
            device.clear_faults();
            device.kill();
            survive(&format!("{name}, sync {nth} fails"));
            if done {
                break;
            }
        }
        for nth in 1.. {
            device.restore(image.clone());
            device.power_off_at(nth);
            let done = open(&device, number).is_ok();
            device.clear_faults();
            let off = device.snapshot();
            let unsynced = device.unsynced();
            let policies = match unsynced.len() {
                0 => Vec::new(),
                1 => vec![CrashPolicy::LoseAll, CrashPolicy::KeepAll],
                _ => policies(&unsynced),
            };
            for policy in policies {
                device.restore(off.clone());
                device.crash(&policy);
                survive(&format!("{name}, operation {nth}, {policy:?}"));
            }
            device.restore(off);
            device.kill();
            survive(&format!("{name}, killed at operation {nth}"));
            if done {
                assert!(nth > 15, "a migration has more than {nth} operations");
                break;
            }
        }
    }
}

#[test]
fn a_torn_write_is_sealed_off_and_a_corrupt_hint_is_not_made_valid() {
    let torn = device("restored", 1);
    let (name, end) = inspect_device(&torn).report.log.and_then(|log| log.open).expect("an open segment");
    let seed = u64::from_le_bytes(*torn.durable(&name).expect("it is there")[60..68].as_array().expect("eight bytes"));
    assert!(fill::is_fill(seed, end, &torn.durable(&name).expect("it is there")[end as usize..]));
    torn.overwrite(&name, end.next_multiple_of(512) + 512, &[7; 512]).expect("it is there");
    // The hint of the data file that the restore wrote.
    torn.rot("00000001.hint", 112, 1).expect("it is there");
    let rotten = torn.durable("00000001.hint").expect("it is there");
    assert!(state(open(&torn, 1).expect("migrated")).2 == fixtures::legacy_keys("restored"));
    assert_eq!(torn.durable("00000001.hint").expect("it is there"), rotten);
}

#[test]
fn corruption_in_a_hinted_segment_costs_only_the_state_hash() {
    let number = leader("whole", 3);
    let device = device("whole", number);
    assert!(device.durable("00000001.hint").is_ok());
    device.rot("00000001.log", 4096 + 200, 1).expect("it is there");
    let mut engine = open(&device, number).expect("the legacy binary starts on this directory, too");
    engine.apply();
    assert_eq!(engine.applier.hash(), StateHash::UNKNOWN);
    assert!(engine.store.keys() as usize >= fixtures::legacy_keys("whole").len());
}

#[test]
fn segments_and_reserve_do_not_shrink_below_the_existing_files() {
    let device = device("small", 1);
    let segment_bytes = || {
        device.set_free_bytes(Some(0));
        crate::storage::recovery::directory::owner(&*device.boot()).expect("readable").expect("it has an identity").1
    };
    assert_eq!(segment_bytes(), 1 << 20);
    device.put("00000099.log", &vec![0; 8 << 20]);
    assert_eq!(segment_bytes(), 8 << 20);
}

#[test]
fn an_inspection_reads_a_legacy_directory_and_changes_nothing() {
    for (name, count) in CLUSTERS {
        let device = device(name, leader(name, count));
        let mut inspected = inspect_device(&device);
        assert!(inspected.report.damage.is_empty() && inspected.unmigratable.is_none(), "{inspected:?}");
        assert!(inspected.report.notes.iter().any(|note| note.text.contains("a start migrates")), "{inspected:?}");
        inspected.commit_all().expect("a log");
        let mut contents = Contents::new();
        let keep = |key: &[u8], written: EntryId, value: &[u8], _| -> Result<()> {
            contents.insert(key.to_vec(), (written.index, value.to_vec()));
            Ok(())
        };
        inspected.keys(keep).expect("readable");
        contents.remove(&b"uncommitted"[..]);
        assert!(contents == fixtures::legacy_keys(name), "{name}");
        assert_eq!(device.operations(), 0);
    }
}

#[test]
fn a_directory_with_a_reserved_key_is_refused_unchanged() {
    let device = device("reserved", 1);
    let refused = open(&device, 1).err().expect("refused").to_string();
    assert!(refused.contains(r"key \xffapexkv\x00\x04root") && refused.contains("apexkv backup"), "{refused}");
    for (name, content) in fixtures::directory("5e1ee27/reserved.1") {
        assert!(device.durable(&name).expect("it is there") == content, "{name}");
    }
    device.kill();
    assert_eq!(inspect_device(&device).unmigratable, Some(refused));
}

#[test]
fn a_reserved_key_is_found_in_a_hint() {
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open(device.boot()).expect("opened");
    engine.set_term(1).expect("stored");
    for key in [crate::storage::files::reserved::NEVER, b"other", b"third"] {
        engine.set(key, &[0; 10_000]).expect("staged");
        engine.flush().expect("flushed");
    }
    engine.apply();
    assert!(engine.hint().expect("hinted"));
    let found = crate::storage::recovery::migration::reserved_key(&*device.boot(), 0xC1, &engine.writer.manifest);
    assert!(found.expect("readable").is_some());
}
