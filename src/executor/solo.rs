//! Solo jobs. One belongs to no pipeline, so it is ordered with no other job, and it shares its entry with none.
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

    /// Appends what another node needs to answer the last run from its entry.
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
