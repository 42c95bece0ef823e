use super::*;

#[test]
fn score_keys_have_their_stored_format() {
    assert_eq!(&*score_key(sortable(1.0), b"name"), b"s\xbf\xf0\0\0\0\0\0\0name");
    assert_eq!(&*score_key(sortable(-1.0), b""), b"s\x40\x0f\xff\xff\xff\xff\xff\xff");
    assert_eq!(&*score_key(sortable(-0.0), b""), b"s\x80\0\0\0\0\0\0\0");
}

#[test]
fn score_keys_sort_by_score_and_keep_it() {
    let scores = [f64::NEG_INFINITY, f64::MIN, -1.5, -5e-324, 0.0, 5e-324, 0.1, 1.0, f64::MAX, f64::INFINITY];
    let keys = scores.map(|score| score_key(sortable(score), b"\xff"));
    assert!(keys.is_sorted_by(|one, next| one < next));
    for (key, score) in keys.iter().zip(scores) {
        assert_eq!(split_score_key(key), Ok((score, &b"\xff"[..])));
    }
}
