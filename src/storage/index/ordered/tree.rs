//! The nodes of the ordered view: blocks of numbers, and branches of blocks or of other branches.

use crate::storage::index::ordered::sorted_run::{Element, SortedRun};

/// Length of an abbreviated key within a block, whose keys are similar.
const BLOCK_ABBREV: usize = 4;
/// Length of an abbreviated key among the first keys of a branch's children, which may have nothing in common. It
/// covers the position, hash or score in the key of a collection's element.
const HEAD_ABBREV: usize = 28;

/// A child of a branch. It is never empty between two changes.
pub(super) trait Node {
    /// A node of this width is split in two. Neighbours that shrink to half of it are joined.
    const WIDTH_MAX: usize;
    /// How wide a node gets when keys arrive in ascending order.
    const FILLED: usize = Self::WIDTH_MAX - Self::WIDTH_MAX.div_ceil(16);

    /// The number of a block's keys, or of a branch's children.
    fn width(&self) -> usize;
    /// The number of keys.
    fn count(&self) -> u32;
    /// Approximate memory use in bytes, outside the node's own struct.
    fn bytes(&self) -> usize;
    fn first(&self) -> u32;
    /// Returns whether the node has grown at its end.
    fn insert<'a>(&mut self, key: &[u8], number: u32, key_of: &impl Fn(u32) -> &'a [u8]) -> bool;
    fn remove<'a>(&mut self, key: &[u8], key_of: &impl Fn(u32) -> &'a [u8]);
    /// Keeps `width`, and returns the rest.
    fn split_off<'a>(&mut self, width: usize, key_of: &impl Fn(u32) -> &'a [u8]) -> Self;
    fn append<'a>(&mut self, upper: Self, key_of: &impl Fn(u32) -> &'a [u8]);
}

#[derive(Debug, Default)]
pub(super) struct Block<const MAX: usize>(pub(super) SortedRun<BLOCK_ABBREV>);

impl<const MAX: usize> Block<MAX> {
    pub(super) fn of<'a>(numbers: impl Iterator<Item = u32>, key_of: &impl Fn(u32) -> &'a [u8]) -> Self {
        Block(SortedRun::of(numbers, MAX, key_of))
    }
}

impl<const MAX: usize> Node for Block<MAX> {
    const WIDTH_MAX: usize = MAX;

    fn width(&self) -> usize {
        self.0.elements.len()
    }

    fn count(&self) -> u32 {
        self.width() as u32
    }

    fn bytes(&self) -> usize {
        MAX * size_of::<Element<BLOCK_ABBREV>>()
    }

    fn first(&self) -> u32 {
        self.0.first()
    }

    fn insert<'a>(&mut self, key: &[u8], number: u32, key_of: &impl Fn(u32) -> &'a [u8]) -> bool {
        let position = self.0.position(key, key_of);
        self.0.insert(position, number, key_of);
        position + 1 == self.width()
    }

    fn remove<'a>(&mut self, key: &[u8], key_of: &impl Fn(u32) -> &'a [u8]) {
        let position = self.0.position(key, key_of);
        assert!(key_of(self.0.elements[position].number) == key, "a key that is removed is in the ordered view");
        self.0.remove(position);
    }

    fn split_off<'a>(&mut self, width: usize, key_of: &impl Fn(u32) -> &'a [u8]) -> Self {
        let upper = Block::of(self.0.elements.drain(width..).map(|element| element.number), key_of);
        self.0.recompute_prefix(key_of);
        upper
    }

    fn append<'a>(&mut self, upper: Self, key_of: &impl Fn(u32) -> &'a [u8]) {
        self.0.elements.extend(upper.0.elements);
        self.0.recompute_prefix(key_of);
    }
}

#[derive(Debug, Default)]
pub(super) struct Branch<C, const MAX: usize> {
    pub(super) children: Vec<C>,
    /// The first number of each child.
    pub(super) heads: SortedRun<HEAD_ABBREV>,
    /// The number of keys in each child. Keys are numbered with a `u32`, so no sum overflows.
    counts: Vec<u32>,
    count: u32,
    bytes: usize,
}

/// Without overflow checks, the additions are vectorized.
fn sum(counts: &[u32]) -> u32 {
    counts.iter().fold(0, |sum: u32, count| sum.wrapping_add(*count))
}

impl<C: Node, const MAX: usize> Branch<C, MAX> {
    /// The bytes of one child in the three vectors.
    pub(super) const CHILD_BYTES: usize = size_of::<C>() + size_of::<Element<HEAD_ABBREV>>() + size_of::<u32>();

    pub(super) fn of<'a>(children: Vec<C>, key_of: &impl Fn(u32) -> &'a [u8]) -> Self {
        let heads = SortedRun::of(children.iter().map(C::first), children.len(), key_of);
        let counts: Vec<u32> = children.iter().map(C::count).collect();
        let bytes = children.iter().map(|child| child.bytes() + Self::CHILD_BYTES).sum();
        Branch { count: sum(&counts), children, heads, counts, bytes }
    }

    /// The child that holds the key, or where the key belongs.
    pub(super) fn child_for<'a>(&self, key: &[u8], key_of: &impl Fn(u32) -> &'a [u8]) -> usize {
        if self.children.len() == 1 { 0 } else { self.heads.floor(key, key_of) }
    }

    /// The number of keys before a child.
    pub(super) fn count_before(&self, child: usize) -> u32 {
        sum(&self.counts[..child])
    }

    /// The child that holds a rank, and the rank within that child. The rank must exist.
    pub(super) fn locate(&self, mut rank: u32) -> (usize, u32) {
        const STRIDE: usize = 16;
        let mut child = 0;
        for counts in self.counts.as_chunks::<STRIDE>().0 {
            let Some(rest) = rank.checked_sub(sum(counts)) else { break };
            rank = rest;
            child += STRIDE;
        }
        while let Some(rest) = rank.checked_sub(self.counts[child]) {
            rank = rest;
            child += 1;
        }
        (child, rank)
    }

    /// Changes a child, and keeps the sums true.
    #[inline]
    fn change<T>(&mut self, position: usize, change: impl FnOnce(&mut C) -> T) -> T {
        let child = &mut self.children[position];
        self.bytes -= child.bytes();
        self.count -= child.count();
        let result = change(child);
        self.bytes += child.bytes();
        self.count += child.count();
        self.counts[position] = child.count();
        result
    }

    fn renew_head<'a>(&mut self, position: usize, key_of: &impl Fn(u32) -> &'a [u8]) {
        let first = self.children[position].first();
        if self.heads.elements[position].number != first {
            self.heads.replace(position, first, key_of);
        }
    }

    fn insert_child<'a>(&mut self, position: usize, child: C, key_of: &impl Fn(u32) -> &'a [u8]) {
        self.count += child.count();
        self.bytes += child.bytes() + Self::CHILD_BYTES;
        self.counts.insert(position, child.count());
        self.heads.insert(position, child.first(), key_of);
        self.children.insert(position, child);
    }

    fn remove_child(&mut self, position: usize) -> C {
        let child = self.children.remove(position);
        self.heads.remove(position);
        self.count -= self.counts.remove(position);
        self.bytes -= child.bytes() + Self::CHILD_BYTES;
        child
    }

    /// Joins a child with a neighbour if both together are at most half full. Otherwise each remaining key could keep
    /// a whole block allocated.
    fn join_if_sparse<'a>(&mut self, position: usize, key_of: &impl Fn(u32) -> &'a [u8]) {
        let is_sparse_pair = |lower: &usize| match self.children.get(*lower..lower + 2) {
            Some([one, other]) => one.width() + other.width() <= C::WIDTH_MAX / 2,
            _ => false,
        };
        let Some(lower) = (position.saturating_sub(1)..position + 1).find(is_sparse_pair) else { return };
        let upper = self.remove_child(lower + 1);
        self.change(lower, |child| child.append(upper, key_of));
    }
}

impl<C: Node, const MAX: usize> Node for Branch<C, MAX> {
    const WIDTH_MAX: usize = MAX;

    fn width(&self) -> usize {
        self.children.len()
    }

    fn count(&self) -> u32 {
        self.count
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn first(&self) -> u32 {
        self.heads.first()
    }

    fn insert<'a>(&mut self, key: &[u8], number: u32, key_of: &impl Fn(u32) -> &'a [u8]) -> bool {
        let position = self.child_for(key, key_of);
        let is_last = position + 1 == self.width();
        let is_at_end = self.change(position, |child| child.insert(key, number, key_of));
        self.renew_head(position, key_of);
        if self.children[position].width() >= C::WIDTH_MAX {
            // Ascending keys must not leave half-empty nodes behind.
            let width = if is_at_end { C::FILLED } else { C::WIDTH_MAX / 2 };
            let upper = self.change(position, |child| child.split_off(width, key_of));
            self.insert_child(position + 1, upper, key_of);
        }
        is_last && is_at_end
    }

    fn remove<'a>(&mut self, key: &[u8], key_of: &impl Fn(u32) -> &'a [u8]) {
        let position = self.child_for(key, key_of);
        self.change(position, |child| child.remove(key, key_of));
        if self.counts[position] == 0 {
            self.remove_child(position);
            return;
        }
        self.renew_head(position, key_of);
        self.join_if_sparse(position, key_of);
    }

    fn split_off<'a>(&mut self, width: usize, key_of: &impl Fn(u32) -> &'a [u8]) -> Self {
        let mut lower = std::mem::take(&mut self.children);
        let upper = lower.split_off(width);
        *self = Branch::of(lower, key_of);
        Branch::of(upper, key_of)
    }

    fn append<'a>(&mut self, upper: Self, key_of: &impl Fn(u32) -> &'a [u8]) {
        let mut children = std::mem::take(&mut self.children);
        children.extend(upper.children);
        *self = Branch::of(children, key_of);
    }
}
