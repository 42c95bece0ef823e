use super::*;
use crate::watch::fixture::Node;

const MOMENT: Duration = Duration::from_micros(1);

fn poll_at(arrived: Instant) -> Poll {
    Poll { arrived, users_version: 1 }
}

fn index_of(confirmation: Option<Confirmation>) -> Option<u64> {
    confirmation.map(|confirmation| confirmation.index)
}

#[test]
fn a_confirmation_serves_only_the_polls_that_arrived_before_it_began() {
    let confirmations = Confirmations::default();
    let early = poll_at(Instant::now() - MOMENT);
    let mut during = early;
    let first = confirmations.around(early, || {
        during = poll_at(Instant::now());
        Some(1)
    });
    assert_eq!(index_of(first), Some(1));
    assert_eq!(index_of(confirmations.after(early, || Some(2))), Some(1));
    assert_eq!(index_of(confirmations.around(during, || Some(2))), Some(1));
    assert_eq!(index_of(confirmations.after(during, || Some(2))), Some(2));
    assert_eq!(index_of(confirmations.around(poll_at(Instant::now() + INTERVAL), || Some(3))), Some(3));
}

#[test]
fn a_failed_confirmation_concerns_only_the_polls_that_had_none() {
    let confirmations = Confirmations::default();
    let early = poll_at(Instant::now() - MOMENT);
    confirmations.around(early, || Some(1));
    let late = poll_at(Instant::now() + INTERVAL);
    assert_eq!(index_of(confirmations.around(late, || None)), None);
    assert_eq!(index_of(confirmations.after(late, || None)), None);
    assert_eq!(index_of(confirmations.after(early, || None)), Some(1));
}

#[test]
fn nil_needs_the_confirmed_state_absent_keys_and_unchanged_users() {
    let mut node = Node::new();
    node.set(b"present", b"");
    let store = &node.watches.values.store;
    let now = Instant::now();
    let finds_nothing = |index: u64, last_key: &str, users_version: u64| {
        let confirmation = Confirmation { began: now, ended: now, index };
        let keys = ["first", last_key].map(str::as_bytes);
        poll_at(now - MOMENT).finds_nothing(confirmation, store, &keys, || users_version)
    };
    assert!(finds_nothing(store.applied(), "absent", 1));
    assert!(!finds_nothing(store.applied() + 1, "absent", 1));
    assert!(!finds_nothing(store.applied(), "present", 1));
    assert!(!finds_nothing(store.applied(), "absent", 2));
}
