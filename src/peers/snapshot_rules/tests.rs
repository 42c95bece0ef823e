use super::*;
use crate::raft::{EntryId, Fork};
use crate::storage::files::state_hash::StateHash;
use std::sync::Arc;

const LAST: EntryId = EntryId { term: 1, index: 9 };
const BEGIN: Begin = Begin { term: 2, last: LAST, transfer: 5, files: 2, bytes: 100, hash: StateHash::START };
const SOURCE: SnapshotSource = SnapshotSource { node: NodeId(2), boot: 1, outlasts_term: true };
const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn a_transfer_of_a_past_term_may_only_resume() {
    let mut reception = Reception::default();
    assert!(reception.refusal(BEGIN, 3).is_some());
    reception.connect(SOURCE, BEGIN, Instant::now());
    assert_eq!(reception.refusal(BEGIN, 3), None);
    assert_eq!(reception.refusal(Begin { term: 3, transfer: 6, ..BEGIN }, 3), None);
    assert!(reception.refusal(Begin { transfer: 6, ..BEGIN }, 3).is_some());
    assert!(reception.refusal(Begin { term: 1, transfer: 6, ..BEGIN }, 1).is_some(), "the files overtook the term");
    reception.connect(SnapshotSource { outlasts_term: false, ..SOURCE }, BEGIN, Instant::now());
    assert!(reception.refusal(BEGIN, 3).is_some());
}

#[test]
fn a_partial_snapshot_stays_only_while_it_can_be_of_use() {
    let start = Instant::now();
    let mut reception = Reception::default();
    reception.connect(SOURCE, BEGIN, start);
    reception.advance(start + HOUR);
    reception.interrupt(start + HOUR);
    let stays = |commit, boot, hours| reception.reason_to_drop(commit, |_| Some(boot), start + HOUR * hours).is_none();
    assert_eq!([stays(8, 1, 2), stays(9, 1, 2), stays(8, 2, 2), stays(8, 1, 3)], [true, false, false, false]);
}

#[test]
fn a_deposed_sender_stops_if_it_is_forked_or_full() {
    let sender = PublishedPosition::default();
    let stops = |term, may_resume| reason_to_stop(&sender, NodeId(3), term, may_resume).is_some();
    sender.publish(Arc::new(Position { term: 3, no_room: Some("full".into()), ..Position::default() }));
    assert_eq!([stops(3, false), stops(2, true)], [false, true]);
    sender.publish(Arc::new(Position { term: 3, ..Position::default() }));
    assert_eq!([stops(2, true), stops(2, false)], [false, true]);
    sender.publish_fork(Some(Fork { committed: LAST, from_leader: LAST }));
    assert!(stops(2, true));
}
