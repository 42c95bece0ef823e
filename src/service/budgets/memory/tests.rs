use super::*;

#[test]
fn reservations_share_one_limit_and_return_their_bytes() {
    let share = Share::new(100, Arc::default());
    let mut one = share.reservation();
    let mut other = share.reservation();
    assert!(one.try_grow(60) && !other.try_grow(41) && other.try_grow(40));
    assert_eq!((one.bytes(), other.bytes(), share.is_exhausted()), (60, 40, false));
    other.resize(41);
    assert!(share.is_exhausted());
    drop(one);
    assert!(other.try_grow(59) && !other.try_grow(1));
}
