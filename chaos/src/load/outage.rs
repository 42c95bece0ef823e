//! Derives outages and leader changes from the responses that the writers get. No I/O: the caller passes the time.
//!
//! An outage starts with a failed attempt at the node that acknowledged the last write. It ends with the
//! acknowledgement of an attempt that started after that failure. Failed attempts at other nodes are part of leader
//! discovery and do not start an outage. A response that was already in flight when the leader died does not end one.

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

    /// Records that an attempt at `endpoint`, started at `began`, failed in a way that a healthy leader would not
    /// cause.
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
mod tests;
