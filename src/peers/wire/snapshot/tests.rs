use super::*;
use crate::peers::wire::fixture::test_frames;
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};
use proptest::prelude::*;

fn initial_membership() -> MembershipEntry {
    let members = vec![InitialMember { id: "a:1".to_owned(), uuid: 5 }];
    MembershipEntry::founded(&BootstrapRecord { cluster: 1, members })
}

test_frames!(SnapshotFrame, 40..60_u8);

fn position() -> impl Strategy<Value = SnapshotPosition> {
    (any::<u32>(), any::<u32>()).prop_map(|(file, record)| SnapshotPosition { file, record })
}

fn message() -> impl Strategy<Value = SnapshotFrame> {
    let begin = (1..9_u64, 1..=1_u64 << 62, any::<u64>(), any::<u32>(), any::<u64>()).prop_map(
        |(term, index, transfer, files, bytes)| {
            let hash = StateHash::from_number(bytes ^ transfer);
            SnapshotFrame::Begin(Begin { term: term + 1, last: EntryId { term, index }, hash, transfer, files, bytes })
        },
    );
    let chunk = (any::<u32>(), 0..1_u32 << 31, 1..1_u32 << 31, proptest::collection::vec(any::<u8>(), 1..99));
    let chunk = chunk.prop_map(|(file, record, count, records)| SnapshotFrame::Chunk {
        from: SnapshotPosition { file, record },
        count,
        records,
    });
    let end = prop_oneof![
        Just(SnapshotFrame::End(initial_membership())),
        Just(SnapshotFrame::Done),
        ".{0,200}".prop_map(SnapshotFrame::Failed)
    ];
    prop_oneof![begin, position().prop_map(SnapshotFrame::Resume), chunk, position().prop_map(SnapshotFrame::Ack), end]
}

#[test]
fn impossible_fields_are_refused() {
    let begin =
        Begin { term: 3, last: EntryId { term: 3, index: 9 }, hash: StateHash::START, transfer: 1, files: 1, bytes: 1 };
    let from = SnapshotPosition { file: 0, record: u32::MAX };
    let head =
        |message: &SnapshotFrame| frame::read(&mut &bytes_of(message)[..]).expect("a frame").expect("not the end");
    for (message, word) in [
        (SnapshotFrame::Begin(Begin { last: EntryId::default(), ..begin }), "up to 0:0"),
        (SnapshotFrame::Begin(Begin { last: EntryId { term: 4, index: 9 }, ..begin }), "in term 3"),
        (SnapshotFrame::Chunk { from, count: 1, records: vec![1] }, "1 records"),
        (SnapshotFrame::Chunk { from: SnapshotPosition::default(), count: 0, records: vec![1] }, "0 records"),
        (
            SnapshotFrame::Chunk { from: SnapshotPosition::default(), count: 1, records: Vec::new() },
            "0 bytes of records",
        ),
    ] {
        let error = decode(head(&message)).expect_err("it is impossible").to_string();
        assert!(error.contains(word), "{message:?}: {error}");
    }
    let end = Frame { records: vec![0], ..head(&SnapshotFrame::End(initial_membership())) };
    assert!(decode(end).expect_err("records belong to chunks").to_string().contains("1 bytes of records"));
    let long = Frame { head: [&[END][..], &[0]].concat(), records: Vec::new() };
    assert!(decode(long).is_err(), "a byte too many");
    let reason = "ä".repeat(REASON_MAX);
    let Some(SnapshotFrame::Failed(cut)) =
        read_back(&bytes_of(&SnapshotFrame::Failed(reason.clone()))).expect("a good frame")
    else {
        panic!("Failed")
    };
    assert!(reason.starts_with(&cut) && cut.len() == REASON_MAX);
}
