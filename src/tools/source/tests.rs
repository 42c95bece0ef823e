use super::*;
use crate::raft::EntryId;
use crate::runtime::fixture::seed;
use crate::storage::files::data_file::encode_record;
use crate::storage::files::record::Operation;
use apexkv_client::archive::{Frame, OPEN_NAME, Series, file_header};
use apexkv_client::backup::{Header, Trailer, level_record};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::fs;
use std::ops::RangeInclusive;

const CLUSTER: u128 = 9;
const LAST: u64 = 100;

/// The version of each key.
type Versions = BTreeMap<u8, u64>;

/// Each entry sets one key, and removes another.
fn keys_of(index: u64) -> [u8; 2] {
    [index % 7, (index + 1 + index % 5) % 7].map(|key| key as u8)
}

fn state_at(revision: u64) -> Versions {
    let mut state = Versions::new();
    for index in 1..=revision {
        let [set, removed] = keys_of(index);
        state.insert(set, index);
        state.remove(&removed);
    }
    state
}

fn base(cluster: u128, index: u64) -> Vec<u8> {
    let mut records = level_record(3);
    for (key, index) in state_at(index) {
        encode_record(&mut records, EntryId { term: 1, index }, Operation::Set { key: &[key], value: b"v" }.into());
    }
    let header = Header { cluster, term: 1, index }.encode_before(&records);
    let mut trailer = Trailer::behind(&header);
    trailer.add(1 + state_at(index).len() as u64, &records);
    [&header[..], &records, &trailer.encode()].concat()
}

/// A frame has five entries, and the second of its last one as its time. The archiver was absent from 70 to 85.
fn changes(cluster: u128, entries: RangeInclusive<u64>) -> Vec<u8> {
    let mut file = file_header(cluster);
    for first in entries.step_by(5) {
        let mut records = Vec::new();
        for index in first..first + 5 {
            let [set, removed] = keys_of(index);
            encode_record(&mut records, EntryId { term: 1, index }, Operation::Set { key: &[set], value: b"v" }.into());
            encode_record(&mut records, EntryId { term: 1, index }, Operation::Delete { key: &[removed] }.into());
        }
        let mut frame = Frame::default();
        frame.previous = first - 1;
        frame.last = first + 4;
        frame.term = 1;
        frame.level = 3;
        frame.is_caught_up = !(71..85).contains(&frame.last);
        frame.unix_ms = 1000 * if frame.is_caught_up { frame.last } else { 84 };
        file.extend(frame.header(&records));
        file.extend(records);
    }
    file
}

struct TestArchive {
    dir: tempfile::TempDir,
    series: Series,
}

fn write(path: impl AsRef<Path>, bytes: &[u8]) {
    fs::write(path, bytes).expect("the scratch directory is writable");
}

impl TestArchive {
    /// With bases at 10 and 62.
    fn new() -> TestArchive {
        let dir = tempfile::tempdir().expect("a scratch directory");
        let path = dir.path().join(format!("{CLUSTER:032x}"));
        fs::create_dir(&path).expect("it is writable");
        let series = Series::list(&path).expect("it is readable");
        for index in [10, 62] {
            write(series.base_path(index), &base(CLUSTER, index));
        }
        for entries in [11..=30, 31..=50, 51..=70, 71..=90] {
            write(series.changes_path(&entries), &changes(CLUSTER, entries));
        }
        let torn = changes(CLUSTER, 91..=LAST + 5);
        write(path.join(OPEN_NAME), &torn[..torn.len() - 1]);
        TestArchive { dir, series }
    }

    /// Returns the restored revision, having checked its state.
    fn restore(&self, until: Option<Until>) -> std::result::Result<u64, String> {
        let (series, revision) = archive::find(self.dir.path())
            .and_then(|all| archive::choose(all, until))
            .map_err(|error| error.to_string())?;
        let backup = BackupSource::Archive(series, revision).verify(self.dir.path(), None, &|_, _| {});
        let mut found = Versions::new();
        let read = backup.map_err(|error| error.to_string())?.each_value(&|_, _| {}, |written, op| {
            assert_eq!(found.insert(op.key()[0], written.index), None);
            Ok(())
        });
        read.expect("it is verified");
        assert_eq!(found, state_at(revision), "at {revision}");
        Ok(revision)
    }

    fn restorable(&self) -> Vec<u64> {
        (0..=LAST + 5).filter(|revision| self.restore(Some(Until::Revision(*revision))).is_ok()).collect()
    }

    #[track_caller]
    fn assert_refuses(&self, until: Option<Until>, texts: &[&str]) {
        let result = self.restore(until);
        assert!(result.as_ref().is_err_and(|error| texts.iter().all(|text| error.contains(text))), "{result:?}");
    }
}

#[test]
fn each_revision_and_each_time_gives_its_state() {
    let archive = TestArchive::new();
    assert_eq!(archive.restorable(), Vec::from_iter(10..=LAST));
    assert_eq!(archive.restore(None), Ok(LAST));
    for (unix_ms, revision) in [(15_000, 15), (34_999, 30), (35_000, 35), (75_000, 70), (85_000, 85), (105_000, LAST)] {
        assert_eq!(archive.restore(Some(Until::Time(unix_ms))), Ok(revision));
    }
    archive.assert_refuses(Some(Until::Time(84_500)), &["before is revision 70 at", "after is revision 85 at"]);
    archive.assert_refuses(Some(Until::Time(14_999)), &["before is none"]);
    archive.assert_refuses(Some(Until::Time(105_001)), &["after is none"]);
}

#[test]
fn a_missing_truncated_corrupt_or_foreign_file_is_named_with_what_it_costs() {
    let whole = changes(CLUSTER, 31..=50);
    let half = changes(CLUSTER, 31..=40).len();
    for (bytes, reason, first_lost) in [
        (None, "is missing", 31),
        (Some(whole[..half].to_vec()), "truncated", 41),
        (Some(whole[..half + 99].to_vec()), "truncated", 41),
        (Some([&whole[..half + 99], b"x", &whole[half + 100..]].concat()), "CRC", 41),
        (Some(changes(CLUSTER + 1, 31..=50)), "another cluster", 31),
        (Some(changes(CLUSTER, 36..=50)), "other entries", 31),
        (Some(base(CLUSTER, 31)), "lacks the header", 31),
    ] {
        let archive = TestArchive::new();
        let path = archive.series.changes_path(&(31..=50));
        fs::remove_file(&path).expect("it exists");
        if let Some(bytes) = bytes {
            write(&path, &bytes);
        }
        let cost = format!("costs revisions {first_lost} to 61");
        archive.assert_refuses(Some(Until::Revision(55)), &[&path.to_string_lossy(), reason, &cost]);
        archive.assert_refuses(Some(Until::Time(first_lost * 1_000)), &[reason, &cost]);
        assert_eq!(archive.restorable(), Vec::from_iter((10..first_lost).chain(62..=LAST)));
        assert_eq!(archive.restore(Some(Until::Time(66_000))), Ok(65));
    }
}

#[test]
fn an_earlier_base_stands_in_for_a_foreign_one() {
    let archive = TestArchive::new();
    write(archive.series.base_path(62), &base(CLUSTER + 1, 62));
    assert_eq!(archive.restore(None), Ok(LAST));
    write(archive.series.base_path(10), &base(CLUSTER, 11));
    archive.assert_refuses(None, &["10.backup does not belong here", "costs revisions 10 to 100"]);
}

#[test]
fn an_outdated_open_file_is_ignored_and_a_corrupt_one_is_not_taken_for_the_end() {
    let archive = TestArchive::new();
    write(archive.series.path.join(OPEN_NAME), &changes(CLUSTER, 31..=40));
    assert_eq!(archive.restore(None), Ok(90));
    let mut corrupt = changes(CLUSTER, 91..=LAST);
    corrupt[200] ^= 1;
    write(archive.series.path.join(OPEN_NAME), &corrupt);
    archive.assert_refuses(None, &[OPEN_NAME, "after 90"]);
}

#[test]
fn no_random_damage_gives_a_wrong_state() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    for _ in 0..apexkv_kit::rounds(200, 20_000) {
        let archive = TestArchive::new();
        let mut files: Vec<_> =
            archive.series.path.read_dir().expect("it is readable").flatten().map(|entry| entry.path()).collect();
        files.sort();
        let mut piece = |path| {
            let mut bytes = fs::read(path).expect("it is readable");
            let tail = bytes.split_off(random.random_range(0..=bytes.len()));
            [bytes, tail]
        };
        let pieces: Vec<[Vec<u8>; 2]> = files.iter().map(&mut piece).collect();
        let [target, source] = [(); 2].map(|()| random.random_range(0..files.len()));
        write(&files[target], &[&pieces[target][0][..], &pieces[source][1]].concat());
        let revision = random.random_range(10..=LAST);
        let result = archive.restore(Some(Until::Revision(revision)));
        assert!(result == Ok(revision) || (result.is_err() && target != source), "{result:?}");
    }
}
