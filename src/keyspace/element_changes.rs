//! What one run has done to the elements of large collections: how large that is, and how to undo it.

use crate::keyspace::cells::{Cells, ElementsSize};
use crate::keyspace::elements::delta::{Delta, ElementChange};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The memory of a change besides its key and value: in its delta, and as an operation of the entry.
const CHANGE_OVERHEAD: usize = 208;
/// An entry that removes a head also removes the elements that its run has, up to this many bytes. That spares a queue
/// that is often empty the entries that collect orphans.
const HEADLESS_BYTES_MAX: isize = 16 << 10;

/// The changes to one collection.
#[derive(Debug, Default)]
struct CollectionChanges {
    size: ElementsSize,
    /// The changes of earlier runs that they have replaced.
    replaced: Vec<ElementChange>,
}

#[derive(Debug, Default)]
pub(super) struct ElementChanges {
    by_id: BTreeMap<u64, CollectionChanges>,
    /// Changed collections that have lost their head.
    headless: Vec<u64>,
    pub(super) size: ElementsSize,
    /// The bytes of the longest operation.
    pub(super) longest: usize,
}

fn delta(cells: &mut Cells, id: u64) -> &mut Delta {
    &mut cells.collections.get_mut(&id).expect("the id came from a head of this batch").delta
}

impl ElementChanges {
    pub(super) fn memory(&self) -> usize {
        (self.size.operations * CHANGE_OVERHEAD as isize + self.size.bytes).max(0) as usize
    }

    /// Makes a change to the collection with this id.
    pub(super) fn apply(&mut self, cells: &mut Cells, id: u64, change: ElementChange) {
        let key = Arc::clone(&change.stored_key);
        // An element that is added and removed again needs no operation.
        let needs_operation = change.is_stored || change.value.is_some();
        let after = needs_operation.then_some(change);
        let bytes = |change: &Option<ElementChange>| change.as_ref().map_or(0, |change| change.op(false).bytes());
        let added = bytes(&after);
        let before = delta(cells, id).replace(&key, after);
        let replaced = bytes(&before);
        let own = self.by_id.entry(id).or_default();
        own.replaced.extend(before.filter(|before| before.run != cells.runs));
        for size in [&mut own.size, &mut self.size] {
            size.operations += isize::from(added > 0) - isize::from(replaced > 0);
            size.bytes += added as isize - replaced as isize;
        }
        self.longest = self.longest.max(added);
    }

    /// Notes that a key which was the head of the collection `before` is now that of `after`. 0 stands for none.
    pub(super) fn note_head(&mut self, before: u64, after: u64) {
        if before == after {
            return;
        }
        // RENAME removes a head, and sets it under another key with its next step.
        self.headless.pop_if(|id| *id == after);
        if self.by_id.contains_key(&before) {
            self.headless.push(before);
        }
    }

    /// Undoes the changes to collections that are gone, so that they count against no limit.
    pub(super) fn drop_headless(&mut self, cells: &mut Cells) {
        while let Some(id) = self.headless.pop() {
            let is_large = self.by_id.get(&id).is_some_and(|own| own.size.bytes > HEADLESS_BYTES_MAX);
            if is_large || !cells.collections[&id].is_stored {
                self.undo_collection(cells, id);
            }
        }
    }

    fn undo_collection(&mut self, cells: &mut Cells, id: u64) {
        let Some(CollectionChanges { size, replaced }) = self.by_id.remove(&id) else { return };
        let run = cells.runs;
        let delta = delta(cells, id);
        delta.drop_run(run);
        for change in replaced {
            let key = Arc::clone(&change.stored_key);
            delta.replace(&key, Some(change));
        }
        self.size.operations -= size.operations;
        self.size.bytes -= size.bytes;
    }

    pub(super) fn undo(&mut self, cells: &mut Cells) {
        while let Some((&id, _)) = self.by_id.first_key_value() {
            self.undo_collection(cells, id);
        }
        *self = ElementChanges::default();
    }
}
