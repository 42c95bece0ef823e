use super::*;

#[test]
fn a_report_has_exactly_one_fingerprint() {
    let mut bytes = Vec::new();
    encode(&mut bytes, u64::MAX - 1).expect("it fits");
    assert_eq!(bytes.len(), FRAME_BYTES);
    let frame = frame::read(&mut &bytes[..]).expect("it is valid").expect("it is whole");
    assert_eq!(frame.head, [40, 254, 255, 255, 255, 255, 255, 255, 255]);
    assert_eq!(decode(&frame).ok(), Some(Some(u64::MAX - 1)));
    for length in [1, 8, 10] {
        assert!(decode(&Frame { head: vec![CRASH_REPORT; length], records: Vec::new() }).is_err());
    }
    assert!(decode(&Frame { records: vec![0], ..frame }).is_err());
}
