use super::*;

#[test]
fn windows_encodings_are_decoded() {
    for bytes in [&b"a\xc3\xa4"[..], b"\xef\xbb\xbfa\xc3\xa4", b"\xff\xfea\0\xe4\0", b"\xfe\xff\0a\0\xe4"] {
        assert_eq!(decode(bytes).as_deref(), Ok("aä"), "{bytes:?}");
    }
    assert_eq!(decode(b"a\n\xe4\n"), Err("line 2 is not UTF-8: save it as UTF-8".to_owned()));
}

#[test]
fn only_quotes_around_the_whole_value_are_removed() {
    for (text, clean) in
        [("\"5s\"\r", "5s"), (" '5s'", "5s"), ("\"", "\""), ("\"a\",\"b\"", "\"a\",\"b\""), ("'a\"", "'a\"")]
    {
        assert_eq!(unquote(text), clean, "{text:?}");
    }
}

#[test]
fn a_variable_with_a_wrong_letter_or_two_is_misspelt() {
    let known = ["APEXKV_PEERS", "APEXKV_DATA_DIR"];
    for name in ["APEXKV_PEER", "APEXKV_PEESR", "apexkv_peers", "\u{feff}APEXKV_PEERS"] {
        assert_eq!(closest_name(name, &known), Some("APEXKV_PEERS"), "{name}");
    }
    assert_eq!(closest_name("APEXKV_DATADIR", &known), Some("APEXKV_DATA_DIR"));
    for name in ["APEXKV_PEERS", "APEXKV_PORT", "PEERS"] {
        assert_eq!(closest_name(name, &known), None, "{name}");
    }
}

#[test]
fn only_a_capital_m_is_warned_of() {
    assert!(duration_warning("5M").is_some_and(|text| text.contains("write 5m for minutes, or 5months")));
    assert!(duration_warning("1h 30M").is_some());
    for text in ["5m", "5ms", "5months", "never"] {
        assert_eq!(duration_warning(text), None, "{text}");
    }
}
