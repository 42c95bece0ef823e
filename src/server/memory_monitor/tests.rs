use super::*;

/// Returns the capacity after this state has lasted.
fn lasting(estimator: &mut CapacityEstimator, index: i64, free: i64) -> u64 {
    for _ in 1..LASTING_SAMPLES {
        estimator.sample(index, free);
    }
    estimator.sample(index, free)
}

#[test]
fn only_lasting_use_of_memory_lowers_the_capacity() {
    let mut estimator = CapacityEstimator::new(64);
    assert_eq!(estimator.sample(50, 100), 150);
    assert_eq!(estimator.sample(50, -20), 150);
    assert_eq!(lasting(&mut estimator, 50, 70), 120);
    assert_eq!(estimator.sample(50, 100), 150);
}

#[test]
fn deletes_make_room_although_no_memory_becomes_free() {
    let mut estimator = CapacityEstimator::new(64);
    assert_eq!(lasting(&mut estimator, 140, -3), 140);
    assert_eq!(lasting(&mut estimator, 145, -8), 140, "the headroom of workers does not raise the capacity");
    assert_eq!(lasting(&mut estimator, 100, -8), 140);
    assert_eq!(estimator.sample(100, 50), 150);
}

#[test]
fn an_empty_index_always_has_room() {
    assert_eq!(lasting(&mut CapacityEstimator::new(64), 0, -30), 8);
}

#[test]
fn keys_that_cannot_reuse_the_memory_of_deleted_keys_are_stopped() {
    let mut estimator = CapacityEstimator::new(64);
    assert_eq!(lasting(&mut estimator, 140, 0), 140);
    assert_eq!(lasting(&mut estimator, 70, 0), 140);
    assert_eq!(estimator.sample(87, -17), 87);
    assert_eq!(lasting(&mut estimator, 60, -17), 87, "the capacity does not follow deletes or evictions");
    assert_eq!(estimator.sample(66, -23), 66);
    assert_eq!(lasting(&mut estimator, 50, -29), 50, "nothing may grow near the claim of clients");
}

#[test]
fn deletes_make_room_in_a_fragmented_heap() {
    let mut estimator = CapacityEstimator::new(64);
    assert_eq!(lasting(&mut estimator, 140, 0), 140);
    assert_eq!(lasting(&mut estimator, 140, -14), 140);
    assert_eq!(lasting(&mut estimator, 115, -18), 140);
    assert_eq!(lasting(&mut estimator, 135, -19), 140);
}
