use super::*;
use crate::raft::EntryId;
use crate::storage::files::origin_layout::RecordedReply;
use crate::storage::files::summary::origins_of;

const ID: RequestId = RequestId { source: 0x0807_0605_0403_0201, number: 9 };

fn set() -> Vec<u8> {
    let mut record = Vec::new();
    record::encode_operation(&mut record, &Operation::Set { key: b"k", value: b"v" });
    record
}

fn check(mut record: Vec<u8>) -> Result<(), record::BadRecord> {
    record::seal(&mut record, EntryId { term: 1, index: 1 });
    record::check_payload(&record::parse(&record)?.0)
}

#[test]
fn a_direct_write_grows_by_these_25_bytes() {
    let mut record = set();
    assert!(append_direct(&mut record, 0, ID));
    assert_eq!(record[set().len()..], [11, 16, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(Vec::from_iter(origins_of(&record)), [ID]);
    assert_eq!(fence_in(&record), None);
    assert_eq!(check(record), Ok(()));
}

#[test]
fn a_long_reply_is_omitted_but_its_request_is_named() {
    let mut origin = OriginReplies::new(ID);
    for (number, text) in [(9, "abc"), (12, "ab")] {
        origin.push(RequestId { number, ..ID }, 2, |out| {
            out.extend_from_slice(text.as_bytes());
            7
        });
    }
    assert_eq!(origin.value, [1, 0, 0, 0, 0, 7, 255, 255, 255, 255, 3, 0, 0, 0, 7, 2, 0, 0, 0, b'a', b'b']);
    let replies = vec![
        RecordedReply { number: 9, status: 7, bytes: None },
        RecordedReply { number: 12, status: 7, bytes: Some(b"ab") },
    ];
    assert_eq!(OriginValue::parse(9, &origin.value), Some(OriginValue::Replies(replies)));

    origin.value.pop();
    let mut record = set();
    assert!(origin.append_to(&mut record, 0));
    assert_eq!(check(record), Err(record::BadRecord::Malformed));
}

#[test]
fn a_fence_is_bound_to_its_term_and_fits_a_full_disk() {
    let record = fence_record(ID, 5);
    assert_eq!(fence_in(&record), Some(ID));
    assert_eq!(record::bound_term(&record), Some(5));
    assert!(!record::may_add_values(&record));
    assert_eq!(check(record), Ok(()));
}

#[test]
fn this_release_writes_the_origins_of_0_3_0() {
    let mut direct = set();
    assert!(append_direct(&mut direct, 0, ID));
    let mut origin = OriginReplies::new(ID);
    origin.push(ID, 2, |out| {
        out.extend_from_slice(b"ab");
        7
    });
    origin.omit(RequestId { number: 12, ..ID });
    let mut with_replies = set();
    assert!(origin.append_to(&mut with_replies, 0));
    crate::runtime::fixture::assert_released_frames("0.3.0/origins", &[direct, with_replies, fence_record(ID, 5)]);
}
