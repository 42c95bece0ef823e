use super::*;

#[test]
fn the_oldest_cursors_are_evicted() {
    let cursors = Cursors::default();
    let first = cursors.add(b"first");
    let second = cursors.add(b"second");
    for _ in 2..=CURSORS_MAX {
        assert!(cursors.add(b"") > 0);
    }
    assert_eq!((cursors.key(first), cursors.key(second).as_deref()), (None, Some(&b"second"[..])));
    let long = cursors.add(&vec![7; CURSORS_BYTES_MAX]);
    assert_eq!((cursors.key(second), cursors.key(long).is_some()), (None, true));
}

#[test]
fn a_fast_scan_does_not_evict_the_cursor_of_a_slow_one() {
    let cursors = Cursors::default();
    let slow = cursors.add(b"slow");
    let mut busy = cursors.add(b"busy");
    for _ in 0..3 * CURSORS_MAX {
        assert!(cursors.key(busy).is_some());
        busy = cursors.add(b"busy");
    }
    assert!(cursors.key(slow).is_some());
    assert!(cursors.0.lock().order.len() <= 2 * CURSORS_MAX);
}
