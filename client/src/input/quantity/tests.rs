use super::*;
use apexkv_kit::quantities::Quantity;
use std::panic::catch_unwind;

const CASES: usize = 20_000;

#[test]
fn a_duration_is_refused_only_if_humantime_refuses_it_or_panics() {
    for text in Quantity::Duration.texts(apexkv_kit::seed()).take(CASES) {
        let unguarded = catch_unwind(|| humantime::parse_duration(&text).ok()).unwrap_or(None);
        assert_eq!(duration(&text).ok(), unguarded.map(|duration| duration.min(DURATION_MAX)), "{text:?}");
    }
}

#[test]
fn a_size_is_refused_only_if_parse_size_refuses_it_or_panics() {
    for text in Quantity::Size.texts(apexkv_kit::seed()).take(CASES) {
        let unguarded = catch_unwind(|| parse_size::parse_size(&text).ok()).unwrap_or(None);
        assert_eq!(decimal_size(&text).ok(), unguarded.map(|bytes| bytes.min(SIZE_MAX)), "{text:?}");
    }
}

#[test]
fn the_largest_values_leave_room_for_arithmetic() {
    assert!(std::time::Instant::now().checked_add(1_000 * DURATION_MAX).is_some());
    assert!(i64::try_from(100 * SIZE_MAX).is_ok());
}
