//! Checks that faults stay invisible to the Redis and etcd clients of a node that survives them, and that a
//! planned stop leaves no outcome unknown. No I/O.
//!
//! The clients record their *disruptions*, and the nodes' STATUS is sampled meanwhile. A disruption is a violation only
//! if the samples rule out every exception. On a busy machine samples go missing, which can only excuse.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The feature level from which nodes resolve outcomes, and keep their subscribers.
const LEVEL: u64 = 3;
/// An UNKNOWN before this is no timeout. The nodes' default is 5 s, of which a leader gets a little less.
const TIMEOUT_MIN: Duration = Duration::from_secs(4);
/// A node that has followed the log for this long before a timeout has had the time to learn the outcome.
const RESOLUTION_TIME: Duration = Duration::from_millis(3_500);
/// A node may close its subscribers if it has not followed the log at some point in this time before.
const SUBSCRIBER_MEMORY: Duration = Duration::from_secs(6);
/// A node follows the log while it is seen current this often. It withdraws only after 2 s.
const GAP_MAX: Duration = Duration::from_secs(1);
/// A current node has applied what any node had applied this long before.
const LAG_MAX: Duration = Duration::from_millis(500);
/// A node that stops, as for a snapshot, may answer STATUS for this long after it has failed its clients.
const STOP_TIME: Duration = Duration::from_secs(1);
/// A node that has followed the log for this long before a planned stop was in no outage.
const STEADY_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DisruptionKind {
    RedisUnknown,
    /// Judged only at a planned stop: after a failover, native clients resolve outcomes themselves.
    NativeUnknown,
    /// A write took effect, but its connection ended without a reply. Judged only at a planned stop.
    RedisUnanswered,
    EtcdTimeout,
    SubscriberClosed,
}

/// What a client has noticed of a fault. All times count from the start of the run.
#[derive(Clone, Debug)]
pub(crate) struct Disruption {
    pub(crate) kind: DisruptionKind,
    pub(crate) node: usize,
    /// From the request or the subscription to its failure.
    pub(crate) during: Range<Duration>,
}

/// A stop with SIGTERM, or the removal of a running node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedStop {
    pub(crate) node: usize,
    /// From the signal, or the first request for the removal, to the node's exit.
    pub(crate) during: Range<Duration>,
    /// Whether a node of a release without the drain may fail its clients.
    pub(crate) excuses_old_release: bool,
    /// Whether another fault affected the cluster meanwhile.
    pub(crate) overlaps_fault: bool,
}

impl PlannedStop {
    fn covers(&self, disruption: &Disruption) -> bool {
        let Range { start, end } = disruption.during;
        self.node == disruption.node && start < self.during.end && self.during.start < end
    }
}

/// One STATUS of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeSample {
    pub(crate) at: Duration,
    pub(crate) uptime: Duration,
    pub(crate) level: u64,
    pub(crate) can_drain: bool,
    pub(crate) term: u64,
    pub(crate) applied: u64,
    /// Whether it leads, or has a forwarding link to the leader.
    pub(crate) reaches_leader: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Excuse {
    Stopped,
    LowLevel,
    Behind,
    Drained,
    OtherFault,
    OldRelease,
}

impl Excuse {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Excuse::Stopped => "the node was not seen to survive",
            Excuse::LowLevel => "the feature level was below 3",
            Excuse::Behind => "the node could not follow a leader in time",
            Excuse::Drained => "the node was stopped or removed as planned",
            Excuse::OtherFault => "another fault overlapped the planned stop",
            Excuse::OldRelease => "the removed node was older than 0.4.0",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct SurvivorFindings {
    /// The excused disruptions.
    pub(crate) unknown: BTreeMap<Excuse, u64>,
    pub(crate) closed: BTreeMap<Excuse, u64>,
    pub(crate) violations: Vec<String>,
}

/// `samples` holds those of each node, in order.
pub(crate) fn check(
    disruptions: &[Disruption],
    samples: &[Vec<NodeSample>],
    stops: &[PlannedStop],
) -> SurvivorFindings {
    let mut findings = SurvivorFindings::default();
    for disruption in disruptions {
        let stop = stops.iter().find(|stop| stop.covers(disruption));
        let (excuse, occasion) = match stop {
            Some(stop) => (excuse_at_stop(disruption.kind, stop, samples), ", at its planned stop"),
            None if matches!(disruption.kind, DisruptionKind::NativeUnknown | DisruptionKind::RedisUnanswered) => {
                continue;
            }
            None => (excuse(disruption, samples), ""),
        };
        let (excused, what) = match disruption.kind {
            DisruptionKind::RedisUnknown => (&mut findings.unknown, "answered a Redis command with UNKNOWN"),
            DisruptionKind::NativeUnknown => (&mut findings.unknown, "answered a native write with UNKNOWN"),
            DisruptionKind::RedisUnanswered => (&mut findings.unknown, "left an applied Redis write unanswered"),
            DisruptionKind::EtcdTimeout => (&mut findings.unknown, "let an etcd write time out"),
            DisruptionKind::SubscriberClosed => (&mut findings.closed, "closed a subscriber"),
        };
        if let Some(excuse) = excuse {
            *excused.entry(excuse).or_default() += 1;
        } else {
            let Range { start, end } = disruption.during;
            findings.violations.push(format!(
                "at {end:.1?}, node {} {what} after {:.1?}{occasion}",
                disruption.node + 1,
                end - start
            ));
        }
    }
    findings
}

/// A draining node answers no STATUS, so the samples before the stop decide. An outage that the stop itself causes is
/// no excuse.
fn excuse_at_stop(kind: DisruptionKind, stop: &PlannedStop, samples: &[Vec<NodeSample>]) -> Option<Excuse> {
    if kind == DisruptionKind::SubscriberClosed {
        return Some(Excuse::Drained);
    }
    let own = &samples[stop.node];
    let began = stop.during.start;
    let before = last_before(own, began);
    if before.is_none_or(|sample| sample.level < LEVEL) {
        return Some(Excuse::LowLevel);
    }
    if stop.excuses_old_release && before.is_some_and(|sample| !sample.can_drain) {
        return Some(Excuse::OldRelease);
    }
    if stop.overlaps_fault {
        return Some(Excuse::OtherFault);
    }
    let was_behind = !follows_log(own, samples, began.saturating_sub(STEADY_TIME)..began);
    was_behind.then_some(Excuse::Behind)
}

fn excuse(disruption: &Disruption, samples: &[Vec<NodeSample>]) -> Option<Excuse> {
    let Range { mut start, end } = disruption.during;
    if disruption.kind == DisruptionKind::SubscriberClosed {
        // What the node was like long ago, when the client subscribed, excuses nothing.
        start = start.max(end.saturating_sub(SUBSCRIBER_MEMORY));
    }
    let own = &samples[disruption.node];
    let after = own.get(count_before(own, end + STOP_TIME));
    let before = last_before(own, start);
    // Both must be of one process: after a start on an empty disk, a node does not know the level yet.
    let seen_at = before.map_or(start, |sample| sample.at);
    if after.is_none_or(|sample| sample.uptime < sample.at - seen_at) {
        return Some(Excuse::Stopped);
    }
    if before.is_none_or(|sample| sample.level < LEVEL) {
        return Some(Excuse::LowLevel);
    }
    let was_behind = if disruption.kind == DisruptionKind::SubscriberClosed {
        !follows_log(own, samples, end.saturating_sub(SUBSCRIBER_MEMORY)..end)
    } else {
        let since = end.saturating_sub(RESOLUTION_TIME);
        let term_at = |time| last_before(own, time).map(|sample| sample.term);
        let was_steady = term_at(since) == term_at(end) && follows_log(own, samples, since..end);
        end - start >= TIMEOUT_MIN && !was_steady
    };
    was_behind.then_some(Excuse::Behind)
}

/// Whether the node with the samples `own` has kept applying new entries, as far as any other.
fn follows_log(own: &[NodeSample], all: &[Vec<NodeSample>], during: Range<Duration>) -> bool {
    let mut current_at = during.start;
    let mut applied = 0;
    for sample in &own[count_before(own, during.start)..count_before(own, during.end)] {
        if sample.at - current_at > GAP_MAX {
            return false;
        }
        let mut others = all.iter().filter_map(|other| last_before(other, sample.at.saturating_sub(LAG_MAX)));
        if sample.reaches_leader && sample.applied > applied && others.all(|other| other.applied <= sample.applied) {
            current_at = sample.at;
        }
        applied = sample.applied;
    }
    during.end - current_at <= GAP_MAX
}

fn count_before(samples: &[NodeSample], time: Duration) -> usize {
    samples.partition_point(|sample| sample.at < time)
}

fn last_before(samples: &[NodeSample], time: Duration) -> Option<&NodeSample> {
    samples[..count_before(samples, time)].last()
}

#[cfg(test)]
mod tests;
