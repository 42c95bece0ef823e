use super::*;

#[test]
fn a_value_with_a_ttl_is_shown_with_its_expiry_time() {
    assert_eq!((key_line(b"k", 7, b"v", 0), key_line(b"k", 7, b"v", 9)), ("k\t7\tv".to_owned(), "k\t7\tv\tends 9".to_owned()));
    assert_eq!(key_object(b"k", 7, b"v", 9)["ends_at_ms"], json!(9));
    let operation = Operation::SetWithLife { key: b"k", value: b"v", life: 9 };
    assert_eq!(describe(&operation), ("set-ttl", Some(("ends_at_ms", 9)), Some(&b"v"[..])));
}
