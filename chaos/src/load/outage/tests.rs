use super::*;
use std::assert_matches;

/// A clock in milliseconds.
struct Clock(Instant);

impl Clock {
    fn at(&self, milliseconds: u64) -> Instant {
        self.0 + Duration::from_millis(milliseconds)
    }
}

/// A tracker that knows the leader a:1 since 10 ms.
fn with_leader() -> (OutageTracker, Clock) {
    let clock = Clock(Instant::now());
    let mut tracker = OutageTracker::default();
    assert_eq!(
        tracker.acknowledged("a:1", clock.at(0), clock.at(10)),
        Some(LeaderEvent::Found { leader: "a:1".to_owned() })
    );
    (tracker, clock)
}

#[test]
fn an_outage_lasts_from_the_failed_attempt_to_the_next_acknowledgement() {
    let (mut tracker, clock) = with_leader();
    assert_eq!(
        tracker.failed("a:1", clock.at(100), clock.at(101)),
        Some(LeaderEvent::Down { leader: "a:1".to_owned() })
    );
    assert_eq!(tracker.failed("b:1", clock.at(101), clock.at(102)), None, "reported once");
    assert_eq!(tracker.failed("a:1", clock.at(102), clock.at(103)), None, "reported once");
    let Some(LeaderEvent::Back(outage)) = tracker.acknowledged("b:1", clock.at(290), clock.at(300)) else {
        panic!("the outage is over");
    };
    assert_eq!(outage.length(), Duration::from_millis(200));
    assert_eq!((outage.old_leader.as_str(), outage.new_leader.as_str()), ("a:1", "b:1"));
    assert_eq!((tracker.failovers(), tracker.outages().len()), (1, 1));
    assert_eq!(tracker.leaders(), [(clock.at(10), "a:1".to_owned()), (clock.at(300), "b:1".to_owned())]);
    assert_eq!(tracker.down_since(), None);
}

#[test]
fn a_response_to_an_earlier_attempt_does_not_end_the_outage() {
    let (mut tracker, clock) = with_leader();
    tracker.failed("a:1", clock.at(100), clock.at(110));
    assert_eq!(tracker.acknowledged("a:1", clock.at(105), clock.at(111)), None);
    assert_eq!(tracker.down_since(), Some(clock.at(100)));
}

#[test]
fn a_late_failure_at_the_old_leader_begins_no_outage() {
    let (mut tracker, clock) = with_leader();
    tracker.failed("a:1", clock.at(100), clock.at(110));
    tracker.acknowledged("b:1", clock.at(200), clock.at(210));
    assert_eq!(tracker.failed("a:1", clock.at(90), clock.at(1_000)), None, "it was sent before the failover");
    assert_eq!(
        tracker.failed("a:1", clock.at(300), clock.at(310)),
        None,
        "this writer did not know the new leader yet"
    );
    assert_eq!(
        tracker.acknowledged("a:1", clock.at(90), clock.at(1_000)),
        None,
        "a late response does not move the leader back"
    );
    assert_eq!((tracker.leader(), tracker.failovers()), (Some("b:1"), 1));
}

#[test]
fn a_leader_that_comes_back_is_an_outage_without_a_failover() {
    let (mut tracker, clock) = with_leader();
    tracker.failed("a:1", clock.at(100), clock.at(110));
    assert_matches!(tracker.acknowledged("a:1", clock.at(150), clock.at(160)), Some(LeaderEvent::Back(_)));
    assert_eq!(tracker.failovers(), 0);
}

#[test]
fn a_leadership_transfer_is_a_failover_without_an_outage() {
    let (mut tracker, clock) = with_leader();
    let moved = tracker.acknowledged("b:1", clock.at(20), clock.at(25));
    assert_eq!(moved, Some(LeaderEvent::Moved { old_leader: "a:1".to_owned(), new_leader: "b:1".to_owned() }));
    assert_eq!((tracker.failovers(), tracker.outages().len()), (1, 0));
}

#[test]
fn the_search_before_the_first_acknowledgement_is_no_outage() {
    let mut tracker = OutageTracker::default();
    let now = Instant::now();
    assert_eq!(tracker.failed("a:1", now, now), None);
    assert_eq!(tracker.down_since(), None);
}

#[test]
fn an_outage_does_not_reach_back_before_the_last_acknowledgement() {
    let (mut tracker, clock) = with_leader();
    tracker.acknowledged("a:1", clock.at(50), clock.at(400));
    tracker.failed("a:1", clock.at(60), clock.at(500));
    assert_eq!(tracker.down_since(), Some(clock.at(400)));
}
