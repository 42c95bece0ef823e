use super::*;
use crate::storage::files::value_type::{Counters, ValueKind, ValueType};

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
    let golden = "01010000000100000061310201000000000000006203010000000100000002000000000000006333040100000000000000040000000000000061050100000000000000620601000000010000000600000000000000643507010000000000000065080100000000000000070000000000000066";
    let found: String = bytes[HEADER_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(found, golden);
    assert!(operations(&bytes[HEADER_BYTES..]).flatten().eq(OPERATIONS));
}

#[test]
fn a_malformed_payload_is_told_apart_from_one_of_a_newer_release() {
    assert_eq!(check(&OPERATIONS, |_| {}), Ok(()));
    assert_eq!(check(&[], |_| {}), Err(BadRecord::Malformed), "no operation");
    assert_eq!(
        check(&OPERATIONS, |payload| payload.truncate(payload.len() - 1)),
        Err(BadRecord::Malformed),
        "truncated"
    );
    assert_eq!(check(&[OPERATIONS[0], OPERATIONS[0]], |_| {}), Err(BadRecord::Malformed), "a key written twice");
    let keys: Vec<[u8; 2]> = (0..=u16::MAX).map(u16::to_le_bytes).collect();
    let many: Vec<Operation<'_>> = keys.iter().map(|key| Operation::Remove { key }).collect();
    assert_eq!(check(&many, |_| {}), Ok(()), "only proposers limit the number");
    for code in [0, EVENTS + 1, 255] {
        let newer = |payload: &mut Vec<u8>| payload.extend([code, 1, 2]);
        assert_eq!(check(&OPERATIONS, newer), Err(BadRecord::Unknown), "operation {code}");
    }
}

#[test]
fn only_read_only_and_updates_of_existing_sessions_users_and_leases_are_exempt_from_shortages() {
    use crate::storage::files::reserved::{lease_key, session_key, setting_key, user_key};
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
    assert_eq!(judge(&user_key(b"jobs"), 5, &[]), (false, false));
    assert_eq!(judge(&user_key(b"jobs"), 0, &[]), (true, true));
    assert_eq!(judge(&setting_key("read-only"), 0, &[]), (false, false));
    assert_eq!(judge(&setting_key("last-backup"), 0, &[]), (true, true));
    assert_eq!(judge(b"k", 5, &[]), (true, true));
    for (expected, adds) in [(5, false), (0, true)] {
        let mut records = Vec::new();
        encode_operations(&mut records, &[Operation::CompareAndSet { key: &user_key(b"jobs"), expected, value: b"" }]);
        assert_eq!(may_add_values(&records), adds);
    }
}

const HEAD: TypedPut<'static> =
    TypedPut { key: b"h", value: b"", expires_at: 2, kind: ValueKind::new(ValueType::List, 5), shrinks: true };
const ELEMENT: TypedPut<'static> =
    TypedPut { key: b"e", value: b"v", expires_at: 0, kind: ValueKind::new(ValueType::String, 0), shrinks: false };

fn record_of(ops: &[Op<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    assert!(encode_ops_if_valid(&mut bytes, ops, RecordLimits::LEVEL_1));
    bytes
}

#[test]
fn typed_puts_match_the_golden_bytes_and_read_as_plain_ones() {
    let typed = [Op::Typed(HEAD), Op::Typed(ELEMENT)];
    let payload = &record_of(&typed)[HEADER_BYTES..];
    let golden = "0901000000000000000200000000000000834b4c715005000000000000006809010000000100000000000000000000000022669c386576";
    assert_eq!(payload.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), golden);
    assert!(placed_ops(payload).eq([(32, Some(typed[0])), (32 + HEAD.bytes() as u32, Some(typed[1]))]));
    let plain = [Operation::SetWithLife { key: b"h", value: b"", life: 2 }, Operation::Set { key: b"e", value: b"v" }];
    assert!(operations(payload).flatten().eq(plain));
}

#[test]
fn an_invalid_typed_put_is_refused_and_an_unknown_type_is_from_a_newer_release() {
    let payload = record_of(&[Op::Typed(HEAD)]).split_off(HEADER_BYTES);
    let id = EntryId { term: 1, index: 1 };
    let check = |payload: &[u8]| check_payload(&Record { kind: Kind::Command, id, payload });
    assert_eq!(check(&payload), Ok(()));
    assert!((0..payload.len()).all(|length| check(&payload[..length]) == Err(BadRecord::Malformed)));
    for tag in [8, 0x47] {
        assert_eq!(check(&[&payload[..17], &[tag], &payload[18..]].concat()), Err(BadRecord::Unknown), "type {tag}");
    }
    let mut out = vec![7];
    assert!(
        !encode_ops_if_valid(
            &mut out,
            &[Op::Typed(HEAD), Operation::Remove { key: HEAD.key }.into()],
            RecordLimits::LEVEL_1
        ),
        "a key written twice"
    );
    assert!(
        !encode_ops_if_valid(
            &mut out,
            &[Op::Typed(HEAD), Op::Typed(ELEMENT)],
            RecordLimits { operations: 1, ..RecordLimits::LEVEL_1 }
        ),
        "too many operations"
    );
    assert_eq!(out, [7]);
}

#[test]
fn only_feature_level_3_has_records_beyond_the_size_that_earlier_releases_accept() {
    let value = vec![0; MAX_BODY / 2];
    let ops = [b"a", b"b", b"c"].map(|key| Op::Typed(TypedPut { key, value: &value, ..ELEMENT }));
    let mut bytes = Vec::new();
    assert!(!encode_ops_if_valid(&mut bytes, &ops[..2], RecordLimits::at(2)));
    assert!(!encode_ops_if_valid(&mut bytes, &ops, RecordLimits::at(3)));
    assert!(encode_ops_if_valid(&mut bytes, &ops[..2], RecordLimits::at(3)));
    let id = EntryId { term: 1, index: 1 };
    seal(&mut bytes, id);
    assert_eq!(parse_header(&bytes), Ok((bytes.len(), id)));
}

#[test]
fn only_puts_that_shrink_are_exempt_from_shortages() {
    let judge = |other: Op<'_>| {
        let record = record_of(&[Op::Typed(HEAD), other]);
        (may_add_values(&record), may_grow_index(&record))
    };
    assert_eq!(judge(Operation::Remove { key: b"e" }.into()), (false, false));
    assert_eq!(judge(Op::Typed(ELEMENT)), (true, true));
}

#[test]
fn etcd_strings_and_range_counts_match_the_golden_bytes_and_read_as_plain_operations() {
    let value = Counters { created: 3, writes: 2 }.before(b"v");
    let kind = ValueKind::new(ValueType::EtcdString, 0);
    let put = TypedPut { value: &value, kind, ..ELEMENT };
    let both = [Op::RangeCount { start: b"a", end: b"b", count: 7 }, Op::Typed(put)];
    let payload = &record_of(&both)[HEADER_BYTES..];
    let golden = "0a010000000100000007000000000000006162090100000011000000000000000000000001832bb8b0650300000000000000020000000000000076";
    assert_eq!(payload.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), golden);
    assert!(placed_ops(payload).eq([(32, Some(both[0])), (32 + both[0].bytes() as u32, Some(both[1]))]));
    assert!(
        operations(payload)
            .flatten()
            .eq([Operation::Check { key: NEVER, version: 0 }, Operation::Set { key: b"e", value: b"v" }])
    );
    assert!(
        !encode_ops_if_valid(
            &mut Vec::new(),
            &[Op::Typed(TypedPut { value: &value[..15], ..put })],
            RecordLimits::LEVEL_1
        ),
        "incomplete counters"
    );
}

#[test]
fn an_operation_that_other_nodes_would_reject_is_not_appended() {
    let mut record = Vec::new();
    encode_operation(&mut record, &Operation::Set { key: b"k", value: b"v" });
    let before = record.clone();
    let long = vec![0; MAX_VALUE + 1];
    for (channel, payload) in [(&long[..=MAX_KEY], &long[..1]), (&long[..1], &long[..])] {
        assert!(!append_op(&mut record, 0, &Op::Message { channel, payload }));
        assert_eq!(record, before);
    }
}
