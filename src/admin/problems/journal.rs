//! Logs when a problem begins, gets worse, and ends.

use super::{Problem, Problems, STARTUP, Urgency};
use log::Level;
use std::collections::BTreeMap;

/// A problem has eased only after this many seconds, so that a value near its limit does not flood the log.
pub(super) const EASED_AFTER_SECONDS: u32 = 10;

/// The problems that the log shows as open, by cause.
#[derive(Default)]
pub(crate) struct ProblemJournal(BTreeMap<&'static str, LoggedProblem>);

struct LoggedProblem {
    urgency: Urgency,
    /// For how long it has been less urgent than that, or absent.
    eased_seconds: u32,
}

impl ProblemJournal {
    /// Must be called once per second.
    pub(crate) fn log(&mut self, problems: &Problems) {
        for cause in self.take_ended(problems) {
            log::info!(target: "problem_ended", "this node no longer has the problem `{cause}`");
        }
        for Problem { cause, urgency, text } in self.add_new(problems) {
            let level = match urgency {
                Urgency::Notice => Level::Info,
                Urgency::Warning => Level::Warn,
                Urgency::Critical => Level::Error,
            };
            log::log!(target: "problem", level, "this node has the problem `{cause}`. {text}");
        }
    }

    /// Forgets the problems that have eased, and returns the causes of those that are gone.
    pub(super) fn take_ended(&mut self, problems: &Problems) -> Vec<&'static str> {
        for (cause, logged) in &mut self.0 {
            let has_eased = problems.urgency(cause) < Some(logged.urgency);
            logged.eased_seconds = if has_eased { logged.eased_seconds + 1 } else { 0 };
        }
        let eased = self.0.extract_if(.., |_, logged| logged.eased_seconds >= EASED_AFTER_SECONDS);
        eased.map(|(cause, _)| cause).filter(|cause| problems.urgency(cause).is_none()).collect()
    }

    /// Records and returns the problems that are new or worse. Startup logs its own progress.
    pub(super) fn add_new<'a>(&mut self, problems: &'a Problems) -> Vec<&'a Problem> {
        let mut new = Vec::new();
        for problem in problems.0.iter().filter(|problem| problem.cause != STARTUP) {
            if self.0.get(problem.cause).is_none_or(|logged| logged.urgency < problem.urgency) {
                self.0.insert(problem.cause, LoggedProblem { urgency: problem.urgency, eased_seconds: 0 });
                new.push(problem);
            }
        }
        new
    }
}
