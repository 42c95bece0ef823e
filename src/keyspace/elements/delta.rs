//! The changes that an execution batch has made to the elements of one large collection, in key order.
//!
//! Each change has a *weight*: +1 if it adds an element, -1 if it removes one. So the rank of a key is its rank among
//! the stored elements plus the weight of the changes before it.

use crate::keyspace::elements::cache::{CheckedState, StoredCache};
use crate::keyspace::elements::prefix_sums::PrefixSums;
use crate::keyspace::entry::Key;
use crate::keyspace::stop::Stop;
use crate::storage::files::record::{Op, Operation, TypedPut};
use crate::storage::files::reserved::IdKey;
use crate::storage::files::value_type::ValueKind;
use std::cell::{Cell, OnceCell, RefCell};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::iter::Peekable;
use std::sync::Arc;

/// A block with this many changes is split in two.
pub(super) const BLOCK_MAX: usize = if cfg!(test) { 4 } else { 128 };

/// The first bytes of an element's key, padded with zeros. They decide nearly all comparisons.
type Abbreviation = [u8; 16];

pub(super) fn abbreviate(stored_key: &[u8]) -> Abbreviation {
    let key = &stored_key[size_of::<IdKey>()..];
    key.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = Abbreviation::default();
        padded[..key.len()].copy_from_slice(key);
        padded
    })
}

/// The state of one element, where it differs from the store.
#[derive(Clone, Debug)]
pub(crate) struct ElementChange {
    pub(crate) stored_key: Key,
    pub(super) abbreviation: Abbreviation,
    /// The number of stored elements with lesser keys. It is searched only when an access by rank meets this change.
    pub(super) stored_rank: OnceCell<u32>,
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

    #[expect(clippy::big_endian_bytes, reason = "such numbers sort like their bytes")]
    fn compare(&self, abbreviation: Abbreviation, stored_key: &[u8]) -> Ordering {
        let order = u128::from_be_bytes(self.abbreviation).cmp(&u128::from_be_bytes(abbreviation));
        order.then_with(|| (*self.stored_key).cmp(stored_key))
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
    pub(super) checked: Cell<Option<CheckedState>>,
    pub(super) stored: RefCell<StoredCache>,
}

impl Delta {
    /// Returns the block in which a key belongs, and the result of a binary search in it.
    fn find(&self, stored_key: &[u8]) -> (usize, Result<usize, usize>) {
        let abbreviation = abbreviate(stored_key);
        let compare = |change: &ElementChange| change.compare(abbreviation, stored_key);
        let number = self.blocks.partition_point(|block| compare(&block.changes[0]).is_le()).saturating_sub(1);
        let position = match self.blocks.get(number) {
            Some(block) => block.changes.binary_search_by(compare),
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

    /// Returns what follows the first `rank` elements: the stored rank at which to continue, and the remaining changes.
    pub(super) fn seek(
        &self,
        rank: u64,
        stored_rank: impl Fn(&ElementChange) -> Result<u64, Stop>,
    ) -> Result<(u64, Peekable<impl Iterator<Item = &ElementChange>>), Stop> {
        // `weight` is that of all changes up to and including this change.
        let is_passed = |change: &ElementChange, weight: i64| -> Result<bool, Stop> {
            Ok((stored_rank(change)? + u64::from(change.is_stored)).strict_add_signed(weight) <= rank)
        };
        let skipped = partition_point(self.blocks.len(), |number| {
            let block = &self.blocks[number];
            is_passed(block.changes.back().expect("no block is empty"), self.weight_of_blocks(number) + block.weight)
        })?;
        let mut weight = self.weight;
        let mut passed = 0;
        if let Some(Block { changes, .. }) = self.blocks.get(skipped) {
            weight = self.weight_of_blocks(skipped);
            partition_point(changes.len(), |position| {
                let sum = weight + changes.range(passed..=position).map(ElementChange::weight).sum::<i64>();
                if !is_passed(&changes[position], sum)? {
                    return Ok(false);
                }
                weight = sum;
                passed = position + 1;
                Ok(true)
            })?;
        }
        let changes = self.blocks[skipped..].iter().flat_map(|block| &block.changes).skip(passed);
        Ok((rank.strict_add_signed(-weight), changes.peekable()))
    }

    /// Sets the change of a key, or drops it. Returns the previous one.
    pub(crate) fn replace(&mut self, stored_key: &[u8], change: Option<ElementChange>) -> Option<ElementChange> {
        let (number, position) = self.find(stored_key);
        let added = change.as_ref().map_or(0, ElementChange::weight);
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

    /// Drops all changes that a run has made.
    pub(crate) fn drop_run(&mut self, run: u64) {
        for block in &mut self.blocks {
            block.changes.retain(|change| change.run != run);
            block.weight = block.changes.iter().map(ElementChange::weight).sum();
        }
        self.blocks.retain(|block| !block.changes.is_empty());
        self.sums.take();
        self.weight = self.blocks.iter().map(|block| block.weight).sum();
    }
}

/// Returns how many of the numbers below `end` pass a test, by a binary search.
fn partition_point(mut end: usize, mut passes: impl FnMut(usize) -> Result<bool, Stop>) -> Result<usize, Stop> {
    let mut start = 0_usize;
    while start < end {
        let middle = start.midpoint(end);
        if passes(middle)? {
            start = middle + 1;
        } else {
            end = middle;
        }
    }
    Ok(start)
}
