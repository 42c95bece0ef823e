//! What is wrong with this node: everything that lastingly refuses writes or lowers the margin, or soon will. STATUS,
//! the status page, the log, `doctor`, the metrics and the alerts all show this one list, so a new cause needs only a
//! row in [`CHECKS`].
//!
//! | file | purpose |
//! |---|---|
//! | `checks` | one function for each cause |
//! | `trends` | what a check cannot see at one instant |
//! | `journal` | logs when a problem begins and ends |

pub(super) mod checks;
pub(crate) mod journal;
pub(super) mod trends;

use crate::admin::margin::Impairment;
use crate::replica::hold::Obstacle;
use checks::{Diagnosis, Observed, Urgency};
use serde_json::{Value, json};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) cause: &'static str,
    pub(super) urgency: Urgency,
    /// What is wrong, and the remedy. The first sentence can stand alone.
    pub(super) text: String,
}

type ProblemCheck = fn(&Observed<'_>) -> Diagnosis;

const STARTUP: &str = "startup";
const TWO_CLUSTERS: &str = "two_clusters";
const MAJORITY: &str = "majority";
const OVERLOAD: &str = "overload";
const CORRUPTION: &str = "corruption";
const DISK: &str = "disk";
const DIVERGENCE: &str = "divergence";
const INDEX: &str = "index";
const DISK_STALL: &str = "disk_stall";
const LEADER: &str = "leader";
const FORWARDING: &str = "forwarding";
const READ_ONLY: &str = "read_only";
const LINK: &str = "link";
const BEHIND: &str = "behind";

/// The causes, each before those that may follow from it. Their names are part of the public interface.
const CHECKS: [(&str, ProblemCheck); 27] = [
    (CORRUPTION, checks::corruption),
    (STARTUP, checks::startup),
    (TWO_CLUSTERS, checks::two_clusters),
    (DISK, checks::disk),
    (DIVERGENCE, checks::divergence),
    (DISK_STALL, checks::disk_stall),
    ("certificate", checks::certificate),
    (MAJORITY, checks::majority),
    (LEADER, checks::leader),
    (READ_ONLY, checks::read_only),
    ("banned_request", checks::banned_request),
    (INDEX, checks::index),
    (FORWARDING, checks::forwarding),
    (LINK, checks::link),
    (BEHIND, checks::behind),
    ("clone", checks::cloned_peer),
    ("leases", checks::leases),
    ("connections", checks::connections),
    ("memory", checks::memory),
    ("clock", checks::clock),
    ("paused_ttls", checks::paused_ttls),
    ("eviction", checks::eviction),
    ("long_command", checks::long_command),
    (OVERLOAD, checks::overload),
    ("elections", checks::elections),
    ("archive", checks::archive),
    ("feature_level", checks::feature_level),
];

/// Returns the causes that can report a lasting impairment. A voter's peers report `link`, and the voter itself
/// reports the other causes.
fn causes_of(impairment: Impairment) -> &'static [&'static str] {
    match impairment {
        Impairment::Disconnected | Impairment::Replaced | Impairment::Silent | Impairment::Unlinked { .. } => &[LINK],
        Impairment::FullDisk => &[DISK],
        Impairment::Unready => &[CORRUPTION, DIVERGENCE, DISK_STALL, MAJORITY, LEADER, FORWARDING, BEHIND],
        Impairment::Stalled | Impairment::Behind { .. } => &[CORRUPTION, DISK_STALL, BEHIND],
        Impairment::OtherTerm { .. } | Impairment::NoTarget => &[MAJORITY, LEADER, BEHIND],
        Impairment::VotersChanging => &[MAJORITY, LEADER, LINK],
    }
}

/// The problems of a node, the most urgent first.
#[derive(Debug, Default)]
pub(crate) struct Problems(Vec<Problem>);

impl Problems {
    pub(super) fn of(observed: &Observed<'_>) -> Problems {
        let mut problems = Vec::new();
        for (cause, check) in CHECKS {
            if let Some((urgency, text)) = check(observed) {
                problems.push(Problem { cause, urgency, text });
            }
        }
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.urgency));
        Problems(problems)
    }

    /// Describes the most urgent problem. Returns `None` if the node is healthy.
    pub(crate) fn trouble(&self) -> Option<&str> {
        self.0.first().filter(|problem| problem.urgency > Urgency::Notice).map(|problem| &*problem.text)
    }

    /// The causes of the critical problems.
    pub(crate) fn critical(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().filter(|problem| problem.urgency == Urgency::Critical).map(|problem| problem.cause)
    }

    /// Whether failing requests have a known cause.
    pub(super) fn explain_failures(&self) -> bool {
        self.critical().any(|cause| cause != OVERLOAD)
            || self.urgency(STARTUP).is_some()
            || self.urgency(READ_ONLY).is_some()
    }

    /// Whether the check for this obstacle has found it. Otherwise `overload` reports the refusals.
    pub(super) fn report(&self, obstacle: Obstacle) -> bool {
        let (causes, urgency): (&[&str], Urgency) = match obstacle {
            Obstacle::ReadOnly => (&[READ_ONLY], Urgency::Warning),
            Obstacle::Index => (&[INDEX], Urgency::Critical),
            Obstacle::Disk => (&[DISK], Urgency::Critical),
            Obstacle::Majority => (&[DISK, MAJORITY], Urgency::Critical),
        };
        causes.iter().any(|cause| self.urgency(cause) == Some(urgency))
    }

    /// Whether `behind` must report this impairment of the node, because no other problem does.
    pub(super) fn leave_to_behind(&self, impairment: Impairment) -> bool {
        let causes = causes_of(impairment);
        causes.contains(&BEHIND) && !self.critical().any(|cause| causes.contains(&cause))
    }

    pub(super) fn include_lost_majority(&self) -> bool {
        self.urgency(MAJORITY).is_some()
    }

    fn urgency(&self, cause: &str) -> Option<Urgency> {
        self.0.iter().find(|problem| problem.cause == cause).map(|problem| problem.urgency)
    }

    /// Every cause, and its urgency if it applies.
    pub(super) fn by_cause(&self) -> impl Iterator<Item = (&'static str, Option<Urgency>)> {
        CHECKS.iter().map(|(cause, _)| (*cause, self.urgency(cause)))
    }

    pub(super) fn json(&self) -> Value {
        let object = |problem: &Problem| {
            let severity = match problem.urgency {
                Urgency::Notice => "notice",
                Urgency::Warning => "warning",
                Urgency::Critical => "critical",
            };
            json!({ "cause": problem.cause, "severity": severity, "text": problem.text })
        };
        self.0.iter().map(object).collect()
    }
}

#[cfg(test)]
mod tests;
