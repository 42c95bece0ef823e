//! A line of the report.

use std::fmt;

/// The severity of a finding, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Good,
    Warning,
    Bad,
}

/// The result of a check. Unless it is good, the text ends with the remedy.
#[derive(Debug)]
pub(super) struct DoctorFinding {
    pub(super) severity: Severity,
    text: String,
}

impl DoctorFinding {
    pub(super) fn good(text: impl Into<String>) -> DoctorFinding {
        DoctorFinding { severity: Severity::Good, text: text.into() }
    }

    /// The node can run, but not as well as it could.
    pub(super) fn warning(text: impl Into<String>) -> DoctorFinding {
        DoctorFinding { severity: Severity::Warning, text: text.into() }
    }

    /// The node cannot run, or would lose data.
    pub(super) fn bad(text: impl Into<String>) -> DoctorFinding {
        DoctorFinding { severity: Severity::Bad, text: text.into() }
    }
}

impl fmt::Display for DoctorFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = match self.severity {
            Severity::Good => '+',
            Severity::Warning => '!',
            Severity::Bad => '-',
        };
        write!(f, "[{mark}] {}", self.text)
    }
}
