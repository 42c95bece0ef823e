use super::*;

const OPERATIONS: [Operation<'static>; 8] = [
    Operation::Set { key: b"a", value: b"1" },
    Operation::Delete { key: b"b" },
    Operation::CompareAndSet { key: b"c", expected: 2, value: b"3" },
    Operation::Check { key: b"a", version: 4 },
    Operation::Present { key: b"b" },
    Operation::SetWithLife { key: b"d", value: b"5", life: 6 },
    Operation::Remove { key: b"e" },
    Operation::End { key: b"f", version: 7 },
];

fn check(operations: &[Operation<'_>], change: impl Fn(&mut Vec<u8>)) -> Result<(), BadRecord> {
    let mut bytes = Vec::new();
    encode_operations(&mut bytes, operations);
    let mut payload = bytes.split_off(HEADER_BYTES);
    change(&mut payload);
    check_payload(&Record { kind: Kind::Command, id: EntryId { term: 1, index: 1 }, payload: &payload })
}

#[test]
fn the_encoding_of_operations_matches_the_golden_bytes() {
    let mut bytes = Vec::new();
    encode_operations(&mut bytes, &OPERATIONS);
    let golden = "01010000000100000061310201000000000000006203010000000100000002000000000000006333040100000000000000040000000000000061\
                  050100000000000000620601000000010000000600000000000000643507010000000000000065080100000000000000070000000000000066";
    let found: String = bytes[HEADER_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(found, golden);
    assert!(operations(&bytes[HEADER_BYTES..]).flatten().eq(OPERATIONS));
}

#[test]
fn a_malformed_payload_is_told_apart_from_one_of_a_newer_release() {
    assert_eq!(check(&OPERATIONS, |_| {}), Ok(()));
    assert_eq!(check(&[], |_| {}), Err(BadRecord::Malformed), "no operation");
    assert_eq!(check(&OPERATIONS, |payload| payload.truncate(payload.len() - 1)), Err(BadRecord::Malformed), "truncated");
    assert_eq!(check(&[OPERATIONS[0], OPERATIONS[0]], |_| {}), Err(BadRecord::Malformed), "a key written twice");
    let keys: Vec<[u8; 2]> = (0..=u16::MAX).map(u16::to_le_bytes).collect();
    let many: Vec<Operation<'_>> = keys.iter().map(|key| Operation::Remove { key }).collect();
    assert_eq!(check(&many[1..], |_| {}), Ok(()));
    assert_eq!(check(&many, |_| {}), Err(BadRecord::Malformed), "too many operations");
    for code in [0, 10, 255] {
        let newer = |payload: &mut Vec<u8>| payload.extend([code, 1, 2]);
        assert_eq!(check(&OPERATIONS, newer), Err(BadRecord::Unknown), "operation {code}");
    }
}

#[test]
fn only_updates_of_existing_sessions_and_leases_are_exempt_from_shortages() {
    use crate::storage::files::reserved::{lease_key, session_key};
    let judge = |key: &[u8], version, more: &[Operation<'_>]| {
        let mut records = Vec::new();
        let update = [Operation::Check { key, version }, Operation::SetWithLife { key, value: b"", life: 9 }];
        encode_operations(&mut records, &[&update, more].concat());
        (may_add_values(&records), may_grow_index(&records))
    };
    assert_eq!(judge(&session_key(1), 5, &[Operation::Delete { key: b"k" }]), (false, false));
    assert_eq!(judge(&session_key(1), 5, &[Operation::Set { key: b"k", value: b"" }]), (true, true));
    assert_eq!(judge(&session_key(1), 0, &[]), (true, true));
    assert_eq!(judge(&lease_key(1), 5, &[]), (true, false));
    assert_eq!(judge(&lease_key(1), 0, &[]), (true, true));
    assert_eq!(judge(b"k", 5, &[]), (true, true));
}
