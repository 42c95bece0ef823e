//! Collects the keys of a hint. They are held only in the hint's encoding, so building a hint takes little more than
//! twice its size in memory.

use crate::runtime::grants::buffers::{self, SMALL_BYTES};
use crate::storage::files::hint::{self, HintKey, HintKeys, HintLog, key_at};
use crate::storage::files::segment::SegmentHeader;

/// At least this many bytes are collected before superseded keys are dropped.
const UNSORTED_BYTES_MIN: usize = 16 << 20;
/// The encoding of a key is at most this much longer than its name.
const KEY_FIELDS_BYTES_MAX: usize = 44;
/// Keys that share a prefix of this length are compared in full.
const RADIX_BYTES_MAX: usize = 64;

/// The keys of a future hint.
#[derive(Debug, Default)]
pub(in crate::storage) struct HintBuilder {
    encoded: Vec<u8>,
    /// The keys in this many of the first bytes are sorted and distinct.
    sorted_bytes: usize,
    has_dropped_keys: bool,
}

/// A key while it is being sorted.
#[derive(Clone, Copy)]
struct SortItem {
    /// Eight bytes of the key, padded with zeros. Comparing them costs no cache miss.
    digit: [u8; 8],
    position: u32,
}

impl HintBuilder {
    /// Adds the state of a key, which supersedes all earlier states of that key.
    pub(in crate::storage) fn push(&mut self, key: HintKey<'_>) {
        if self.encoded.len() >= UNSORTED_BYTES_MIN.max(2 * self.sorted_bytes) {
            self.sort();
        }
        let length = self.encoded.len();
        if length >= SMALL_BYTES && self.encoded.capacity() - length < KEY_FIELDS_BYTES_MAX + key.key.len() {
            buffers::reserve_or_wait(&mut self.encoded, SMALL_BYTES + length / 4);
        }
        key.encode(&mut self.encoded);
    }

    /// The size of the keys so far.
    pub(in crate::storage) fn bytes(&self) -> u64 {
        self.encoded.len() as u64
    }

    /// Returns the newest state of each key, in key order.
    pub(in crate::storage) fn newest(&mut self) -> HintKeys<'_> {
        self.sort();
        HintKeys { bytes: &self.encoded, at: 0 }
    }

    /// Whether some key was pushed twice.
    pub(in crate::storage) fn has_duplicates(&mut self) -> bool {
        self.sort();
        self.has_dropped_keys
    }

    /// Returns the bytes of the hint file.
    pub(in crate::storage) fn finish(mut self, header: &SegmentHeader, log: &HintLog) -> Vec<u8> {
        self.sort();
        hint::encode(header, log, self.encoded)
    }

    /// Sorts the keys, and keeps only the newest state of each.
    fn sort(&mut self) {
        if self.sorted_bytes == self.encoded.len() {
            return;
        }
        self.encoded.shrink_to_fit();
        let mut sorted = Vec::new();
        buffers::reserve_or_wait(&mut sorted, self.encoded.len());
        let mut keys = HintKeys { bytes: &self.encoded, at: 0 };
        let mut items = Vec::with_capacity(keys.clone().count());
        while let Some((position, _)) = keys.next_placed() {
            items.push(SortItem { digit: [0; 8], position });
        }
        self.radix_sort(&mut items, 0);
        let mut has_dropped_keys = self.has_dropped_keys;
        for states in items.chunk_by(|a, b| a.digit == b.digit && self.key(a).key == self.key(b).key) {
            has_dropped_keys |= states.len() > 1;
            self.key(&states[states.len() - 1]).encode(&mut sorted);
        }
        *self = HintBuilder { sorted_bytes: sorted.len(), encoded: sorted, has_dropped_keys };
    }

    /// Sorts items by key, and the states of one key from old to new. The padded keys share their first `depth` bytes.
    #[expect(clippy::big_endian_bytes, reason = "such a number sorts like its bytes")]
    fn radix_sort(&self, items: &mut [SortItem], depth: usize) {
        let mut longest = 0;
        for item in &mut *items {
            let key = self.key(item).key;
            longest = longest.max(key.len());
            item.digit = digit_of(key, depth);
        }
        if depth >= longest.min(RADIX_BYTES_MAX) {
            items.sort_unstable_by_key(|item| (self.key(item).key, item.position));
            return;
        }
        items.sort_unstable_by_key(|item| (u64::from_be_bytes(item.digit), item.position));
        for alike in items.chunk_by_mut(|a, b| a.digit == b.digit) {
            if alike.len() > 1 {
                self.radix_sort(alike, depth + 8);
            }
        }
    }

    fn key(&self, item: &SortItem) -> HintKey<'_> {
        let (key, _) = key_at(&self.encoded, item.position as usize).expect("a key was encoded at this position");
        key
    }
}

fn digit_of(key: &[u8], depth: usize) -> [u8; 8] {
    let rest = key.get(depth..).unwrap_or_default();
    let mut digit = [0; 8];
    let length = rest.len().min(digit.len());
    digit[..length].copy_from_slice(&rest[..length]);
    digit
}

#[cfg(test)]
mod tests;
