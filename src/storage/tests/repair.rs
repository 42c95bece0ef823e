//! Tests of repair: records from other nodes restore the same log, whatever is corrupt and whenever the power fails. A
//! hole whose entries no term identifies is not filled.

use super::*;
use crate::runtime::fixture;
use crate::storage::disk::simulated::{CrashPolicy, DiskImage, Effect, Fault, OperationKind};
use crate::storage::files::segment::HEADER_BLOCK;
use crate::storage::log::preparer::WITHOUT_FILL;
use crate::storage::repair::{CorruptLog, EntryRequest, EntryResponse, MissingReason, OpenOutcome};
use crate::storage::tests::corruption::is_worth_flipping;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::assert_matches;

const SMALL: u64 = 12 << 10;

/// A member of a three-node cluster. Its log has sealed segments, a segment truncated by a conflict, and an open
/// segment.
struct SampleMember {
    image: DiskImage,
    records: Vec<Vec<u8>>,
    contents: Contents,
    /// The name and the end of each segment.
    ends: Vec<(String, u64)>,
}

#[derive(Clone, Copy, PartialEq)]
enum Hints {
    None,
    Made,
    /// A merge has run, so the hints cannot be rebuilt.
    Needed,
}

type Corrupter<'a> = &'a dyn Fn(&SimulatedDisk);

fn options() -> Options {
    Options { segment_bytes: SMALL, reserve_bytes: 0 }
}

pub(super) fn bootstrap_as_one_of_three(device: &SimulatedDisk) {
    let mut directory = Directory::open(device.boot(), ID).expect("opened");
    let member = |id: &str, uuid| InitialMember { id: id.into(), uuid };
    let members = vec![member(ID, directory.identity().uuid), member("localhost:8002", 2), member("localhost:8003", 3)];
    directory.found(&BootstrapRecord { cluster: 0xC1, members }).expect("bootstrapped");
    drop(directory);
    device.kill();
}

fn member(closed: bool, hints: Hints) -> SampleMember {
    member_with(0, closed, hints)
}

fn member_with(regular_request: u64, closed: bool, hints: Hints) -> SampleMember {
    let device = SimulatedDisk::new(1);
    bootstrap_as_one_of_three(&device);
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("opened");
    engine.regular_request = regular_request;
    engine.set_term(1).expect("stored");
    if hints == Hints::Needed {
        // These entries leave the log and are merged.
        for number in 0..14_u8 {
            engine.set(&[b'a' + number % 3], &[number; 2_000]).expect("staged");
            engine.flush().expect("flushed");
        }
        engine.apply();
        while engine.hint().expect("made") {}
        engine.retire(0).expect("retired");
        while engine.merge().expect("merged") {}
    }
    for (number, bytes) in [0, 100, 2_000, 4_500, 3_000].into_iter().enumerate() {
        engine.set(&[number as u8], &vec![0; bytes]).expect("staged");
        engine.set(b"twice", &[number as u8; 30]).expect("staged");
        engine.flush().expect("flushed");
    }
    let version = engine.last().index;
    engine.propose(&Operation::CompareAndSet { key: b"cas", expected: version, value: b"refused" }).expect("staged");
    for bytes in [0, 700, 1_000] {
        engine.set(b"conflict", &vec![1; bytes]).expect("staged");
    }
    engine.flush().expect("flushed");
    engine.truncate(engine.last().index - 1);
    engine.set_term(2).expect("stored");
    for value in [[3; 4_096].as_slice(), &[2; 1_300], &[5; 4_000], &[6; 900]] {
        engine.set(b"key", value).expect("staged");
        engine.flush().expect("flushed");
    }
    engine.apply();
    if hints != Hints::None {
        while engine.hint().expect("made") {}
    }
    if hints == Hints::Needed {
        engine.set_term(3).expect("stored");
        while engine.merge().expect("merged") {}
    }
    if closed {
        engine.log.close_when_idle();
        engine.flush().expect("closed");
    }
    if hints == Hints::Made {
        // Otherwise recovery trusts the hints, and the corruption shows only in a later read.
        engine.writer.run(Job::Distrust).expect("remembered");
    }
    let ends = engine.log.segments.iter().map(|held| (held.segment.name().to_owned(), held.end)).collect();
    let records = engine.records();
    let contents = engine.contents();
    drop(engine);
    device.kill();
    SampleMember { image: device.snapshot(), records, contents, ends }
}

impl SampleMember {
    fn device(&self) -> Arc<SimulatedDisk> {
        let device = SimulatedDisk::new(1);
        device.restore(self.image.clone());
        device
    }

    fn first(&self) -> u64 {
        record::parse(&self.records[0]).expect("valid").0.id.index
    }

    /// Returns the response of an intact node with the same log.
    fn respond(&self, request: &EntryRequest) -> EntryResponse {
        let id = |record: &Vec<u8>| record::parse(record).expect("valid").0.id;
        let is_proved = |id: &EntryId| request.terms.contains(&id.term) || id.index <= request.commit;
        let proved = self.records.iter().map(id).filter(is_proved).map(|id| id.index).max().unwrap_or(0);
        if request.first < self.first() {
            return EntryResponse::Missing {
                through: request.last.min(self.first() - 1),
                why: MissingReason::Compacted,
            };
        }
        if request.first > proved {
            return EntryResponse::Missing { through: request.last, why: MissingReason::Other };
        }
        let range = (request.first - self.first()) as usize..=(request.last.min(proved) - self.first()) as usize;
        EntryResponse::Records(self.records[range].concat())
    }

    fn fill(&self, corrupt: &mut CorruptLog) {
        for wanted in corrupt.wanted() {
            let EntryResponse::Records(records) = self.respond(&wanted) else { panic!("{wanted:?} is there") };
            assert_eq!(corrupt.take(&wanted, &records).expect("the right records"), wanted.last + 1);
        }
    }

    /// Fetches the lost entries and repairs the log, on a disk that may fail.
    fn fill_and_repair(&self, mut corrupt: Box<CorruptLog>) -> Result<OpenOutcome> {
        for wanted in corrupt.wanted() {
            let EntryResponse::Records(records) = self.respond(&wanted) else { panic!("{wanted:?} is there") };
            corrupt.take(&wanted, &records)?;
        }
        corrupt.repair()
    }

    /// Checks that the log is the same as before the corruption, and that the node can continue.
    fn check(&self, device: &SimulatedDisk, what: &str) {
        device.kill();
        let mut engine = Engine::open_with(device.boot(), SMALL).unwrap_or_else(|error| panic!("{what}: {error}"));
        assert_eq!(engine.log.last(), record::parse(self.records.last().expect("some")).expect("valid").0.id, "{what}");
        assert!(engine.records() == self.records, "{what}: other records");
        engine.commit = engine.last().index;
        engine.apply_to(engine.commit);
        assert!(engine.contents() == self.contents, "{what}: another state");
        engine.set_term(9).expect("stored");
        engine.set(b"more", &[1; 3_000]).expect("staged");
        engine.flush().expect("flushed");
        engine.apply();
        while engine.hint().expect("made") {}
    }
}

fn open_log(device: &SimulatedDisk) -> Result<OpenOutcome> {
    Directory::open(device.boot(), ID)?.open_log(&options())
}

/// Repairs the log if possible. Returns false if there is an obstacle.
fn try_repair(member: &SampleMember, device: &SimulatedDisk, what: &str) -> bool {
    let mut corrupt = match open_log(device).unwrap_or_else(|error| panic!("{what}: {error}")) {
        OpenOutcome::Opened(_) => return true,
        OpenOutcome::Damaged(corrupt) => corrupt,
    };
    if corrupt.obstacle().is_some() {
        return false;
    }
    member.fill(&mut corrupt);
    match corrupt.repair().unwrap_or_else(|error| panic!("{what}: {error}")) {
        OpenOutcome::Opened(_) => true,
        OpenOutcome::Damaged(corrupt) => {
            panic!("{what}: repaired, but corrupt again: {}, {:?}", corrupt.cause(), corrupt.wanted())
        }
    }
}

/// The marker shows where the tail ends, so even the header of its last batch can be repaired.
#[test]
fn any_flipped_bit_in_the_batches_of_segments_without_fill_is_repaired() {
    let seed = fixture::seed();
    for (closed, hints) in [(false, Hints::None), (true, Hints::Made)] {
        let member = member_with(WITHOUT_FILL, closed, hints);
        for (name, end) in &member.ends {
            let offsets = (HEADER_BLOCK..*end).filter(|offset| is_worth_flipping(*offset, *end));
            let content = member.device().durable(name).expect("there");
            let headers = (HEADER_BLOCK..*end).step_by(16).filter(|at| content[*at as usize..].starts_with(b"AKVB"));
            // Offset 8 is the version, which says that there is no fill.
            for offset in fixture::one_in(40, seed, offsets).into_iter().chain(headers).chain([8]) {
                let device = member.device();
                let what = format!("closed {closed}, {name} at {offset} of {end}");
                device.rot(name, offset, 1 << (offset % 8)).expect("rotted");
                assert!(try_repair(&member, &device, &what), "{what}: an obstacle");
                member.check(&device, &what);
            }
        }
    }
}

#[test]
fn any_flipped_bit_is_repaired_if_a_later_entry_proves_the_lost_one() {
    let seed = fixture::seed();
    for (closed, hints) in [(true, Hints::None), (false, Hints::None), (true, Hints::Made)] {
        let member = member(closed, hints);
        assert!(member.ends.len() >= 4, "{:?}", member.ends);
        let mut obstacles = 0;
        for (number, (name, end)) in member.ends.iter().enumerate() {
            // Each case samples a different third of the similar bytes.
            let sampled =
                |offset: &u64| *offset < 80 || *end - *offset < 200 || offset % 3 == closed as u64 + hints as u64;
            for offset in
                fixture::one_in(8, seed, (0..*end).filter(|offset| is_worth_flipping(*offset, *end) && sampled(offset)))
            {
                let what = format!("closed {closed}, {name} at {offset} of {end}");
                let device = member.device();
                device.rot(name, offset, 1 << (offset % 8)).expect("rotted");
                if try_repair(&member, &device, &what) {
                    member.check(&device, &what);
                } else {
                    obstacles += 1;
                    // Obstacles: the last header of the log if it is not closed, and the header block of the tail.
                    assert!(number + 1 == member.ends.len(), "{what}: an obstacle");
                }
            }
        }
        assert!(obstacles < fixture::rounds(25, 130), "closed {closed}: {obstacles} obstacles");
    }
}

#[test]
fn missing_truncated_and_overwritten_files_are_repaired_if_entries_follow() {
    let member = member(true, Hints::None);
    let last = member.ends.len() - 1;
    for (number, (name, end)) in member.ends.iter().enumerate() {
        let corrupters: [(&str, Corrupter<'_>); 4] = [
            ("missing", &|device| device.delete(name).expect("deleted")),
            ("empty", &|device| device.truncate(name, 0).expect("truncated")),
            ("truncated", &|device| device.truncate(name, HEADER_BLOCK + 700).expect("truncated")),
            ("overwritten", &|device| {
                device.overwrite(name, HEADER_BLOCK, &vec![7; (*end - HEADER_BLOCK) as usize]).expect("overwritten")
            }),
        ];
        for (how, corrupt) in corrupters {
            let device = member.device();
            corrupt(&device);
            let what = format!("{name} is {how}");
            let repaired = try_repair(&member, &device, &what);
            assert_eq!(repaired, number < last, "{what}");
            if repaired {
                member.check(&device, &what);
            }
        }
    }
}

#[test]
fn hints_that_cannot_be_rebuilt_are_kept_with_the_repaired_segment() {
    let member = member(true, Hints::Needed);
    for distrusted in [false, true] {
        for (number, (name, end)) in member.ends.iter().enumerate() {
            let device = member.device();
            if distrusted {
                let mut engine = Engine::open_with(device.boot(), SMALL).expect("intact");
                engine.writer.run(Job::Distrust).expect("remembered");
                drop(engine);
                device.kill();
                device.overwrite(name, *end - 1_000, &[9; 700]).expect("overwritten");
            } else if number + 1 < member.ends.len() {
                device.delete(name).expect("deleted");
            }
            let what = format!("{name}, distrusted {distrusted}");
            assert!(try_repair(&member, &device, &what), "{what}");
            member.check(&device, &what);
        }
    }
    // Without its hint such a segment cannot be repaired.
    let device = member.device();
    let (name, _) = &member.ends[0];
    device.delete(&name.replace(".log", ".hint")).expect("there was one");
    device.delete(name).expect("deleted");
    assert!(!try_repair(&member, &device, "no hint"));
}

#[test]
fn several_corruptions_are_repaired_together_and_a_false_alarm_is_cleared() {
    let member = member(true, Hints::Made);
    let device = member.device();
    for (name, _) in &member.ends {
        device.overwrite(name, HEADER_BLOCK + 40, &[0; 600]).expect("overwritten");
    }
    assert!(try_repair(&member, &device, "everywhere"));
    member.check(&device, "everywhere");
    let device = member.device();
    let OpenOutcome::Damaged(corrupt) = open_log(&device).expect("surveyed") else { panic!("it is marked corrupt") };
    assert!(corrupt.is_complete() && corrupt.wanted().is_empty());
    assert_matches!(corrupt.repair().expect("nothing to do"), OpenOutcome::Opened(_));
    member.check(&device, "a false alarm");
}

#[test]
fn a_power_cut_at_any_operation_of_a_repair_leaves_a_repaired_log_or_a_repairable_one() {
    let member = member(true, Hints::Made);
    let mut nth = 0;
    loop {
        nth += 1;
        let device = member.device();
        for (name, end) in [&member.ends[0], &member.ends[2]] {
            device.overwrite(name, *end - 500, &[9; 300]).expect("overwritten");
        }
        device.delete(&member.ends[1].0).expect("deleted");
        let corrupt = open_corrupt(&device);
        device.power_off_at(nth);
        let done = member.fill_and_repair(corrupt).is_ok();
        device.clear_faults();
        let off = device.snapshot();
        for policy in [CrashPolicy::LoseAll, CrashPolicy::KeepAll, CrashPolicy::Random, CrashPolicy::Random] {
            device.restore(off.clone());
            device.crash(&policy);
            let what = format!("operation {nth}, {policy:?}");
            assert!(try_repair(&member, &device, &what), "{what}");
            member.check(&device, &what);
        }
        if done {
            break;
        }
    }
    assert!(nth > 20, "a repair takes more than {nth} operations");
}

#[test]
fn a_torn_write_is_still_sealed_off_when_other_corruption_is_repaired() {
    let member = member(true, Hints::None);
    let device = member.device();
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("intact");
    engine.set(b"torn", &[7; 600]).expect("staged");
    let last_record = |held: &crate::storage::log::segment::LogSegment| {
        (held.segment.name().to_owned(), u64::from(held.offsets[held.offsets.len() - 1]))
    };
    let (name, start) = engine.log.segments.back().map(last_record).expect("a tail");
    device.power_off_at(2);
    engine.log.freeze();
    engine.run_job().expect_err("the power is off");
    drop(engine);
    device.clear_faults();
    device.crash(&CrashPolicy::TearAt { name, offset: start.next_multiple_of(512) });
    device.overwrite(&member.ends[1].0, HEADER_BLOCK + 200, &[1; 50]).expect("overwritten");
    assert!(try_repair(&member, &device, "torn and corrupt"));
    member.check(&device, "torn and corrupt");
}

#[test]
fn a_corrupt_log_serves_only_readable_entries_that_match_the_request() {
    let member = member(true, Hints::None);
    let device = member.device();
    let (name, end) = &member.ends[1];
    device.overwrite(name, HEADER_BLOCK + 100, &vec![9; (end - HEADER_BLOCK - 100) as usize]).expect("overwritten");
    let OpenOutcome::Damaged(corrupt) = open_log(&device).expect("surveyed") else { panic!("it is corrupt") };
    let lost = corrupt.wanted();
    let last = member.first() + member.records.len() as u64 - 1;
    let newest = corrupt.last().expect("its end is known");
    assert_eq!(newest.index, last);
    for index in member.first()..=last {
        let is_lost = lost.iter().any(|wanted| (wanted.first..=wanted.last).contains(&index));
        let found = corrupt
            .look(&EntryRequest { first: index, last: index, terms: vec![newest.term], commit: 0 })
            .expect("read");
        match found {
            EntryResponse::Records(records) => {
                assert!(!is_lost && records == member.records[(index - member.first()) as usize], "{index}")
            }
            other => {
                assert!(
                    is_lost && other == EntryResponse::Missing { through: index, why: MissingReason::Damaged },
                    "{index}: {other:?}"
                )
            }
        }
    }
    let other =
        |first, last, term| corrupt.look(&EntryRequest { first, last, terms: vec![term], commit: 0 }).expect("read");
    assert_eq!(
        other(last, last + 5, newest.term + 1),
        EntryResponse::Missing { through: last + 5, why: MissingReason::Other },
        "a newer term"
    );
    assert_eq!(
        other(last + 1, last + 2, newest.term),
        EntryResponse::Missing { through: last + 2, why: MissingReason::Other },
        "after the end"
    );
    assert_eq!(
        other(last, last, 1),
        EntryResponse::Missing { through: last, why: MissingReason::Other },
        "a different term"
    );
}

#[test]
fn records_that_cannot_be_the_lost_ones_are_refused() {
    let member = member(true, Hints::None);
    let device = member.device();
    device.overwrite(&member.ends[0].0, HEADER_BLOCK + 100, &[9; 900]).expect("overwritten");
    let OpenOutcome::Damaged(mut corrupt) = open_log(&device).expect("surveyed") else { panic!("it is corrupt") };
    let wanted = corrupt.wanted()[0].clone();
    let right = member.records[(wanted.first - member.first()) as usize].clone();
    let with = |id: EntryId| sealed_operation(id, &Operation::Set { key: b"k", value: b"v" });
    let mut rotten = right.clone();
    *rotten.last_mut().expect("not empty") ^= 1;
    let wrong = [
        rotten,
        right[..right.len() - 1].to_vec(),
        with(EntryId { term: 1, index: wanted.first + 1 }),
        with(EntryId { term: 2, index: wanted.first }),
        sealed(EntryId { term: 1, index: wanted.first }, Kind::Command, b"\x01no operation"),
    ];
    for records in wrong {
        assert_matches!(corrupt.take(&wanted, &records), Err(Error::Protocol(_)));
    }
    assert_eq!(corrupt.wanted()[0], wanted);
    // A wrong record with a plausible term is caught by the CRC of its batch.
    let forged: Vec<u8> = (wanted.first..=wanted.last).flat_map(|index| with(EntryId { term: 1, index })).collect();
    corrupt.take(&wanted, &forged).expect("each is well formed");
    let others: Vec<EntryRequest> = corrupt.wanted();
    for wanted in others {
        let EntryResponse::Records(records) = member.respond(&wanted) else { panic!("{wanted:?} is there") };
        corrupt.take(&wanted, &records).expect("right");
    }
    let error = corrupt.repair().expect_err("other bytes than were written").to_string();
    assert!(error.contains("00000001.log") && error.contains("differ from those written here"), "{error}");
}

#[test]
fn an_unreadable_sector_is_repaired_even_where_nothing_was_written() {
    let member = member(true, Hints::None);
    let device = member.device();
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("intact");
    let prepared = engine.preparer.prepare(0).expect("made");
    engine.writer.run(Job::List(prepared)).expect("listed");
    drop(engine);
    device.kill();
    let image = device.snapshot();
    let tail = member.ends.last().expect("some");
    let files: Vec<String> =
        device.boot().list().expect("listed").into_iter().filter(|name| name.ends_with(".log")).collect();
    assert!(files.len() > member.ends.len(), "a prepared one, too: {files:?}");
    for (name, offset) in files.iter().flat_map(|name| (0..SMALL).step_by(512).map(move |offset| (name, offset))) {
        device.restore(image.clone());
        device.make_unreadable(name, offset).expect("there");
        let what = format!("{name} at {offset}");
        if try_repair(&member, &device, &what) {
            member.check(&device, &what);
            continue;
        }
        // Obstacles: the header block of the tail, and the last header of the log.
        let last_header = tail.1 - 96..tail.1;
        let hits_last_header = offset < last_header.end && offset + 512 > last_header.start;
        assert!(*name == tail.0 && (offset == 0 || hits_last_header), "{what}: an obstacle");
    }
}

#[test]
fn a_lack_of_descriptors_is_not_corruption() {
    let member = member(true, Hints::Made);
    for (name, _) in &member.ends {
        let device = member.device();
        device.overwrite(&member.ends[0].0, HEADER_BLOCK + 40, &[0; 600]).expect("overwritten");
        device.refuse_to_open(Some((name, rustix::io::Errno::MFILE)));
        assert!(matches!(open_log(&device), Err(Error::Io { .. })), "{name}");
        device.refuse_to_open(None);
        device.kill();
        assert!(try_repair(&member, &device, name), "{name}");
        member.check(&device, name);
    }
}

#[test]
fn new_corruption_after_interrupted_repairs_is_repaired() {
    let seed = fixture::seed();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let member = member(true, Hints::Made);
    for round in 0..150 {
        let device = member.device();
        let what = format!("APEXKV_SEED={seed}, round {round}");
        for part in [0, 1, 2].map(|_| random.random_range(0..member.ends.len())) {
            // Ignore errors: an earlier repair may have replaced the file.
            let _ = device.overwrite(&member.ends[part].0, HEADER_BLOCK + 40, &[round as u8; 600]);
            let Some(corrupt) = open_or_mark_corrupt(&device) else { continue };
            assert!(corrupt.obstacle().is_none(), "{what}: {:?}", corrupt.obstacle());
            device.power_off_at(random.random_range(1..40));
            let _ = member.fill_and_repair(corrupt);
            device.clear_faults();
            device.crash(&CrashPolicy::Random);
        }
        drop(open_or_mark_corrupt(&device));
        device.kill();
        assert!(try_repair(&member, &device, &what), "{what}");
        member.check(&device, &what);
    }
}

/// Returns the corrupt log. If recovery trusted the hints and missed the corruption, marks the files as corrupt and
/// returns `None`.
fn open_or_mark_corrupt(device: &SimulatedDisk) -> Option<Box<CorruptLog>> {
    match open_log(device).expect("the directory is usable") {
        OpenOutcome::Damaged(corrupt) => Some(corrupt),
        OpenOutcome::Opened(mut opened) => {
            opened.workers.writer.run(Job::Distrust).expect("remembered");
            drop(opened);
            device.kill();
            None
        }
    }
}

#[test]
fn a_full_disk_is_repaired_in_the_space_of_the_reserve() {
    let member = member(true, Hints::Made);
    for (kind, nth) in [OperationKind::Allocate, OperationKind::Write, OperationKind::Sync]
        .into_iter()
        .flat_map(|kind| [(kind, 1), (kind, 4)])
    {
        for reserve in [true, false] {
            let device = member.device();
            if reserve {
                device.put("reserve", &[0; 4_096]);
            }
            for (name, _) in &member.ends {
                device.overwrite(name, HEADER_BLOCK + 40, &[0; 600]).expect("overwritten");
            }
            let corrupt = open_corrupt(&device);
            // A repair needs space only for temporary files; slot files are preallocated.
            let effect = Effect::Fail(rustix::io::Errno::NOSPC);
            device.inject(Fault { kind: Some(kind), name: ".tmp".to_owned(), nth, lasting: false, effect });
            let repaired = member.fill_and_repair(corrupt);
            let what = format!("{kind:?} {nth}, reserve {reserve}");
            match repaired {
                Ok(OpenOutcome::Opened(_)) => {}
                Ok(OpenOutcome::Damaged(_)) => panic!("{what}: repaired, but corrupt again"),
                Err(error) => assert!(!reserve && matches!(error, Error::Io { .. }), "{what}: {error}"),
            }
            device.clear_faults();
            device.kill();
            assert!(try_repair(&member, &device, &what), "{what}");
            member.check(&device, &what);
        }
    }
}

#[test]
fn a_segment_of_a_newer_version_is_not_corruption() {
    let member = member(true, Hints::Made);
    for (name, _) in &member.ends {
        let device = member.device();
        let mut block = device.durable(name).expect("there");
        block.truncate(HEADER_BLOCK as usize);
        block[8..12].copy_from_slice(&3_u32.to_le_bytes());
        let crc = crc32fast::hash(&[&block[..12], &block[16..]].concat());
        block[12..16].copy_from_slice(&crc.to_le_bytes());
        device.overwrite(name, 0, &block).expect("overwritten");
        let error = open_log(&device).expect_err("its format is not known").to_string();
        assert!(error.contains(name) && error.contains("start a newer apexkv"), "{error}");
    }
}

fn open_corrupt(device: &SimulatedDisk) -> Box<CorruptLog> {
    match open_log(device).expect("surveyed") {
        OpenOutcome::Damaged(corrupt) => corrupt,
        OpenOutcome::Opened(_) => panic!("the corruption was not noticed"),
    }
}

#[test]
fn a_node_with_a_corrupt_value_outside_its_log_serves_all_other_values() {
    let member = member(true, Hints::Needed);
    let device = member.device();
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("intact");
    engine.writer.run(Job::Distrust).expect("remembered");
    let merged = engine.store.scan(b"", b"", usize::MAX, usize::MAX, false).entries;
    let (lost, located) =
        merged.into_iter().find(|(_, located)| located.segment.name().ends_with(".data")).expect("a merge has run");
    let name = located.segment.name().to_owned();
    let sector = u64::from(located.offset) + 1_000;
    drop((located, engine));
    device.kill();
    device.make_unreadable(&name, sector).expect("there");
    let corrupt = open_corrupt(&device);
    assert!(corrupt.has_log() && !corrupt.is_complete());
    let OpenOutcome::Opened(opened) = corrupt.open_log().expect("the log is intact") else {
        panic!("no entry is lost")
    };
    assert!(opened.has_state && opened.damage.as_ref().is_some_and(|text| text.contains(&name)), "{:?}", opened.damage);
    let page = opened.store.scan(b"", b"", usize::MAX, usize::MAX, false);
    assert_eq!(page.entries.len(), member.contents.len());
    for (key, located) in &page.entries {
        let mut value = Vec::new();
        let read = opened.store.read(key, located, &mut value);
        assert_eq!(read.is_err(), *key == lost, "{key:?}: {read:?}");
        assert!(read.is_err() || value == member.contents[&key.to_vec()].1, "{key:?}");
    }
}

#[test]
fn an_entry_lost_between_the_survey_and_the_opening_of_a_log_restarts_the_repair() {
    let member = member(true, Hints::Needed);
    let device = member.device();
    device.rot(&member.ends[0].0.replace(".log", ".hint"), 100, 1).expect("rotted");
    let OpenOutcome::Opened(opened) = open_corrupt(&device).open_log().expect("the log is intact") else {
        panic!("no entry is lost")
    };
    assert_eq!((opened.has_state, opened.log.last().index), (false, member.first() + member.records.len() as u64 - 1));
    drop(opened);
    device.kill();
    let surveyed = open_corrupt(&device);
    assert!(surveyed.has_log() && surveyed.wanted().is_empty());
    device.overwrite(&member.ends[1].0, member.ends[1].1 - 1_000, &[9; 700]).expect("overwritten");
    let OpenOutcome::Damaged(again) = surveyed.open_log().expect("other nodes have the entry") else {
        panic!("an entry is lost")
    };
    assert!(!again.has_log() && !again.wanted().is_empty(), "{}", again.cause());
}
