use super::*;

#[test]
fn a_follower_counts_its_state_as_fresh_only_once_the_leaders_commit_is_applied() {
    let mut age = StateAge { now: 1_000, ..StateAge::default() };
    age.record_echo(9, 1_001);
    assert_eq!(age.fresh_at(9), 0, "a stamp from before a restart of the machine");
    age.record_echo(10, 0);
    age.record_echo(10, 500);
    age.record_echo(11, 600);
    assert_eq!(age.fresh_at(9), 0, "under load newer stamps do not replace one that waits");
    assert_eq!(age.fresh_at(10), 500, "under load newer stamps do not replace one that waits");
    age.record_echo(11, 600);
    assert_eq!(age.fresh_at(10), 500);
    assert_eq!(age.fresh_at(20), 600);
}

#[test]
fn the_age_is_unknown_after_a_leader_stalls_and_absent_without_a_state() {
    let ages = [NO_STATE, UNKNOWN_AGE, LEADS | 1_000, LEADS | 900, 700, 1_100].map(|fresh_at| age_at(999, fresh_at));
    assert_eq!(ages, [None, Some(u64::MAX), Some(0), Some(u64::MAX), Some(299), Some(u64::MAX)]);
}
