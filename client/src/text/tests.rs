use super::*;

#[test]
fn line_breaks_and_control_characters_are_escaped() {
    assert_eq!(escape(b"a\\b\tc\nd\re"), "a\\\\b\\tc\\nd\\re");
    assert_eq!(escape(b"\x1b[31m\x00\x7f"), "\\x1b[31m\\x00\\x7f");
    assert_eq!(escape("é\u{85}".as_bytes()), "é\\xc2\\x85");
    assert_eq!(escape(b"\xff\xfe ok \xc3"), "\\xff\\xfe ok \\xc3");
}

#[test]
fn base64_gives_the_vectors_of_the_standard() {
    for (bytes, text) in
        [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg=="), ("foobar", "Zm9vYmFy")]
    {
        assert_eq!(base64(bytes.as_bytes()), text, "{bytes}");
        assert_eq!(from_base64(text).as_deref(), Some(bytes.as_bytes()), "{text}");
    }
    assert_eq!(base64(&[0xff, 0xfe, 0xfd]), "//79");
    assert_eq!(from_base64("//79"), Some(vec![0xff, 0xfe, 0xfd]));
    for wrong in ["Zg", "Zg=", "Zh==", "Z===", "Zg==Zg==", "Zm9v\n", "Z m9"] {
        assert_eq!(from_base64(wrong), None, "{wrong}");
    }
}
