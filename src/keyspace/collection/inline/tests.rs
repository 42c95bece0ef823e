use super::*;

#[test]
fn the_format_keeps_the_order_of_insertion() {
    let changes: [(&[u8], Option<&[u8]>); 6] = [
        (b"z", Some(b"1")),
        (b"gone", Some(b"")),
        (b"a", Some(b"")),
        (b"z", Some(b"22")),
        (b"gone", None),
        (b"absent", None),
    ];
    let bytes =
        changes.iter().fold(Vec::new(), |bytes, (key, value)| Inline(&bytes).with(key, *value, 100).expect("it fits"));
    assert_eq!(bytes, b"\x01\0\x02\0z22\x01\0\0\0a");
    assert_eq!(Inline(&bytes).iter().collect::<Vec<_>>(), [(&b"z"[..], &b"22"[..]), (b"a", b"")]);
}

#[test]
fn only_growth_is_refused_at_the_limit() {
    let bytes = Inline(&[]).with(b"key", Some(b"value"), 12).expect("it fits exactly");
    assert_eq!(Inline(&bytes).with(b"key", Some(b"longer"), 12), None);
    assert!(Inline(&bytes).with(b"key", Some(b"less"), 0).is_some());
}
