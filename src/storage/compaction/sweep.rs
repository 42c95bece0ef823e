//! A *sweep* merges each file with many tombstones once, to drop those that have nothing left to delete.
//!
//! In a small store, each of these merges reads the hints of all older files. A large store first reads all hints in
//! one pass, which builds a [`PutFilter`]. The pass runs in place of a merge, so no put moves to another file meanwhile.

use crate::error::Result;
use crate::storage::compaction::merge::{MergeableFile, Merger, TOMBSTONE_SHARE_DIVISOR, awaits_hint, take_within};
use crate::storage::files::data_file::ValueFile;
use crate::storage::files::put_filter::PutFilter;
use crate::storage::files::segment::HEADER_BLOCK;
use crate::storage::log::Log;
use crate::storage::log::jobs::{MergeJob, Merged};
use crate::storage::log::sweep_state::{FilterPass, SweepPhase, SweepState};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

impl Merger {
    /// Returns `None` if the pass is voided.
    pub(super) fn build_filter(&self, pass: &FilterPass, pace: &mut dyn FnMut(u64)) -> Result<Option<PutFilter>> {
        let puts = pass.files.iter().map(|file| file.counts.puts).sum();
        let mut filter = PutFilter::new(pass.base, puts, pass.seed);
        for file in &pass.files {
            if pass.is_void.load(Relaxed) {
                return Ok(None);
            }
            let hint = file.hint(&*self.owner.disk)?;
            for put in hint.keys().filter(|key| key.value_bytes.is_some()) {
                filter.insert(put.key);
            }
            pace(hint.bytes() as u64);
        }
        Ok(Some(filter))
    }
}

impl Log {
    /// Returns the next job of the running sweep, or of a new one if that is due.
    pub(super) fn next_sweep_job(&mut self) -> Option<MergeJob> {
        if let Some(job) = self.next_sweep_merge() {
            return Some(job);
        }
        self.merging.sweep.phase = SweepPhase::Idle;
        self.merging.sweep.pending.clear();
        let files = self.files_to_sweep();
        let bytes = files.iter().map(|it| it.file.counts.deletion_bytes).sum();
        let count = files.iter().map(|it| it.file.counts.tombstones).sum();
        let pending: BTreeSet<u32> = files.iter().map(|it| it.file.segment.id()).collect();
        self.merging.sweep.kept_bytes = self.merging.sweep.kept_bytes.min(bytes);
        if !self.is_sweep_due(count, bytes) {
            return None;
        }
        if self.sweeps_exactly() {
            let phase = SweepPhase::Merging { filter: None };
            self.merging.sweep = SweepState { phase, pending, kept_bytes: 0, freed_bytes: 0 };
            return self.next_sweep_merge();
        }
        let is_void = Arc::new(AtomicBool::new(false));
        let phase = SweepPhase::Passing { is_void: Arc::clone(&is_void) };
        // A pass that fails counts as a sweep that has kept everything.
        self.merging.sweep = SweepState { phase, pending, kept_bytes: bytes, freed_bytes: 0 };
        let pass = FilterPass {
            files: self.files.values().cloned().collect(),
            base: self.base.index,
            seed: self.base.index + self.merging.changes,
            is_void,
        };
        Some(MergeJob { pass: Some(pass), ..self.job_without_files() })
    }

    fn sweeps_exactly(&self) -> bool {
        self.files.len() <= self.sizing.exact_check_files_max()
    }

    /// Leaves out the files that are about to be merged for their garbage, and those that a snapshot or the history pins.
    fn files_to_sweep(&self) -> Vec<MergeableFile<'_>> {
        let hinted = self.hinted();
        let mut files = self.mergeable_files();
        let pinned = self.last_pinned_file();
        files.retain(|it| it.file.segment.id() > pinned);
        files.retain(|it| it.file.counts.deletion_bytes > it.live_bytes / TOMBSTONE_SHARE_DIVISOR);
        files.retain(|it| {
            if awaits_hint(it.file, hinted) {
                !self.merging.deferred.contains(&it.file.segment.id())
            } else {
                !it.has_much_garbage()
            }
        });
        files
    }

    /// Whether so many tombstones, which take so many bytes, are worth a sweep.
    fn is_sweep_due(&self, count: u64, bytes: u64) -> bool {
        let SweepState { kept_bytes, freed_bytes, .. } = self.merging.sweep;
        // Only new tombstones and dropped values can improve on the last sweep. A value's record is seldom less than
        // half as long as its tombstone.
        let changed_bytes = bytes - kept_bytes + freed_bytes;
        if bytes <= self.regular_capacity / 4 || changed_bytes <= kept_bytes / 2 {
            return false;
        }
        let records: u64 = self.files.values().map(|file| file.counts.puts + file.counts.tombstones).sum();
        let slows_start = count > self.dead_puts() + records / 4;
        // A few tombstones of long keys can outweigh many values.
        let wastes_space = bytes > self.store.live_bytes() / 4 && changed_bytes > kept_bytes;
        slows_start || wastes_space
    }

    /// Estimates how many puts outside the log are superseded. Each needed tombstone has such a put.
    fn dead_puts(&self) -> u64 {
        let outside: u64 = self.files.values().map(|file| file.counts.puts).sum();
        let in_log: u64 = self.segments.iter().map(|holder| holder.counts.puts).sum();
        (outside + in_log).saturating_sub(self.store.index_entries()).min(outside)
    }

    fn next_sweep_merge(&self) -> Option<MergeJob> {
        let sweep = &self.merging.sweep;
        let SweepPhase::Merging { filter } = &sweep.phase else { return None };
        if filter.is_none() && !self.sweeps_exactly() {
            return None;
        }
        let mut files = self.files_to_sweep();
        files.retain(|it| sweep.pending.contains(&it.file.segment.id()));
        // Most tombstones will go, so a merge takes several times as many as it could copy.
        let picks = files.iter().map(|it| (it.live_bytes + it.file.counts.deletion_bytes / 4, it.file.segment.id()));
        self.merge_of(&take_within(picks, self.merge_budget()), filter.is_none())
    }

    /// Ends a running pass, because a low disk or a snapshot waits for the merger.
    pub(crate) fn void_filter_pass(&self) {
        if let SweepPhase::Passing { is_void } = &self.merging.sweep.phase {
            is_void.store(true, Relaxed);
        }
    }

    pub(super) fn end_filter_pass(&mut self, filter: Option<Arc<PutFilter>>) {
        self.merging.sweep.kept_bytes = 0;
        self.merging.sweep.phase = if filter.is_some() { SweepPhase::Merging { filter } } else { SweepPhase::Idle };
    }

    /// Called for every merge, while its inputs are still listed.
    pub(super) fn count_for_sweep(&mut self, merged: &Merged) {
        let value_bytes = |file: &ValueFile| file.end.saturating_sub(HEADER_BLOCK + file.tombstone_bytes);
        let before: u64 = merged.inputs.iter().filter_map(|id| self.files.get(id)).map(value_bytes).sum();
        let sweep = &mut self.merging.sweep;
        sweep.freed_bytes += before.saturating_sub(merged.outputs.iter().map(value_bytes).sum());
        if merged.inputs.iter().any(|id| sweep.pending.contains(id)) {
            sweep.kept_bytes += merged.outputs.iter().map(|file| file.tombstone_bytes).sum::<u64>();
        }
    }
}
