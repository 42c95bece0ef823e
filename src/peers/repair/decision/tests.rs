use super::*;
use crate::storage::files::membership::{Membership, Plan, Role};
use std::sync::Arc;

const LAST: EntryId = EntryId { term: 2, index: 9 };

fn inquiry(others: u32) -> Inquiry {
    Inquiry::new(&(2..2 + others).map(|node| (NodeId(node), format!("node-{node}"))).collect::<Vec<_>>())
}

fn wanted(first: u64, last: u64) -> Vec<EntryRequest> {
    vec![EntryRequest { first, last, terms: vec![2], commit: 0 }]
}

fn status(running: bool, whole: bool, index: u64) -> DataStatus {
    DataStatus { running, whole, filled: whole, has_state: whole, last: EntryId { term: 2, index } }
}

#[test]
fn a_node_waits_for_each_node_that_may_have_the_entry() {
    let mut asked = inquiry(2);
    asked.stands(NodeId(2), status(false, false, 9));
    asked.lacks(NodeId(2), 3, 3, MissingReason::Damaged);
    let RepairDecision::Wait(text) = asked.decide(Some(LAST), &wanted(3, 3), false, false) else {
        panic!("node-3 was not asked")
    };
    assert_eq!(text, "entry 3; cannot be asked: node-3; also corrupt: node-2");
    assert_eq!(asked.decide(Some(LAST), &[], true, false), RepairDecision::Repair);
}

#[test]
fn a_repair_is_stuck_only_while_all_nodes_reply_and_none_makes_progress() {
    let round = |asked: &mut Inquiry, third: Option<u64>| {
        asked.begin();
        asked.stands(NodeId(2), status(false, false, 9));
        if let Some(index) = third {
            asked.stands(NodeId(3), status(true, true, index));
        }
        asked.is_stuck()
    };
    for interruption in [None, Some(8)] {
        let mut asked = inquiry(2);
        for _ in 0..2 {
            assert!((0..ROUNDS_UNTIL_STUCK).all(|_| !round(&mut asked, Some(7))));
            assert!(round(&mut asked, Some(7)));
            assert!(!round(&mut asked, interruption));
        }
        assert!((0..2 * ROUNDS_UNTIL_STUCK).any(|_| round(&mut asked, Some(7))));
        asked.note_failure();
        assert!(!asked.is_stuck());
    }
}

#[test]
fn a_node_refuses_for_an_entry_that_no_node_has_although_one_is_silent_now() {
    let mut asked = inquiry(2);
    asked.stands(NodeId(2), status(false, false, 9));
    asked.lacks(NodeId(2), 2, 4, MissingReason::Damaged);
    asked.begin();
    asked.stands(NodeId(3), status(false, false, 9));
    asked.lacks(NodeId(3), 4, 5, MissingReason::Damaged);
    assert_eq!(asked.decide(Some(LAST), &wanted(2, 6), false, false), RepairDecision::Refuse { index: 4 });
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(2, 3), false, false), RepairDecision::Wait(_)),
        "node-3 may have those"
    );
    asked.lacks(NodeId(3), 2, 3, MissingReason::Unsure);
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(2, 3), false, false), RepairDecision::Wait(_)),
        "node-3 may do without those"
    );
}

#[test]
fn a_log_goes_into_quarantine_only_if_the_others_have_all_committed_entries() {
    let mut asked = inquiry(2);
    asked.stands(NodeId(2), status(true, true, 8));
    asked.lacks(NodeId(2), 9, 9, MissingReason::Other);
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(9, 9), false, false), RepairDecision::Wait(_)),
        "it may lack what this node acknowledged"
    );
    asked.stands(NodeId(3), status(true, true, 7));
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(9, 9), false, false), RepairDecision::Wait(_)),
        "it has not said that it lacks the entry"
    );
    asked.lacks(NodeId(3), 9, 9, MissingReason::Other);
    assert_eq!(
        asked.decide(Some(LAST), &wanted(9, 9), false, false),
        RepairDecision::Quarantine,
        "a majority never had the entry"
    );
    let mut asked = inquiry(2);
    asked.stands(NodeId(3), status(true, true, 9));
    asked.lacks(NodeId(3), 1, 1, MissingReason::Compacted);
    assert_eq!(asked.decide(Some(LAST), &wanted(1, 1), false, false), RepairDecision::Quarantine);
    assert!(
        matches!(asked.decide(None, &[], false, false), RepairDecision::Wait(_)),
        "the end of its own log is unknown"
    );
    asked.begin();
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(1, 1), false, false), RepairDecision::Wait(_)),
        "it has gone silent"
    );
}

#[test]
fn a_learner_helps_the_only_voter_with_entries_and_not_with_its_state() {
    let member = |number, role| {
        let id = format!("node-{number}");
        Member {
            number: NodeId(number),
            role,
            plan: Plan::Stay,
            replaces: None,
            uuid: number.into(),
            address: id.clone(),
            id,
        }
    };
    let members = vec![member(1, Role::Voter), member(2, Role::Learner)];
    let mut asked = Inquiry::new(&[]);
    let membership = Arc::new(Membership { level: 1, last_number: 2, members: members.clone() });
    asked.follow(&[&members[1]], &MembershipEntry { id: LAST, membership });
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(3, 3), false, false), RepairDecision::Wait(_)),
        "it was not asked"
    );
    asked.stands(NodeId(2), status(true, true, 9));
    asked.lacks(NodeId(2), 3, 3, MissingReason::Compacted);
    assert_eq!(asked.decide(Some(LAST), &wanted(3, 3), false, false), RepairDecision::Refuse { index: 3 });
}

#[test]
fn of_two_nodes_the_other_has_all_that_was_committed() {
    let mut asked = inquiry(1);
    asked.stands(NodeId(2), status(true, false, 9));
    assert!(matches!(asked.decide(None, &[], false, false), RepairDecision::Wait(_)), "it is not intact");
    asked.stands(NodeId(2), status(true, true, 4));
    assert_eq!(asked.decide(None, &[], false, false), RepairDecision::Quarantine);
    asked.lacks(NodeId(2), 5, 5, MissingReason::Other);
    assert_eq!(asked.decide(Some(LAST), &wanted(5, 5), false, false), RepairDecision::Quarantine);
    asked.lacks(NodeId(2), 3, 3, MissingReason::Damaged);
    assert_eq!(asked.decide(Some(LAST), &wanted(3, 3), false, false), RepairDecision::Quarantine);
}

#[test]
fn a_node_whose_log_is_intact_starts_if_the_others_cannot_repair_the_rest() {
    let mut asked = inquiry(2);
    for _ in 0..=ROUNDS_FOR_OTHERS {
        asked.begin();
        asked.stands(NodeId(2), status(true, true, 8));
        assert!(
            matches!(asked.decide(Some(LAST), &[], false, false), RepairDecision::Wait(_)),
            "it has lost entries, too"
        );
    }
    assert_eq!(asked.decide(Some(LAST), &[], false, true), RepairDecision::OpenLog);
    asked.stands(NodeId(2), status(true, true, 9));
    assert_eq!(asked.decide(Some(LAST), &[], false, true), RepairDecision::Quarantine);
    asked.stands(NodeId(2), status(true, false, 9));
    assert_eq!(asked.decide(Some(LAST), &[], false, true), RepairDecision::OpenLog, "the other node is also corrupt");
    asked.begin();
    assert!(matches!(asked.decide(Some(LAST), &[], false, true), RepairDecision::Wait(_)), "it would be alone");
}

#[test]
fn an_entry_that_a_majority_never_had_is_not_lost() {
    let mut asked = inquiry(2);
    for peer in [2, 3] {
        asked.stands(NodeId(peer), status(false, false, 8));
        asked.lacks(NodeId(peer), 9, 9, MissingReason::Other);
    }
    assert!(
        matches!(asked.decide(Some(LAST), &wanted(9, 9), false, false), RepairDecision::Wait(_)),
        "they repair their own logs first"
    );
    asked.stands(NodeId(3), status(false, false, 9));
    asked.lacks(NodeId(3), 9, 9, MissingReason::Damaged);
    assert_eq!(
        asked.decide(Some(LAST), &wanted(9, 9), false, false),
        RepairDecision::Refuse { index: 9 },
        "two of three had it"
    );
}

/// The decision of a node that has lost its last entry. The other voters lack that entry: the intact logs end at
/// `lasts`, and the other nodes have lost their files under `floors`.
fn decide_beside_floors(lasts: &[u64], floors: &[u64]) -> RepairDecision {
    let mut asked = inquiry((lasts.len() + floors.len()) as u32);
    let intact = lasts.iter().map(|last| (status(true, true, *last), MissingReason::Other));
    let emptied = floors.iter().map(|floor| (status(true, false, *floor), MissingReason::Damaged));
    for (peer, (status, why)) in (2..).zip(intact.chain(emptied)) {
        asked.stands(NodeId(peer), status);
        asked.lacks(NodeId(peer), 9, 9, why);
    }
    asked.decide(Some(LAST), &wanted(9, 9), false, false)
}

#[test]
fn a_node_waits_if_the_others_can_elect_a_leader_despite_their_vote_floors() {
    let electable: [(&[u64], &[u64]); 4] = [(&[8], &[4]), (&[8], &[8]), (&[3, 8], &[5, 9]), (&[8], &[4, 8, 9])];
    for (lasts, floors) in electable {
        let decision = decide_beside_floors(lasts, floors);
        assert!(matches!(decision, RepairDecision::Wait(_)), "{lasts:?} and {floors:?}: {decision:?}");
    }
    let stuck: [(&[u64], &[u64]); 4] = [(&[8], &[9]), (&[], &[4, 4]), (&[3, 8], &[9, 9]), (&[8], &[4, 9, 9])];
    for (lasts, floors) in stuck {
        let decision = decide_beside_floors(lasts, floors);
        assert_eq!(decision, RepairDecision::Refuse { index: 9 }, "{lasts:?} and {floors:?}");
    }
}

#[test]
fn a_node_waits_if_a_refill_has_begun_between_two_replies() {
    let mut asked = inquiry(2);
    asked.stands(NodeId(2), status(true, true, 8));
    asked.lacks(NodeId(2), 9, 9, MissingReason::Other);
    asked.stands(NodeId(3), DataStatus { last: EntryId { term: 3, index: 9 }, ..status(true, false, 0) });
    asked.lacks(NodeId(3), 9, 9, MissingReason::Damaged);
    let expected = RepairDecision::Wait("entry 9; not yet refilled, or forked: node-3".to_owned());
    assert_eq!(asked.decide(Some(LAST), &wanted(9, 9), false, false), expected);
}
