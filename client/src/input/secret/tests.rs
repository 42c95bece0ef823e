use super::*;

const SECRET: &str = "0123456789abcdef0123456789abcdef";

#[test]
fn what_editors_add_is_removed_and_named() {
    let utf16: Vec<u8> = format!("\u{feff}{SECRET}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let forms = [
        ("\u{feff}", "\r\n", "BOM"),
        ("\n", "", "line end"),
        (" ", "", "blanks"),
        ("", "\n", "line end"),
        ("\"", "\"\r", "quotes"),
    ];
    let forms = forms.map(|(before, after, cause)| (format!("{before}{SECRET}{after}").into_bytes(), cause));
    for (written, cause) in forms.into_iter().chain([(utf16, "UTF-16")]) {
        assert_eq!(clean_secret(&written).as_deref(), Some(SECRET.as_bytes()), "{written:?}");
        assert!(
            secret_warning(&written).is_some_and(|text| text.contains(cause) && !text.contains(SECRET)),
            "{written:?}"
        );
    }
}

#[test]
fn clean_binary_and_short_secrets_have_no_other_form() {
    let binary = [b" \x80", SECRET.as_bytes()].concat();
    let like_utf16 = [b"\xff\xfe", SECRET.as_bytes()].concat();
    for written in [SECRET.as_bytes(), &binary, &like_utf16, format!("{:>40}", "short").as_bytes()] {
        assert_eq!(clean_secret(written), None, "{written:?}");
    }
}
