//! The state of file maintenance: hints for sealed segments, log compaction, merges, scrubbing, and the end of a
//! quarantine. Other threads do the work, and nothing here blocks. At most one task of each kind runs at a time.

use crate::raft::EntryId;
use std::collections::VecDeque;
use std::sync::Arc;

/// The next step towards free space follows the last within this many times `Limits::merge_look_ms`, if there is one.
pub(super) const PROGRESS_INTERVALS: u64 = 3;

/// The state of one kind of maintenance task.
#[derive(Debug, Default)]
pub(super) struct MaintenanceTask {
    pub(super) running: bool,
    /// The task cannot run any more, because a file that it needs is corrupt.
    blocked: bool,
    pub(super) retry_at: u64,
}

impl MaintenanceTask {
    pub(super) fn may_begin(&self, now: u64) -> bool {
        !self.running && !self.blocked && now >= self.retry_at
    }

    pub(super) fn failed(&mut self, retry: bool, retry_at: u64) {
        self.running = false;
        self.blocked = !retry;
        self.retry_at = retry_at;
    }
}

/// The progress of the current scrub round.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    pub(super) running: bool,
    /// The number of the file that was read last.
    pub(super) after: u32,
    /// When the next round may start.
    pub(super) next_round: u64,
    /// When the running round began, unless it has skipped the first files.
    pub(super) began: Option<u64>,
    /// The duration of the last whole round.
    pub(super) round_ms: u64,
}

/// How much of the disk the history may take, in order to last until it is compacted: `--history-disk-bytes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum HistoryBudget {
    /// It need not last.
    #[default]
    None,
    /// It depends on the disk and on the members.
    Default,
    Bytes(u64),
}

/// The end of the time for which the history may pin the inputs of a merge.
#[derive(Debug)]
pub(super) struct HistoryRelease {
    pub(super) due_at: u64,
    /// The history is then compacted up to this revision.
    pub(super) revision: u64,
}

/// The state of all maintenance tasks. Times are milliseconds since startup.
#[derive(Debug, Default)]
pub(crate) struct Maintenance {
    pub(super) hint: MaintenanceTask,
    /// When the first of the hints failed that have failed in a row.
    pub(super) hint_fails_since: Option<u64>,
    pub(super) merge: MaintenanceTask,
    pub(super) retiring: bool,
    /// The number of unfinished jobs that remove files, and an upper bound for the size of the merged files among those.
    pub(super) discards: u32,
    pub(super) discarding_bytes: u64,
    /// Only the tail of the log is kept, so that merges can free the rest; see `Space::shortens_log`.
    pub(super) reclaiming_space: bool,
    pub(super) check_at: u64,
    /// When the log starts to count as quiet. It is quiet after startup; otherwise frequent restarts would postpone
    /// that work forever.
    pub(super) quiet_at: u64,
    /// Bytes of the files outside the log, from the latest [`crate::storage::log::Log::file_bytes`].
    pub(crate) file_bytes: u64,
    /// How many of these bytes a merge would keep.
    pub(crate) live_bytes: u64,
    /// The latest result of [`crate::storage::log::Log::disk_bytes`], which visits thousands of files.
    pub(crate) disk_bytes: u64,
    /// When a step towards free space was last made, or the disks became full.
    pub(super) progress_at: u64,
    pub(crate) history_budget: HistoryBudget,
    /// Takes its place while an archiver is registered.
    pub(crate) archive_budget: HistoryBudget,
    /// Without a budget: one for each merge whose inputs the history may still pin, oldest first.
    pub(super) history_releases: VecDeque<HistoryRelease>,
    pub(super) clearing_floor: bool,
    /// The vote floor that the manifest holds.
    pub(super) stored_floor: Option<EntryId>,
    pub(super) scrub: Scrub,
    /// The corruption that was found last.
    pub(crate) corruption: Option<Arc<str>>,
    /// On a sole voter: the last entry of a corrupt segment. The log is compacted up to here, so that learners get a
    /// snapshot, for which only the current values must be readable.
    pub(super) corrupt_through: u64,
}

impl Maintenance {
    pub(crate) fn hint_failed(&mut self, retry: bool, now: u64, pause_ms: u64) {
        self.hint.failed(retry, now + pause_ms);
        self.hint_fails_since.get_or_insert(now);
    }

    /// Ends the pause after a failed hint, because space has been freed. Removals may wait for that hint.
    pub(super) fn retry_hint_now(&mut self) {
        self.hint.retry_at = 0;
    }

    /// Whether corruption in the log has stopped the writing of hints.
    pub(crate) fn lacks_hints(&self) -> bool {
        self.hint.blocked
    }

    /// The duration of the last whole round of the scrub, or of the running one if that has taken longer.
    pub(super) fn scrub_round_ms(&self, now: u64) -> u64 {
        self.scrub.round_ms.max(self.scrub.began.map_or(0, |began| now - began))
    }

    pub(crate) fn scrubbed(&mut self) {
        self.scrub.running = false;
    }

    /// Whether no task is running that changes the list of files.
    pub(crate) fn is_idle(&self) -> bool {
        !self.hint.running && !self.merge.running && !self.retiring
    }
}

#[cfg(test)]
pub(super) mod tests;
