//! A solo job belongs to no pipeline, so it is not ordered with other jobs. Each solo job has an entry of its own.
//! Entries of one batch still share a commit.

use crate::executor::numbered::{NumberedBatch, NumberedRequest};
use crate::keyspace::txn::{Stop, Txn};
use crate::service::fault::Fault;
use crate::service::users::caller::Principal;
use crate::storage::files::origin::RequestId;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The work of a solo job.
pub(crate) trait SoloProcedure: Send + Sync {
    /// Reads [`Txn::applied_state`], and may end with [`Txn::write_alone`]. It may run several times, and the last run
    /// counts.
    fn run(&self, txn: &mut Txn<'_>) -> Result<(), Stop>;

    /// See [`Job::likely_key`](crate::executor::job::Job::likely_key).
    fn likely_key(&self) -> Option<&[u8]>;

    /// See [`Job::may_follow`](crate::executor::job::Job::may_follow).
    fn may_follow(&self) -> bool;

    /// Appends the record from which another node can build the reply to the last run.
    fn record(&self, out: &mut Vec<u8>);

    /// Takes the outcome: the index of the entry, or 0 if the last run proposed none and was confirmed. It must not
    /// block.
    fn finish(self: Box<Self>, outcome: Result<u64, Fault>);
}

pub(crate) struct SoloJob {
    pub(super) principal: Arc<Principal>,
    /// The job runs only in this term.
    pub(super) term: u64,
    pub(super) numbered: Option<NumberedRequest>,
    /// Set once nobody waits for the reply.
    pub(super) is_abandoned: Arc<AtomicBool>,
    pub(super) procedure: Box<dyn SoloProcedure>,
}

impl SoloJob {
    /// The job's log entry records `id`.
    pub(crate) fn new(
        procedure: Box<dyn SoloProcedure>,
        principal: Arc<Principal>,
        term: u64,
        id: Option<RequestId>,
        is_abandoned: Arc<AtomicBool>,
    ) -> SoloJob {
        let numbered = id.map(|id| NumberedBatch::new(id, [true]).request(id.number));
        SoloJob { principal, term, numbered, is_abandoned, procedure }
    }

    /// See [`SoloProcedure::finish`].
    pub(crate) fn finish(self, outcome: Result<u64, Fault>) {
        self.procedure.finish(outcome);
    }
}

impl fmt::Debug for SoloJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a solo job of {:?}", self.principal)
    }
}
