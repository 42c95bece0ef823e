use super::*;
use crate::service::users::Users;
use crate::service::users::identity::ClientIdentity;
use apexkv_client::user::Hash;

const SECOND: Duration = Duration::from_secs(1);

fn run(user: &str, client: u64, began: Instant) -> Run {
    let users = Arc::new(Users::new(Some(Hash::of(b"root")), false));
    let principal = Principal::new(&users, ClientIdentity::Certified(user.to_owned()), "here".into());
    Run { principal, command: "eval", client, began }
}

#[test]
fn an_endless_run_counts_once_another_client_waits_and_is_reported_for_a_minute() {
    let holdups = Holdups::default();
    let start = Instant::now();
    holdups.note_arrival(1, start);
    holdups.begin(run("reports", 1, start));
    holdups.note_arrival(1, start + SECOND);
    assert_eq!(holdups.latest(start + 10 * SECOND), None);
    holdups.note_arrival(2, start + 10 * SECOND);
    let until = start + 11 * SECOND;
    let holdup = Holdup { user: "reports".to_owned(), command: "eval", began: start, until };
    assert_eq!(holdups.latest(until), Some(holdup.clone()));
    holdups.end(until);
    assert_eq!(holdups.latest(until + 59 * SECOND), Some(holdup));
    assert_eq!(holdups.latest(until + 60 * SECOND), None);
}

#[test]
fn many_long_runs_add_up_and_name_the_user_with_the_most_time() {
    for (pause_ms, is_holdup) in [(0, true), (100, true), (500, false)] {
        let holdups = Holdups::default();
        let start = Instant::now();
        let mut now = start;
        for _ in 0..50 {
            for (user, client, ms) in [("reports", 1, 300), ("shop", 2, 60)] {
                holdups.note_arrival(3, now);
                holdups.begin(run(user, client, now));
                now += Duration::from_millis(ms);
                holdups.end(now);
                holdups.latest(now);
            }
            now += Duration::from_millis(pause_ms);
        }
        let found = holdups.latest(now).map(|holdup| (holdup.user, holdup.began));
        assert_eq!(found, is_holdup.then(|| ("reports".to_owned(), start)), "pauses of {pause_ms} ms");
    }
}
