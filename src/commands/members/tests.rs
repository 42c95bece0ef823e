use super::*;

fn hex(digits: &str) -> Vec<u8> {
    (0..digits.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).expect("hexadecimal digits"))
        .collect()
}

#[test]
fn members_have_their_stored_format() {
    assert_eq!(MemberKey::new(b"abc").bytes(), b"m\xba\x78\x16\xbf\x8f\x01abc");
    assert_eq!(MemberKey::new(b"").bytes(), b"m\xe3\xb0\xc4\x42\x98\xfc");
    assert_eq!(MemberKey::new(&[b'x'; 255]).bytes(), [&b"m"[..], &hex("d22609da3ae3"), &[b'x'; 255]].concat());
    let digest = hex("85e62acd750c4eb56b7b6a1d66dca5bfaac5f062608a1a893410d0288936c09a");
    assert_eq!(MemberKey::new(&[b'x'; 256]).bytes(), [b"m", &digest[..6], &[b'x'; 224], &digest].concat());
    assert_eq!(member_value(&[b'x'; 255], b"value"), b"value");
    assert_eq!(member_value(&[b'x'; 256], b"value"), [&[0, 1, 0, 0][..], &[b'x'; 256], b"value"].concat());
}

#[test]
fn a_shortened_name_leads_back_to_the_key() {
    for length in [0, 1, 224, 225, 255, 256, 257, 10_000] {
        let key = MemberKey::new(&vec![b'x'; length]);
        assert_eq!(MemberKey::from_short_name(key.short_name()), key, "{length} bytes");
    }
}

#[test]
fn a_name_that_equals_a_shortened_one_is_another_member() {
    let key = MemberKey::new(&[b'x'; 300]);
    assert_ne!(MemberKey::new(key.short_name()).short_name(), key.short_name());
}

#[test]
fn a_remembered_hash_belongs_to_its_name() {
    for first in 0..=u8::MAX {
        for length in (0..30).chain(0..30) {
            let name = &[&[first][..], &[first % 2; 30]].concat()[..length];
            assert_eq!(hash_of_name(name), Sha256::digest(name)[..HASH_BYTES]);
        }
    }
}
