use super::*;

fn violation(sums: &[i64], unknown: u64, stored: &str) -> String {
    check(&mut CounterFindings { sums: sums.to_vec(), unknown, ..CounterFindings::default() }, stored)
        .err()
        .unwrap_or_default()
}

#[test]
fn without_unknown_outcomes_the_counter_is_exactly_the_acknowledged_sum() {
    assert_eq!(violation(&[], 0, "0"), "");
    assert_eq!(violation(&[2, 1, 3], 0, "3"), "");
    assert!(violation(&[2, 1, 3], 0, "2").starts_with("lost: "));
    assert!(violation(&[2, 1, 4], 0, "4").starts_with("applied twice"));
    assert!(violation(&[1], 0, "one").ends_with("no number"));
}

#[test]
fn each_unknown_outcome_allows_one_more() {
    assert_eq!(
        ["1", "2", "3", "4", "5"].map(|stored| violation(&[1, 2], 2, stored).is_empty()),
        [false, true, true, true, false]
    );
}

#[test]
fn a_lost_increment_does_not_hide_behind_another_one() {
    assert_eq!(violation(&[1, 3, 1], 0, "3"), "two increments both returned 1");
    assert_eq!(violation(&[1, 2, 4], 1, "3"), "an increment returned 4, but the counter went from 0 to 3");
}
