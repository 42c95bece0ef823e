use super::*;

/// Messages 0 to 5, of which 2 was refused and 3 has an unknown outcome.
fn published() -> Published {
    Published { count: 6, failed: [(2, PublishFailure::Refused), (3, PublishFailure::Unknown)].into() }
}

fn received(first_due: u64, numbers: &[u64]) -> Received {
    let mut received = Received::new(first_due);
    for number in numbers {
        received.push(*number);
    }
    received
}

#[test]
fn messages_may_be_missing_before_subscribe_after_the_end_or_without_an_acknowledgement() {
    let valid: [(u64, &[u64], bool); 6] = [
        (0, &[0, 1, 4, 5], false),
        (0, &[0, 1, 3, 4, 5], false),
        (0, &[0, 1, 4, 3, 5], false),
        (5, &[1, 5], false),
        (0, &[0, 1], true),
        (0, &[], true),
    ];
    for (first_due, numbers, ended) in valid {
        assert_eq!(received(first_due, numbers).check(&published(), ended), Ok(()), "{numbers:?}");
    }
}

#[test]
fn duplicates_reordering_refused_messages_and_silent_gaps_are_violations() {
    let invalid: [(&[u64], bool, &str); 9] = [
        (&[0, 1, 1], true, "1 arrived twice"),
        (&[0, 1, 3, 4, 3], true, "3 arrived twice"),
        (&[1, 0], true, "0 arrived after message 1"),
        (&[0, 3, 1], true, "1 arrived after message 3"),
        (&[0, 1, 2], true, "2 arrived, although"),
        (&[6], true, "6 arrived, but was never sent"),
        (&[1, 4], true, "0 was acknowledged and never arrived"),
        (&[0, 1, 5], true, "4 was acknowledged and never arrived"),
        (&[0, 1, 4], false, "5 was acknowledged and never arrived"),
    ];
    for (numbers, ended, expected) in invalid {
        let verdict = received(0, numbers).check(&published(), ended);
        assert!(verdict.as_ref().is_err_and(|text| text.contains(expected)), "{numbers:?}: {verdict:?}");
    }
}

#[test]
fn a_subscriber_waits_for_the_last_acknowledged_message() {
    let complete =
        [received(0, &[4]), received(0, &[5]), received(6, &[])].map(|received| received.is_complete(&published()));
    assert_eq!(complete, [false, true, true]);
}
