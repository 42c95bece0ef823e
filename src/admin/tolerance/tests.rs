use super::*;
use std::assert_matches;

#[test]
fn a_majority_must_be_left_after_the_failures() {
    // One letter for each voter: healthy, dead, or silent.
    let count = |letters: &str, failures| {
        let health = |letter| match letter {
            'h' => Ok(()),
            'd' => Err(Impairment::Disconnected),
            _ => Err(Impairment::Silent),
        };
        let report = |(letter, number)| VoterReport {
            node: NodeId(number),
            is_live: letter == 'h',
            health: health(letter),
            links: None,
        };
        let voters: Vec<VoterReport> = letters.chars().zip(0..).map(report).collect();
        verdict(&voters, failures, |node| format!("n{}", node.0))
    };
    for (letters, tolerated) in
        [("h", 0), ("hh", 0), ("hhh", 1), ("hhd", 0), ("hhhh", 1), ("hhhd", 0), ("hhhhh", 2), ("hhhhd", 1)]
    {
        assert!(matches!(count(letters, tolerated), ToleranceVerdict::Tolerated(_)), "{letters}");
        assert!(matches!(count(letters, tolerated + 1), ToleranceVerdict::NotTolerated(_)), "{letters}");
    }
    assert_eq!(
        count("hhs", 1),
        ToleranceVerdict::Undecided("2 of 3 voters are healthy, 3 needed: n2 has not responded".to_owned())
    );
    assert_eq!(
        count("hsd", 1),
        ToleranceVerdict::NotTolerated("at most 2 of 3 voters are healthy, 3 needed: n2 is not connected".to_owned())
    );
    assert_eq!(count("hhh", 2), ToleranceVerdict::NotTolerated("with 3 voters at most 1 may fail, not 2".to_owned()));
    assert_matches!(count("hhh", usize::MAX), ToleranceVerdict::NotTolerated(_));
}
