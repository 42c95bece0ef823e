use super::*;
use crate::storage::files::record::{Operation, encode_operations};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

#[test]
fn only_writes_of_contested_keys_wait_and_they_go_on_afterwards() {
    let contested = Contested::default();
    let released = AtomicBool::new(false);
    let mut records = Vec::new();
    for key in [b"a", b"b"] {
        encode_operations(
            &mut records,
            &[Operation::Check { key: b"c", version: 1 }, Operation::Set { key, value: b"1" }],
        );
    }
    assert_eq!(contested.wait(&records, 5_000), Some(5_000));
    contested.publish(ExecutorKind::Commands, &BTreeSet::from([b"c"[..].into()]), &ContestedRanges::new());
    assert!(contested.wait(&records, 600_000) > Some(599_000), "a condition changes nothing");
    contested.publish(
        ExecutorKind::Commands,
        &BTreeSet::from([b"b"[..].into(), b"x"[..].into()]),
        &ContestedRanges::new(),
    );
    assert_eq!(contested.wait(&records, 10), None, "the write times out first");
    // Whether the thread waits again when the keys are published is left to chance, so try often.
    for _ in 0..100 {
        released.store(false, SeqCst);
        contested.publish(
            ExecutorKind::Commands,
            &BTreeSet::from([b"b"[..].into(), b"x"[..].into()]),
            &ContestedRanges::new(),
        );
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| (contested.wait(&records, 600_000), released.load(SeqCst)));
            // Succeeds once the thread is waiting, and causes a spurious wake-up.
            while !contested.changed.notify_one() && !waiting.is_finished() {
                std::thread::yield_now();
            }
            let woken = Instant::now();
            while woken.elapsed() < Duration::from_micros(100) {
                std::thread::yield_now();
            }
            released.store(true, SeqCst);
            contested.publish(ExecutorKind::Commands, &BTreeSet::from([b"x"[..].into()]), &ContestedRanges::new());
            let (left, released) = waiting.join().expect("it ends");
            assert!(released && left > Some(599_000), "the write went on too early, or too late: {left:?}");
        });
    }
}

#[test]
fn only_writes_inside_a_contested_range_wait() {
    let contested = Contested::default();
    let range = KeyRange::Span { start: b"b"[..].into(), end: Some(b"d"[..].into()) };
    contested.publish(
        ExecutorKind::Solo,
        &BTreeSet::new(),
        &ContestedRanges::from([(1, ReadRanges::Counted(vec![range]))]),
    );
    let wait = |key, timeout_ms| {
        let mut record = Vec::new();
        encode_operations(&mut record, &[Operation::Set { key, value: b"" }]);
        contested.wait(&record, timeout_ms)
    };
    assert!(wait(b"a", 900).is_some() && wait(b"d", 900).is_some());
    assert_eq!(wait(b"c", 10), None);
}
