use super::*;

#[test]
fn a_slot_has_one_expiry_time_and_appears_once_in_the_order() {
    let mut expiry = Expiry::default();
    for (slot, expires_at) in [(1, 30), (2, 20), (1, 10), (3, 5), (3, 0), (4, RESERVED_FROM), (2, 20)] {
        expiry.set(slot, expires_at, true);
    }
    expiry.set(5, 1, false);
    assert!(expiry.by_deadline().eq([(10, 1), (20, 2)]));
    assert_eq!([1, 2, 3, 4, 5].map(|slot| expiry.expires_at(slot)), [10, 20, 0, RESERVED_FROM, 1]);
    [1, 2, 4, 5].iter().for_each(|slot| expiry.set(*slot, 0, true));
    assert!(expiry.by_slot.is_empty() && expiry.by_deadline.is_empty());
}
