use super::*;

fn after(key: &[u8]) -> ScanPosition {
    ScanPosition { after: key.into(), fewest_left: 1 }
}

#[test]
fn the_oldest_cursors_are_evicted() {
    let cursors = Cursors::default();
    let first = cursors.add(after(b"first"));
    let second = cursors.add(after(b"second"));
    for _ in 2..=CURSORS_MAX {
        assert!(cursors.add(after(b"")) > 0);
    }
    assert_eq!((cursors.position(first), cursors.position(second)), (None, Some(after(b"second"))));
    let long = cursors.add(after(&vec![7; CURSORS_BYTES_MAX]));
    assert_eq!((cursors.position(second), cursors.position(long).is_some()), (None, true));
}

#[test]
fn a_fast_scan_does_not_evict_the_cursor_of_a_slow_one() {
    let cursors = Cursors::default();
    let slow = cursors.add(after(b"slow"));
    let mut busy = cursors.add(after(b"busy"));
    for _ in 0..3 * CURSORS_MAX {
        assert!(cursors.position(busy).is_some());
        busy = cursors.add(after(b"busy"));
    }
    assert!(cursors.position(slow).is_some());
    assert!(cursors.0.lock().order.len() <= 2 * CURSORS_MAX);
}
