//! Matches each lost job with an abandoned pop that may have taken the job, and describes the evidence. No I/O. Times
//! are microseconds since the start of the run.

use std::ops::Range;

/// How many failed pops the description of a loss lists.
const LISTED_MAX: usize = 8;

/// A pop that returned neither a job nor nil.
#[derive(Clone, Debug)]
pub(super) struct FailedPop {
    pub(super) consumer: usize,
    pub(super) during: Range<u64>,
    pub(super) failure: PopFailure,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PopFailure {
    /// The consumer stopped waiting for a silent node. Redelivery ends at the socket, so this may lose one job.
    Abandoned,
    /// Proxied pops have no redelivery, so this counts as abandoned. The close needs an excuse of its own.
    ClosedByProxy,
    /// The node sent an error or ended the connection. Redelivery covers this.
    Error(String),
}

/// An acknowledged job that no consumer got.
#[derive(Debug)]
pub(super) struct Loss {
    pub(super) job: String,
    pub(super) pushed_at: u64,
    /// When a consumer first got a later job of the same producer. The lost job had left the queue by then,
    /// but redelivery may have pushed it back.
    pub(super) overtaken_at: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct JudgedLosses {
    pub(super) excused: Vec<String>,
    pub(super) violations: Vec<String>,
}

impl FailedPop {
    fn describe(&self) -> String {
        let failure = match &self.failure {
            PopFailure::Abandoned => "abandoned by its consumer",
            PopFailure::ClosedByProxy => "closed by the proxy",
            PopFailure::Error(text) => text,
        };
        let Range { start, end } = self.during;
        format!("the pop at node {} from {} to {}: {failure}", self.consumer + 1, seconds(start), seconds(end))
    }
}

impl Loss {
    fn gone_by(&self) -> u64 {
        self.overtaken_at.unwrap_or(u64::MAX)
    }

    fn overlaps(&self, pop: &FailedPop) -> bool {
        self.pushed_at <= pop.during.end && pop.during.start <= self.gone_by()
    }

    /// Returns the loss without `overtaken_at` if a pop that ended in an error may have taken the job, because the job
    /// may then be pushed back at any time. An abandoned pop that took the job is itself the excuse.
    fn allowing_for_redelivery(&self, pops: &[FailedPop]) -> Loss {
        let may_return = pops.iter().any(|pop| matches!(pop.failure, PopFailure::Error(_)) && self.overlaps(pop));
        let overtaken_at = if may_return { None } else { self.overtaken_at };
        Loss { job: self.job.clone(), pushed_at: self.pushed_at, overtaken_at }
    }

    fn describe(&self) -> String {
        let gone_by = self.overtaken_at.map_or_else(|| "the end".to_owned(), seconds);
        format!("{} was never delivered: pushed at {}, gone by {gone_by}", self.job, seconds(self.pushed_at))
    }

    /// Lists the last pops that failed while the job may have been in the queue.
    fn describe_with_suspects(&self, pops: &[FailedPop]) -> String {
        let suspects: Vec<&FailedPop> = pops.iter().filter(|pop| self.overlaps(pop)).collect();
        let mut lines = vec![self.describe(), format!("pops that failed in that time: {}", suspects.len())];
        lines.extend(suspects[suspects.len().saturating_sub(LISTED_MAX)..].iter().map(|pop| pop.describe()));
        lines.join("\n  ")
    }
}

fn seconds(microseconds: u64) -> String {
    format!("{:.3} s", microseconds as f64 / 1e6)
}

/// Each abandoned pop excuses at most one loss. Pairing the earliest ends first excuses as many losses as possible.
pub(super) fn judge(mut losses: Vec<Loss>, pops: &[FailedPop]) -> JudgedLosses {
    let mut unmatched: Vec<&FailedPop> =
        pops.iter().filter(|pop| matches!(pop.failure, PopFailure::Abandoned | PopFailure::ClosedByProxy)).collect();
    unmatched.sort_by_key(|pop| pop.during.end);
    losses.sort_by_cached_key(|loss| loss.allowing_for_redelivery(pops).gone_by());
    let mut judged = JudgedLosses::default();
    for loss in losses {
        let widened = loss.allowing_for_redelivery(pops);
        if let Some(position) = unmatched.iter().position(|pop| widened.overlaps(pop)) {
            let pop = unmatched.remove(position);
            judged.excused.push(format!("{}\n  excused by {}", widened.describe(), pop.describe()));
        } else {
            judged.violations.push(loss.describe_with_suspects(pops));
        }
    }
    judged
}
