use super::*;
use crate::runtime::memory::Claim;
use crate::runtime::memory::fixture::FreeMemory;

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

#[test]
fn a_shortage_shrinks_a_share_to_the_floor_but_spares_small_reservations() {
    let share = Share::new(1 << 30, Arc::default());
    let mut large = share.reservation();
    let shortage = FreeMemory::set(Claim::Client, 0);
    assert!(large.try_grow(memory::floor()));
    assert!(!large.try_grow(1));
    assert!(share.reservation().try_grow(SPARED_BYTES));
    assert!(!share.reservation().try_grow(SPARED_BYTES + 1));
    drop(shortage);
    assert!(large.try_grow(1));
}
