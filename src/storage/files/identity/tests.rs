use super::*;

fn bootstrap() -> BootstrapRecord {
    let member = |id: &str, uuid| InitialMember { id: id.into(), uuid };
    BootstrapRecord { cluster: 9, members: vec![member("a:1", 1), member("b:1", 2), member("c:1", 3)] }
}

#[test]
fn a_bootstrap_record_reads_back_and_a_corrupt_one_does_not() {
    let bytes = bootstrap().encode();
    assert_eq!(BootstrapRecord::decode(&bytes), Some(bootstrap()));
    for length in 0..bytes.len() {
        assert_eq!(BootstrapRecord::decode(&bytes[..length]), None, "truncated to {length}");
    }
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(BootstrapRecord::decode(&flipped), None, "bit {bit}");
    }
    assert_eq!(bootstrap().node("b:1"), Some(NodeId(2)));
    assert_eq!(bootstrap().node("d:1"), None);
}

#[test]
fn members_that_repeat_or_are_out_of_order_are_refused() {
    let mut repeated = bootstrap();
    repeated.members[2].uuid = 1;
    assert_eq!(BootstrapRecord::decode(&repeated.encode()), None);
    let mut unsorted = bootstrap();
    unsorted.members.swap(0, 1);
    assert_eq!(BootstrapRecord::decode(&unsorted.encode()), None);
}

#[test]
fn an_identity_reads_back() {
    let identity = Identity { uuid: 1 << 100, boot: 7, nonce: 8 };
    let entry = |index| EntryId { term: 3, index };
    let admitted = Admission { removed: entry(9), ..Admission::new(NodeId(4), entry(7)) };
    for admission in [None, Some(admitted)] {
        let stored = StoredIdentity { identity, id: "localhost:8001".to_owned(), segment_bytes: 2 << 20, admission };
        assert_eq!(decode_identity(&encode_identity(&stored), "identity").expect("just encoded"), stored);
    }
}
