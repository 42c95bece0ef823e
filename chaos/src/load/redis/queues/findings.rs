//! What the queue clients have counted, and the violations that they have found.

use crate::load::coordination::findings::Violations;
use crate::load::redis::connection::Findings;
use std::ops::Range;
use std::time::Duration;

/// How long a fault may go on causing failures after it was healed: nodes start, reconnect and elect a leader.
const AFTERMATH: Duration = Duration::from_secs(3);

/// The jobs of one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct JobCounts {
    /// Jobs whose push was acknowledged.
    pub(crate) acknowledged: u64,
    /// Jobs whose push had an unknown outcome.
    pub(crate) unknown: u64,
    /// Distinct jobs that a consumer got.
    pub(crate) delivered: u64,
    /// Deliveries of a job after its first.
    pub(crate) repeated: u64,
    /// Acknowledged jobs that no consumer got.
    pub(crate) lost: u64,
    /// Pops that had no reply in time. Counted only for BRPOP.
    pub(crate) timeouts: u64,
    /// Jobs that arrived after their pop's timeout. A worker that no longer reads would have lost these jobs.
    pub(crate) late: u64,
    /// The greatest length of the queue.
    pub(crate) longest: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MirrorCounts {
    pub(crate) updates: u64,
    pub(crate) reads: u64,
    /// Renames and copies over other collections.
    pub(crate) replacements: u64,
    pub(crate) deletions: u64,
}

/// What is left in the cluster after all keys are deleted: the maximum over the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leftovers {
    pub(crate) orphaned_elements: u64,
    pub(crate) receipts: u64,
}

/// A repeated or overtaken job, which is a violation unless there was a fault at the time.
#[derive(Clone, Debug)]
pub(crate) struct Anomaly {
    pub(crate) text: String,
    /// When the fault must have happened, relative to the start of the run.
    pub(crate) during: Range<Duration>,
}

/// The findings of all clients. A workload that did not run is `None`.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueFindings {
    pub(crate) blmove: Option<JobCounts>,
    pub(crate) brpop: Option<JobCounts>,
    pub(crate) mirror: Option<MirrorCounts>,
    /// `None` unless the cluster is a scratch cluster.
    pub(crate) leftovers: Option<Leftovers>,
    /// The workloads that the cluster does not support, with the reason.
    pub(crate) skipped: Vec<String>,
    /// The last error, if the workloads could not start, or the queues could not be drained.
    pub(crate) failure: Option<String>,
    /// Each lost job that an abandoned pop excuses, with that pop.
    pub(crate) excused_losses: Vec<String>,
    pub(crate) anomalies: Vec<Anomaly>,
    /// When a client lost its connection or met an outage. This reveals faults that the tool did not inject.
    pub(crate) disruptions: Vec<Range<Duration>>,
    pub(crate) violations: Violations,
}

impl Findings for QueueFindings {
    fn report(&mut self, violation: String) {
        self.violations.record(Err(violation));
    }
}

impl QueueFindings {
    /// Turns each anomaly into a violation, unless one of `faults` or a disruption explains it.
    pub(crate) fn explain_anomalies(&mut self, faults: impl Iterator<Item = Range<Duration>>) {
        self.disruptions.extend(faults);
        for Anomaly { text, during } in std::mem::take(&mut self.anomalies) {
            if !self.disruptions.iter().any(|fault| fault.start <= during.end && during.start <= fault.end + AFTERMATH)
            {
                self.report(format!("{text}, although there was no fault at {:.1} s", during.start.as_secs_f64()));
            }
        }
    }

    pub(crate) fn has_lost_jobs(&self) -> bool {
        self.blmove.iter().chain(&self.brpop).any(|jobs| jobs.lost > 0)
    }

    /// Describes a workload that never succeeded and therefore proves nothing, if there is one.
    pub(crate) fn idle(&self) -> Option<&'static str> {
        let idle = [
            (self.failure.is_some(), "the queues could not be started or drained"),
            (self.blmove.is_some_and(|jobs| jobs.delivered == 0), "no job was delivered by BLMOVE"),
            (self.brpop.is_some_and(|jobs| jobs.delivered == 0), "no job was delivered by BRPOP"),
            (
                self.mirror.is_some_and(|counts| counts.updates == 0 || counts.reads == 0),
                "the collections were never written and read",
            ),
        ];
        idle.into_iter().find(|(is_idle, _)| *is_idle).map(|(_, what)| what)
    }
}

#[cfg(test)]
mod tests;
