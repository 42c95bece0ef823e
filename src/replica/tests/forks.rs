//! A forked follower keeps its data, and passes none of that data on.

use super::*;
use crate::raft::Envelope;
use crate::replica::control::Control;
use crate::replica::event::{DataStatus, Incoming, RepairEntries, RepairQuery};
use crate::replica::maintenance::tests::{LeaderFixture, SECOND, THIRD};
use crate::runtime::mailbox::bounded;
use crate::storage::repair::EntryRequest;

const TERM: u64 = 9;

/// Runs `act` on a follower whose leader has the committed entries, and on a forked follower.
fn only_without_fork(act: impl Fn(&mut Alone) -> bool) {
    for is_forked in [false, true] {
        let mut node = LeaderFixture::new().node;
        let term = if is_forked { TERM } else { node.replica.node().term() };
        let message = Message::Snapshot { last: EntryId { term, index: node.replica.node().commit() } };
        let envelope = Envelope { from: SECOND, to: NodeId(1), term: TERM, message };
        node.replica.handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
        node.turn();
        assert_eq!(node.replica.node().fork().is_some(), is_forked);
        assert_eq!(act(&mut node), !is_forked, "forked: {is_forked}");
    }
}

#[test]
fn a_forked_node_installs_no_snapshot() {
    only_without_fork(|node| {
        let writer = node.snapshots.begin(EntryId { term: TERM, index: 50 }, StateHash::START);
        let received = writer.finish(node.replica.membership_entry().clone()).expect("the disk works");
        node.replica.handle(Event::Received { received: Box::new(received), term: TERM, unwanted: bounded(1).0 });
        (0..5).any(|_| node.turn().begin_anew)
    });
}

#[test]
fn a_forked_node_does_not_restart_for_a_repair() {
    only_without_fork(|node| {
        node.replica.handle(Event::Damaged("00000001.log is corrupt".to_owned()));
        node.turn();
        let last = node.replica.node().last();
        let whole = DataStatus { running: true, whole: true, filled: true, has_state: true, last };
        node.replica.handle(Event::Standings(vec![(SECOND, whole), (THIRD, whole)]));
        node.turn().begin_anew
    });
}

#[test]
fn a_forked_node_repairs_no_peer() {
    only_without_fork(|node| {
        let (answer, replies) = bounded(1);
        let wanted = Some(EntryRequest { first: 1, last: 1, terms: vec![TERM], commit: 1 });
        node.replica.on_repair(&RepairQuery { wanted, answer });
        let reply = replies.try_recv().expect("a reply");
        reply.standing.whole || reply.standing.filled || matches!(reply.holding, Some(RepairEntries::Pieces(_)))
    });
}

#[test]
fn a_forked_node_serves_no_backup() {
    only_without_fork(|node| {
        let (answer, states) = bounded(1);
        node.replica.on_control(Control::Pin(PinRequest { after: None, answer }));
        node.turn();
        states.try_recv().is_ok()
    });
}

/// The leader's time travels on the control link, so it may arrive before the append that reveals a fork.
#[test]
fn a_state_is_not_dated_before_the_leader_has_matched_the_log() {
    let mut node = LeaderFixture::new().node;
    let commit = node.replica.node().commit();
    let last = EntryId { term: node.replica.node().term(), index: commit };
    node.replica.set_clock(50_000);
    for (message, is_dated) in [(Message::Heartbeat { commit: 0, round: 0 }, false), (Message::Snapshot { last }, true)]
    {
        let envelope = Envelope { from: SECOND, to: NodeId(1), term: TERM, message };
        node.replica.handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
        node.replica
            .handle(Event::Note(SECOND, ReplicaMessage::LeaderTime { term: TERM, time: 0, commit, stamp: 49_999 }));
        assert_eq!(node.replica.fresh_at() == 49_999, is_dated);
    }
}
