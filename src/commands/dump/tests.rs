use super::*;
use crate::commands::dump::input::MALFORMED;
use std::assert_matches;

#[test]
fn a_malformed_value_is_refused_before_it_takes_memory() {
    let bodies: [(&str, &[u8]); 13] = [
        ("no type", b""),
        ("trailing bytes", b"\0\x01ab"),
        ("a huge string", b"\0\x81\xff\xff\xff\xff\xff\xff\xff\xff"),
        ("a huge list", b"\x01\x80\xff\xff\xff\xff\0"),
        ("an empty list", b"\x01\0"),
        ("a repeated member", b"\x02\x02\x017\xc0\x07"),
        ("the score NaN", b"\x05\x01\x01a\0\0\0\0\0\0\xf8\x7f"),
        ("LZF that cannot be so long", b"\0\xc3\x02\x80\x7f\xff\xff\xff\0a"),
        ("LZF that refers to nothing", b"\0\xc3\x02\x03\x20\0"),
        ("LZF that is longer than it says", b"\0\xc3\x05\x02\0a\xe0\xff\0"),
        ("an intset without a width", b"\x0b\x08\0\0\0\0\xff\xff\xff\xff"),
        ("a field without a value", b"\x10\x09\x09\0\0\0\x01\0\x07\x01\xff"),
        ("a wrong size after an item", b"\x14\x09\x09\0\0\0\x01\0\x07\x02\xff"),
    ];
    for (fault, body) in bodies {
        let mut charge = |bytes| {
            assert!(bytes < 100, "{fault}");
            Ok(())
        };
        assert_eq!(decode::decode(body, &mut charge).err(), Some(MALFORMED.into()), "{fault}");
    }
}

#[test]
fn compressed_bytes_are_charged_at_their_full_length() {
    let body = b"\0\xc3\x05\x41\x09\0a\xe0\xff\0";
    let refusal = decode::decode(body, &mut |bytes| Err(bytes.to_string().into()));
    assert_eq!(refusal.err(), Some("265".into()));
    assert_matches!(decode::decode(body, &mut |_| Ok(())), Ok(DumpedValue::String(bytes)) if bytes == [b'a'; 265]);
}
