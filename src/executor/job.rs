//! The jobs that the scheduler runs, and their outcomes.

use crate::executor::loader::Load;
use crate::executor::numbered::NumberedRequest;
use crate::executor::shortage::Shortage;
use crate::keyspace::overlay::OwnedMessage;
use crate::keyspace::txn::{StepPosition, Stop, Txn};
use crate::replica::outcome::Outcome;
use crate::runtime::deadline::Deadline;
use crate::service::cluster::node_view::NodeView;
use crate::service::fault::Fault;
use crate::service::replies::slots::fault;
use crate::service::scripts::running_script::Killers;
use crate::service::users::access::Access;
use std::sync::Arc;
use std::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NamedKeys {
    All,
    /// Without those of blind writes.
    Read,
}

/// A command, transaction or script. It may run several times, and must keep no state between runs.
pub(crate) trait Job {
    type Output;

    /// Runs the job once. `term` is the term in which this node serves, or 0.
    fn run(&self, txn: &mut Txn<'_>, term: u64) -> Result<Self::Output, Stop>;

    /// Returns the client's current permissions, which may change while the job waits.
    fn access(&self) -> Access;

    /// Returns a key that the job will probably use. The job does not run while that key is busy.
    fn likely_key(&self) -> Option<&[u8]>;

    /// Visits the stored keys that the job names.
    fn for_each_key(&self, _which: NamedKeys, _visit: &mut dyn FnMut(&[u8])) {}

    /// Whether the job is a put that may follow another put of the same key in one batch.
    fn may_follow(&self) -> bool {
        false
    }

    /// Returns the approximate memory usage of a result.
    fn memory(output: &Self::Output) -> usize;

    /// Whether a result leaves its values in the store. No entry records such a reply.
    fn is_streamed(_output: &Self::Output) -> bool {
        false
    }

    /// Backpressure: returns false while the client has too many unsent replies.
    fn may_run(&self) -> bool {
        true
    }

    /// Whether the client has hung up, and may have resent the request.
    fn is_abandoned(&self) -> bool {
        false
    }

    /// Whether the job is the pop of a blocking command.
    fn is_pop(&self) -> bool {
        false
    }

    /// Whether SCRIPT KILL can abort the job.
    fn may_be_killed(&self) -> bool {
        false
    }

    /// Whether the job waits for its entry's fate when this node is deposed, instead of ending as UNKNOWN.
    fn is_patient(&self) -> bool {
        false
    }

    /// Whether the job is work of the cluster itself, which goes on while the cluster is read-only.
    fn is_upkeep(&self) -> bool {
        false
    }

    /// Whether the client resends a job of several entries to the next leader, although a part has taken effect.
    fn may_restart(&self) -> bool {
        false
    }

    /// Returns the connection's id at the client's node, or 0.
    fn connection(&self) -> u64 {
        0
    }

    /// Returns the request number that the job's entry must record.
    fn numbered(&self) -> Option<&NumberedRequest> {
        None
    }

    /// Appends the reply that a numbered job's entry records, and returns the reply's status.
    fn record(&self, _result: Result<&Self::Output, &Fault>, _out: &mut Vec<u8>) -> u8 {
        unreachable!("only a numbered job is recorded")
    }
}

/// A job that waits for its turn.
#[derive(Debug)]
pub(crate) struct ScheduledJob<J> {
    pub(crate) job: J,
    /// Each reply to an earlier command of the client counts as progress.
    pub(crate) deadline: Deadline,
    /// Whether a part of the job has taken effect. Only for jobs that need several entries.
    pub(crate) has_begun: bool,
    /// Where such a job goes on.
    pub(super) step_position: Option<Box<StepPosition>>,
    pub(super) retry: Retry,
    /// Whether a long run of the job has been aborted.
    pub(super) has_aborted: bool,
    /// How many runs have ended early because of torn reads.
    pub(super) torn_runs: u32,
    /// Set if the job must not run again, even after a conflict.
    pub(super) final_abort: Option<Box<FinalAbort>>,
    /// Set once a run has ended at a cold value.
    pub(super) cold: Option<Box<ColdJob>>,
    /// Set once a run has lacked memory.
    pub(super) shortage: Option<Box<Shortage>>,
}

/// When a job's first load began, and its last load.
#[derive(Debug)]
pub(super) struct ColdJob {
    pub(super) since: Instant,
    pub(super) load: Arc<Load>,
}

/// The result of all further runs of a job in one term.
#[derive(Debug)]
pub(super) struct FinalAbort {
    pub(super) term: u64,
    pub(super) fault: Fault,
    /// Set if SCRIPT KILL has caused the abort.
    pub(super) killers: Option<Killers>,
}

impl<J> ScheduledJob<J> {
    pub(crate) fn new(job: J, deadline: Deadline) -> ScheduledJob<J> {
        ScheduledJob {
            job,
            deadline,
            has_begun: false,
            step_position: None,
            retry: Retry::Together,
            has_aborted: false,
            torn_runs: 0,
            final_abort: None,
            cold: None,
            shortage: None,
        }
    }

    pub(super) fn is_killed(&self) -> bool {
        self.final_abort.as_ref().is_some_and(|abort| abort.killers.is_some())
    }
}

/// How a job runs next. A full disk or index refuses a whole group, but still accepts reads and removals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Retry {
    Together,
    /// In a batch of its own. Also for a transaction that lists keys.
    Alone,
    /// The job was refused alone, so it leaves out the writes that it can do without.
    WithoutOptionalWrites,
    /// Even the removal of expired keys was refused, so the job treats these keys as not yet expired.
    WithoutExpiry,
}

/// The final outcome of a job.
#[derive(Debug)]
pub(crate) enum JobOutcome<O> {
    /// The job took effect. The messages must be published, in the given term, before its client is answered.
    Done { output: O, version: u64, is_shared: bool, term: u64, messages: Vec<OwnedMessage> },
    /// The job returned an error, and had no effect.
    Error(Fault),
    /// The job could not be completed: `Busy`, `NotLeader` or `Unknown`.
    Failed(Outcome),
}

impl<O> JobOutcome<O> {
    /// Returns the index of the job's entry, which is 0 if the job needed no entry.
    pub(crate) fn into_result(self, cluster: &dyn NodeView) -> Result<u64, Fault> {
        match self {
            JobOutcome::Done { version, .. } => Ok(version),
            JobOutcome::Error(fault) => Err(fault),
            JobOutcome::Failed(outcome) => Err(fault(&outcome, true, cluster)),
        }
    }
}

/// Finished jobs, in order.
pub(crate) type Finished<J> = Vec<(J, JobOutcome<<J as Job>::Output>)>;
