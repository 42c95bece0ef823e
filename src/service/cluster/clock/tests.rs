use super::*;
use crate::replica::age::{LEADS, NO_STATE};

#[test]
fn the_state_of_a_leader_whose_raft_thread_is_late_has_a_known_age() {
    let time = PublishedTime::default();
    let led_at = machine_time() - 400;
    time.publish_fresh(LEADS | (led_at + 150));
    time.publish_last_fresh(led_at);
    let age = time.age().expect("it has a state");
    assert!((400..=machine_time() - led_at).contains(&age), "{age}");
    time.publish_fresh(NO_STATE);
    assert_eq!(time.age(), None);
}
