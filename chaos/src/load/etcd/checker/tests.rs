use super::*;
use crate::load::etcd::history::Receipt;

const A: Pair = Pair { key: 0, value: 1, created: 10, modified: 10, version: 1 };
const B: Pair = Pair { key: 1, value: 1, created: 10, modified: 10, version: 1 };
const A2: Pair = Pair { key: 0, value: 2, created: 10, modified: 20, version: 2 };
const NO_B: Pair = Pair { key: 1, value: 0, created: 0, modified: 30, version: 0 };

/// Call `id` runs from the time `10 * id` to 5 later.
fn call(id: u64, mode: Mode, compares: Vec<Compare>, success: Vec<Operation>, outcome: Outcome) -> Call {
    let request = Request { mode, compares, success, failure: vec![Operation::Get(0..1)] };
    Call { id, node: 0, request, invoked: 10 * id, returned: 10 * id + 5, outcome }
}

fn replied(revision: i64, succeeded: bool, results: &[&[Pair]]) -> Outcome {
    Outcome::Replied(Reply { revision, succeeded, results: results.iter().map(|pairs| pairs.to_vec()).collect() })
}

/// A correct history with every kind of call, outcome and delivery.
fn valid() -> History {
    use Operation::{Delete, Get, Put};
    let calls = vec![
        call(
            1,
            Mode::Write,
            vec![Compare::CreatedIs(0..6, 0)],
            vec![Put(1), Put(0), Get(0..6)],
            replied(10, true, &[&[], &[], &[A, B]]),
        ),
        call(2, Mode::Write, vec![Compare::ModifiedIs(0..1, 10)], vec![Put(0)], Outcome::Unknown),
        call(
            3,
            Mode::Write,
            vec![Compare::ModifiedBefore(0..6, 21)],
            vec![Get(1..2), Delete(1..6)],
            replied(30, true, &[&[B], &[B]]),
        ),
        call(4, Mode::Write, vec![Compare::VersionAbove(0..1, 2)], vec![Put(5)], replied(40, false, &[&[A2]])),
        call(5, Mode::Write, vec![], vec![Put(5)], Outcome::Refused),
        call(6, Mode::Write, vec![], vec![Put(5)], Outcome::Unknown),
        call(7, Mode::Read, vec![], vec![Get(0..6)], replied(41, true, &[&[A2]])),
        call(8, Mode::ReadAt(19), vec![], vec![Get(0..6)], replied(41, true, &[&[A, B]])),
        call(9, Mode::Serializable, vec![], vec![Get(0..6)], replied(25, true, &[&[A2, B]])),
    ];
    let receipts = (1..5)
        .map(|id: u64| (id, Receipt { revision: 10 * id.cast_signed(), succeeded: id < 4, version: 1 }))
        .collect();
    let delivery = |from, reached, events: &[(Pair, Option<Pair>)]| {
        let events = events.iter().map(|&(pair, previous)| Event { pair, previous }).collect();
        Delivery { node: 0, keys: 0..6, from, reached, events, received: 100 }
    };
    let deliveries = vec![
        delivery(0, 20, &[(B, None), (A, None), (A2, Some(A))]),
        delivery(20, 29, &[]),
        delivery(29, 60, &[(NO_B, Some(B)), (Pair { key: 5, value: 6, created: 60, modified: 60, version: 1 }, None)]),
        Delivery { keys: 2..6, ..delivery(0, 45, &[]) },
    ];
    History { calls, deliveries, receipts, end: 50 }
}

fn assert_rejected(text: &str, change: impl FnOnce(&mut History)) {
    let mut history = valid();
    change(&mut history);
    let verdict = check(&history);
    assert!(verdict.as_ref().is_err_and(|found| found.contains(text)), "expected '{text}': {verdict:?}");
}

fn receipt(history: &mut History, id: u64) -> &mut Receipt {
    history.receipts.entry(id).or_insert(Receipt { revision: 45, succeeded: true, version: 1 })
}

#[test]
fn a_correct_history_passes() {
    assert_eq!(check(&valid()), Ok(()));
}

#[test]
fn writes_take_effect_as_their_outcomes_say() {
    assert_rejected("is lost", |history| _ = history.receipts.remove(&4));
    assert_rejected("refused write", |history| _ = receipt(history, 5));
    assert_rejected("nobody has sent", |history| _ = receipt(history, 99));
    assert_rejected("applied 2 times", |history| receipt(history, 2).version = 2);
    assert_rejected("share the revision", |history| receipt(history, 2).revision = 10);
    assert_rejected("wrong branch", |history| receipt(history, 2).succeeded = false);
    // A phantom: the compare has missed a key of its range.
    assert_rejected("wrong branch", |history| {
        history.calls[2].request.compares = vec![Compare::ModifiedBefore(0..6, 20)]
    });
    assert_rejected("wrong reply", |history| history.calls[0].outcome = replied(10, true, &[&[], &[], &[]]));
    assert_rejected("wrong reply", |history| history.calls[3].outcome = replied(39, false, &[&[A2]]));
}

#[test]
fn reads_are_those_of_their_revision() {
    assert_rejected("not that of its revision", |history| history.calls[6].outcome = replied(41, true, &[&[A2, B]]));
    assert_rejected("not that of its revision", |history| {
        history.calls[6].outcome = replied(41, true, &[&[Pair { created: 20, ..A2 }]])
    });
    assert_rejected("not that of its revision", |history| history.calls[7].request.mode = Mode::ReadAt(20));
    assert_rejected("not that of its revision", |history| history.calls[8].outcome = replied(25, true, &[&[A, B]]));
}

#[test]
fn revisions_follow_real_time() {
    assert_rejected("stale", |history| history.calls[8].request.mode = Mode::Read);
    assert_rejected("stale", |history| history.calls[1].invoked = 36);
    assert_rejected("stale", |history| history.deliveries[3].received = 69);
}

#[test]
fn watches_get_exactly_the_events() {
    assert_rejected("out of order", |history| history.deliveries[0].events.reverse());
    assert_rejected("went back", |history| history.deliveries[1].reached = 19);
    // Not unique, not reliable, not atomic.
    assert_rejected("instead of", |history| history.deliveries[0].from = 10);
    assert_rejected("instead of", |history| _ = history.deliveries[0].events.pop());
    assert_rejected("instead of", |history| _ = history.deliveries[0].events.remove(0));
    // A bookmark before its events, and an event after its bookmark.
    assert_rejected("instead of", |history| history.deliveries[1].reached = 30);
    assert_rejected("instead of", |history| history.deliveries[2].reached = 59);
    assert_rejected("instead of", |history| history.deliveries[0].events[2].previous = None);
    assert_rejected("instead of", |history| history.deliveries[0].keys = 0..1);
}
