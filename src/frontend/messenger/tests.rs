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
    undelivered.push(storage.applier.take_messages());
    let taken = undelivered.take(5 * record.len()).expect("they are within the limit");
    assert_eq!(Vec::from_iter(taken.iter().map(|entry| entry.index)), indexes[..2]);
    assert_eq!(undelivered.take(2 * record.len()).expect_err("three are left").len(), 3);
    assert!(undelivered.take(0).is_ok_and(|entries| entries.is_empty()));
}
