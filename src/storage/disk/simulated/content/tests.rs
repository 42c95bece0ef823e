use super::*;

#[test]
fn content_behaves_like_a_vector_and_copies_do_not_change() {
    let mut content = Content::new(b"abc");
    let mut plain = b"abc".to_vec();
    content.resize(10_000);
    plain.resize(10_000, 0);
    for (at, byte) in [(1, 1), (4090, 2), (8000, 3), (9000, 4)] {
        let bytes = vec![byte; 1000.min(10_000 - at)];
        content.write(&bytes, at);
        plain[at..at + bytes.len()].copy_from_slice(&bytes);
        assert_eq!(content.to_vec(), plain);
    }
    let copy = content.clone();
    content.write(&[9; 5000], 3000);
    assert_eq!(copy.to_vec(), plain);
    content.copy_from(&copy, 3000, 5000);
    assert_eq!(content.to_vec(), plain);
    content.resize(4100);
    content.resize(5000);
    plain.truncate(4100);
    plain.resize(5000, 0);
    assert_eq!(content.to_vec(), plain);
    let mut shorter = Content::default();
    shorter.copy_from(&content, 4000, 200);
    assert_eq!(shorter.to_vec()[4000..], plain[4000..4200]);
    assert!(shorter.equals(&content, 4000, 200));
}
