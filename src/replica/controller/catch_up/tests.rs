use super::*;

#[test]
fn a_learner_has_caught_up_after_two_short_rounds_in_a_row() {
    let mut rounds = CatchUpRounds::new(1000, 0);
    rounds.update(900, 2000, 100, 150);
    rounds.update(950, 3000, 200, 150);
    assert_eq!(rounds.percent(950), 95, "the first round is long");
    assert!(!rounds.has_caught_up(), "the first round is long");
    rounds.update(1000, 4000, 210, 150);
    rounds.update(4000, 5000, 300, 150);
    assert!(!rounds.has_caught_up(), "one short round");
    rounds.update(5000, 5000, 400, 150);
    assert!(rounds.has_caught_up());
    rounds.update(5000, 9000, 500, 150);
    rounds.update(6000, 9900, 700, 150);
    assert!(!rounds.has_caught_up(), "it fell behind again");
}
