use super::*;
use crate::peers::wire::fixture::test_frames;
use crate::raft::EntryId;
use proptest::prelude::*;

test_frames!(RepairFrame, 60..75_u8);

fn message() -> impl Strategy<Value = RepairFrame> {
    let number = || 1..=1_u64 << 62;
    let terms = proptest::collection::btree_set(number(), 1..=PROOFS_MAX);
    let want = (number(), 0..1000_u64, terms, number()).prop_map(|(first, more, terms, commit)| {
        RepairFrame::Want(EntryRequest {
            first,
            last: (first + more).min(1 << 62),
            terms: terms.into_iter().collect(),
            commit,
        })
    });
    let status =
        (any::<[bool; 4]>(), number(), number()).prop_map(|([running, whole, filled, has_state], term, index)| {
            RepairFrame::Standing(DataStatus { running, whole, filled, has_state, last: EntryId { term, index } })
        });
    let records = (number(), proptest::collection::vec(any::<u8>(), 1..99))
        .prop_map(|(first, records)| RepairFrame::Records { first, records });
    let why = prop_oneof![
        Just(MissingReason::Damaged),
        Just(MissingReason::Unsure),
        Just(MissingReason::Other),
        Just(MissingReason::Compacted)
    ];
    let missing = (number(), why).prop_map(|(through, why)| RepairFrame::Missing { through, why });
    prop_oneof![Just(RepairFrame::Look), want, status, records, missing]
}

#[test]
fn impossible_fields_are_refused() {
    let want = |first, last, terms: &[u64], commit| {
        RepairFrame::Want(EntryRequest { first, last, terms: terms.to_vec(), commit })
    };
    assert!(read_back(&bytes_of(&want(1, 5, &[1], 0))).is_ok());
    let wrong = [
        want(0, 5, &[1], 0),
        want(6, 5, &[1], 0),
        want(1, 5, &[0, 1], 0),
        want(1, 5, &[], 9),
        want(1, 5, &[2, 2], 0),
        want(1, 1 << 63, &[1], 0),
        want(1, 5, &[1], 1 << 63),
        RepairFrame::Standing(DataStatus { last: EntryId { term: 0, index: 1 }, ..DataStatus::default() }),
        RepairFrame::Records { first: 1, records: Vec::new() },
    ];
    for message in wrong {
        assert!(read_back(&bytes_of(&message)).is_err(), "{message:?}");
    }
    for head in [&[DATA_STATUS, 8, 0][..], &[MISSING, 1, 0, 0, 0, 0, 0, 0, 0, 4], &[LOOK, 0]] {
        assert!(decode(Frame { head: head.to_vec(), records: Vec::new() }).is_err(), "{head:?}");
    }
    assert!(decode(Frame { head: vec![LOOK], records: vec![0] }).is_err(), "records belong to `Records`");
}
