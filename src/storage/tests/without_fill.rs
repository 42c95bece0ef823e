//! Segments without fill: the marker alone tells torn writes from corruption, whatever the bytes look like. `crashes`
//! and `repair` run their workloads on such segments too.

use super::*;
use crate::runtime::fixture;
use crate::storage::disk::simulated::{CrashPolicy, DiskImage};
use crate::storage::files::segment::HEADER_BLOCK;
use crate::storage::log::preparer::WITHOUT_FILL;
use crate::storage::repair::OpenOutcome;
use crate::storage::tests::corruption::SMALL;
use crate::storage::tests::crashes::policies;
use crate::storage::tests::inspect::checked_report_of;
use crate::storage::tests::repair::bootstrap_as_one_of_three;

const TAIL: &str = "00000001.log";
const COPIES: [u64; 2] = [SMALL, SMALL + 4096];
/// The disk operations of one batch: its write and sync, the writes of both copies of the marker, and their sync.
const BATCH_OPERATIONS: u64 = 5;

fn open(device: &SimulatedDisk) -> Result<Engine> {
    Engine::open_with(device.boot(), SMALL).map(|engine| Engine { regular_request: WITHOUT_FILL, ..engine })
}

/// Writes a batch whose value is all zeros, like the space that was never written.
fn write(engine: &mut Engine, bytes: usize) -> Result<()> {
    engine.set(b"key", &vec![0; bytes])?;
    engine.flush()
}

/// Writes three batches, without a closing batch.
fn begin(device: &SimulatedDisk) -> Engine {
    let mut engine = open(device).expect("opened");
    engine.set_term(1).expect("stored");
    for bytes in [100, 0, 1_500] {
        write(&mut engine, bytes).expect("written");
    }
    assert!(engine.log.is_without_fill());
    engine
}

/// Returns the disk after [`begin`], and the end of its last batch.
fn sample(device: Arc<SimulatedDisk>) -> (DiskImage, u64) {
    let end = begin(&device).log.segments[0].end;
    device.kill();
    (device.snapshot(), end)
}

fn copy_of(image: &DiskImage) -> Arc<SimulatedDisk> {
    let device = SimulatedDisk::new(1);
    device.restore(image.clone());
    device
}

/// Returns the offset at which both a start and an inspection find the tail corrupt.
#[track_caller]
fn refused_at(device: &SimulatedDisk, what: &str) -> u64 {
    checked_report_of(device, what);
    corrupt_offset(&open(device).err().unwrap_or_else(|| panic!("{what}: not noticed")), TAIL)
}

#[test]
fn preallocation_writes_only_the_header_and_the_marker() {
    let device = SimulatedDisk::new(1);
    let mut engine = open(&device).expect("opened");
    let filled = engine.preparer.prepare(0).expect("prepared");
    let segment = engine.preparer.prepare(WITHOUT_FILL).expect("prepared");
    assert_eq!(segment.capacity(), filled.capacity(), "both take the same records");
    let bytes = device.durable(segment.name()).expect("there");
    assert!(bytes[HEADER_BLOCK as usize..SMALL as usize].iter().all(|byte| *byte == 0));
    assert!(COPIES.iter().all(|copy| bytes[*copy as usize..].starts_with(b"AKVM")));
}

#[test]
fn a_disk_that_is_almost_full_gets_filled_segments() {
    let device = SimulatedDisk::new(1);
    let mut engine = open(&device).expect("opened");
    device.set_free_bytes(Some(5 * SMALL));
    assert!(engine.preparer.prepare(WITHOUT_FILL).expect("prepared").has_marker());
    assert!(!engine.preparer.prepare(WITHOUT_FILL).expect("prepared").has_marker());
}

#[test]
fn a_restart_on_a_full_disk_continues_in_the_tail_and_keeps_a_prepared_segment() {
    let device = SimulatedDisk::new(1);
    begin(&device).ensure_capacity(|log| log.room_after_truncation(1)).expect("prepared");
    device.set_free_bytes(Some(0));
    for last in 3..6 {
        device.crash(&CrashPolicy::LoseAll);
        checked_report_of(&device, "intact");
        let mut engine = open(&device).expect("opened");
        assert_eq!((engine.last().index, engine.log.is_without_fill(), engine.log.prepared()), (last, true, 1));
        write(&mut engine, 10).expect("written");
        assert_eq!(engine.log.segments.len(), 1);
    }
}

#[test]
fn a_power_cut_while_a_prepared_segment_is_discarded_loses_nothing() {
    for nth in 1.. {
        let device = SimulatedDisk::new(nth);
        let mut engine = begin(&device);
        engine.ensure_capacity(|log| log.room_after_truncation(1)).expect("prepared");
        let name = engine.log.prepared[0].name().to_owned();
        engine.log.discard_ready_without_fill();
        device.power_off_at(nth);
        let is_done = engine.flush().is_ok() && !device.is_off();
        device.clear_faults();
        assert!(!is_done || !engine.writer.disk.list().expect("listed").contains(&name));
        let off = device.snapshot();
        for policy in policies(&device.unsynced()) {
            let what = format!("operation {nth}, {policy:?}");
            device.restore(off.clone());
            device.crash(&policy);
            checked_report_of(&device, &what);
            let engine = open(&device).unwrap_or_else(|error| panic!("{what}: {error}"));
            let is_kept = engine.writer.disk.list().expect("listed").contains(&name);
            assert_eq!((engine.last().index, engine.log.prepared()), (3, usize::from(is_kept && !is_done)), "{what}");
        }
        if is_done {
            break;
        }
    }
}

#[test]
fn batches_stop_short_of_the_marker() {
    let device = SimulatedDisk::new(1);
    let mut engine = begin(&device);
    // A batch header, a record header, an operation with its key, and the closing batch leave this much for the value.
    let bytes = SMALL - engine.log.segments[0].end - 96 - 32 - 12 - 96;
    engine.ensure_capacity(|log| log.room_after_truncation(1)).expect("prepared");
    write(&mut engine, bytes as usize).expect("written");
    engine.log.close_when_idle();
    engine.flush().expect("closed");
    assert_eq!(engine.log.segments.back().map(|last| last.end), Some(SMALL));
    device.crash(&CrashPolicy::LoseAll);
    let mut engine = open(&device).expect("opened");
    write(&mut engine, 0).expect("written");
    assert_eq!((engine.last().index, engine.log.segments.len()), (5, 2));
}

#[test]
fn any_flipped_bit_before_the_marker_is_refused() {
    let (image, end) = sample(SimulatedDisk::new(1));
    for offset in fixture::one_in(8, fixture::seed(), (0..80).chain(HEADER_BLOCK..end)).into_iter().chain([8, end - 1])
    {
        let device = copy_of(&image);
        device.rot(TAIL, offset, 1 << (offset % 8)).expect("rotted");
        assert!(refused_at(&device, &format!("offset {offset}")) <= offset);
    }
}

#[test]
fn acknowledged_batches_that_turn_into_zeros_are_refused() {
    let (image, end) = sample(SimulatedDisk::new(1));
    for from in (HEADER_BLOCK..end).step_by(16) {
        let device = copy_of(&image);
        device.overwrite(TAIL, from, &vec![0; (end - from) as usize]).expect("overwritten");
        assert!(refused_at(&device, &format!("zeros from {from}")) < end);
    }
}

#[test]
fn any_bytes_after_the_marker_are_sealed_off() {
    let (image, end) = sample(SimulatedDisk::new(1));
    for offset in [end, end + 95, end + 96, SMALL - 1] {
        let device = copy_of(&image);
        device.rot(TAIL, offset, 4).expect("rotted");
        let engine = open(&device).expect("opened");
        assert_eq!((engine.last().index, engine.log.active), (3, false), "offset {offset}");
    }
}

#[test]
fn one_copy_of_the_marker_is_enough_and_none_is_corruption() {
    let (image, end) = sample(SimulatedDisk::new(1));
    for copy in COPIES {
        let rotten = || {
            let device = copy_of(&image);
            device.rot(TAIL, copy + 13, 1).expect("rotted");
            device
        };
        let engine = open(&rotten()).expect("opened");
        assert_eq!(
            (engine.last().index, engine.log.active),
            (3, false),
            "the segment is sealed, and then needs no marker"
        );
        let device = rotten();
        device.rot(TAIL, end - 100, 1).expect("rotted");
        assert!(refused_at(&device, "a copy and a batch") < end);
        let device = rotten();
        device.rot(TAIL, COPIES[0] + COPIES[1] - copy, 1).expect("rotted");
        assert_eq!(refused_at(&device, "both copies"), SMALL);
    }
}

#[test]
fn a_lost_write_of_the_marker_loses_no_batch() {
    for lost in [&COPIES[..1], &COPIES[1..], &COPIES[..]] {
        let device = SimulatedDisk::new(1);
        let mut engine = begin(&device);
        let before = device.durable(TAIL).expect("there");
        for bytes in [700, 700] {
            write(&mut engine, bytes).expect("written");
        }
        let fourth = u64::from(engine.log.segments[0].offsets[3]);
        device.kill();
        for copy in lost {
            device.overwrite(TAIL, *copy, &before[*copy as usize..][..512]).expect("overwritten");
        }
        let corrupt = copy_of(&device.snapshot());
        let torn = copy_of(&device.snapshot());
        assert_eq!(open(&device).expect("opened").last().index, 5, "{lost:?}");
        corrupt.rot(TAIL, fourth + 100, 1).expect("rotted");
        assert!(refused_at(&corrupt, "a valid batch follows") <= fourth);
        if lost.len() == 1 {
            torn.rot(TAIL, fourth + 1_200, 1).expect("rotted");
            assert!(refused_at(&torn, "the newer copy counts") > fourth);
        }
    }
}

/// A start acknowledges every batch that it finds, so it must also make sure that later corruption there is noticed.
#[test]
fn a_batch_that_survives_a_power_cut_at_any_step_is_protected_from_then_on() {
    let mut kept = 0;
    let mut lost = 0;
    for nth in 1..=BATCH_OPERATIONS {
        let device = SimulatedDisk::new(nth);
        let mut engine = begin(&device);
        device.power_off_at(nth);
        write(&mut engine, 1_001).expect_err("the power is off");
        let fourth = u64::from(engine.log.segments[0].offsets[3]);
        let off = device.snapshot();
        for policy in policies(&device.unsynced()) {
            let what = format!("operation {nth}, {policy:?}");
            device.restore(off.clone());
            device.crash(&policy);
            checked_report_of(&device, &what);
            let last = open(&device).unwrap_or_else(|error| panic!("{what}: {error}")).last().index;
            assert!(last == 4 || (last == 3 && nth <= 2), "{what}: {last} entries");
            if last == 3 {
                lost += 1;
                continue;
            }
            kept += 1;
            device.crash(&CrashPolicy::LoseAll);
            let image = device.snapshot();
            for copy in COPIES {
                let device = copy_of(&image);
                for offset in [copy, fourth + 100] {
                    device.rot(TAIL, offset, 1).expect("rotted");
                }
                assert!(refused_at(&device, &what) <= fourth, "{what}");
            }
        }
    }
    assert!(kept > 0 && lost > 0, "{kept} kept, {lost} lost");
}

/// The records match their CRC, because the value's zeros read the same either way. Only the padding is missing.
#[test]
fn a_batch_of_zeros_without_its_last_sector_is_torn() {
    let device = SimulatedDisk::new(1);
    let mut engine = begin(&device);
    device.power_off_at(2);
    write(&mut engine, 2_001).expect_err("the power is off");
    let offset = (engine.log.segments[0].end - 1) / 512 * 512;
    device.crash(&CrashPolicy::TearAt { name: TAIL.into(), offset });
    let engine = open(&device).expect("opened");
    assert_eq!((engine.last().index, engine.log.active), (3, false));
}

#[test]
fn the_marker_gives_the_exact_vote_floor() {
    let device = SimulatedDisk::new(1);
    bootstrap_as_one_of_three(&device);
    let (image, end) = sample(device);
    for from in [HEADER_BLOCK, HEADER_BLOCK + 240] {
        let device = copy_of(&image);
        device.overwrite(TAIL, from, &vec![0; (end - from) as usize]).expect("overwritten");
        let options = Options { segment_bytes: SMALL, reserve_bytes: 0 };
        let opened = open_directory(device.boot())
            .and_then(|directory| directory.open_log(&options))
            .and_then(OpenOutcome::or_quarantine);
        assert_eq!(opened.expect("quarantined").floor, EntryId { term: 1, index: 3 }, "zeros from {from}");
    }
}

#[test]
fn a_fill_rests_only_while_it_is_ahead_of_the_log() {
    const LENGTH: u64 = 2 << 20;
    let mut engine = Engine::open_with(SimulatedDisk::new(1).boot(), LENGTH).expect("opened");
    engine.set_term(1).expect("stored");
    write(&mut engine, 100).expect("written");
    let rests = |engine: &mut Engine, is_awaited| {
        let mut rests = Vec::new();
        engine.log.publish_demand(is_awaited);
        engine.preparer.prepare_paced(0, &mut |may_rest| rests.push(may_rest)).expect("prepared");
        rests
    };
    assert_eq!(rests(&mut engine, false), [true; 8]);
    assert_eq!(rests(&mut engine, true), [false; 8]);
    write(&mut engine, 1 << 20).expect("written");
    assert_eq!(rests(&mut engine, false), [false, false, false, false, true, true, true, true], "it catches up first");
}
