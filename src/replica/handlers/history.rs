//! How long the history keeps files on the disk.
//!
//! Startup rebuilds the history from the log that has no hints, and only hinted segments are retired or merged. So a
//! node with a [`HistoryBudget`] *withholds* the hint of a segment until its last entry is below the compact revision.
//! Archivers read that log too, so they must have passed the segment as well. The node
//! also keeps the inputs of merges in which the history has previous values.
//!
//! **Every revision since the compact revision is then readable, unless a budget is exceeded or a disk is low.** In
//! that case the oldest revisions go. Without a budget, hints are prompt, and the inputs of a merge stay for a while.

use crate::replica::Replica;
use crate::replica::maintenance::{HistoryBudget, HistoryRelease};
use crate::storage::log::jobs::MergeJob;

/// The default budget, which is at most `1 / DISK_DIVISOR` of the disk.
const DISK_BYTES: u64 = 2 << 30;
const DISK_DIVISOR: u64 = 4;
/// A corrupt entry without a hint stops a sole voter, which has no peer to repair it.
const SOLE_VOTER_BYTES: u64 = 256 << 20;
/// The time and the memory that startup takes follow the changes, not their bytes. So each counts at least this much.
const CHANGE_BYTES_MIN: u64 = 1 << 10;
/// A segment without a hint keeps its file descriptor.
const SEGMENTS_MAX: usize = 128;
/// Without a budget, the history may keep the inputs of a merge for this long.
const PIN_MS: u64 = 600_000;

impl<C: Clone> Replica<C> {
    /// Returns `None` if hints are prompt.
    fn history_budget_bytes(&self) -> Option<u64> {
        let disk = self.surroundings.own_disk;
        let default = if self.membership().is_sole_voter(self.node.id()) { SOLE_VOTER_BYTES } else { DISK_BYTES };
        let default = default.min(self.log.sizing.plan().history_disk_bytes_max());
        let has_archiver = self.first_unarchived().is_some();
        match if has_archiver { self.maintenance.archive_budget } else { self.maintenance.history_budget } {
            HistoryBudget::None => None,
            HistoryBudget::Default if disk.size == 0 => Some(default),
            HistoryBudget::Default => Some(default.min(disk.size / DISK_DIVISOR)),
            HistoryBudget::Bytes(bytes) => Some(bytes),
        }
    }

    /// Whether the history lasts until it is compacted.
    fn has_lasting_history(&self) -> bool {
        self.maintenance.history_budget != HistoryBudget::None
    }

    /// The first entry that is kept for an archiver.
    fn first_unarchived(&self) -> Option<u64> {
        let archived = self.surroundings.archived;
        archived.filter(|_| self.maintenance.archive_budget != HistoryBudget::None).map(|index| index + 1)
    }

    /// The first entry that should have no hint.
    fn first_withheld(&self) -> u64 {
        let for_history = if self.has_lasting_history() { self.first_wanted_revision() } else { u64::MAX };
        for_history.min(self.first_unarchived().unwrap_or(u64::MAX))
    }

    /// The first revision that anybody may still read.
    fn first_wanted_revision(&self) -> u64 {
        self.surroundings.compact_revision.max(self.applier.store().history().oldest())
    }

    /// The first revision for which files are kept. Those before it are compacted, or would not survive a restart.
    fn first_kept_revision(&self) -> u64 {
        self.first_wanted_revision().max(self.log.hinted() + 1)
    }

    /// The inputs of merges that only the history keeps on the disk.
    fn pinned_history_bytes(&self) -> u64 {
        if self.has_lasting_history() { self.log.bytes_pinned_from(self.first_kept_revision()) } else { 0 }
    }

    /// What counts against the budget.
    pub(crate) fn history_disk_bytes(&self) -> u64 {
        let log_bytes = self.log.unhinted().bytes.max(CHANGE_BYTES_MIN * self.applier.unhinted_changes());
        log_bytes + self.pinned_history_bytes()
    }

    fn is_history_over_budget(&self) -> bool {
        self.history_budget_bytes().is_some_and(|budget| self.history_disk_bytes() > budget)
            || self.log.unhinted().segments > SEGMENTS_MAX
    }

    /// No space is reclaimed until all earlier hints are written, and a hint can be as large as its segment.
    fn needs_prompt_hints(&self) -> bool {
        self.space().shortens_history(self.log.unhinted().bytes)
    }

    /// Whether the oldest revisions must go.
    pub(crate) fn must_shorten_history(&self) -> bool {
        let must_retire_corruption = self.log.hinted() < self.maintenance.corrupt_through;
        let must_retire_released = self.log.hinted() < self.last_released();
        self.needs_prompt_hints() || self.is_history_over_budget() || must_retire_corruption || must_retire_released
    }

    /// Whether the hint of the segment that ends with the entry `last` must wait.
    pub(super) fn withholds_hint_of(&self, last: u64) -> bool {
        last >= self.first_withheld() && !self.must_shorten_history()
    }

    /// Whether some sealed segment gets its hint only if the budget runs out.
    pub(super) fn withholds_hints(&self) -> bool {
        self.log.unhinted().last_sealed >= Some(self.first_withheld()) && !self.needs_prompt_hints()
    }

    /// The length of the log from the entry `first` on, as far as it is not kept for the history.
    pub(super) fn log_bytes_without_history(&self, first: u64) -> u64 {
        let history_bytes = if self.history_budget_bytes().is_some() { self.log.unhinted().bytes } else { 0 };
        self.log.log_bytes_from(first).saturating_sub(history_bytes)
    }

    /// Puts off a merge whose inputs the history would pin beyond its budget. Returns whether it did. Such a merge
    /// frees nothing yet, and would push out the very revisions that have made the garbage.
    pub(super) fn defer_merge(&mut self, job: &MergeJob) -> bool {
        if !self.has_lasting_history() || self.needs_prompt_hints() {
            return false;
        }
        let room = self.history_budget_bytes().unwrap_or(0).saturating_sub(self.history_disk_bytes());
        self.log.defer_pinned_inputs(job, self.first_kept_revision(), room)
    }

    /// Called after a merge, whose inputs the history may pin.
    pub(super) fn note_merged_inputs(&mut self) {
        if !self.has_lasting_history() {
            let revision = self.applier.store().history().pins_dropped();
            self.maintenance.history_releases.push_back(HistoryRelease { due_at: self.now + PIN_MS, revision });
        }
    }

    /// Compacts the history past the changes that pin files which must go. Returns false while chunks are left to free.
    pub(super) fn release_dropped_files(&mut self) -> bool {
        let history = self.applier.store().history();
        let due = |release: &mut HistoryRelease| release.due_at <= self.now;
        while let Some(release) = self.maintenance.history_releases.pop_front_if(due) {
            history.compact(release.revision);
        }
        if let Some(revision) = self.log.last_excess_pin() {
            history.compact(revision);
        }
        if self.space().shortens_history(2 * self.log.extra_merge_bytes()) {
            history.compact(history.pins_dropped());
        } else if self.has_lasting_history() {
            let first_kept = self.first_kept_revision();
            history.compact(self.log.pinning_revisions().filter(|pin| *pin < first_kept).max().unwrap_or(0));
            // Hints go first, since they give up older revisions.
            let pins_too_much = self.history_budget_bytes() < Some(self.pinned_history_bytes());
            if self.log.unhinted().last_sealed.is_none() && pins_too_much {
                history.compact(self.log.pinning_revisions().filter(|pin| *pin >= first_kept).min().unwrap_or(0));
            }
        }
        let has_chunks_left = history.trim();
        !has_chunks_left
    }
}
