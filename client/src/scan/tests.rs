use super::*;

fn page(more: u8, pairs: &[(&[u8], &[u8])]) -> Vec<u8> {
    let mut bytes = vec![more];
    for (key, value) in pairs {
        bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&7u64.to_le_bytes());
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value);
    }
    bytes
}

#[test]
fn a_page_is_decoded() {
    let read = decode_page(&page(1, &[(b"a1", b"x"), (b"a2", b"")]), b"a", b"a0").expect("a good page");
    assert!(read.more);
    assert_eq!(read.pairs[0], Pair { key: b"a1".to_vec(), version: 7, value: b"x".to_vec() });
    assert_eq!(read.pairs[1], Pair { key: b"a2".to_vec(), version: 7, value: Vec::new() });
    assert_eq!(decode_page(&[0], b"", b""), Ok(ScanPage::default()));
}

#[test]
fn a_wrong_page_is_refused() {
    let whole = page(0, &[(b"key", b"value")]);
    for length in 2..whole.len() {
        assert!(decode_page(&whole[..length], b"", b"").is_err(), "truncated to {length} bytes");
    }
    assert!(decode_page(&[], b"", b"").is_err(), "empty");
    assert!(decode_page(&[2], b"", b"").is_err(), "an invalid `more` byte");
    assert!(decode_page(&[1], b"", b"").is_err(), "an empty page with `more`");
    assert!(decode_page(&page(0, &[(b"b", b"")]), b"a", b"").is_err(), "another prefix");
    assert!(decode_page(&page(0, &[(b"a", b"")]), b"a", b"a").is_err(), "the cursor again");
    assert!(decode_page(&page(0, &[(b"b", b""), (b"a", b"")]), b"", b"").is_err(), "out of order");
    let mut huge = vec![0];
    huge.extend_from_slice(&u32::MAX.to_le_bytes());
    huge.extend_from_slice(&u32::MAX.to_le_bytes());
    huge.extend_from_slice(&[0; 8]);
    assert!(decode_page(&huge, b"", b"").is_err(), "lengths beyond the page");
}
