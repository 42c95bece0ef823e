use super::*;

#[test]
fn a_voter_counts_only_if_it_is_ready_has_disk_space_and_has_caught_up() {
    let good = NodeStats { live: true, ready: true, term: 4, applied: 100, ..NodeStats::default() };
    assert_eq!(voter_health(&good, 4, Some(100)), VoterHealth::Healthy);
    assert_eq!(
        voter_health(&good, 4, Some(101)),
        VoterHealth::Unconfirmed("has applied 100 of 101 entries".to_owned())
    );
    assert_eq!(voter_health(&good, 5, Some(100)), VoterHealth::Unconfirmed("is in term 4, not 5".to_owned()));
    assert!(matches!(voter_health(&good, 4, None), VoterHealth::Unconfirmed(_)));
    assert!(matches!(
        voter_health(&NodeStats { live: false, ..good.clone() }, 4, Some(100)),
        VoterHealth::Unconfirmed(_)
    ));
    assert!(matches!(
        voter_health(&NodeStats { ready: false, ..good.clone() }, 4, Some(100)),
        VoterHealth::Unhealthy(_)
    ));
    assert!(matches!(
        voter_health(&NodeStats { short_of_room: true, ..good }, 4, Some(100)),
        VoterHealth::Unhealthy(_)
    ));
}

#[test]
fn a_majority_must_be_left_after_the_failures() {
    // One letter for each voter: healthy, dead, or silent.
    let count = |letters: &str, failures| {
        let health = |letter| match letter {
            'h' => VoterHealth::Healthy,
            'd' => VoterHealth::Unhealthy("is dead".to_owned()),
            _ => VoterHealth::Unconfirmed("is silent".to_owned()),
        };
        count(
            &letters.chars().enumerate().map(|(at, letter)| (format!("n{at}"), health(letter))).collect::<Vec<_>>(),
            failures,
        )
    };
    for (letters, tolerated) in
        [("h", 0), ("hh", 0), ("hhh", 1), ("hhd", 0), ("hhhh", 1), ("hhhd", 0), ("hhhhh", 2), ("hhhhd", 1)]
    {
        assert!(matches!(count(letters, tolerated), ToleranceVerdict::Tolerated(_)), "{letters}");
        assert!(matches!(count(letters, tolerated + 1), ToleranceVerdict::NotTolerated(_)), "{letters}");
    }
    assert_eq!(
        count("hhs", 1),
        ToleranceVerdict::Undecided("2 of 3 voters are healthy, 3 needed: n2 is silent".to_owned())
    );
    assert_eq!(
        count("hsd", 1),
        ToleranceVerdict::NotTolerated("at most 2 of 3 voters are healthy, 3 needed: n2 is dead".to_owned())
    );
    assert_eq!(count("hhh", 2), ToleranceVerdict::NotTolerated("with 3 voters at most 1 may fail, not 2".to_owned()));
    assert!(matches!(count("hhh", usize::MAX), ToleranceVerdict::NotTolerated(_)));
}
