//! What the coordination workloads have counted, and the violations that they have found.

use std::collections::BTreeSet;

/// Maximum number of violations kept for each workload. One bug often causes thousands.
const VIOLATIONS_MAX: usize = 25;

/// The first violations of one workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Violations(Vec<String>);

impl Violations {
    /// Keeps the violation, if `checked` is one.
    pub(crate) fn record(&mut self, checked: Result<(), String>) {
        if let Err(text) = checked
            && self.0.len() < VIOLATIONS_MAX
            && !self.0.contains(&text)
        {
            self.0.push(text);
        }
    }

    pub(crate) fn list(&self) -> &[String] {
        &self.0
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct WatchFindings {
    /// Writes to the watched keys.
    pub(crate) writes: u64,
    /// Events received, summed over all watchers.
    pub(crate) events: u64,
    /// The nodes that have delivered an event.
    pub(crate) nodes: BTreeSet<String>,
    /// States that a watcher has asked for.
    pub(crate) states: u64,
    /// States that a watcher got because the history was gone.
    pub(crate) resynchronizations: u64,
    /// Linearizable reads that followed an event.
    pub(crate) reads: u64,
    /// Watchers that had not received the last write when the run ended.
    pub(crate) behind: u64,
    pub(crate) violations: Violations,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LockFindings {
    /// How often the lock was held.
    pub(crate) held: u64,
    /// Holders that lost their lease.
    pub(crate) lost: u64,
    /// Holders that kept the lock until their lease expired, like a crashed process.
    pub(crate) abandoned: u64,
    /// Acknowledged writes that were conditional on the lock.
    pub(crate) fenced_writes: u64,
    pub(crate) violations: Violations,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseFindings {
    pub(crate) renewals: u64,
    pub(crate) revoked: u64,
    pub(crate) expired: u64,
    pub(crate) violations: Violations,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CounterFindings {
    /// The value that each acknowledged increment returned.
    pub(crate) sums: Vec<i64>,
    /// Acknowledged increments that were sent again after an attempt without a response.
    pub(crate) repeated: u64,
    /// Increments with an unknown outcome.
    pub(crate) unknown: u64,
    /// The counter's value after the run, once it has been read back.
    pub(crate) value: Option<i64>,
    pub(crate) violations: Violations,
}

/// The findings of all workloads. One that did not run is `None`.
#[derive(Clone, Debug, Default)]
pub(crate) struct CoordinationFindings {
    pub(crate) watches: Option<WatchFindings>,
    pub(crate) locks: Option<LockFindings>,
    pub(crate) leases: Option<LeaseFindings>,
    pub(crate) counter: Option<CounterFindings>,
    /// The workloads that the cluster does not support, with the reason.
    pub(crate) skipped: Vec<String>,
    /// The last error, if the cluster never revealed what it supports.
    pub(crate) start_failure: Option<String>,
}

impl CoordinationFindings {
    /// Describes the first workload that found a violation, if there is one.
    pub(crate) fn violated(&self) -> Option<&'static str> {
        let workloads = [
            (self.watches.as_ref().map(|found| &found.violations), "a watch contradicts the writes: see Watches"),
            (self.locks.as_ref().map(|found| &found.violations), "a lock did not protect its holder: see Locks"),
            (
                self.leases.as_ref().map(|found| &found.violations),
                "a lease or its keys ended at the wrong time: see Leases",
            ),
            (
                self.counter.as_ref().map(|found| &found.violations),
                "an increment was not applied exactly once: see Counter",
            ),
        ];
        workloads
            .into_iter()
            .find(|(violations, _)| violations.is_some_and(|found| !found.list().is_empty()))
            .map(|(_, what)| what)
    }

    /// Describes a workload that never succeeded and therefore proves nothing, if there is one.
    pub(crate) fn idle(&self) -> Option<&'static str> {
        let idle = [
            (self.start_failure.is_some(), "watches, locks, leases and the counter could not start"),
            (self.watches.as_ref().is_some_and(|found| found.events == 0), "no watcher received an event"),
            (self.watches.as_ref().is_some_and(|found| found.behind > 0), "a watcher did not catch up with the writes"),
            (self.locks.as_ref().is_some_and(|found| found.held == 0), "the lock was never held"),
            (
                self.leases.as_ref().is_some_and(|found| found.revoked + found.expired == 0),
                "no lease was revoked or expired",
            ),
            (
                self.counter.as_ref().is_some_and(|found| found.sums.is_empty()),
                "no increment of the counter was acknowledged",
            ),
        ];
        idle.into_iter().find(|(is_idle, _)| *is_idle).map(|(_, what)| what)
    }
}
