//! The record of an injected fault, for the timeline and the checks. No I/O.

use super::schedule::FaultType;
use crate::load::survivors::PlannedStop;
use std::time::Duration;

/// A fault still affects the cluster for this long after it is healed.
const RECOVERY_TIME: Duration = Duration::from_secs(1);

/// A time interval, relative to the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Duration,
    pub(crate) to: Duration,
}

impl Span {
    /// Returns its duration.
    pub(crate) fn length(&self) -> Duration {
        self.to.saturating_sub(self.from)
    }

    /// Returns whether the two intervals overlap.
    pub(crate) fn overlaps(&self, other: &Span) -> bool {
        self.from < other.to && other.from < self.to
    }
}

/// A fault that was injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InjectedFault {
    pub(crate) span: Span,
    pub(crate) kind: FaultType,
    /// The indexes of the affected nodes.
    pub(crate) victims: Vec<usize>,
    /// The description that was printed.
    pub(crate) description: String,
    /// When the node was seen to have exited, if the fault is a planned stop or a removal.
    pub(crate) exited_at: Option<Duration>,
}

/// Returns the stops and removals among the faults.
pub(crate) fn planned_stops(faults: &[InjectedFault]) -> Vec<PlannedStop> {
    // Without `stop`, `--faults members` must keep passing with releases that do not drain.
    let excuses_old_release = faults.iter().all(|fault| fault.kind != FaultType::Stop);
    let mut stops = Vec::new();
    for fault in faults {
        let Some(exited_at) = fault.exited_at else { continue };
        let exposed = Span { from: fault.span.from.saturating_sub(RECOVERY_TIME), to: exited_at };
        let overlaps_fault = faults.iter().any(|other| !other.kind.is_maintenance() && other.span.overlaps(&exposed));
        stops.push(PlannedStop {
            node: fault.victims[0],
            during: fault.span.from..exited_at,
            excuses_old_release,
            overlaps_fault,
        });
    }
    stops
}

#[cfg(test)]
mod tests;
