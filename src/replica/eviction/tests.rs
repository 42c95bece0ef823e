use super::*;

/// Evicts until nothing is in excess, and returns the size of the index. `limit` maps that size to the limit.
fn settle(room: &mut IndexRoom, mut index: u64, limit: impl Fn(u64) -> u64) -> u64 {
    loop {
        room.observe(index, limit(index));
        let available = DataSize { index: room.bytes(index, limit(index)), disk: u64::MAX };
        let Some(excess) = DataSize { index, disk: 0 }.excess_in(available) else { return index };
        index -= excess.index;
    }
}

#[test]
fn evictions_that_free_no_memory_do_not_empty_the_cache() {
    let left = settle(&mut IndexRoom::default(), 100_000, |index| index + 2_000);
    assert_eq!(left, 89_000);
}

#[test]
fn a_limit_that_falls_below_the_index_replaces_the_earlier_size() {
    let mut room = IndexRoom::default();
    assert_eq!(settle(&mut room, 80_000, |_| 100_000), 80_000);
    assert_eq!(settle(&mut room, 80_000, |_| 50_000), 44_500);
    assert_eq!(settle(&mut room, 46_000, |_| 50_000), 44_500);
}
