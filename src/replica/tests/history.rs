//! Tests of what watches need from a replica: the announcement of the commit index, and a history that gives up the
//! files of merges.

use crate::raft::{Message, NodeId, Settings};
use crate::replica::event::Request;
use crate::replica::fixture::Fixture;
use crate::replica::maintenance::tests::{LeaderFixture, SECOND};
use crate::replica::start::Limits;
use crate::storage::files::record::{Operation, encode_operation};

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
        |node| node.replica.headroom.own.free = 10 << 20,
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
