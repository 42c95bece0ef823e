use super::*;
use crate::storage::files::record::{Op, encode_ops};
use crate::storage::fixture;

#[test]
fn entries_are_taken_in_turns_until_too_many_wait() {
    let mut storage = fixture::open();
    storage.applier.collect_messages();
    let mut record = Vec::new();
    encode_ops(&mut record, &[Op::Message { channel: b"news", payload: &vec![0; TURN_BYTES / 2] }]);
    let indexes = [(); 5].map(|()| fixture::apply(&mut storage, &record).id.index);
    let mut undelivered = Undelivered::default();
    undelivered.push(storage.applier.take_messages(), indexes[4]);
    let turn = undelivered.take(5 * record.len(), u64::MAX).expect("they are within the limit");
    assert_eq!(Vec::from_iter(turn.entries.iter().map(|entry| entry.index)), indexes[..2]);
    assert_eq!(turn.last, indexes[1]);
    assert_eq!(undelivered.take(2 * record.len(), u64::MAX).expect_err("three are left").entries.len(), 3);
    assert!(undelivered.take(0, u64::MAX).is_ok_and(|turn| turn.entries.is_empty() && turn.last == indexes[4]));
}
