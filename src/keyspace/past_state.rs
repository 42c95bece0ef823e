//! Whether a long run has read one state, although its read set may have changed since.
//!
//! A run without writes is then valid, and counts as having happened at the moment of that state. Otherwise the run
//! has *torn reads*, such as half of an MSET. A script may loop for ever on these, so it is checked while it runs.

use crate::keyspace::cells::{Cell, Cells};
use crate::service::scripts::long_work::LONG_WORK;
use crate::storage::index::store::Store;
use std::time::Duration;

const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The checks of a running script. The intervals double at first, so that a long script pays for few checks.
pub(crate) struct ReadChecks {
    /// The applied index before the batch's first lookup.
    began: u64,
    /// The batch's run time at which the next check is due.
    pub(super) due: Duration,
    /// The number of keys and prefixes that the run had read at the last check.
    read_set_size: usize,
}

impl ReadChecks {
    pub(crate) fn since(began: u64) -> ReadChecks {
        ReadChecks { began, due: LONG_WORK, read_set_size: 0 }
    }

    /// Whether the run must end. A run that still meets new keys goes on, or its retry would reserve too few keys.
    pub(super) fn find_torn_reads(&mut self, used: &[&Cell], cells: &Cells, store: &Store, run_time: Duration) -> bool {
        self.due = run_time + run_time.min(CHECK_INTERVAL_MAX);
        let size = used.iter().filter(|cell| cell.state.is_read).count() + cells.listed.iter().count();
        let has_grown = std::mem::replace(&mut self.read_set_size, size) != size;
        !has_grown && !has_read_one_state(used, cells, store, self.began)
    }
}

/// Whether all reads show the state of the newest read. The `used` cells are in the order of their lookups, and `began`
/// is the applied index before the first lookup.
pub(crate) fn has_read_one_state(used: &[&Cell], cells: &Cells, store: &Store, began: u64) -> bool {
    let reads: Vec<&Cell> = used.iter().copied().filter(|cell| cell.state.is_read).collect();
    let state = reads.iter().map(|cell| cell.version).fold(began.max(cells.seen_until), u64::max);
    let first_in_state = reads.iter().position(|cell| cell.version.max(began) == state).unwrap_or(reads.len());
    let (before, since) = reads.split_at(first_in_state);
    let unchanged: Vec<_> = before.iter().map(|cell| (&*cell.key, cell.version)).collect();
    if !store.is_unchanged(&unchanged, Some(began)) {
        return false;
    }
    // A key that was looked up in that state or later, and is not newer, had the same version in it.
    if since.iter().any(|cell| cell.version == 0 && store.removed_after(&cell.key, began)) {
        return false;
    }
    let needs_search = !cells.listed.is_empty() && cells.listed_from < state;
    !(needs_search && cells.listed.may_have_changed(store.history(), cells.listed_from, state))
}
