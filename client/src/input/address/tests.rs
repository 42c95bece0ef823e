use super::*;

#[test]
fn ordinary_forms_give_the_clean_address() {
    for text in ["a:1", " a:1\r", "\u{feff}a:1", "a:1/", "http://a:1", "HTTP://a:1/", "redis://a:1/0", "tcp://a:1"] {
        assert_eq!(address(text).as_deref(), Ok("a:1"), "{text:?}");
    }
    assert_eq!(address("redis://[::1]:1").as_deref(), Ok("[::1]:1"));
    assert_eq!(address(" ").as_deref(), Ok(""));
}

#[test]
fn unsupported_forms_are_rejected_with_the_cause() {
    for (text, cause) in [
        ("https://a:1", "--tls-dir does: write a:1"),
        ("rediss://a:1", "--tls-dir does: write a:1"),
        ("redis://shop:secret@a:1", "--secret-file"),
        ("redis://a:1/3", "the path /3"),
        ("unix:///run/a.sock", "scheme unix://"),
        ("a:1 b:1", "commas"),
        ("a:1;b:1", "commas"),
    ] {
        assert!(address(text).is_err_and(|reason| reason.contains(cause)), "{text}: {:?}", address(text));
    }
}
