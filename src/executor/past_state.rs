//! Validates a long run that has written nothing, although what it has read has changed since. It is enough that its
//! reads belong to one state that existed during the run: it then counts as having happened at that moment. Running it
//! again would double its time, and hold up the writes to those keys.

use crate::executor::entries::Footprint;
use crate::keyspace::cells::{Cell, Cells};
use crate::storage::index::store::Store;

/// Whether all reads of a group show the state of the newest among them. `began` is the applied index before the first.
pub(super) fn has_read_one_state(footprint: &Footprint<'_>, cells: &Cells, store: &Store, began: u64) -> bool {
    // They are in the order of their lookups.
    let reads: Vec<&Cell> = footprint.cells.iter().copied().filter(|cell| cell.state.is_read).collect();
    let state = reads.iter().map(|cell| cell.version).fold(began.max(cells.seen_until), u64::max);
    let first_in_state = reads.iter().position(|cell| cell.version.max(began) == state).unwrap_or(reads.len());
    let (before, since) = reads.split_at(first_in_state);
    // Permissions must hold even now.
    let mut unchanged: Vec<_> = footprint.user_versions().collect();
    unchanged.extend(before.iter().map(|cell| (&*cell.key, cell.version)));
    if !store.is_unchanged(&unchanged, Some(began)) || (footprint.is_open && store.users() > 0) {
        return false;
    }
    // A key that was looked up in that state or later, and is not newer, had the same version in it.
    if since.iter().any(|cell| cell.version == 0 && store.removed_after(&cell.key, began)) {
        return false;
    }
    let needs_search = !cells.listed.is_empty() && cells.listed_from < state;
    !(needs_search && cells.listed.may_have_changed(store.history(), cells.listed_from, state))
}
