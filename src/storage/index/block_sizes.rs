//! The sizes of the blocks of an ordered list, for finding a position's block and a block's position.
//!
//! The sizes are summed in groups of a fixed number of blocks. Unlike a Fenwick tree, this changes two numbers per key,
//! and one per group when a block is split or joined. A query adds up the groups and a part of one group: some 400
//! adjacent numbers for 10 million keys.

/// The size of each block.
#[derive(Debug, Default)]
pub(super) struct BlockSizes<const GROUP: usize> {
    sizes: Vec<u32>,
    /// The sum of each `GROUP` sizes. Keys are numbered with a `u32`, so no sum overflows.
    groups: Vec<u32>,
}

impl<const GROUP: usize> BlockSizes<GROUP> {
    pub(super) fn set(&mut self, block: usize, size: usize) {
        let before = std::mem::replace(&mut self.sizes[block], size as u32);
        self.groups[block / GROUP] = self.groups[block / GROUP] - before + size as u32;
    }

    /// Inserts a block, and shifts the later ones.
    pub(super) fn insert(&mut self, block: usize, size: usize) {
        self.sizes.insert(block, 0);
        self.groups.resize(self.sizes.len().div_ceil(GROUP), 0);
        for group in block / GROUP + 1..self.groups.len() {
            self.groups[group - 1] -= self.sizes[group * GROUP];
            self.groups[group] += self.sizes[group * GROUP];
        }
        self.set(block, size);
    }

    /// Removes a block, and shifts the later ones.
    pub(super) fn remove(&mut self, block: usize) {
        self.set(block, 0);
        for group in block / GROUP + 1..self.groups.len() {
            self.groups[group] -= self.sizes[group * GROUP];
            self.groups[group - 1] += self.sizes[group * GROUP];
        }
        self.sizes.remove(block);
        self.groups.truncate(self.sizes.len().div_ceil(GROUP));
    }

    /// The total size of the blocks before `block`.
    pub(super) fn before(&self, block: usize) -> u32 {
        // Without overflow checks, the additions are vectorized.
        let sum = |numbers: &[u32]| numbers.iter().fold(0, |sum: u32, number| sum.wrapping_add(*number));
        sum(&self.groups[..block / GROUP]) + sum(&self.sizes[block - block % GROUP..block])
    }

    /// The block that holds the position `rank`, and the position within it; `None` beyond the end.
    pub(super) fn locate(&self, rank: u64) -> Option<(usize, usize)> {
        let (group, rank_in_group) = locate_among(&self.groups, rank)?;
        let first = group * GROUP;
        let (block, rank_in_block) = locate_among(&self.sizes[first..], rank_in_group)?;
        Some((first + block, rank_in_block as usize))
    }

    /// Approximate memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        (self.sizes.len() + self.groups.len()) * size_of::<u32>()
    }
}

/// Which of the consecutive ranges with these sizes holds the position `rank`, and the position within it.
fn locate_among(sizes: &[u32], mut rank: u64) -> Option<(usize, u64)> {
    for (position, size) in sizes.iter().enumerate() {
        let size = u64::from(*size);
        if rank < size {
            return Some((position, rank));
        }
        rank -= size;
    }
    None
}
