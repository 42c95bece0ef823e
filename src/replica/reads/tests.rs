use super::*;

#[test]
fn the_overdue_time_ends_with_its_term() {
    let queue = ReadIndexQueue::<()>::new();
    queue.set_serving(3);
    assert_eq!(queue.overdue(), None);
    queue.set_overdue(900);
    queue.set_serving(3);
    assert_eq!(queue.overdue(), Some((3, 900)));
    queue.set_serving(5);
    assert_eq!(queue.overdue(), None);
    queue.set_overdue(700);
    assert_eq!(queue.overdue(), Some((5, 700)));
    queue.set_serving(0);
    assert_eq!(queue.overdue(), None);
}

#[test]
fn the_raft_thread_is_notified_once_and_misses_no_read() {
    let queue = ReadIndexQueue::new();
    let enter = |slot| queue.enter(EarlyRead { client: (), slot, term: 1, deadline_ms: 1 });
    assert!(enter(1), "the Raft thread does not know of the first read");
    assert!(!enter(2), "it has been notified");
    assert_eq!(queue.attend(false).len(), 2);
    assert!(!enter(3), "it polls again, because there were reads");
    assert_eq!(queue.attend(true).len(), 1);
    assert_eq!(queue.attend(true).len(), 0);
    assert!(!enter(4), "it polls again, because it said so");
    assert_eq!(queue.attend(false).len(), 1);
    assert_eq!(queue.attend(false).len(), 0);
    assert!(enter(5), "it does not poll again");
    assert_eq!(queue.take().len(), 1);
    assert!(enter(6), "it does not poll again after taking all reads");
}

#[test]
fn a_read_lease_confirms_only_reads_of_its_term() {
    let queue = ReadIndexQueue::<()>::new();
    queue.set_serving(3);
    assert!(!queue.has_lease(3, || panic!("without a lease no clock is read")));
    queue.lease().set_end(500);
    assert!(queue.has_lease(3, || 499) && !queue.has_lease(3, || 500));
    queue.set_serving(5);
    assert!(!queue.has_lease(5, || 1), "the lease has ended with its term");
    queue.lease().set_end(crate::replica::read_lease::shared::ENDLESS);
    assert!(queue.has_lease(5, || panic!("a sole voter reads no clock")));
    assert!(!queue.has_lease(3, || 1) && !queue.has_lease(0, || 1));
}
