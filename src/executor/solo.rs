//! Solo jobs. One belongs to no pipeline, so it is ordered with no other job, and it shares its entry with none. Entries of one batch
//! still share a commit.

use crate::executor::inbox::{ClientJob, Commands, Message};
use crate::executor::job::Job;
use crate::keyspace::txn::{Stop, Txn};
use crate::replica::permissions::Permissions;
use crate::runtime::mailbox::Sender;
use crate::service::fault::Fault;
use crate::service::reply::Reply;
use crate::service::users::caller::Principal;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

/// The work of a solo job.
pub(crate) trait SoloProcedure: Send + Sync {
    /// Reads [`Txn::applied_state`], and may end with [`Txn::write_alone`]. It may run several times, and the last run counts.
    fn run(&self, txn: &mut Txn<'_>) -> Result<(), Stop>;

    /// See [`Job::likely_key`].
    fn likely_key(&self) -> Option<&[u8]>;

    /// Takes the outcome: the index of the entry, or 0 if the last run proposed none and was confirmed. It must not block.
    fn finish(self: Box<Self>, outcome: Result<u64, Fault>);
}

pub(crate) struct SoloJob {
    /// Its client number in the scheduler. It is odd, and those of pipelines are even.
    client: u64,
    principal: Arc<Principal>,
    /// It runs only in this term.
    term: u64,
    procedure: Box<dyn SoloProcedure>,
}

impl SoloJob {
    pub(crate) fn new(procedure: Box<dyn SoloProcedure>, principal: Arc<Principal>, term: u64) -> SoloJob {
        static NEXT_CLIENT: AtomicU64 = AtomicU64::new(1);
        SoloJob { client: NEXT_CLIENT.fetch_add(2, Relaxed), principal, term, procedure }
    }

    /// Sends the job to the executor, or finishes it if that has stopped.
    pub(crate) fn submit(self, executor: &Sender<Message>, deadline: Instant) {
        if let Err(unsent) = executor.send(Message::Commands(Commands { jobs: vec![ExecutorJob::Solo(self)], deadline, timeout_ms: 0 }))
            && let Message::Commands(Commands { mut jobs, .. }) = unsent.0
            && let Some(ExecutorJob::Solo(job)) = jobs.pop()
        {
            job.finish(Err(Fault::NO_LEADER));
        }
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

/// What the executor thread runs.
#[derive(Debug)]
pub(crate) enum ExecutorJob {
    Client(ClientJob),
    Solo(SoloJob),
}

impl ExecutorJob {
    /// Returns the number of its client. The jobs of one client keep their order.
    pub(crate) fn client(&self) -> u64 {
        match self {
            ExecutorJob::Client(job) => Arc::as_ptr(&job.origin.replies) as u64,
            ExecutorJob::Solo(job) => job.client,
        }
    }
}

impl Job for ExecutorJob {
    type Output = Reply<'static>;

    fn run(&self, txn: &mut Txn<'_>, term: u64) -> Result<Reply<'static>, Stop> {
        match self {
            ExecutorJob::Client(job) => job.run(txn, term),
            // Without a term, the applied state may lack writes that were acknowledged.
            ExecutorJob::Solo(job) if term == 0 || term != job.term => Err(Stop::Abort(Fault::NO_LEADER)),
            ExecutorJob::Solo(job) => job.procedure.run(txn).map(|()| Reply::Silent),
        }
    }

    fn permissions(&self) -> Permissions {
        match self {
            ExecutorJob::Client(job) => job.permissions(),
            ExecutorJob::Solo(job) => job.principal.permissions(),
        }
    }

    fn likely_key(&self) -> Option<&[u8]> {
        match self {
            ExecutorJob::Client(job) => job.likely_key(),
            ExecutorJob::Solo(job) => job.procedure.likely_key(),
        }
    }

    fn memory(reply: &Reply<'static>) -> usize {
        ClientJob::memory(reply)
    }

    fn may_run(&self) -> bool {
        if let ExecutorJob::Client(job) = self { job.may_run() } else { true }
    }
}
