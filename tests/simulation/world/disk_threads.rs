//! Simulates the preparer, hinter and merger threads.
//!
//! Each runs one job at a time and hands the result to the log writer. As in the server, the Raft thread runs between
//! the steps of a merge.

use apexkv::error::Error;
use apexkv::replica::event::Event;
use apexkv::storage::disk::shortage::PrepareError;
use apexkv::storage::log::jobs::{Discarded, Job, MergeJob};

use crate::simulation::world::node::MergerJob;
use crate::simulation::world::{ProcessEvent, World};

/// The share of merge steps that are followed by a turn of the Raft thread, per mille.
const DISTURBED: u64 = 150;

impl World {
    pub(crate) fn begin_preparing(&mut self, node: usize) {
        let time = self.disk_time(node, self.plan.prepare);
        let Some(process) = &mut self.members[node].process else { return };
        if process.preparing.is_some() {
            return;
        }
        if let Some(bytes) = process.requests.pop_front() {
            process.preparing = Some(bytes);
            self.schedule_on(node, self.now + time, ProcessEvent::Prepared);
        }
    }

    /// Completes the preparer's current job.
    pub(crate) fn prepared(&mut self, node: usize) {
        let full = self.members[node].may_be_full(self.now);
        let process = self.members[node].running_mut();
        let Some(bytes) = process.preparing.take() else { return };
        let prepared = process.preparer.prepare(bytes);
        let reserved = process.preparer.keep_reserve();
        match prepared {
            Ok(segment) => self.queue_job(node, Job::List(segment)),
            Err(PrepareError::Full(reason)) => {
                // A node learns of a larger disk only at its next measurement.
                let counts_less = process.replica().space_report().is_some_and(|report| report.slack < 1 << 40);
                assert!(full || counts_less, "{node} is out of space on a disk that is not full: {reason}");
                self.counts.full += 1;
                self.post(node, Event::NotPrepared(reason));
            }
            Err(PrepareError::Fatal(error)) => return self.fatal(node, &error),
        }
        if let Err(PrepareError::Fatal(error)) = reserved {
            return self.fatal(node, &error);
        }
        self.begin_preparing(node);
    }

    /// Completes the hinter's current job.
    pub(crate) fn hinted(&mut self, node: usize) {
        let member = &mut self.members[node];
        let Some(process) = &mut member.process else { return };
        let Some(job) = process.hinting.take() else { return };
        match process.hinter.make(&job) {
            Ok(hinted) => {
                self.counts.hints += 1;
                self.queue_job(node, Job::Hint(hinted));
            }
            Err(PrepareError::Full(reason)) => {
                assert!(member.may_be_full(self.now), "{node} is out of space on a disk that is not full: {reason}");
                self.post(node, Event::NotHinted { retry: true });
            }
            Err(PrepareError::Fatal(error @ Error::Corrupt { .. })) => {
                assert!(member.corruption.is_any(), "{node} finds corruption on an intact disk: {error}");
                self.post(node, Event::NotHinted { retry: false });
            }
            Err(PrepareError::Fatal(error)) => self.fatal(node, &error),
        }
    }

    /// Queues a job for the merger.
    pub(crate) fn queue_merger_job(&mut self, node: usize, job: MergerJob) {
        let Some(process) = &mut self.members[node].process else { return };
        process.merger_jobs.push_back(job);
        if process.merger_jobs.len() == 1 && process.merger.is_some() {
            self.begin_merger_job(node);
        }
    }

    fn begin_merger_job(&mut self, node: usize) {
        let time = self.disk_time(node, self.plan.prepare);
        let Some(process) = &self.members[node].process else { return };
        if !process.merger_jobs.is_empty() {
            self.schedule_on(node, self.now + time, ProcessEvent::MergerJobDone);
        }
    }

    /// Completes the merger's current job.
    pub(crate) fn merger_job_done(&mut self, node: usize) {
        match self.members[node].running_mut().merger_jobs.pop_front() {
            Some(MergerJob::Merge(job)) => self.merge(node, &job),
            Some(MergerJob::Discard(files)) => self.discard(node, files),
            None => panic!("the merger of {node} has no job to complete"),
        }
        if self.members[node].process.is_some() {
            self.begin_merger_job(node);
        }
    }

    fn merge(&mut self, node: usize, job: &MergeJob) {
        let Some(merger) = self.members[node].running_mut().merger.take() else { return };
        let rounds = self.counts.merge_rounds;
        let merged = merger.merge(job, &mut |_| {
            if self.random.per_mille(DISTURBED) && self.members[node].process.is_some() {
                self.counts.merge_rounds += 1;
                self.turn(node);
            }
        });
        if rounds != self.counts.merge_rounds {
            self.counts.merges_disturbed += 1;
        }
        let member = &mut self.members[node];
        let Some(process) = &mut member.process else { return };
        if self.plan.file_weight > 1
            && let Ok(merged) = &merged
        {
            merger.assert_no_key_returns(&process.replica().log, merged);
        }
        process.merger = Some(merger);
        match merged {
            Ok(merged) => {
                self.counts.merges += 1;
                self.counts.filter_passes += u64::from(merged.is_pass());
                self.queue_job(node, Job::Merge(merged));
            }
            Err(PrepareError::Full(reason)) => {
                assert!(member.may_be_full(self.now), "{node} is out of space on a disk that is not full: {reason}");
                self.post(node, Event::NotMerged { damaged: None });
            }
            Err(PrepareError::Fatal(Error::Corrupt { file, .. })) => {
                assert!(member.corruption.is_any(), "{node} finds corruption on an intact disk: {file}");
                self.post(node, Event::NotMerged { damaged: Some(file) });
            }
            Err(PrepareError::Fatal(error)) => self.fatal(node, &error),
        }
    }

    fn discard(&mut self, node: usize, files: Discarded) {
        let Some(process) = &mut self.members[node].process else { return };
        match process.merger.as_ref().map(|merger| merger.discard(files)) {
            None => {}
            Some(Err(error)) => self.fatal(node, &error),
            Some(Ok(ids)) => {
                self.counts.discarded += ids.len() as u64;
                self.queue_job(node, Job::Forget(ids));
            }
        }
    }
}
