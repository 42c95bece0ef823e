use super::*;

/// Returns the writes whose values the second of three keys may hold.
fn allowed(acknowledged: u64, unknown: &[u64]) -> Vec<u64> {
    let writes = BallastWrites { keys: 3, acknowledged, unknown: unknown.iter().copied().collect() };
    (0..12).filter(|write| writes.allows(1, &value(*write))).collect()
}

#[test]
fn a_key_holds_its_last_acknowledged_round() {
    assert_eq!(allowed(3, &[]), [1]);
    assert_eq!(allowed(4, &[]), [1]);
    assert_eq!(allowed(5, &[]), [4]);
    assert_eq!(allowed(9, &[]), [7]);
}

#[test]
fn a_round_with_an_unknown_outcome_may_take_effect_late_but_only_on_its_key() {
    assert_eq!(allowed(10, &[1, 5, 10]), [1, 7, 10]);
}

#[test]
fn a_damaged_value_is_wrong() {
    let writes = BallastWrites { keys: 1, acknowledged: 1, unknown: BTreeSet::new() };
    assert!(!writes.allows(0, &value(0)[..VALUE_BYTES / 2]));
    assert!(!writes.allows(0, &vec![0; VALUE_BYTES]));
}
