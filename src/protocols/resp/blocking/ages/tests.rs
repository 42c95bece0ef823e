use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a round of one second with a receipt for each letter, and returns those older than two seconds.
fn round(ages: &mut ReceiptAges, present: &str, stored_age: Option<Duration>) -> Vec<u8> {
    ages.advance(present.bytes().map(|letter| [letter].into()).collect(), SECOND);
    ages.overdue(2 * SECOND, |_| stored_age).concat()
}

#[test]
fn each_receipt_ages_from_when_it_was_first_seen() {
    let mut ages = ReceiptAges::default();
    for (present, overdue) in [("ab", ""), ("abc", ""), ("ac", ""), ("ac", "a"), ("acd", "ac"), ("d", "")] {
        assert_eq!(round(&mut ages, present, None), overdue.as_bytes(), "of {present}");
    }
}

#[test]
fn a_receipt_keeps_its_age_through_a_restart_but_not_through_a_failed_redelivery() {
    let mut ages = ReceiptAges::default();
    let stored_age = Some(9 * SECOND);
    assert_eq!(round(&mut ages, "a", stored_age), b"");
    assert_eq!(round(&mut ages, "a", stored_age), b"a");
    ages.postpone(b"a");
    assert_eq!(round(&mut ages, "a", stored_age), b"");
}
