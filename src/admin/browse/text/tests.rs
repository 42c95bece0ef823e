use super::*;
use proptest::prelude::*;

#[test]
fn only_printable_characters_stand_for_themselves() {
    for text in ["<b a='\"'> & #", "größe 日本語 नमस्ते שלום 🙂"] {
        assert_eq!(escape(text.as_bytes()), text);
    }
    assert_eq!(escape(b"\\#\n\r\t\0\x1b\x7f\xff\xc3"), r"\\#\n\r\t\x00\x1b\x7f\xff\xc3");
    for hidden in
        "\u{85}\u{a0}\u{61c}\u{200b}\u{200f}\u{2028}\u{202e}\u{2066}\u{feff}\u{e0041}".chars().map(String::from)
    {
        assert_eq!(escape(hidden.as_bytes()), hidden.as_bytes().escape_ascii().to_string());
    }
}

#[test]
fn a_text_is_cut_between_characters_and_says_so() {
    assert_eq!([2, 3].map(|limit| escape_start("aé".as_bytes(), true, limit)), [r"a\#", "aé"]);
    assert_eq!(escape_start(b"a", false, 9), r"a\#");
    assert_eq!(unescape(r"a\\\#1.2"), (b"a\\".to_vec(), Some("1.2")));
}

#[test]
fn a_stray_backslash_is_kept() {
    for text in [r"C:\Users", r"\", r"\x4", r"\xé", r"\é"] {
        assert_eq!(unescape(text), (text.as_bytes().to_vec(), None));
    }
}

proptest! {
    #[test]
    fn any_bytes_come_back(bytes in prop::collection::vec(
        prop_oneof![any::<u8>(), prop::sample::select(&b"\\#xn0"[..])],
        0..40
    )) {
        let text = escape(&bytes);
        prop_assert_eq!(unescape(&text), (bytes, None));
    }
}
