//! Tests of what watches need from a replica: the announcement of the commit index, and a history that lasts within its
//! budget and gives up the files of merges.

use crate::raft::{Message, NodeId, Settings};
use crate::replica::event::Request;
use crate::replica::fixture::Fixture;
use crate::replica::maintenance::HistoryBudget;
use crate::replica::maintenance::tests::{LeaderFixture, SECOND};
use crate::replica::start::Limits;
use crate::storage::compaction::backup::NoChanges;
use crate::storage::files::record::{Operation, encode_operation};
use crate::storage::index::history_range::{KeyRange, RangeAt};

fn propose(node: &mut Fixture, operations: &[Operation<'_>]) -> u64 {
    let mut records = Vec::new();
    for operation in operations {
        encode_operation(&mut records, operation);
    }
    node.request((0..operations.len() as u64).map(|slot| Request::Write { slot }).collect(), records);
    node.replica.node().last().index
}

/// Flushes, and returns the highest commit index in the messages to `peer`.
fn announced(node: &mut Fixture, peer: NodeId) -> Option<u64> {
    let messages = node.turn().send.into_iter().filter(|outgoing| outgoing.envelope.to == peer);
    let commit = |message| {
        if let Message::Append { commit, .. } | Message::Heartbeat { commit, .. } = message {
            Some(commit)
        } else {
            None
        }
    };
    messages.filter_map(|outgoing| commit(outgoing.envelope.message)).max()
}

/// Proposes `count` writes, and has the second node acknowledge them. Returns the last index.
fn commit(leading: &mut LeaderFixture, count: usize) -> u64 {
    let matched = propose(&mut leading.node, &vec![Operation::Set { key: b"k", value: b"v" }; count]);
    leading.node.turn();
    leading.receive(SECOND, Message::Appended { matched, round: 0 });
    assert_eq!(leading.node.replica.node().commit(), matched);
    matched
}

#[test]
fn the_leader_announces_no_commit_index_above_its_applied_index() {
    let mut leading = LeaderFixture::with(Settings::default());
    leading.node.replica.limits.apply_turn = 1;
    let last = commit(&mut leading, 10);
    propose(&mut leading.node, &[Operation::Set { key: b"k", value: b"v" }]);
    assert_eq!(announced(&mut leading.node, SECOND), Some(last - 9), "in an append");
    leading.node.replica.tick(50);
    assert_eq!(announced(&mut leading.node, SECOND), Some(last - 8), "in a heartbeat");
}

#[test]
fn a_new_commit_index_is_announced_once_within_two_milliseconds() {
    let mut leading = LeaderFixture::with(Settings::default());
    for _ in 0..5 {
        let last = commit(&mut leading, 1);
        let mut waited = 0;
        while announced(&mut leading.node, SECOND) != Some(last) {
            let pause = leading.node.replica.ms_to_deadline();
            leading.node.replica.tick(pause);
            waited += pause;
            assert!(waited <= 2);
        }
        assert_eq!(announced(&mut leading.node, SECOND), None);
        leading.pass(10);
    }
}

/// A node whose last entries have deleted values that have left the log, and whose merges have dropped the files of
/// these values.
fn node_with_merged_previous_values() -> Fixture {
    let mut node = Fixture::of_cluster(
        1,
        Vec::new(),
        Settings::default(),
        Limits { retain_log_bytes: 1 << 20, ..Limits::default() },
    );
    pass(&mut node, 1_000);
    for key in 0..200 {
        propose(&mut node, &[Operation::Set { key: &[key], value: &[7; 20_000] }]);
        pass(&mut node, 300);
    }
    let keys: Vec<u8> = (0..200).collect();
    propose(&mut node, &keys.chunks(1).map(|key| Operation::Delete { key }).collect::<Vec<_>>());
    pass(&mut node, 30_000);
    assert_eq!(node.replica.applier.store().keys(), 0);
    assert_eq!(node.replica.log.file_bytes().0 >> 19, 0);
    node
}

fn pass(node: &mut Fixture, ms: u64) {
    for _ in 0..ms / 100 {
        node.replica.tick(100);
        node.turn();
    }
}

#[test]
fn the_history_gives_up_merged_files_after_ten_minutes_or_when_the_disk_is_low() {
    let releases: [fn(&mut Fixture); 3] = [
        |node| pass(node, 600_000),
        |node| node.replica.surroundings.own_disk.free = 10 << 20,
        |node| node.replica.preparing.failed("no space".to_owned(), node.replica.now, 60_000),
    ];
    for release in releases {
        let mut node = node_with_merged_previous_values();
        let before = node.disk.list().expect("the disk works");
        let last = node.replica.applier.applied();
        assert!(node.replica.applier.store().history().oldest() <= last - 199, "the deletes are in the history");
        release(&mut node);
        pass(&mut node, 1_100);
        let after = node.disk.list().expect("the disk works");
        assert!(
            before.iter().filter(|name| name.ends_with(".log") && !after.contains(name)).count() >= 2,
            "{before:?} became {after:?}"
        );
        assert_eq!(node.replica.applier.store().history().oldest(), last + 1, "even the newest entry is compacted");
    }
}

const VALUE_BYTES: usize = 20_000;

fn with_budget(mut node: Fixture, bytes: u64) -> Fixture {
    node.replica.maintenance.history_budget = HistoryBudget::Bytes(bytes);
    pass(&mut node, 1_000);
    node
}

fn short_log() -> Limits {
    Limits { retain_log_bytes: 1 << 20, ..Limits::default() }
}

fn lasting_node(budget: u64) -> Fixture {
    with_budget(Fixture::of_cluster(1, Vec::new(), Settings::default(), short_log()), budget)
}

fn restarted(node: Fixture, budget: u64) -> Fixture {
    let disk = std::sync::Arc::clone(&node.disk);
    drop(node);
    disk.kill();
    with_budget(Fixture::start(disk, Vec::new(), Settings::default(), short_log()), budget)
}

/// Fills the values of these keys with `byte`. Returns the last revision, and the bytes that merges have written.
fn overwrite(node: &mut Fixture, keys: impl IntoIterator<Item = u8>, byte: u8) -> (u64, u64) {
    let data_files = |node: &Fixture| {
        let names = node.disk.list().expect("the disk works").into_iter().filter(|name| name.ends_with(".data"));
        let length = |name: &str| node.disk.durable(name).expect("the disk works").len() as u64;
        names.map(|name| (length(&name), name)).collect::<std::collections::BTreeSet<_>>()
    };
    let before = data_files(node);
    let mut seen = before.clone();
    for key in keys {
        propose(node, &[Operation::Set { key: &[key], value: &[byte; VALUE_BYTES] }]);
        pass(node, 300);
        seen.extend(data_files(node));
    }
    (node.replica.applier.applied(), seen.difference(&before).map(|(length, _)| length).sum())
}

/// Returns the first byte of the value that the key 0 had at a revision, unless that is compacted.
fn byte_at(node: &Fixture, revision: u64) -> Option<u8> {
    let store = node.replica.applier.store();
    let page = RangeAt::new(revision).page(store, &KeyRange::Key([0].into()), 1, usize::MAX, true).ok()?;
    let mut value = Vec::new();
    store.read(&[0], &page.entries.first()?.1, &mut value).expect("the disk works");
    Some(value[0])
}

#[test]
fn revisions_last_across_merges_and_restarts_until_they_are_compacted() {
    let mut node = lasting_node(1 << 30);
    let [first, second, third] = [1, 2, 3].map(|byte| overwrite(&mut node, 0..100, byte).0);
    node = restarted(node, 1 << 30);
    assert_eq!([first, second, third].map(|revision| byte_at(&node, revision)), [Some(1), Some(2), Some(3)]);
    assert_eq!(node.replica.log.hinted(), 0);

    node.replica.surroundings.compact_revision = second;
    overwrite(&mut node, 0..100, 4);
    assert!((first..second).contains(&node.replica.log.hinted()));
    assert_eq!([byte_at(&node, first), byte_at(&node, second)], [None, Some(2)]);
    node = restarted(node, 1 << 30);
    assert_eq!([byte_at(&node, second), byte_at(&node, third)], [Some(2), Some(3)]);
}

#[test]
fn without_a_compaction_the_disk_levels_off_and_merges_write_less_than_twice_what_clients_do() {
    const BUDGET: u64 = 8 << 20;
    const DATA_BYTES: u64 = 200 * VALUE_BYTES as u64;
    // In order, and at random with some busy keys.
    let mut random = <rand_chacha::ChaCha8Rng as rand::SeedableRng>::seed_from_u64(crate::runtime::fixture::seed());
    let mut any_below = |end| rand::RngExt::random_range(&mut random, 0..end);
    let skewed: Vec<u8> = (0..2_000).map(|write| any_below(if write % 2 == 0 { 200 } else { 10 })).collect();
    for keys in [(0..200).cycle().take(2_000).collect(), skewed] {
        let mut node = lasting_node(BUDGET);
        overwrite(&mut node, 0..200, 0);
        let mut merged_bytes = 0;
        let mut short_histories = 0;
        for round in keys.chunks(200) {
            merged_bytes += overwrite(&mut node, round.iter().copied(), 1).1;
            let on_disk = |name: String| node.disk.durable(&name).expect("the disk works").len() as u64;
            let disk_bytes: u64 = node.disk.list().expect("the disk works").into_iter().map(on_disk).sum();
            assert!(disk_bytes < 2 * DATA_BYTES + 2 * BUDGET + (6 << 20), "{disk_bytes} bytes");
            if byte_at(&node, node.replica.applier.applied() - 50).is_none() {
                short_histories += 1;
            }
        }
        assert!(merged_bytes < 2 * 10 * DATA_BYTES, "{merged_bytes} bytes");
        // The inputs of one merge can take most of this small budget for a while.
        assert!(short_histories <= 3, "the last segments are unreadable after {short_histories} of 10 rounds");
    }
}

#[test]
fn a_short_change_counts_as_a_kibibyte() {
    let mut node = lasting_node(1 << 30);
    let keys: Vec<u8> = (0..200).collect();
    propose(&mut node, &keys.chunks(1).map(|key| Operation::Set { key, value: b"" }).collect::<Vec<_>>());
    pass(&mut node, 300);
    assert!((200 << 10..210 << 10).contains(&node.replica.history_disk_bytes()));
}

#[test]
fn a_disk_that_fills_while_hints_are_withheld_is_freed_by_deletes() {
    let mut node = lasting_node(1 << 30);
    overwrite(&mut node, 0..250, 1);
    assert_eq!(node.replica.log.hinted(), 0);
    node.disk.set_free_bytes(Some(0));
    overwrite(&mut node, 0..150, 2);
    assert!(node.replica.preparing.is_disk_full());
    for key in 0..250 {
        propose(&mut node, &[Operation::Remove { key: &[key] }]);
        pass(&mut node, 300);
    }
    // Unlike a node, the fixture does not measure its disk. At most what it has deleted is free.
    node.replica.surroundings.own_disk.free = 250 * VALUE_BYTES as u64;
    pass(&mut node, 30_000);
    let (revision, _) = overwrite(&mut node, 0..100, 3);
    assert_eq!((node.replica.applier.store().keys(), byte_at(&node, revision)), (100, Some(3)));
}

#[test]
fn writes_that_change_no_key_of_a_client_compact_no_revision() {
    let mut node = Fixture::of_cluster(1, Vec::new(), Settings::default(), short_log());
    pass(&mut node, 1_000);
    let (revision, _) = overwrite(&mut node, [0], 1);
    let key = crate::storage::files::reserved::setting_key("any");
    for _ in 0..200 {
        propose(&mut node, &[Operation::Set { key: &key, value: &[7; VALUE_BYTES] }]);
        pass(&mut node, 300);
    }
    assert!(node.replica.log.first() > revision + 50);
    assert_eq!(node.replica.applier.store().history().oldest(), revision + 1);
}

#[test]
fn merges_do_not_push_out_the_revision_before_a_large_delete() {
    let mut node = lasting_node(4 << 20);
    overwrite(&mut node, 0..=255, 1);
    node.replica.surroundings.compact_revision = u64::MAX;
    let (before, _) = overwrite(&mut node, [255; 150], 1);
    node.replica.surroundings.compact_revision = before;
    let keys: Vec<u8> = (0..255).filter(|key| key % 4 < 3).collect();
    propose(&mut node, &keys.chunks(1).map(|key| Operation::Remove { key }).collect::<Vec<_>>());
    pass(&mut node, 60_000);
    assert_eq!(byte_at(&node, before), Some(1));

    node.replica.surroundings.compact_revision = u64::MAX;
    pass(&mut node, 60_000);
    let (file_bytes, live_bytes) = node.replica.log.file_bytes();
    assert!(file_bytes < 2 * live_bytes, "{file_bytes} bytes hold {live_bytes}");
}

#[test]
fn the_log_waits_for_an_archiver_within_the_budget_and_is_read_beyond_it_until_it_is_retired() {
    let mut node = Fixture::of_cluster(
        1,
        Vec::new(),
        Settings::default(),
        Limits { retain_log_bytes: 6 << 20, ..Limits::default() },
    );
    node.replica.maintenance.archive_budget = HistoryBudget::Bytes(3 << 20);
    pass(&mut node, 1_000);
    let position = node.replica.log.last();
    node.replica.surroundings.archived = Some(position.index);
    let changes = |node: &Fixture, after| {
        node.replica.log.changes_after(&node.replica.applier, after, 1).map(|changes| changes.last.index)
    };
    overwrite(&mut node, 0..120, 1);
    assert_eq!(node.replica.log.hinted(), 0);
    assert_eq!(changes(&node, crate::raft::EntryId { term: 99, ..position }), Err(NoChanges::Diverged));
    overwrite(&mut node, 0..80, 2);
    assert!(node.replica.log.hinted() > position.index);
    assert_eq!(changes(&node, position), Ok(position.index + 1));
    overwrite(&mut node, 0..250, 3);
    assert_eq!(changes(&node, position), Err(NoChanges::Gap));
    node.replica.surroundings.archived = None;
    pass(&mut node, 3_000);
    assert_eq!(node.replica.log.unhinted().last_sealed, None);
}
