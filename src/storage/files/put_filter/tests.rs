use super::*;
use crate::runtime::memory::fixture::FreeMemory;
use std::collections::BTreeSet;

const PUTS: u64 = 5_000;

/// The keys below `2 * PUTS` whose tombstones stay. The first half has puts.
fn kept(mut filter: PutFilter, version: u64) -> BTreeSet<u64> {
    for number in 0..PUTS {
        filter.insert(&number.to_le_bytes());
    }
    let is_kept = |number: &u64| {
        let key = &number.to_le_bytes();
        !filter.is_obsolete(&HintKey {
            key,
            version,
            offset: 0,
            record_bytes: 0,
            value_bytes: None,
            expires_at: 0,
            typed: None,
        })
    };
    (0..2 * PUTS).filter(is_kept).collect()
}

#[test]
fn needed_tombstones_stay_and_each_seed_keeps_a_few_others() {
    let [first, second] = [1, 2].map(|seed| kept(PutFilter::new(7, PUTS, seed), 7));
    assert!((0..PUTS).all(|number| first.contains(&number)));
    assert!((first.len() as u64) < PUTS + PUTS / 40, "{}", first.len());
    assert!((first.intersection(&second).count() as u64) < PUTS + 10);
    assert_eq!(kept(PutFilter::new(7, PUTS, 1), 8).len() as u64, 2 * PUTS, "they are newer than the filter");
}

#[test]
fn a_filter_shrinks_to_the_free_memory_and_stays_true() {
    for (free, bytes_max) in [(8 << 20, 4 << 20), (0, SMALL_BYTES)] {
        let _free = FreeMemory::set(Claim::Buffer, free);
        let filter = PutFilter::new(7, 500_000_000, 1);
        assert!((bytes_max / 2..=bytes_max).contains(&(8 * filter.words.len())), "{filter:?}");
        assert!(kept(filter, 7).is_superset(&(0..PUTS).collect()));
    }
}

#[test]
fn a_full_index_leaves_a_useful_filter() {
    let _free = FreeMemory::set(Claim::Index, 0);
    assert_eq!(PutFilter::new(7, 12_800_000, 1).words.len(), 500_000);
}
