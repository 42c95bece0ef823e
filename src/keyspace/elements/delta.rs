//! The changes that an execution batch has made to the elements of one large collection, in key order.
//!
//! Each change has a *weight*: +1 if it adds an element, -1 if it removes one. So the rank of a key is its rank among
//! the stored elements plus the weight of the changes before it.

use crate::keyspace::elements::cache::StoredCache;
use crate::keyspace::elements::prefix_sums::PrefixSums;
use crate::keyspace::entry::Key;
use crate::storage::files::record::{Op, Operation, TypedPut};
use crate::storage::files::value_type::ValueKind;
use std::cell::{OnceCell, RefCell};
use std::collections::VecDeque;
use std::iter::Peekable;
use std::sync::Arc;

/// A block with this many changes is split in two.
pub(super) const BLOCK_MAX: usize = if cfg!(test) { 4 } else { 128 };

/// The state of one element, where it differs from the store.
#[derive(Clone, Debug)]
pub(crate) struct ElementChange {
    pub(crate) stored_key: Key,
    /// The number of stored elements with lesser keys. Only access by rank needs it, and in a large index it costs
    /// several cache misses.
    pub(super) stored_rank: OnceCell<u64>,
    pub(crate) is_stored: bool,
    /// The number of the run that made it.
    pub(crate) run: u64,
    /// `None` if the element is removed.
    pub(crate) value: Option<Arc<Vec<u8>>>,
}

impl ElementChange {
    fn weight(&self) -> i64 {
        i64::from(self.value.is_some()) - i64::from(self.is_stored)
    }

    pub(super) fn stored_rank(&self) -> u64 {
        *self.stored_rank.get().expect("the changes are ranked before they are searched by rank")
    }

    /// The number of elements up to and including this one, given the weight of the changes before it.
    fn end_rank(&self, weight_before: i64) -> u64 {
        self.stored_rank().strict_add_signed(weight_before) + u64::from(self.value.is_some())
    }

    pub(crate) fn op(&self, shrinks: bool) -> Op<'_> {
        let key = &self.stored_key;
        match &self.value {
            Some(value) => Op::Typed(TypedPut { key, value, expires_at: 0, kind: ValueKind::default(), shrinks }),
            None => Operation::Remove { key }.into(),
        }
    }
}

#[derive(Debug, Default)]
struct Block {
    /// Never empty.
    changes: VecDeque<ElementChange>,
    weight: i64,
}

#[derive(Debug, Default)]
pub(crate) struct Delta {
    blocks: Vec<Block>,
    /// Of the weights of the blocks. Only access by rank needs them, and they last until a block is added or removed.
    sums: OnceCell<PrefixSums>,
    weight: i64,
    /// Includes the keys of all changes that lack their stored rank.
    pub(super) unranked: RefCell<Vec<Key>>,
    pub(super) stored: RefCell<StoredCache>,
}

impl Delta {
    /// Returns the block in which a key belongs, and the result of a binary search in it.
    fn find(&self, stored_key: &[u8]) -> (usize, Result<usize, usize>) {
        let number = self.blocks.partition_point(|block| *block.changes[0].stored_key <= *stored_key).saturating_sub(1);
        let position = match self.blocks.get(number) {
            Some(block) => block.changes.binary_search_by(|change| (*change.stored_key).cmp(stored_key)),
            None => Err(0),
        };
        (number, position)
    }

    pub(super) fn get(&self, stored_key: &[u8]) -> Option<&ElementChange> {
        let (block, position) = self.find(stored_key);
        position.ok().map(|position| &self.blocks[block].changes[position])
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ElementChange> {
        self.blocks.iter().flat_map(|block| &block.changes)
    }

    pub(super) fn weight(&self) -> i64 {
        self.weight
    }

    /// The weight of the changes with lesser keys.
    pub(super) fn weight_before(&self, stored_key: &[u8]) -> i64 {
        let (block, Ok(position) | Err(position)) = self.find(stored_key);
        let own =
            self.blocks.get(block).map_or(0, |block| block.changes.range(..position).map(ElementChange::weight).sum());
        own + self.weight_of_blocks(block)
    }

    /// The weight of the first `count` blocks.
    fn weight_of_blocks(&self, count: usize) -> i64 {
        if count == 0 {
            return 0;
        }
        let weights = || self.blocks.iter().map(|block| block.weight).collect();
        self.sums.get_or_init(|| PrefixSums::new(weights())).sum(count)
    }

    /// Returns the number of blocks whose changes all lie among the first `rank` elements.
    fn blocks_up_to(&self, rank: u64) -> usize {
        let mut low = 0;
        let mut high = self.blocks.len();
        while low < high {
            let middle = low.midpoint(high);
            let block = &self.blocks[middle];
            let last = block.changes.back().expect("no block is empty");
            if last.end_rank(self.weight_of_blocks(middle) + block.weight - last.weight()) <= rank {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Returns what follows the first `rank` elements: the stored rank at which to continue, and the remaining changes.
    /// All changes must have their stored ranks.
    pub(super) fn seek(&self, rank: u64) -> (u64, Peekable<impl Iterator<Item = &ElementChange>>) {
        let skipped = self.blocks_up_to(rank);
        let mut weight = if skipped == self.blocks.len() { self.weight } else { self.weight_of_blocks(skipped) };
        let mut changes = self.blocks[skipped..].iter().flat_map(|block| &block.changes).peekable();
        while let Some(change) = changes.next_if(|change| change.end_rank(weight) <= rank) {
            weight += change.weight();
        }
        (rank.strict_add_signed(-weight), changes)
    }

    /// Sets the change of a key, or drops it. Returns the previous one.
    pub(crate) fn replace(&mut self, stored_key: &[u8], change: Option<ElementChange>) -> Option<ElementChange> {
        let (number, position) = self.find(stored_key);
        let added = change.as_ref().map_or(0, ElementChange::weight);
        if let Some(change) = &change
            && change.stored_rank.get().is_none()
        {
            self.note_unranked(&change.stored_key);
        }
        if self.blocks.is_empty() {
            self.blocks.push(Block::default());
            self.sums.take();
        }
        let block = &mut self.blocks[number];
        let before = match (position, change) {
            (Ok(position), Some(change)) => Some(std::mem::replace(&mut block.changes[position], change)),
            (Ok(position), None) => block.changes.remove(position),
            (Err(position), Some(change)) => {
                block.changes.insert(position, change);
                None
            }
            (Err(_), None) => None,
        };
        let difference = added - before.as_ref().map_or(0, ElementChange::weight);
        block.weight += difference;
        self.weight += difference;
        if block.changes.len() >= BLOCK_MAX {
            let changes = block.changes.split_off(BLOCK_MAX / 2);
            block.changes.shrink_to_fit();
            let weight = changes.iter().map(ElementChange::weight).sum();
            block.weight -= weight;
            self.blocks.insert(number + 1, Block { changes, weight });
            self.sums.take();
        } else if block.changes.is_empty() {
            self.blocks.remove(number);
            self.sums.take();
        } else {
            if block.changes.len() < block.changes.capacity() / 4 {
                block.changes.shrink_to_fit();
            }
            if let Some(sums) = self.sums.get_mut() {
                sums.add(number, difference);
            }
        }
        before
    }

    fn note_unranked(&mut self, stored_key: &Key) {
        // A script may change one element millions of times.
        if self.unranked.get_mut().len() > 2 * BLOCK_MAX * self.blocks.len() {
            self.list_unranked();
        }
        self.unranked.get_mut().push(Arc::clone(stored_key));
    }

    fn list_unranked(&mut self) {
        let unranked = self.iter().filter(|change| change.stored_rank.get().is_none());
        self.unranked = RefCell::new(unranked.map(|change| Arc::clone(&change.stored_key)).collect());
    }

    /// Drops all changes that a run has made.
    pub(crate) fn drop_run(&mut self, run: u64) {
        for block in &mut self.blocks {
            block.changes.retain(|change| change.run != run);
            block.weight = block.changes.iter().map(ElementChange::weight).sum();
        }
        self.blocks.retain(|block| !block.changes.is_empty());
        self.sums.take();
        self.weight = self.blocks.iter().map(|block| block.weight).sum();
        self.list_unranked();
    }
}
