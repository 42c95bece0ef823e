//! A line of the report.

use std::fmt;

/// The severity of a finding, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    Good,
    Warning,
    Bad,
}

/// The result of a check. Unless it is good, the text ends with the remedy.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) mark: Mark,
    text: String,
}

impl Finding {
    pub(super) fn good(text: impl Into<String>) -> Finding {
        Finding { mark: Mark::Good, text: text.into() }
    }

    /// The node can run, but not as well as it could.
    pub(super) fn warning(text: impl Into<String>) -> Finding {
        Finding { mark: Mark::Warning, text: text.into() }
    }

    /// The node cannot run, or would lose data.
    pub(super) fn bad(text: impl Into<String>) -> Finding {
        Finding { mark: Mark::Bad, text: text.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = match self.mark {
            Mark::Good => '+',
            Mark::Warning => '!',
            Mark::Bad => '-',
        };
        write!(f, "[{mark}] {}", self.text)
    }
}
