//! Tests of intact, corrupt and truncated backups.

use super::*;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::files::record::Operation;
use crate::storage::inspect::{InspectHooks, inspect};
use crate::storage::recovery::restore::DISTANCE;
use crate::storage::repair::OpenOutcome;
use crate::storage::tests::fixtures;
use apexkv_client::backup::{Header, Trailer, level_record};
use apexkv_client::text::hex;
use std::assert_matches;
use std::collections::BTreeMap;

const MEMBERS: [&str; 3] = ["localhost:8001", "localhost:8002", "localhost:8003"];

fn members() -> Vec<String> {
    MEMBERS.iter().map(|id| (*id).to_owned()).collect()
}

fn record(out: &mut Vec<u8>, index: u64, operation: &Operation<'_>) {
    let start = out.len();
    record::encode_operation(out, operation);
    record::seal(&mut out[start..], EntryId { term: 3, index });
}

/// Builds a backup with duplicate keys, in both orders, and a deleted key.
fn file_of(index: u64) -> Vec<u8> {
    let header = Header { cluster: 5, term: 3, index }.encode();
    let mut records = Vec::new();
    let set = |key: &'static [u8], value: &'static [u8]| Operation::Set { key, value };
    record(&mut records, 20, &set(b"a", b"newer"));
    record(&mut records, 10, &set(b"a", b"older"));
    record(&mut records, 11, &set(b"b", b"older"));
    record(&mut records, 21, &set(b"b", b"newer"));
    record(&mut records, 30, &Operation::Delete { key: b"gone" });
    record(&mut records, 12, &set(b"gone", b"x"));
    record(&mut records, 31, &set(b"twice", b"first"));
    record(&mut records, 31, &set(b"twice", b"second"));
    record(&mut records, 40, &set(b"empty", b""));
    let mut trailer = Trailer::behind(&header);
    trailer.add(9, &records);
    [&header[..], &records, &trailer.encode()].concat()
}

fn open(bytes: &[u8]) -> Result<VerifiedBackup> {
    open_with_sum(bytes, None)
}

fn open_with_sum(bytes: &[u8], sha256: Option<&str>) -> Result<VerifiedBackup> {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let path = dir.path().join("backup");
    std::fs::write(&path, bytes).expect("it can be written");
    VerifiedBackup::open(BackupInput::open(&path)?, dir.path(), sha256, &|_, _| {})
}

#[test]
fn the_newest_value_of_each_key_wins_and_the_members_form_one_cluster() {
    let backup = open(&file_of(40)).expect("intact");
    assert_eq!((backup.keys(), backup.last()), (4, EntryId { term: 3, index: 40 }));
    let mut bootstraps = Vec::new();
    for id in MEMBERS {
        let device = SimulatedDisk::new(1);
        backup.restore(device.boot(), id, &members(), &|_| true, &|_, _| {}).expect("restored");
        bootstraps.push(backup.bootstrap_record(&members()));
        let inspected =
            inspect(device.boot(), &InspectHooks { marks: &|_| Ok(()), progress: &|_, _| {} }).expect("readable");
        assert!(inspected.report.damage.is_empty(), "{:?}", inspected.report.damage);
        assert_eq!(inspected.report.founding.as_ref(), bootstraps.first(), "the same record on every node");
        drop(inspected);
        let found: BTreeMap<Vec<u8>, (u64, Vec<u8>)> = contents(&device, id, backup.last());
        let expected: [(&[u8], u64, &[u8]); 4] =
            [(b"a", 20, b"newer"), (b"b", 21, b"newer"), (b"empty", 40, b""), (b"twice", 31, b"second")];
        assert_eq!(
            found,
            expected.iter().map(|(key, version, value)| (key.to_vec(), (*version, value.to_vec()))).collect()
        );
    }
    let uuids: std::collections::BTreeSet<u128> = bootstraps[0].members.iter().map(|member| member.uuid).collect();
    assert_eq!(uuids.len(), 3, "each member has its own");
    let others = [
        open(&file_of(41)).expect("intact").bootstrap_record(&members()),
        backup.bootstrap_record(&members()[..2]),
        backup.bootstrap_record(&["localhost:8001,localhost:8002".to_owned()]),
    ];
    let again = backup.with_restore_count(2).expect("it may be restored again");
    assert_eq!(goes_on_after(again.last(), again.restore_count).index, 40 + 2 * DISTANCE);
    for other in others.into_iter().chain([again.bootstrap_record(&members())]) {
        assert_ne!(other.cluster, bootstraps[0].cluster);
        assert!(!uuids.contains(&other.members[0].uuid));
    }
}

fn contents(device: &Arc<SimulatedDisk>, id: &str, last: EntryId) -> BTreeMap<Vec<u8>, (u64, Vec<u8>)> {
    let directory = crate::storage::recovery::directory::Directory::open(device.boot(), id).expect("a member");
    let opened = directory
        .open_log(&crate::storage::Options { segment_bytes: 1 << 20, reserve_bytes: 0 })
        .and_then(OpenOutcome::or_quarantine)
        .expect("intact");
    assert_eq!(
        (opened.commit, opened.hard_state.term),
        (last.index + DISTANCE, last.term),
        "versions since the backup are not assigned again"
    );
    let page = opened.store.scan(b"", b"", 100, 1 << 20, false);
    let value = |key: &[u8], located| {
        let mut value = Vec::new();
        opened.store.read(key, located, &mut value).expect("intact");
        value
    };
    page.entries.iter().map(|(key, located)| (key.to_vec(), (located.version, value(key, located)))).collect()
}

/// Every later release must read this file, so it never changes.
#[test]
fn this_release_reads_a_backup_of_0_1_0() {
    let backup = open(&std::fs::read(fixtures::path("0.1.0/backup")).expect("the file is kept")).expect("intact");
    let device = SimulatedDisk::new(1);
    backup.restore(device.boot(), MEMBERS[0], &members(), &|_| true, &|_, _| {}).expect("restored");
    let newest: [(&[u8], &[u8]); 4] = [(b"a", b"newer"), (b"b", b"newer"), (b"empty", b""), (b"twice", b"second")];
    let found = contents(&device, MEMBERS[0], backup.last()).into_iter().map(|(key, (_, value))| (key, value));
    assert!(found.eq(newest.map(|(key, value)| (key.to_vec(), value.to_vec()))));
}

#[test]
fn this_release_reads_a_backup_of_5e1ee27_and_names_a_newer_one() {
    let mut bytes = std::fs::read(fixtures::path("5e1ee27/small.backup")).expect("the file is kept");
    let backup = open(&bytes).expect("intact");
    let device = SimulatedDisk::new(1);
    backup.restore(device.boot(), MEMBERS[0], &members(), &|_| true, &|_, _| {}).expect("restored");
    assert_eq!(contents(&device, MEMBERS[0], backup.last()), fixtures::legacy_keys("small"));

    bytes[8] = 4;
    let crc = crc32fast::hash(&bytes[..44]);
    bytes[44..48].copy_from_slice(&crc.to_le_bytes());
    assert_matches!(open(&bytes), Err(Error::Directory(text)) if text.contains("a newer apexkv"));
}

#[test]
fn any_changed_byte_or_length_is_refused_with_its_offset() {
    let good = file_of(40);
    for at in 0..good.len() {
        for mask in [0x01, 0x80] {
            let mut changed = good.clone();
            changed[at] ^= mask;
            match open(&changed) {
                Err(Error::Corrupt { file, offset, reason }) => {
                    assert!(
                        file.ends_with("backup") && offset <= at as u64 && reason.contains("nothing was restored"),
                        "byte {at}"
                    );
                }
                other => panic!("byte {at}: {other:?}"),
            }
        }
    }
    for length in 1..good.len() {
        assert!(matches!(open(&good[..length]), Err(Error::Corrupt { .. })), "truncated to {length}");
    }
    assert!(matches!(open(&[&good[..], &[0]].concat()), Err(Error::Corrupt { .. })), "a byte too many");
    assert!(matches!(open(&file_of(39)), Err(Error::Corrupt { .. })), "a version above its last entry");
    assert!(matches!(open(&file_of(0)), Err(Error::Corrupt { .. })), "no entry at all");
}

#[test]
fn a_crafted_file_is_refused() {
    let highest = 1 << 48;
    let refused = open(&file_of(highest))
        .and_then(|backup| backup.with_restore_count(1))
        .expect_err("no indexes would be left")
        .to_string();
    assert!(refused.contains("the highest one is 2^48"), "{refused}");
    let refused = open(&file_of(highest + 1)).expect_err("an index above 2^48").to_string();
    assert!(refused.contains("index 281474976710657") && refused.contains("2^48"), "{refused}");
    let header = Header { cluster: 5, term: highest + 1, index: 40 }.encode();
    assert!(open(&[&header[..], &Trailer::behind(&header).encode()].concat()).is_err(), "a term above 2^48");

    let good = file_of(40);
    let sum = hex(&Sha256::digest(&good));
    assert!(open_with_sum(&good, Some(&sum)).is_ok() && open_with_sum(&good, Some(&sum.to_uppercase())).is_ok());
    let refused = open_with_sum(&file_of(41), Some(&sum)).expect_err("another file").to_string();
    assert!(
        refused.contains("SHA-256") && refused.contains(&sum) && refused.contains("nothing was restored"),
        "{refused}"
    );
}

/// Builds a backup of one key, with a level record before it or after it.
fn file_with_level(level: u32, is_first: bool) -> Vec<u8> {
    let mut key = Vec::new();
    record(&mut key, 7, &Operation::Set { key: b"key", value: b"value" });
    let records = if is_first { [level_record(level), key] } else { [key, level_record(level)] };
    // A program written for 0.1.0 encodes the header like this.
    let header = Header { cluster: 5, term: 3, index: 9 }.encode();
    let mut trailer = Trailer::behind(&header);
    trailer.add(2, &records.concat());
    [&header[..], &records.concat(), &trailer.encode()].concat()
}

#[test]
fn the_level_record_of_a_backup_is_restored_as_the_level_and_survives_a_start() {
    for (file, level, keys) in [(file_of(40), 1, 4), (file_with_level(2, true), 2, 1), (file_with_level(4, true), 4, 1)]
    {
        let backup = open(&file).expect("intact");
        let device = SimulatedDisk::new(1);
        backup.restore(device.boot(), MEMBERS[0], &members(), &|_| true, &|_, _| {}).expect("restored");
        assert_eq!(contents(&device, MEMBERS[0], backup.last()).len(), keys);
        device.kill();
        let inspected =
            inspect(device.boot(), &InspectHooks { marks: &|_| Ok(()), progress: &|_, _| {} }).expect("readable");
        assert_eq!(inspected.report.level(), Some(level));
        drop(inspected);
        // This membership survives a quarantine.
        let seen = crate::storage::recovery::directory::Directory::open(device.boot(), MEMBERS[0])
            .and_then(|directory| directory.seen());
        assert_eq!(seen.expect("readable").membership.level, level);
    }
    let refused = |file: Vec<u8>| open(&file).expect_err("refused").to_string();
    assert!(refused(file_with_level(5, true)).contains("newer apexkv: it has feature level 5"));
    assert!(refused(file_with_level(2, false)).contains("is not valid in a backup"));
}

#[test]
fn types_and_ids_are_restored_and_need_level_2() {
    use crate::storage::files::data_file::encode_record;
    use crate::storage::files::record::TypedPut;
    use crate::storage::files::reserved::{database_key, element_prefix};
    use crate::storage::files::value_type::{ValueKind, ValueType};

    let put = |key, value, expires_at, value_type, collection| {
        Op::Typed(TypedPut { key, value, expires_at, kind: ValueKind::new(value_type, collection), shrinks: false })
    };
    let element = [&element_prefix(7)[..], b"m"].concat();
    let elsewhere = database_key(3, b"list");
    let ops = [
        put(b"etcd", b"\x03\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0value", 0, ValueType::EtcdString, 0),
        put(b"hash", b"inline", 99, ValueType::Hash, 0),
        put(&element, b"item", 0, ValueType::String, 0),
        put(&elsewhere, b"", 0, ValueType::List, 7),
    ];
    let file = |mut records: Vec<u8>| {
        for op in ops {
            encode_record(&mut records, EntryId { term: 3, index: 7 }, op);
        }
        let header = Header { cluster: 5, term: 3, index: 9 }.encode_before(&records);
        let mut trailer = Trailer::behind(&header);
        trailer.add(record::split(&records).count() as u64, &records);
        [&header[..], &records, &trailer.encode()].concat()
    };
    let backup = open(&file(level_record(2))).expect("intact");
    let device = SimulatedDisk::new(1);
    assert_eq!(backup.keys(), 3, "an element is not a key");
    backup.restore(device.boot(), MEMBERS[0], &members(), &|_| true, &|_, _| {}).expect("restored");
    let inspected =
        inspect(device.boot(), &InspectHooks { marks: &|_| Ok(()), progress: &|_, _| {} }).expect("readable");
    assert_eq!(inspected.report.log.as_ref().and_then(|log| log.keys), Some(3));
    let mut expected = ops.iter();
    let compare = |_, op: Op<'_>| {
        assert_eq!(Some(&op), expected.next());
        Result::Ok(())
    };
    inspected.puts(compare).expect("intact");
    assert_eq!(expected.next(), None);
    assert!(
        open(&file(Vec::new())).expect_err("level 1 has no types").to_string().contains("is not valid in a backup")
    );
}
