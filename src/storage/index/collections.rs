//! Which collection each head names, and how many heads and elements each collection has. Plain data, derived from the
//! keys, so every node has it and a new leader can finish what the previous one began.
//!
//! A collection with elements but no head is an *orphan*, whose elements the leader removes. Within an entry a
//! collection may be an orphan for a moment, as in a rename, so only the state after a whole entry counts.

use std::collections::{BTreeMap, BTreeSet};

/// Approximate memory use of one entry in each of the three collections.
const BY_SLOT_BYTES: usize = 22;
const COUNTS_BYTES: usize = 30;
const ORPHAN_BYTES: usize = 14;

#[derive(Debug, Default)]
struct Counts {
    heads: u32,
    elements: u32,
}

impl Counts {
    fn orphaned_elements(&self) -> u64 {
        if self.heads == 0 { u64::from(self.elements) } else { 0 }
    }
}

/// The collections that are not inline.
#[derive(Debug, Default)]
pub(in crate::storage) struct Collections {
    /// The id in each head, by keydir slot. Not a hash table, which would move all entries at once when it grows.
    by_slot: BTreeMap<u32, u64>,
    counts: BTreeMap<u64, Counts>,
    orphans: BTreeSet<u64>,
    orphaned_elements: u64,
}

impl Collections {
    /// Sets the id that the value in `slot` names; 0 clears it.
    pub(super) fn set_head(&mut self, slot: u32, id: u64) {
        let before = if id > 0 { self.by_slot.insert(slot, id) } else { self.by_slot.remove(&slot) };
        if before == Some(id) {
            return;
        }
        if let Some(before) = before {
            self.update(before, |counts| counts.heads -= 1);
        }
        if id > 0 {
            self.update(id, |counts| counts.heads += 1);
        }
    }

    /// Records that the collection `id` has gained an element, or lost one.
    pub(super) fn count_element(&mut self, id: u64, is_added: bool) {
        if is_added {
            self.update(id, |counts| counts.elements += 1);
        } else {
            self.update(id, |counts| counts.elements -= 1);
        }
    }

    fn update(&mut self, id: u64, change: impl FnOnce(&mut Counts)) {
        let counts = self.counts.entry(id).or_default();
        let before = counts.orphaned_elements();
        change(counts);
        let after = counts.orphaned_elements();
        if counts.heads == 0 && counts.elements == 0 {
            self.counts.remove(&id);
        }
        self.orphaned_elements = self.orphaned_elements - before + after;
        if before == 0 && after > 0 {
            self.orphans.insert(id);
        } else if before > 0 && after == 0 {
            self.orphans.remove(&id);
        }
    }

    /// The id that the value in `slot` names; 0 if it names none.
    pub(super) fn id_in(&self, slot: u32) -> u64 {
        self.by_slot.get(&slot).copied().unwrap_or(0)
    }

    /// The number of elements with this id.
    pub(super) fn len_of(&self, id: u64) -> u64 {
        self.counts.get(&id).map_or(0, |counts| counts.elements.into())
    }

    /// Whether a head or an element has this id.
    pub(super) fn contains(&self, id: u64) -> bool {
        self.counts.contains_key(&id)
    }

    /// The ids of the orphans, and the numbers of their elements.
    pub(super) fn orphans(&self) -> impl Iterator<Item = (u64, u64)> {
        self.orphans.iter().map(|id| (*id, self.counts[id].orphaned_elements()))
    }

    /// Number of elements of all orphans.
    pub(super) fn orphaned_elements(&self) -> u64 {
        self.orphaned_elements
    }

    /// Approximate memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.by_slot.len() * BY_SLOT_BYTES + self.counts.len() * COUNTS_BYTES + self.orphans.len() * ORPHAN_BYTES
    }
}
