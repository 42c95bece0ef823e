use super::*;

fn frame_of(message: ReadLeaseMessage) -> Frame {
    let mut bytes = Vec::new();
    encode(&mut bytes, &message).expect("the frame is within the limits");
    frame::read(&mut &*bytes).expect("the frame is intact").expect("the frame is there")
}

#[test]
fn messages_round_trip_and_malformed_ones_are_refused() {
    let ask = Ask { term: 7, stamp: 1 << 40, promise_ms: 150 };
    assert_eq!(frame_of(ReadLeaseMessage::Ask(ask)).head, b"\x26\x07\0\0\0\0\0\0\0\0\0\0\0\0\x01\0\0\x96\0\0\0");
    for message in [ReadLeaseMessage::Ask(ask), ReadLeaseMessage::Grant(ask)] {
        let Frame { head, .. } = frame_of(message);
        let decode = |head: &[u8], records: &[u8]| decode(&Frame { head: head.to_vec(), records: records.to_vec() });
        assert_eq!(decode(&head, b"").expect("the frame is valid"), Some(message));
        assert!((1..head.len()).all(|length| decode(&head[..length], b"").is_err()));
        assert!(decode(&[&head[..], &[0]].concat(), b"").is_err() && decode(&head, b"record").is_err());
        assert_eq!(decode(&[16], b"").expect("a keepalive is left to the caller"), None);
    }
}
