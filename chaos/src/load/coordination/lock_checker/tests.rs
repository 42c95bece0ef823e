use super::*;

const FIRST: Holder = Holder { client: 0, token: 10 };
const SECOND: Holder = Holder { client: 1, token: 20 };

#[test]
fn a_holder_that_reports_after_its_successor_overlaps_with_it() {
    let mut checker = LockChecker::default();
    for holder in [FIRST, SECOND] {
        assert_eq!((checker.acquired(holder), checker.still_holds(holder)), (Ok(()), Ok(())));
    }
    let violation = checker.still_holds(FIRST).expect_err("two holders");
    assert_eq!(violation, "overlap: client 0 still held the lock with token 10 after client 1 got it with token 20");
}

#[test]
fn tokens_must_rise() {
    for (client, token, is_good) in [(0, 21, true), (1, 21, true), (0, 20, false), (1, 20, false), (0, 19, false)] {
        let mut checker = LockChecker::default();
        checker.acquired(SECOND).expect("the first holder");
        assert_eq!(checker.acquired(Holder { client, token }).is_ok(), is_good, "client {client} with token {token}");
    }
}

#[test]
fn a_write_must_follow_those_of_earlier_holders_and_take_effect_once() {
    assert_eq!(check_fenced_write(20, None), Ok(()));
    assert_eq!(
        ["9", "20", "100", "x"].map(|previous| check_fenced_write(20, Some(previous.as_bytes())).is_ok()),
        [true, false, false, false]
    );
}
