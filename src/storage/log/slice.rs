//! [`LogSlice`]: the bytes of consecutive entries, pinned for sending.
//!
//! The Raft thread creates a slice, and a peer's sending thread copies the bytes out. The Raft thread does that itself
//! if the slice is small and in memory. A slice holds a reference to its chunk or file, so later changes to the log
//! never affect what is sent.

use crate::error::{Error, Result};
use crate::runtime::grants::buffers;
use crate::storage::files::record;
use crate::storage::files::segment::{Chunk, Segment};
use crate::storage::log::segment::LogSegment;
use std::sync::Arc;

/// Consecutive entries, either still in memory or in a segment's file.
#[derive(Clone, Debug)]
pub enum LogSlice {
    /// Contiguous records of a staged chunk.
    Staged {
        /// The chunk that holds the bytes.
        chunk: Arc<Chunk>,
        /// Where in the chunk the first record starts.
        start: usize,
        /// Where in the chunk the last record ends.
        end: usize,
    },
    /// Records in a file, possibly with batch headers and padding between them.
    Stored {
        /// The segment that holds the records.
        segment: Arc<Segment>,
        /// Index of the first entry.
        first: u64,
        /// Where each record starts.
        offsets: Arc<[u32]>,
        /// The end of the last record, possibly plus some padding and batch headers.
        end: u64,
    },
}

impl LogSlice {
    /// Returns the entries of `from .. end` that are in `chunk`, and the first index after the slice.
    pub(in crate::storage) fn staged(holder: &LogSegment, chunk: Arc<Chunk>, from: u64, end: u64) -> (LogSlice, u64) {
        let offsets = &holder.offsets[(from - holder.first) as usize..];
        let held = offsets.partition_point(|offset| u64::from(*offset) < chunk.end()) as u64;
        let after = (from + held).min(end);
        let position = |offset: u64| (offset - chunk.offset()) as usize;
        // Records of a chunk are contiguous, so one ends where the next begins. The chunk may hold superseded records
        // after the last one.
        let next = offsets.get((after - from) as usize).map_or(holder.end, |offset| u64::from(*offset));
        let slice =
            LogSlice::Staged { start: position(u64::from(offsets[0])), end: position(next.min(chunk.end())), chunk };
        (slice, after)
    }

    /// Returns the entries of `from .. end` that are in the file and no longer staged, and the first index after the
    /// slice.
    pub(in crate::storage) fn stored(holder: &LogSegment, from: u64, end: u64) -> (LogSlice, u64) {
        let offsets = &holder.offsets[(from - holder.first) as usize..];
        let staged = holder.segment.first_staged();
        let written = offsets.partition_point(|offset| u64::from(*offset) < staged) as u64;
        let after = (from + written).min(end).min(holder.next());
        assert!(after > from, "entry {from} is neither staged nor written in {:?}", holder.segment);
        let count = (after - from) as usize;
        let stop = offsets.get(count).map_or(holder.end, |offset| u64::from(*offset)).min(holder.segment.written());
        let slice = LogSlice::Stored {
            segment: Arc::clone(&holder.segment),
            first: from,
            offsets: Arc::from(&offsets[..count]),
            end: stop,
        };
        (slice, after)
    }

    /// Whether the bytes are in memory, so that [`LogSlice::write_to`] does no I/O. A small slice then cannot fail.
    pub fn is_staged(&self) -> bool {
        matches!(self, LogSlice::Staged { .. })
    }

    /// An upper estimate of how many bytes [`LogSlice::write_to`] appends.
    pub fn bytes(&self) -> u64 {
        match self {
            LogSlice::Staged { start, end, .. } => (end - start) as u64,
            LogSlice::Stored { offsets, end, .. } => end - u64::from(offsets[0]),
        }
    }

    /// Appends the records, back to back, to `out`. Records from a file are verified, and corruption is reported as
    /// [`crate::error::Error::Corrupt`] with file and offset. An error leaves `out` unchanged.
    pub fn write_to(&self, out: &mut Vec<u8>) -> Result<()> {
        buffers::reserve(out, self.bytes() as usize).map_err(|source| Error::io("copy log entries")(source))?;
        match self {
            LogSlice::Staged { chunk, start, end } => {
                out.extend_from_slice(&chunk.bytes()[*start..*end]);
                Ok(())
            }
            LogSlice::Stored { segment, first, offsets, end } => {
                let before = out.len();
                let copied = copy_records(segment, *first, offsets, *end, out);
                if copied.is_err() {
                    out.truncate(before);
                }
                copied
            }
        }
    }
}

/// Reads the range with one call and closes the gaps between the records.
fn copy_records(segment: &Segment, first: u64, offsets: &[u32], end: u64, out: &mut Vec<u8>) -> Result<()> {
    let start = u64::from(offsets[0]);
    let base = out.len();
    out.resize(base + (end - start) as usize, 0);
    segment.read_file(&mut out[base..], start)?;
    let mut filled = base;
    for (index, offset) in (first..).zip(offsets) {
        let at = base + (u64::from(*offset) - start) as usize;
        let corrupt = |reason| crate::storage::corrupt(segment.name(), u64::from(*offset), reason);
        let (_, bytes) = record::parse_entry(&out[at..], index).map_err(corrupt)?;
        out.copy_within(at..at + bytes, filled);
        filled += bytes;
    }
    out.truncate(filled);
    Ok(())
}
