use super::*;

/// These bytes are part of the protocol and must never change.
#[test]
fn a_request_names_a_member_by_its_number() {
    assert_eq!(MemberRequest::Add { id: "n4:1".to_owned(), learner: true }.encode(), b"\x01\x02\0\0\0\0n4:1");
    assert_eq!(MemberRequest::Remove { number: 300, consent: true }.encode(), b"\x02\x01\x2c\x01\0\0");
    assert_eq!(MemberRequest::Replace { number: 3, id: "n5:1".to_owned() }.encode(), b"\x04\0\x03\0\0\0n5:1");
}
