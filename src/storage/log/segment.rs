//! The part of the log that is in one segment: its live entries and their offsets. Plain data.

use crate::storage::files::batch;
use crate::storage::files::data_file::ValueFile;
use crate::storage::files::hint::HintCounts;
use crate::storage::files::location::Extent;
use crate::storage::files::segment::{HEADER_BLOCK, Segment};
use crate::storage::files::state_hash::StateHash;
use std::sync::Arc;

/// The live entries of one segment.
#[derive(Debug)]
pub(in crate::storage) struct LogSegment {
    pub(in crate::storage) segment: Arc<Segment>,
    /// Index of the entry at `offsets[0]`.
    pub(in crate::storage) first: u64,
    /// Where each entry's record starts.
    pub(in crate::storage) offsets: Vec<u32>,
    /// Where each batch with entries starts.
    pub(in crate::storage) batch_offsets: Vec<u32>,
    /// Where the last record ends, or the closing batch after it.
    pub(in crate::storage) end: u64,
    /// Set once the seal is durable: an upper bound for the sequence numbers of the segment's batches.
    pub(in crate::storage) sealed: Option<u64>,
    /// Whether the segment has a hint. Hinted segments are a prefix of the log.
    pub(in crate::storage) hinted: bool,
    /// Zero until the segment is hinted.
    pub(in crate::storage) counts: HintCounts,
    /// The hash of the state after the last entry, once the segment is hinted.
    pub(in crate::storage) hash: StateHash,
}

impl LogSegment {
    /// Creates an empty segment whose first entry will be `first`.
    pub(in crate::storage) fn new(segment: Arc<Segment>, first: u64) -> LogSegment {
        LogSegment {
            segment,
            first,
            offsets: Vec::new(),
            batch_offsets: Vec::new(),
            end: HEADER_BLOCK,
            sealed: None,
            hinted: false,
            counts: HintCounts::default(),
            hash: StateHash::UNKNOWN,
        }
    }

    /// One more than the index of the last entry.
    pub(in crate::storage) fn next(&self) -> u64 {
        self.first + self.offsets.len() as u64
    }

    /// The segment as a [`ValueFile`].
    pub(in crate::storage) fn file(&self) -> ValueFile {
        ValueFile { counts: self.counts, ..ValueFile::new(Arc::clone(&self.segment), self.extent()) }
    }

    /// The range of its entries and their end offset. The segment must not be empty.
    pub(in crate::storage) fn extent(&self) -> Extent {
        Extent { first: self.first, last: self.next() - 1, end: self.end }
    }

    /// The offset at which to seal in order to drop the entry at `index`: the start of its record, or of its batch if
    /// it is the first entry there.
    pub(in crate::storage) fn end_before(&self, index: u64) -> u64 {
        let offset = self.offsets[(index - self.first) as usize];
        let base = offset - batch::HEADER_BYTES as u32;
        u64::from(if self.batch_offsets.binary_search(&base).is_ok() { base } else { offset })
    }
}
