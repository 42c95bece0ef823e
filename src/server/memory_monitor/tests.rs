use super::*;

fn state(index: i64, free: i64) -> Sample {
    Sample { index, free, reusable: 0, history_to_come: 0, connections: 0, usual_margin: 64 }
}

/// Returns the size from which producers are refused after one sample.
fn at_once(estimator: &mut CapacityEstimator, index: i64, free: i64) -> u64 {
    let bounds = estimator.sample(state(index, free));
    bounds.capacity.min(bounds.stop)
}

/// Returns the size from which producers are refused after this state has lasted.
fn lasting(estimator: &mut CapacityEstimator, index: i64, free: i64) -> u64 {
    for _ in 1..LASTING_SAMPLES {
        at_once(estimator, index, free);
    }
    at_once(estimator, index, free)
}

#[test]
fn only_lasting_use_of_memory_lowers_the_capacity() {
    let mut estimator = CapacityEstimator::default();
    assert_eq!(at_once(&mut estimator, 50, 100), 150);
    assert_eq!(at_once(&mut estimator, 50, -20), 150);
    assert_eq!(lasting(&mut estimator, 50, 70), 120);
    assert_eq!(at_once(&mut estimator, 50, 100), 150);
}

#[test]
fn new_connections_lower_both_bounds_at_once() {
    let mut estimator = CapacityEstimator::default();
    let mut with_connections = |connections, free| estimator.sample(Sample { connections, ..state(10, free) });
    assert_eq!(with_connections(5, 140), IndexBounds { capacity: 150, stop: 198 });
    assert_eq!(with_connections(105, 40), IndexBounds { capacity: 50, stop: 98 });
    assert_eq!(with_connections(105, -30).capacity, 50, "a short use of memory still does not count");
    assert_eq!(with_connections(125, 40).capacity, 50, "the measurement corrects an estimate that is too high");
    assert_eq!(with_connections(5, 40).capacity, 150, "closed connections restore the earlier bound");
}

#[test]
fn closed_connections_raise_no_bound_above_its_measurement() {
    let mut estimator = CapacityEstimator::default();
    assert_eq!(estimator.sample(Sample { connections: 100, ..state(10, 40) }).capacity, 50);
    assert_eq!(estimator.sample(state(10, 60)).capacity, 70);
}

#[test]
fn connections_that_take_their_memory_late_leave_no_high_bound_behind() {
    let mut estimator = CapacityEstimator::default();
    let mut capacity = |connections, free| estimator.sample(Sample { connections, ..state(10, free) }).capacity;
    assert_eq!(capacity(0, 140), 150);
    for _ in 0..HANDSHAKE_SAMPLES {
        assert_eq!(capacity(100, 110), 120);
    }
    for _ in 0..LASTING_SAMPLES {
        assert_eq!(capacity(100, 40), 50);
    }
}

#[test]
fn deletes_make_room_although_no_memory_becomes_free() {
    let mut estimator = CapacityEstimator::default();
    assert_eq!(lasting(&mut estimator, 140, -3), 140);
    assert_eq!(lasting(&mut estimator, 145, -8), 140, "the headroom of workers does not raise the capacity");
    assert_eq!(lasting(&mut estimator, 100, -8), 140);
    assert_eq!(at_once(&mut estimator, 100, 50), 150);
}

#[test]
fn an_empty_index_always_has_room() {
    assert_eq!(lasting(&mut CapacityEstimator::default(), 0, -30), 8);
}

#[test]
fn keys_that_cannot_reuse_the_memory_of_deleted_keys_are_stopped() {
    let mut estimator = CapacityEstimator::default();
    assert_eq!(lasting(&mut estimator, 140, 0), 140);
    assert_eq!(lasting(&mut estimator, 70, 0), 118);
    assert_eq!(at_once(&mut estimator, 118, -48), 118);
}

#[test]
fn a_node_in_its_reserve_keeps_its_capacity() {
    let mut estimator = CapacityEstimator::default();
    assert_eq!(lasting(&mut estimator, 140, -40), 140);
    assert_eq!(at_once(&mut estimator, 140, -50), 140);
    assert_eq!(lasting(&mut estimator, 120, -50), 118);
    assert_eq!(estimator.sample(state(120, -50)).capacity, 140);
}

#[test]
fn an_explicit_ceiling_and_gaps_in_the_heap_together_give_half_of_the_margin() {
    for (has_explicit_ceiling, reusable, capacity, stop) in
        [(true, 0, 124, 148), (true, 99, 132, 151), (false, 99, 132, 151)]
    {
        let mut estimator = CapacityEstimator { has_explicit_ceiling, ..CapacityEstimator::default() };
        assert_eq!(estimator.sample(Sample { reusable, ..state(100, 0) }), IndexBounds { capacity, stop });
    }
}

#[test]
fn deletes_make_room_in_a_fragmented_heap() {
    let mut estimator = CapacityEstimator::default();
    assert_eq!(lasting(&mut estimator, 140, 0), 140);
    assert_eq!(lasting(&mut estimator, 140, -14), 140);
    assert_eq!(lasting(&mut estimator, 115, -18), 140);
    assert_eq!(lasting(&mut estimator, 135, -19), 140);
}
