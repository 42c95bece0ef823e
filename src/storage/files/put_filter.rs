//! A Bloom filter of the keys that have a put outside the log. It tells which tombstones have nothing left to delete.
//!
//! Merges create no puts, and segments that retire later hold only newer entries. So the filter stays true while the
//! process runs. It is never stored, because a snapshot or a repair can bring old puts back.

use crate::runtime::grants::account::Grant;
use crate::runtime::grants::buffers::SMALL_BYTES;
use crate::runtime::memory::Claim;
use crate::storage::files::hint::HintKey;
use std::fmt;
use std::hash::{DefaultHasher, Hasher};

/// With this size, under 2 % of the obsolete tombstones are kept.
const BITS_PER_PUT: u64 = 10;
/// Below this size, a filter keeps so many tombstones that it counts as a necessary buffer of merges.
const NEEDED_BITS_PER_PUT: u64 = 3;
const WORD_BITS: u64 = u64::BITS as u64;

pub(in crate::storage) struct PutFilter {
    /// The filter covers the puts up to this entry.
    base: u64,
    seed: u64,
    /// All bits of a key lie in one word, so a key costs one cache miss.
    bits_per_key: u64,
    /// A cleared bit belongs to some key. The initial ones make the pages resident, so that the grant can end.
    words: Vec<u64>,
}

impl PutFilter {
    /// With little free memory, the filter is smaller, and keeps more tombstones.
    pub(in crate::storage) fn new(base: u64, puts: u64, seed: u64) -> PutFilter {
        let puts = puts.max(1);
        let words = granted_words(puts);
        let bits_per_put = words.len() as u64 * WORD_BITS / puts;
        PutFilter { base, seed, bits_per_key: bits_per_put.clamp(2, BITS_PER_PUT) / 2, words }
    }

    pub(in crate::storage) fn insert(&mut self, key: &[u8]) {
        let (word, mask) = self.bits_of(key);
        self.words[word] &= !mask;
    }

    /// Whether it is certain that no file holds an older put of the tombstone's key.
    pub(in crate::storage) fn is_obsolete(&self, tombstone: &HintKey<'_>) -> bool {
        let (word, mask) = self.bits_of(tombstone.key);
        tombstone.version <= self.base && self.words[word] & mask != 0
    }

    fn bits_of(&self, key: &[u8]) -> (usize, u64) {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.seed);
        hasher.write(key);
        let hash = hasher.finish();
        let mut rest = hash / self.words.len() as u64;
        let mut mask = 0;
        for _ in 0..self.bits_per_key {
            mask |= 1 << (rest % WORD_BITS);
            rest /= WORD_BITS;
        }
        ((hash % self.words.len() as u64) as usize, mask)
    }
}

impl fmt::Debug for PutFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PutFilter(up to {}, {} words)", self.base, self.words.len())
    }
}

/// Returns words of ones for so many puts. They take at most half of the memory that their claim has left.
fn granted_words(puts: u64) -> Vec<u64> {
    let mut count = (puts * BITS_PER_PUT).div_ceil(WORD_BITS) as usize;
    let mut words = Vec::new();
    while count * size_of::<u64>() > SMALL_BYTES {
        let bytes = count * size_of::<u64>();
        let claim = if count as u64 * WORD_BITS > puts * NEEDED_BITS_PER_PUT { Claim::Index } else { Claim::Buffer };
        if let Ok(mut grant) = Grant::try_take(claim, 2 * bytes)
            && words.try_reserve_exact(count).is_ok()
        {
            words.resize(count, u64::MAX);
            grant.spend(bytes);
            return words;
        }
        count /= 2;
    }
    vec![u64::MAX; count]
}

#[cfg(test)]
mod tests;
