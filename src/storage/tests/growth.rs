//! Tests of files that grow with the store.

use super::scaled::{ScaledNode, scaled};
use super::*;
use crate::storage::compaction::snapshot::{SnapshotError, SnapshotPosition};
use crate::storage::compaction::snapshot_size::ManifestFit;
use crate::storage::files::data_file::record_bytes;
use crate::storage::files::manifest::{FILES_MAX, room_beside};
use crate::storage::files::sizing::Sizing;
use crate::storage::recovery::restore::{Restorer, SizeFlags};

const WEIGHT: usize = 128;
const VALUE_BYTES: usize = 3_900;
/// The keys that fill the manifest if files do not grow.
const OLD_CAP: u32 = 3 * (FILES_MAX / WEIGHT) as u32;

fn assert_within_bounds(node: &ScaledNode) {
    let files = node.engine.snapshots.listed_files();
    assert!(files <= FILES_MAX / 2 / WEIGHT, "{files} files");
    assert!(node.largest_file() <= node.engine.log.reserve.bytes() / 2, "{:?}", node.engine.log.reserve);
}

/// Some garbage is always there, and must not keep the files from being joined.
fn grown(keys: u32) -> ScaledNode {
    let mut node = ScaledNode::new(1, scaled(WEIGHT));
    for key in 0..keys {
        node.set(&key.to_le_bytes(), VALUE_BYTES);
        if key % 12 == 0 {
            for _ in 0..6 {
                node.set(b"hot", VALUE_BYTES);
            }
            node.retire(0);
            node.merge(false);
            assert_within_bounds(&node);
        }
    }
    node.settle();
    node
}

fn send(from: &ScaledNode, to: &ScaledNode) -> std::result::Result<ReceivedSnapshot, SnapshotError> {
    let snapshot = from.engine.log.snapshot().expect("there are hints");
    let mut writer = to.engine.snapshots.begin_sized(snapshot.last, snapshot.hash, snapshot.least_bytes());
    let mut reader = from.engine.snapshots.read(snapshot, SnapshotPosition::default());
    let mut records = Vec::new();
    while let Some((position, _)) = reader.read(1 << 20, &mut records).expect("intact") {
        writer.take(position, &records)?;
        records.clear();
    }
    writer.finish(members(1, EntryId::default()))
}

fn restorer(device: &SimulatedDisk, last: EntryId) -> Restorer {
    let bootstrap = BootstrapRecord { cluster: 0xB0, members: vec![InitialMember { id: ID.into(), uuid: 1 }] };
    Restorer::begin(device.boot(), ID, bootstrap, last).expect("empty").with_sizing(scaled(WEIGHT))
}

#[test]
fn a_store_of_fourteen_times_the_old_cap_is_sent_and_restored() {
    let mut node = grown(14 * OLD_CAP);
    // The snapshot ends before this value.
    let model = node.model.clone();
    node.set(b"filler", 12_000);
    node.settle();

    let mut receiver = ScaledNode::new(2, scaled(WEIGHT));
    let received = send(&node, &receiver).expect("it fits");
    receiver.engine.install(received).expect("listed");
    receiver.model = model;
    assert_within_bounds(&receiver.crash());

    let device = SimulatedDisk::new(3);
    let mut restorer = restorer(&device, node.engine.last());
    let lengths = node.model.iter().map(|(key, (_, value))| record_bytes(key.len(), value.len(), false, None));
    restorer.plan_files(lengths, SizeFlags { segment_bytes: Some(SEGMENT), reserve_bytes: None }).expect("it fits");
    for (key, (index, value)) in &node.model {
        restorer.append(EntryId { term: 1, index: *index }, key, value, 0).expect("written");
    }
    restorer.finish().expect("restored");
    assert_within_bounds(&ScaledNode::open(device, scaled(WEIGHT), node.model));
}

#[test]
fn a_full_disk_merges_grown_files_after_a_restart_and_the_reserve_shrinks_with_them() {
    let mut node = grown(2 * OLD_CAP);
    assert_eq!(node.engine.log.extra_reserve_bytes(), node.engine.preparer.reserve_held() - 2 * SEGMENT);
    for key in (0..2 * OLD_CAP).step_by(10) {
        node.delete(&key.to_le_bytes());
    }
    node.set(b"filler", 12_000);
    node.retire(0);
    node.engine.merger.use_up_reserve();
    node = node.crash();
    // Other programs leave only the reserve.
    let missing = node.engine.log.reserve.missing();
    node.device.set_size(Some(node.device.used_bytes() + missing));
    node.engine.preparer.keep_reserve().expect("it just fits");
    let before = node.engine.log.disk_bytes();
    while node.merge(true) {}
    assert!(node.engine.log.disk_bytes() < before / 100 * 92);

    node.device.set_size(None);
    for key in 0..2 * OLD_CAP {
        node.delete(&key.to_le_bytes());
    }
    for _ in 0..6 {
        node.set(b"filler", 11_000);
        node.settle();
    }
    assert_eq!(node.engine.preparer.reserve_held(), 2 * SEGMENT, "{:?}", node.engine.log.files);
}

#[test]
fn a_snapshot_or_a_restore_that_cannot_fit_is_refused_with_a_remedy() {
    let node = grown(2 * OLD_CAP);
    let receiver = ScaledNode::new(2, Sizing { has_fixed_reserve: true, ..scaled(WEIGHT) });
    let sent = send(&node, &receiver);
    assert!(matches!(&sent, Err(SnapshotError::Full(reason)) if reason.contains("--reserve-bytes")), "{sent:?}");
    let snapshot = node.engine.log.snapshot().expect("there are hints");
    let size = node.engine.snapshots.measure(&snapshot, &mut || Ok(())).expect("intact");
    assert_eq!(receiver.engine.snapshots.room_for(size, snapshot.files()).manifest, ManifestFit::Never);
    let room = receiver.engine.snapshots.room_for(Default::default(), 2 * (FILES_MAX / WEIGHT) as u32);
    assert_eq!(room.manifest, ManifestFit::Never);

    let mut restorer = restorer(&SimulatedDisk::new(3), node.engine.last());
    let mut plan = |segment_bytes, reserve_bytes| {
        let eight_tebibytes = std::iter::repeat_n(1 << 20, (8 << 20) / WEIGHT);
        restorer.plan_files(eight_tebibytes, SizeFlags { segment_bytes, reserve_bytes })
    };
    plan(None, None).expect("the files grow");
    plan(Some(1 << 30), Some(128 << 20)).expect("the flag sets their size");
    let error = plan(None, Some(128 << 20)).expect_err("the reserve bounds them");
    assert!(error.to_string().contains("--reserve-bytes"), "{error}");
}

#[test]
fn a_restore_warns_of_many_files_and_accepts_all_that_a_manifest_lists() {
    const FILE_BYTES: u64 = 64 << 20;
    let mut restorer = restorer(&SimulatedDisk::new(3), EntryId { term: 1, index: 1 }).with_sizing(scaled(1));
    let flags = SizeFlags { segment_bytes: Some(FILE_BYTES), reserve_bytes: Some(2 * FILE_BYTES) };
    let mut plan = |files| restorer.plan_files(std::iter::repeat_n(FILE_BYTES, files), flags);
    assert_eq!(plan(FILES_MAX / 2).expect("it fits"), None);
    for files in [FILES_MAX / 2 + 1, FILES_MAX, room_beside(0, 1)] {
        let warning = plan(files).expect("release 0.4.0 restores it").expect("a warning");
        assert!(warning.contains(&format!("{files} files")) && warning.contains("--reserve-bytes"), "{warning}");
    }
    plan(room_beside(0, 1) + 1).expect_err("no manifest lists so many");
}

#[test]
fn a_backup_delays_the_joins_of_its_own_files_only() {
    let mut node = ScaledNode::new(1, scaled(WEIGHT));
    for key in 0..120_u32 {
        node.set(&key.to_le_bytes(), VALUE_BYTES);
    }
    node.retire(0);
    let backup = node.engine.log.state_at(&node.engine.applier);
    for key in 120..OLD_CAP {
        node.set(&key.to_le_bytes(), VALUE_BYTES);
        node.settle();
    }
    // The backup also reads the segment that was active, which is no file of its snapshot.
    assert!(node.merged_bytes > 0 && node.engine.log.dropped.len() == 1, "{:?}", node.engine.log.dropped);
    drop(backup);
    node.settle();
    assert!(node.engine.log.files.len() < 30, "{:?}", node.engine.log.files);
}

#[test]
fn a_long_log_gets_longer_segments() {
    let mut node = ScaledNode::new(1, Sizing { has_fixed_segments: false, ..scaled(WEIGHT) });
    for key in 0..4 * OLD_CAP {
        node.set(&key.to_le_bytes(), VALUE_BYTES);
        node.retire(u64::MAX);
    }
    node = node.crash();
    node.retire(0);
    assert_within_bounds(&node);
    assert!(node.engine.preparer.prepare(0).expect("prepared").length() < node.largest_file() / 4);
}

#[test]
fn files_with_full_hints_are_not_joined_for_ever() {
    let mut node = ScaledNode::new(1, Sizing { memory_bytes: Sizing::of(64 * 2_048).memory_bytes, ..scaled(WEIGHT) });
    for key in 0..3_000_u32 {
        node.set(&key.to_le_bytes(), 350);
        if key % 30 == 0 {
            node.settle();
        }
    }
    assert!(node.engine.log.files.len() > 2 * node.engine.log.growth.many_files());
    assert!(node.merged_bytes < 4 * node.engine.log.disk_bytes(), "{}", node.merged_bytes);
}

#[test]
fn merges_are_behind_only_with_a_backlog() {
    for (weight, keys, writes, is_behind) in [(1, 200, 230_u32, false), (1, 100, 230, true), (WEIGHT, 230, 230, true)] {
        let mut node = ScaledNode::new(1, scaled(weight));
        for number in 0..writes {
            node.set(&(number % keys).to_le_bytes(), VALUE_BYTES);
        }
        node.retire(0);
        assert_eq!(node.engine.log.next_merge(false).expect("there is work").is_behind, is_behind, "{keys} keys");
    }
}

#[test]
fn the_scrub_reads_a_file_once_and_paces_within_it() {
    let node = grown(OLD_CAP);
    let mut after = 0;
    while let Some((id, job)) = node.engine.log.next_scrub(after) {
        after = id;
        let before = node.device.bytes_read();
        let mut steps = Vec::new();
        node.engine.scrubber.scrub(&job, &mut |bytes| steps.push(bytes)).expect("intact");
        assert!(steps.iter().all(|bytes| *bytes <= SEGMENT), "{steps:?}");
        assert!(node.device.bytes_read() - before < steps.iter().sum::<u64>() * 3 / 2);
    }
}
