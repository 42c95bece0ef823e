//! The record of an injected fault, for the timeline. No I/O.

use super::schedule::FaultType;
use std::time::Duration;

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
}
