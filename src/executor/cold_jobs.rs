//! Jobs whose run has ended at a cold value. Their clients are parked until the values are loaded.

use crate::executor::job::{ColdJob, Job, NamedKeys, ScheduledJob};
use crate::executor::loader::{Load, LoadBudget};
use crate::executor::source::BatchSource;
use crate::keyspace::cold_reads::ColdReads;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// This long after its first load, a job gets no further load. Its values may not fit into the page cache.
const LOADING_TIME_MAX: Duration = Duration::from_secs(1);
/// A job's first load also takes up to so many keys that the job and the rest of its pipeline name.
const ANTICIPATED_KEYS_MAX: usize = 1_024;

impl<J> ScheduledJob<J> {
    pub(super) fn is_loading(&self) -> bool {
        self.cold.as_ref().is_some_and(|cold| !cold.load.is_done())
    }

    /// Returns how the next run treats cold values. The job `follows` its client's commands in the same batch.
    pub(super) fn cold_reads(&self, follows: bool, budget: &LoadBudget, now: Instant) -> ColdReads {
        if self.cold.as_ref().is_some_and(|cold| now >= cold.since + LOADING_TIME_MAX) {
            return ColdReads::default();
        }
        let mut reads = ColdReads::ending_run(self.cold.is_some(), budget.room());
        if follows {
            reads.note_dependence();
        }
        reads
    }
}

/// Starts to load the values at which the run of a client's first job has ended.
pub(super) fn start_load<J: Job>(
    pipeline: &mut VecDeque<ScheduledJob<J>>,
    mut reads: ColdReads,
    node: &dyn BatchSource,
    budget: &LoadBudget,
    now: Instant,
) {
    let since = pipeline[0].cold.as_ref().map(|cold| cold.since);
    if since.is_none() {
        let mut keys_left = ANTICIPATED_KEYS_MAX;
        for task in pipeline.iter().take(ANTICIPATED_KEYS_MAX) {
            task.job.for_each_key(NamedKeys::Read, &mut |key| {
                if keys_left > 0 {
                    keys_left -= 1;
                    reads.anticipate(key, node);
                }
            });
        }
    }
    let load = Load::new(reads.into_missing(), budget);
    node.start_load(&load);
    pipeline[0].cold = Some(Box::new(ColdJob { since: since.unwrap_or(now), load }));
}
