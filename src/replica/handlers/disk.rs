//! Issues the log writer's jobs, handles their completions, and reports the disk's health to the core.

use crate::raft::allowance_ticks;
use crate::replica::Replica;
use crate::storage::files::feature::Feature;
use crate::storage::log::jobs::{Completion, Job};
use crate::storage::log::preparer::WITHOUT_FILL;
use crate::storage::log::promise_note;

/// A node may lead only if its log has space for this many bytes of records: its no-op and a few more.
const SPACE_TO_LEAD: usize = 4096;

impl<C: Clone> Replica<C> {
    pub(crate) fn issue_write(&mut self) {
        if self.disk.write_since.is_some() || !self.node.may_write() {
            return;
        }
        if let Some((job, last)) = self.log.next_job(self.node.commit()) {
            self.disk.sequence = if last > 0 { Some(self.node.issue_write(last)) } else { None };
            self.disk.write_since = Some(self.now);
            self.disk.write_allowance = 0;
            if let Job::Batch(batch) = &job {
                self.disk.write_allowance = allowance_ticks(batch.bytes()).into();
                self.preparing.bulk_load.note_batch(batch.bytes());
            }
            self.actions.jobs.push(job);
        }
    }

    pub(crate) fn on_disk(&mut self, completion: Completion) {
        self.log.completed(&completion);
        match completion {
            Completion::HardState { ticket } if let Some(promise_ms) = promise_note::of_ticket(ticket) => {
                self.read_leases.promise.stored(promise_ms);
            }
            Completion::HardState { ticket } => {
                self.disk.hard_state_since = None;
                self.node.hard_state_stored(ticket);
            }
            Completion::Listed(segment) => {
                self.log.add_prepared(segment);
                self.preparing.succeeded();
                self.maintenance.progress_at = self.now;
                // The leader's removals get the new segment before held batches can fill it.
                self.removers.resume_all();
            }
            Completion::NoRoom(reason) => self.on_not_prepared(reason),
            Completion::Batch { .. } | Completion::Sealed { .. } => {
                self.disk.write_since = None;
                self.disk.last_done = self.now;
                if let Some(sequence) = self.disk.sequence.take() {
                    self.node.synced(sequence);
                }
            }
            completion => self.on_maintenance_done(completion),
        }
    }

    pub(crate) fn request_segment(&mut self) {
        let skips_fill = self.preparing.bulk_load.is_on() && Feature::SegmentsWithoutFill.is_available_at(self.level());
        self.actions.prepare = match self.preparing.next_request(self.now, self.log.prepared(), self.log.spares()) {
            Some(0) if skips_fill => Some(WITHOUT_FILL),
            None if !skips_fill => self.return_to_fill(),
            request => request,
        };
        self.log.publish_demand(self.preparing.is_awaited());
    }

    /// After a bulk load, requests a filled segment. As soon as that is ready, it replaces the segments without fill.
    /// Small batches would otherwise pay for a second sync, and the disk could fill up before these segments are
    /// written.
    fn return_to_fill(&mut self) -> Option<u64> {
        if self.log.prepared() > 0 && !self.log.has_filled_ready() {
            return self.preparing.request_filled(self.now);
        }
        if self.log.has_filled_ready() && !self.snapshots.is_installing() {
            self.log.discard_ready_without_fill();
            if self.log.is_without_fill() {
                self.log.seal_active();
            }
        }
        None
    }

    pub(crate) fn on_not_prepared(&mut self, reason: String) {
        self.preparing.failed(reason, self.now, self.limits.prepare_retry_ms);
    }

    pub(crate) fn report_disk_health(&mut self) {
        let write_due = self.disk.write_since.map(|since| since + self.disk.write_allowance);
        let since = [self.disk.hard_state_since, write_due].into_iter().flatten().min();
        let waited = since.map_or(0, |since| self.now.saturating_sub(since));
        let has_space = self.has_space_to_lead(SPACE_TO_LEAD);
        let full = !has_space && self.preparing.is_disk_full();
        let stall = self.limits.disk_stall_ms;
        let stalled = waited >= stall || self.preparing.is_stalled(self.now, stall, self.log.grown_capacity);
        let able = has_space && !self.snapshots.is_installing() && waited < self.limits.disk_slow_ms && !stalled;
        self.node.set_disk(able, full || stalled);
        // A follower without space for one large value cannot accept the entries after it either. The leader must know
        // that.
        let refuses = !self.node.is_leader() && self.preparing.reason(self.now).is_some();
        let successors = self.successors_with_room();
        self.node.set_short(self.preparing.is_disk_full() || refuses || !successors.is_empty());
        self.node.set_preferred_successors(successors);
    }
}
