//! What a batch has already learnt about the stored elements of a collection. It holds for one version of the head.
//!
//! The commands of a busy queue ask about the same two ends again and again. With a run of neighbouring elements from
//! each end, most of them need no access to the index.

use crate::storage::index::state::Located;
use std::ops::Range;

/// A run doubles each time that it is used up, to at most this many elements.
const RUN_MAX: u64 = 128;

/// Stored elements with consecutive ranks.
#[derive(Debug, Default)]
struct Run {
    first: u64,
    elements: Vec<(Vec<u8>, Located)>,
}

impl Run {
    fn end(&self) -> u64 {
        self.first + self.elements.len() as u64
    }
}

/// What is known about the index after one entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct CheckedState {
    /// The index of that entry. The head had its version then.
    pub(super) applied: u64,
    /// The rank of the collection's first element among all keys.
    pub(super) start: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct StoredCache {
    /// The number of stored elements.
    pub(super) len: Option<u64>,
    /// One for each half of the collection.
    runs: [Run; 2],
}

impl StoredCache {
    /// Returns the key and the location of the element with this rank.
    pub(super) fn select(&self, rank: u64) -> Option<&(Vec<u8>, Located)> {
        self.runs.iter().find_map(|run| run.elements.get(rank.checked_sub(run.first)? as usize))
    }

    /// Returns the rank of a key, and its location if it is stored. Returns `None` if no run tells.
    pub(super) fn find(&self, stored_key: &[u8]) -> Option<(u64, Option<&Located>)> {
        self.runs.iter().filter(|run| !run.elements.is_empty()).find_map(|run| {
            match run.elements.binary_search_by(|(key, _)| key[..].cmp(stored_key)) {
                Ok(position) => Some((run.first + position as u64, Some(&run.elements[position].1))),
                Err(0) if run.first > 0 => None,
                Err(position) if position == run.elements.len() && Some(run.end()) != self.len => None,
                Err(position) => Some((run.first + position as u64, None)),
            }
        })
    }

    /// Returns the ranks to read for the element at `rank`: more than that one if it continues a run.
    pub(super) fn ranks_to_read(&self, rank: u64, len: u64) -> Range<u64> {
        for run in self.runs.iter().filter(|run| !run.elements.is_empty()) {
            let size = (2 * run.elements.len() as u64).clamp(1, RUN_MAX);
            if run.end() == rank {
                return rank..len.min(rank + size);
            }
            if run.first == rank + 1 {
                return run.first.saturating_sub(size)..run.first;
            }
        }
        rank..rank + 1
    }

    /// Keeps the elements from rank `first` on, of `len` in all.
    pub(super) fn keep(&mut self, first: u64, elements: Vec<(Vec<u8>, Located)>, len: u64) {
        let half = if first < len / 2 { 0 } else { 1 };
        self.runs[half] = Run { first, elements };
    }
}
