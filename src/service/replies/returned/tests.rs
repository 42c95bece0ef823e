use super::*;

/// The slots are returned writes (`w`) and reads (`r`), applied writes (`A`), unknown ones (`U`), and replies without
/// effect (`D`). A read that is confirmed after all replies `R`.
fn resolve(slots: &str) -> (String, Option<u64>) {
    let encoded = |letter| Encoded { bytes: vec![letter], ..Encoded::default() };
    let mut returned = ReturnedRequests::default();
    for (slot, letter) in (0..).zip(slots.bytes()) {
        let number = NonZeroU64::MIN.saturating_add(slot);
        match letter {
            b'w' => returned.add(slot, number, None),
            b'r' => returned.add(slot, number, Some(encoded(b'R'))),
            b'A' | b'U' => returned.note_effect(slot, letter == b'A'),
            _ => {}
        }
        assert!(returned.withholds(slot));
        returned.withhold(slot, encoded(letter));
    }
    let mut out = Encoded::default();
    returned.release(&mut out);
    let resent = returned.take();
    assert_eq!(returned.first(), None);
    (String::from_utf8(out.bytes).expect("letters"), resent.map(NonZeroU64::get))
}

#[test]
fn requests_are_resent_unless_a_later_one_may_have_had_an_effect() {
    let cases = [("wDrw", "", Some(1)), ("rADwD", "RAD", Some(4)), ("rUw", "rU", Some(3)), ("wA", "wA", None)];
    for (slots, replies, resent) in cases {
        assert_eq!(resolve(slots), (replies.to_owned(), resent), "{slots}");
    }
}

#[test]
fn nothing_is_withheld_behind_a_request_that_cannot_be_resent() {
    let mut returned = ReturnedRequests::default();
    returned.add(0, NonZeroU64::MIN, None);
    returned.withhold(0, Encoded::default());
    returned.note_effect(400, true);
    returned.release(&mut Encoded::default());
    assert!(!returned.withholds(1));
}
