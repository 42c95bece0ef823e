use super::*;

#[test]
fn each_response_is_decoded() {
    let put = Call::Put { value: b"v".to_vec() };
    let seven = 7u64.to_le_bytes();
    let found = [&seven[..], b"text"].concat();
    assert_eq!(decode(&put, Status::Ok, &seven), Some(Some(Answer::Written { version: 7 })));
    assert_eq!(decode(&Call::Delete, Status::Ok, &seven), Some(Some(Answer::Deleted { version: 7 })));
    let expected = Answer::Found { version: Some(7), value: b"text".to_vec() };
    assert_eq!(decode(&Call::Get, Status::Ok, &found), Some(Some(expected)));
    assert_eq!(decode(&Call::Get, Status::NotFound, &[]), Some(Some(Answer::Absent)));
    assert_eq!(decode(&put, Status::NotLeader, b"a:1"), Some(Some(Answer::Refused)));
    assert_eq!(decode(&put, Status::Unknown, &[]), Some(None), "the outcome is unknown");
}

#[test]
fn a_response_that_violates_the_protocol_is_not_decoded() {
    let put = Call::Put { value: b"v".to_vec() };
    assert_eq!(decode(&put, Status::Ok, &[1, 2, 3]), None);
    assert_eq!(decode(&put, Status::NotFound, &[]), None);
    assert_eq!(decode(&Call::Get, Status::Unknown, &[]), None);
}

#[test]
fn an_unreachable_node_counts_as_a_refusal() {
    let mut direct = DirectClient::new(&["127.0.0.1:1".to_owned()]);
    assert_eq!(direct.perform(0, b"k", &Call::Delete), Some(Answer::Refused));
}
