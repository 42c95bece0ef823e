use super::*;
use proptest::prelude::*;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const TIB: u64 = 1 << 40;
const RESERVE: u64 = 128 * MIB;

fn growth(has_fixed_reserve: bool, total: u64, largest_file: u64) -> Growth {
    let options = Options { segment_bytes: 64 * MIB, reserve_bytes: RESERVE };
    let growth = Growth::new(options, Sizing { has_fixed_reserve, ..Sizing::UNLIMITED });
    growth.set_store(StoreSize { total, log: total, largest_file });
    growth
}

#[test]
fn the_sizes_are_those_of_the_manual() {
    for (store, file) in [(0, 64 * MIB), (64 * GIB, 64 * MIB), (65 * GIB, 128 * MIB), (TIB, GIB), (8 * TIB, 2 * GIB)] {
        let growth = growth(false, store, 64 * MIB);
        let reserve = growth.next_reserve(RESERVE, TIB);
        assert_eq!((growth.merged_bytes(reserve), reserve), (file, 2 * file));
        assert_eq!(growth.copied_bytes(store, 9 * TIB), file);
        assert_eq!(growth.segment_bytes(reserve, TIB), file.min(GIB));
        assert_eq!(growth.segment_bytes(reserve, GIB), 64 * MIB);
        assert!(store / growth.copied_bytes(store, store) <= 4_096, "a tight disk");
    }
}

#[test]
fn the_reserve_shrinks_only_after_the_large_files_are_gone() {
    assert_eq!(growth(false, GIB, GIB).first_reserve(2 * GIB), 2 * GIB);
    assert_eq!(growth(false, TIB, GIB).first_reserve(0), 2 * GIB);
    assert_eq!(growth(false, GIB, 64 * MIB).next_reserve(2 * GIB, 0), RESERVE);
    assert_eq!(growth(false, TIB, 64 * MIB).first_reserve(RESERVE), RESERVE, "an upgrade needs no space");
    assert_eq!(growth(false, GIB, 80 * MIB).first_reserve(RESERVE), RESERVE, "nor does one large record");
}

proptest! {
    #[test]
    fn the_reserve_grows_first_and_from_ample_space(is_fixed: bool, store in 0..4 * TIB, free in 0..40 * GIB) {
        let growth = growth(is_fixed, store, 64 * MIB);
        let reserve = growth.next_reserve(RESERVE, free);
        prop_assert!(reserve == RESERVE || (!is_fixed && reserve <= free / 8));
        prop_assert!(growth.merged_bytes(reserve).max(growth.segment_bytes(reserve, u64::MAX)) <= reserve / 2);
        prop_assert!(!is_fixed || growth.copied_bytes(store, u64::MAX) == 64 * MIB);
    }
}
