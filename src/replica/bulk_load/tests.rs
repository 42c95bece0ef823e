use super::*;

/// The number of batches of this size after which `load` has changed its mind.
fn batches_until_change(load: &mut BulkLoad, bytes: u64) -> Option<usize> {
    let before = load.is_on();
    for count in 1..10_000 {
        load.note_batch(bytes);
        if load.is_on() != before {
            return Some(count);
        }
    }
    None
}

#[test]
fn a_bulk_load_begins_with_a_run_of_large_batches_and_ends_with_a_run_of_small_ones() {
    let mut load = BulkLoad::default();
    assert_eq!(batches_until_change(&mut load, 100 << 10), None);
    assert_eq!(batches_until_change(&mut load, 256 << 10), Some(32));
    assert_eq!(batches_until_change(&mut load, 256 << 10), None);
    assert_eq!(batches_until_change(&mut load, 300), Some(65), "however long the load has lasted");
    assert_eq!(batches_until_change(&mut load, 4 << 20), Some(2));
}
