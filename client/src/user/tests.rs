use super::*;

fn user(grants: &[(&str, &str)]) -> User {
    let grants = grants.iter().map(|(may, prefix)| Grant::named(may, prefix.as_bytes()).expect("valid")).collect();
    User { grants, ..User::default() }
}

#[test]
fn a_record_is_read_as_it_was_written_and_an_unknown_field_grants_nothing() {
    let mut written = user(&[("read", "a"), ("write", ""), ("read-write", "ä")]);
    written.grants.push(Grant { prefix: vec![0xff, 0, 1], read: true, write: false });
    written.secrets = vec![Hash::of(b"one"), Hash::of(b"other")];
    let record = written.encode();
    assert_eq!(User::decode(&record), Some(written));
    let text = String::from_utf8(record).expect("JSON");
    for (old, new) in [
        ("\"admin\"", "\"only_from\":\"10.0.0.1\",\"admin\""),
        ("\"may\":\"read\"", "\"may\":\"read\",\"until\":1"),
        ("\"may\":\"read\"", "\"may\":\"list\""),
        ("sha256:", "argon:"),
        ("\"disabled\":false", "\"disabled\":0"),
    ] {
        assert!(text.contains(old));
        assert_eq!(User::decode(text.replacen(old, new, 1).as_bytes()), None, "{new}");
    }
    assert_eq!(User::decode(b""), None, "a user that was removed");
}

#[test]
fn two_grants_together_cover_no_range_that_neither_covers_alone() {
    let some = user(&[("read", "a/b"), ("read", "a/c"), ("write", "w")]);
    let cases = [
        (Need::Read(b"a/b1"), true),
        (Need::Read(b"a/"), false),
        (Need::ReadAll(b"a/b"), true),
        (Need::ReadAll(b"a/b1"), true),
        (Need::ReadAll(b"a/"), false),
        (Need::ReadAll(b""), false),
        (Need::Write(b"w"), true),
        (Need::Read(b"w"), false),
        (Need::Write(b"a/b"), false),
        (Need::User, true),
        (Need::Admin, false),
    ];
    for (need, expected) in cases {
        assert_eq!(some.may(need), expected, "{need:?}");
        assert!(User { admin: true, ..User::default() }.may(need));
        assert!(!User { admin: true, disabled: true, ..User::default() }.may(need));
    }
}

#[test]
fn names_and_secrets_have_a_form() {
    assert_eq!(check_name(b"shop-1.x_y@z"), Ok("shop-1.x_y@z"));
    for wrong in [&b""[..], b"a b", b"a/b", "ä".as_bytes(), &[b'a'; 65]] {
        assert!(check_name(wrong).is_err(), "{wrong:?}");
    }
    let one = new_secret().expect("random bytes");
    let other = new_secret().expect("random bytes");
    assert!(one != other && one.len() == 47 && one.starts_with("apx_") && one.len() >= SECRET_BYTES_MIN);
    assert!(Hash::of(one.as_bytes()) != Hash::of(other.as_bytes()));
}
