//! Corruption in a single-node cluster: the node refuses to start, names the file and offset, and never loses entries
//! silently.

use super::*;
use crate::storage::disk::simulated::DiskImage;
use crate::storage::files::fill;
use crate::storage::files::segment::{HEADER_BLOCK, SegmentHeader};
use crate::storage::files::slots::SlotFile;
use crate::storage::log::writer::encode_hard_state;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub(super) const SMALL: u64 = 12 << 10;

/// A log with a sealed segment, a segment truncated by a conflict, and an open segment.
pub(super) struct SampleLog {
    pub(super) image: DiskImage,
    pub(super) records: Vec<Vec<u8>>,
    pub(super) ends: Vec<(String, u64)>,
}

pub(super) fn sample(closed: bool) -> SampleLog {
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("opened");
    engine.set_term(1).expect("stored");
    let step = |engine: &mut Engine, value: &[u8]| {
        engine.set(b"key", value).expect("staged");
        engine.flush().expect("flushed");
    };
    for bytes in [0, 100, 2_000, 4_500, 3_000] {
        step(&mut engine, &vec![0; bytes]);
    }
    for bytes in [0, 700, 1_000] {
        engine.set(b"conflict", &vec![1; bytes]).expect("staged");
    }
    engine.flush().expect("flushed");
    engine.truncate(engine.last().index - 1);
    engine.set_term(2).expect("stored");
    step(&mut engine, &[0; 4_096]);
    engine.apply();
    step(&mut engine, &[2; 1_300]);
    if closed {
        engine.log.close_when_idle();
        engine.flush().expect("closed");
    }
    let ends = engine.log.segments.iter().map(|held| (held.segment.name().to_owned(), held.end)).collect();
    let records = engine.records();
    drop(engine);
    device.kill();
    SampleLog { image: device.snapshot(), records, ends }
}

impl SampleLog {
    /// Applies `corrupt` to a copy of the log, and opens it.
    fn open_after(&self, corrupt: impl FnOnce(&SimulatedDisk)) -> Result<Engine> {
        let device = SimulatedDisk::new(1);
        device.restore(self.image.clone());
        corrupt(&device);
        Engine::open_with(device.boot(), SMALL)
    }

    fn assert_intact(&self, engine: Result<Engine>, what: &str) {
        let mut engine = engine.unwrap_or_else(|error| panic!("{what}: {error}"));
        assert!(
            engine.records() == self.records,
            "{what}: {} of {} entries",
            engine.log.last().index,
            self.records.len()
        );
    }
}

#[test]
fn the_sample_has_every_kind_of_segment() {
    let sample = sample(false);
    assert!(sample.ends.len() >= 3, "{:?}", sample.ends);
    sample.assert_intact(sample.open_after(|_| ()), "intact");
}

#[test]
fn any_flipped_bit_below_the_end_is_refused_with_file_and_offset() {
    let seed: u64 = rand::random();
    eprintln!("seed {seed}");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    for closed in [false, true] {
        let sample = sample(closed);
        let tail = sample.ends.len() - 1;
        for (number, (name, end)) in sample.ends.iter().enumerate() {
            for offset in (0..*end).filter(|offset| is_worth_flipping(*offset, *end)) {
                if closed && (number != tail || end - offset > 200) {
                    continue;
                }
                let mask = 1 << random.random_range(0..8);
                let what = format!("closed {closed}, {name} at {offset} with mask {mask}");
                let error = sample.open_after(|device| device.rot(name, offset, mask).expect("rotted"));
                let error = error.err().unwrap_or_else(|| panic!("{what}: not noticed"));
                let named = corrupt_offset(&error, name);
                assert!(named <= offset, "{what}: {error}");
            }
        }
    }
}

/// Selects every byte of metadata, and a sample of the long runs of zeros in the header block and in large values.
pub(super) fn is_worth_flipping(offset: u64, end: u64) -> bool {
    if offset < HEADER_BLOCK {
        offset < 80 || offset % 256 == 1
    } else {
        offset < HEADER_BLOCK + 400 || end - offset < 300 || offset % 24 == 3
    }
}

#[test]
fn flips_after_the_end_lose_nothing() {
    let sample = sample(false);
    for (name, end) in &sample.ends {
        for offset in (*end..SMALL).step_by(397).chain(*end..*end + 100) {
            let what = format!("{name} at {offset}");
            sample.assert_intact(
                sample.open_after(|device| device.rot(name, offset.min(SMALL - 1), 4).expect("rotted")),
                &what,
            );
        }
    }
}

#[test]
fn a_shorter_or_missing_file_is_refused() {
    let sample = sample(true);
    for (name, _) in &sample.ends {
        for length in (0..SMALL).step_by(1023).chain([SMALL - 1, 4096, 4097]) {
            let opened = sample.open_after(|device| device.truncate(name, length).expect("truncated"));
            let error = opened.err().unwrap_or_else(|| panic!("{name} truncated to {length}"));
            assert!(corrupt_offset(&error, name) <= length, "{error}");
        }
        let error = sample.open_after(|device| device.delete(name).expect("deleted")).err();
        corrupt_offset(&error.unwrap_or_else(|| panic!("{name} is missing")), name);
    }
}

#[test]
fn a_lost_sector_of_the_last_batch_is_noticed_once_it_is_closed() {
    let closed = sample(true);
    let (name, end) = closed.ends.last().expect("there is a tail").clone();
    // A whole sector of the last record, before the closing batch.
    let offset = (end - 96 - 600) / 512 * 512;
    let opened = closed.open_after(|device| {
        let file = device.boot().open(&name).expect("opened");
        let (header, _) = SegmentHeader::read(&*file, &name, 0xC1).expect("intact");
        let mut bytes = vec![0; 512];
        fill::fill(header.seed, offset, &mut bytes);
        device.overwrite(&name, offset, &bytes).expect("overwritten");
    });
    let named = corrupt_offset(&opened.err().expect("a batch that was durable is not torn"), &name);
    assert!(named < offset + 512 && named + 2_000 > offset, "{named} is in the batch of the sector at {offset}");
}

#[test]
fn a_misdirected_write_is_refused() {
    let sample = sample(false);
    let (name, end) = sample.ends.last().expect("there is a tail").clone();
    let opened = sample.open_after(|device| {
        let bytes = device.durable(&name).expect("there");
        let from = HEADER_BLOCK as usize;
        let to = (end - 512) / 16 * 16;
        device.overwrite(&name, to, &bytes[from..from + 96]).expect("overwritten");
    });
    corrupt_offset(&opened.err().expect("a batch at the wrong offset"), &name);
}

#[test]
fn an_unreadable_sector_is_corruption_and_not_the_end_of_the_log() {
    let sample = sample(false);
    for (name, end) in &sample.ends {
        let opened = sample.open_after(|device| device.make_unreadable(name, end - 600).expect("marked"));
        let error = opened.err().unwrap_or_else(|| panic!("{name}: it started"));
        assert!(corrupt_offset(&error, name) <= end - 600, "{error}");
    }
}

#[test]
fn files_that_contradict_each_other_are_refused() {
    let sample = sample(false);
    let older_term = sample.open_after(|device| {
        let (mut file, _) = SlotFile::open(&device.boot(), "hardstate").expect("opened");
        file.write(&encode_hard_state(&HardState { term: 1, vote: None })).expect("written");
    });
    corrupt_offset(&older_term.err().expect("the log is of term 2"), "hardstate");
    let empty_manifest = sample.open_after(|device| {
        let (mut file, _) = SlotFile::open(&device.boot(), "manifest").expect("opened");
        file.write(&crate::storage::files::manifest::Manifest::default().encode()).expect("written");
    });
    corrupt_offset(&empty_manifest.err().expect("segments with batches are not listed"), "00000001.log");
    let newer = sample.open_after(|device| {
        let (mut file, _) = SlotFile::open(&device.boot(), "manifest").expect("opened");
        file.write(&[9, 0, 0, 0]).expect("written");
    });
    let reason = newer.err().expect("a newer format").to_string();
    assert!(reason.contains("format version 9"), "{reason}");
}

#[test]
fn an_unlisted_segment_is_removed_and_a_prepared_one_is_used() {
    let device = SimulatedDisk::new(1);
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("opened");
    let segment = engine.preparer.prepare(0).expect("prepared");
    assert_eq!(segment.name(), "00000001.log");
    drop(engine);
    device.kill();
    let mut engine = Engine::open_with(device.boot(), SMALL).expect("reopened");
    assert!(!device.list().expect("listed").iter().any(|name| name == "00000001.log"));
    engine.ensure_capacity(|log| log.room(1)).expect("prepared");
    drop(engine);
    device.kill();
    let engine = Engine::open_with(device.boot(), SMALL).expect("reopened");
    assert_eq!(engine.log.prepared(), 1);
}
