//! Derives outages and leader changes from the responses that the writers get. No I/O: the caller passes the time.
//!
//! An outage starts with a failed attempt at the node that acknowledged the last write. It ends with the acknowledgement of an attempt that
//! started after that failure. Failed attempts at other nodes are part of leader discovery and do not start an outage. A response that was
//! already in flight when the leader died does not end one.

use std::time::{Duration, Instant};

/// A period without acknowledged writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outage {
    /// When the first failed attempt began, but not before the last acknowledgement.
    pub(crate) since: Instant,
    /// When the next write was acknowledged.
    pub(crate) until: Instant,
    /// The node that had acknowledged before.
    pub(crate) old_leader: String,
    /// The node that acknowledged next.
    pub(crate) new_leader: String,
}

impl Outage {
    /// Returns its duration.
    pub(crate) fn length(&self) -> Duration {
        self.until.saturating_duration_since(self.since)
    }
}

/// An event that is printed during the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaderEvent {
    /// The first acknowledgement of the run.
    Found { leader: String },
    /// An outage has begun.
    Down { leader: String },
    /// The outage is over.
    Back(Outage),
    /// Another node acknowledges, without a failed attempt in between.
    Moved { old_leader: String, new_leader: String },
}

#[derive(Debug)]
struct ObservedLeader {
    endpoint: String,
    /// When it was discovered. Responses to earlier attempts are stale.
    found: Instant,
    last_acknowledged: Instant,
}

#[derive(Debug)]
struct OngoingOutage {
    since: Instant,
    noticed: Instant,
}

/// Tracks the leader and the outages across all writers.
#[derive(Debug, Default)]
pub(crate) struct OutageTracker {
    leader: Option<ObservedLeader>,
    down: Option<OngoingOutage>,
    outages: Vec<Outage>,
    leaders: Vec<(Instant, String)>,
    failovers: u64,
}

impl OutageTracker {
    /// Returns the finished outages, oldest first.
    pub(crate) fn outages(&self) -> &[Outage] {
        &self.outages
    }

    /// Returns each leader with the time of its first acknowledgement, oldest first.
    pub(crate) fn leaders(&self) -> &[(Instant, String)] {
        &self.leaders
    }

    /// Returns how often the acknowledging node changed.
    pub(crate) fn failovers(&self) -> u64 {
        self.failovers
    }

    /// Returns the node that acknowledged the last write.
    pub(crate) fn leader(&self) -> Option<&str> {
        self.leader.as_ref().map(|leader| leader.endpoint.as_str())
    }

    /// Returns when the current outage began.
    pub(crate) fn down_since(&self) -> Option<Instant> {
        self.down.as_ref().map(|down| down.since)
    }

    /// Records that `endpoint` acknowledged an attempt that started at `began`.
    pub(crate) fn acknowledged(&mut self, endpoint: &str, began: Instant, now: Instant) -> Option<LeaderEvent> {
        let found = |now| ObservedLeader { endpoint: endpoint.to_owned(), found: now, last_acknowledged: now };
        let Some(leader) = &mut self.leader else {
            self.leader = Some(found(now));
            self.leaders.push((now, endpoint.to_owned()));
            return Some(LeaderEvent::Found { leader: endpoint.to_owned() });
        };
        if began < leader.found || self.down.as_ref().is_some_and(|down| began < down.noticed) {
            return None;
        }
        let old_leader = leader.endpoint.clone();
        let moved = old_leader != endpoint;
        if moved {
            self.failovers += 1;
            self.leaders.push((now, endpoint.to_owned()));
            *leader = found(now);
        } else {
            leader.last_acknowledged = now;
        }
        if let Some(down) = self.down.take() {
            leader.found = now;
            let outage = Outage { since: down.since, until: now, old_leader, new_leader: endpoint.to_owned() };
            self.outages.push(outage.clone());
            return Some(LeaderEvent::Back(outage));
        }
        moved.then(|| LeaderEvent::Moved { old_leader, new_leader: endpoint.to_owned() })
    }

    /// Records that an attempt at `endpoint`, started at `began`, failed in a way that a healthy leader would not cause.
    pub(crate) fn failed(&mut self, endpoint: &str, began: Instant, now: Instant) -> Option<LeaderEvent> {
        let leader = self.leader.as_ref()?;
        if self.down.is_some() || leader.endpoint != endpoint || began < leader.found {
            return None;
        }
        self.down = Some(OngoingOutage { since: began.max(leader.last_acknowledged), noticed: now });
        Some(LeaderEvent::Down { leader: endpoint.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!(tracker.acknowledged("a:1", clock.at(0), clock.at(10)), Some(LeaderEvent::Found { leader: "a:1".to_owned() }));
        (tracker, clock)
    }

    #[test]
    fn an_outage_lasts_from_the_failed_attempt_to_the_next_acknowledgement() {
        let (mut tracker, clock) = with_leader();
        assert_eq!(tracker.failed("a:1", clock.at(100), clock.at(101)), Some(LeaderEvent::Down { leader: "a:1".to_owned() }));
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
        assert_eq!(tracker.failed("a:1", clock.at(300), clock.at(310)), None, "this writer did not know the new leader yet");
        assert_eq!(tracker.acknowledged("a:1", clock.at(90), clock.at(1_000)), None, "a late response does not move the leader back");
        assert_eq!((tracker.leader(), tracker.failovers()), (Some("b:1"), 1));
    }

    #[test]
    fn a_leader_that_comes_back_is_an_outage_without_a_failover() {
        let (mut tracker, clock) = with_leader();
        tracker.failed("a:1", clock.at(100), clock.at(110));
        assert!(matches!(tracker.acknowledged("a:1", clock.at(150), clock.at(160)), Some(LeaderEvent::Back(_))));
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
}
