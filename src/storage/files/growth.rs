//! New files grow with the store, so that their number stays far below what the manifest can list.
//!
//! A full disk must be able to merge any one file, so a file takes at most half of the reserve. The default reserve
//! grows first, and only from ample space. It shrinks once the store has shrunk and the large files are gone.
//!
//! Above 1,024 segments, new data files grow with the store, and the reserve grows with them:
//!
//! | the node's files | a new data file | the reserve |
//! |---:|---:|---:|
//! | up to 64 GiB | 64 MiB | 128 MiB |
//! | 256 GiB | 256 MiB | 512 MiB |
//! | over 1 TiB | 2 GiB | 4 GiB |
//!
//! The reserve grows only while eight times its new size is free. If you set `--reserve-bytes`, files grow to at most
//! half of that. Without `--segment-bytes`, the segments of a log above 1,024 segments grow likewise, up to 1 GiB.

use crate::storage::Options;
use crate::storage::files::segment::LENGTH_MAX;
use crate::storage::files::sizing::Sizing;
use parking_lot::Mutex;

/// A new file holds at least one part in so many of the store.
const FILES_PER_STORE: u64 = 1_024;
/// On a tight disk, a snapshot or a restore makes up to so many times more files.
const TIGHT_FACTOR: u64 = 4;
/// Space is ample for a size if so many files of that size are free.
const AMPLE_FILES: u64 = 16;
const FILES_PER_RESERVE: u64 = 2;
/// The hint of a longer segment could exceed its 32-bit positions.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// The lengths of a node's files.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::storage) struct StoreSize {
    /// Includes the log.
    pub(in crate::storage) total: u64,
    pub(in crate::storage) log: u64,
    pub(in crate::storage) largest_file: u64,
}

/// Decides the sizes of new files and of the reserve.
#[derive(Debug)]
pub(in crate::storage) struct Growth {
    options: Options,
    sizing: Sizing,
    /// The Raft thread sets it, so the lock is held only for a copy.
    store: Mutex<StoreSize>,
}

impl Growth {
    pub(in crate::storage) fn new(options: Options, sizing: Sizing) -> Growth {
        Growth { options, sizing, store: Mutex::default() }
    }

    pub(in crate::storage) fn set_store(&self, size: StoreSize) {
        *self.store.lock() = size;
    }

    fn store(&self) -> StoreSize {
        *self.store.lock()
    }

    /// The size of the files of a small store.
    pub(in crate::storage) fn usual_bytes(&self) -> u64 {
        self.options.segment_bytes
    }

    /// With more files than this, the mean file has less than half of the size that suits the store.
    pub(in crate::storage) fn many_files(&self) -> usize {
        2 * FILES_PER_STORE as usize / self.sizing.file_weight
    }

    /// The size of the files that suit a store of `bytes`.
    fn suited_to(&self, bytes: u64) -> u64 {
        self.rounded_up(bytes / (FILES_PER_STORE / self.sizing.file_weight as u64))
    }

    fn rounded_up(&self, bytes: u64) -> u64 {
        if bytes <= self.usual_bytes() { self.usual_bytes() } else { bytes.min(LENGTH_MAX).next_power_of_two() }
    }

    /// The largest size for which `free` bytes are ample.
    fn afforded_by(&self, free: u64) -> u64 {
        self.usual_bytes().max(1 << (free / AMPLE_FILES).max(1).ilog2())
    }

    /// The largest size that a full disk with this reserve can merge.
    fn covered_by(&self, reserve: u64) -> u64 {
        self.usual_bytes().max(reserve / FILES_PER_RESERVE)
    }

    /// The reserve for files of this size.
    pub(in crate::storage) fn reserve_for(&self, file_bytes: u64) -> u64 {
        if self.sizing.has_fixed_reserve {
            return self.options.reserve_bytes;
        }
        self.options.reserve_bytes.max(FILES_PER_RESERVE * file_bytes)
    }

    /// The size of the outputs of a merge.
    pub(in crate::storage) fn merged_bytes(&self, reserve: u64) -> u64 {
        self.suited_to(self.store().total).min(self.covered_by(reserve))
    }

    /// The size of the files for a snapshot or a restore of `bytes`. The start that follows enlarges the reserve.
    pub(in crate::storage) fn copied_bytes(&self, bytes: u64, free: u64) -> u64 {
        let ample = self.suited_to(bytes).min(self.afforded_by(free.saturating_sub(bytes)));
        let size = ample.max(self.suited_to(bytes / TIGHT_FACTOR));
        size.min(self.covered_by(self.reserve_for(size)))
    }

    /// The length of a new log segment.
    pub(in crate::storage) fn segment_bytes(&self, reserve: u64, free: u64) -> u64 {
        if self.sizing.has_fixed_segments {
            return self.usual_bytes();
        }
        let suited = self.suited_to(self.store().log).min(SEGMENT_BYTES_MAX.max(self.usual_bytes()));
        self.sizing.segment_bytes(suited.min(self.covered_by(reserve)).min(self.afforded_by(free)))
    }

    /// The size that a reserve of `reserve` bytes should have.
    pub(in crate::storage) fn next_reserve(&self, reserve: u64, free: u64) -> u64 {
        let store = self.store();
        let suited = self.suited_to(store.total);
        let largest = self.rounded_up(store.largest_file);
        let least = self.reserve_for(suited.min(self.afforded_by(free)));
        reserve.clamp(least, self.reserve_for(suited.max(largest)))
    }

    /// The size of the reserve at a start that finds a reserve of `found` bytes. That may be too little for the files:
    /// a merge may have borrowed the reserve, or a snapshot may have brought the files.
    pub(in crate::storage) fn first_reserve(&self, found: u64) -> u64 {
        let store = self.store();
        let grown = self.rounded_up(store.largest_file).min(self.suited_to(store.total));
        self.next_reserve(found.max(self.reserve_for(grown)), 0)
    }
}

#[cfg(test)]
mod tests;
