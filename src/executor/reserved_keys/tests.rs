use super::*;
use crate::executor::reservations::{KeyReservation, Repetition};
use crate::storage::files::record::{Operation, encode_operations};
use crate::storage::index::history_range::KeyRange;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Publishes a table with one row.
pub(crate) fn reserve(reserved: &ReservedKeys, executor: ExecutorKind, keys: &[&[u8]], ranges: Option<&ReadRanges>) {
    let keys = keys.iter().copied().map(Key::from).collect();
    let mut table = KeyReservations::default();
    table.reserve(1, KeyReservation::choose(1, &keys, ranges, Repetition::Cheap, 2).expect("it keeps conflicting"));
    reserved.publish(executor, &table, &Store::default());
}

#[test]
fn only_writes_of_reserved_keys_wait_and_they_go_on_afterwards() {
    let reserved = ReservedKeys::default();
    let released = AtomicBool::new(false);
    let mut records = Vec::new();
    for key in [b"a", b"b"] {
        encode_operations(
            &mut records,
            &[Operation::Check { key: b"c", version: 1 }, Operation::Set { key, value: b"1" }],
        );
    }
    assert_eq!(reserved.wait(&records, 5_000), Some(5_000));
    reserve(&reserved, ExecutorKind::Commands, &[b"c"], None);
    assert!(reserved.wait(&records, 600_000) > Some(599_000), "a condition changes nothing");
    reserve(&reserved, ExecutorKind::Commands, &[b"b", b"x"], None);
    assert_eq!(reserved.wait(&records, 10), None, "the write times out first");
    // Whether the thread waits again when the keys are published is left to chance, so try often.
    for _ in 0..100 {
        released.store(false, SeqCst);
        reserve(&reserved, ExecutorKind::Commands, &[b"b", b"x"], None);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| (reserved.wait(&records, 600_000), released.load(SeqCst)));
            // Succeeds once the thread is waiting, and causes a spurious wake-up.
            while !reserved.changed.notify_one() && !waiting.is_finished() {
                std::thread::yield_now();
            }
            let woken = Instant::now();
            while woken.elapsed() < Duration::from_micros(100) {
                std::thread::yield_now();
            }
            released.store(true, SeqCst);
            reserve(&reserved, ExecutorKind::Commands, &[b"x"], None);
            let (left, released) = waiting.join().expect("it ends");
            assert!(released && left > Some(599_000), "the write went on too early, or too late: {left:?}");
        });
    }
}

#[test]
fn only_writes_inside_a_reserved_range_wait() {
    let reserved = ReservedKeys::default();
    let range = KeyRange::Span { start: b"b"[..].into(), end: Some(b"d"[..].into()) };
    reserve(&reserved, ExecutorKind::Solo, &[], Some(&ReadRanges::Counted(vec![range])));
    let wait = |key, timeout_ms| {
        let mut record = Vec::new();
        encode_operations(&mut record, &[Operation::Set { key, value: b"" }]);
        reserved.wait(&record, timeout_ms)
    };
    assert!(wait(b"a", 900).is_some() && wait(b"d", 900).is_some());
    assert_eq!(wait(b"c", 10), None);
}

#[test]
fn a_brief_reservation_lapses_during_the_retry_without_the_help_of_its_executor() {
    let other = OtherExecutor::default();
    let mut record = Vec::new();
    encode_operations(&mut record, &[Operation::Set { key: b"a", value: b"" }]);
    let row = |repetition| KeyReservation::choose(1, &[b"a"[..].into()].into(), None, repetition, 1).expect("a row");
    let now = Instant::now();
    let is_blocked = |table: &KeyReservations, ms| {
        let time = now + Duration::from_millis(ms);
        other.reserved.publish(other.kind, table, &Store::default());
        assert_eq!(other.reserved.blocks(&record, time), other.has_reserved(b"a", time));
        other.has_reserved(b"a", time)
    };
    let mut table = KeyReservations::default();
    table.reserve(2, row(Repetition::Torn));
    assert!(is_blocked(&table, 5_000), "the retry has not begun");
    table.start_lapses(now);
    assert!(is_blocked(&table, 999) && !is_blocked(&table, 1_000));
    assert!(other.reserved.wait(&record, 600_000).is_some() && now.elapsed() >= Duration::from_secs(1));
    table.reserve(1, row(Repetition::Long));
    assert!(is_blocked(&table, 5_000), "another client has the key for its whole run");
}
