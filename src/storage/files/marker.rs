//! The marker of a segment without fill: the note of how far its batches are durable.
//!
//! Without fill, nothing in a bad batch tells a torn write from corruption, because values and lost sectors can be
//! zeros too. So the log writer syncs a batch, then writes and syncs the marker, and only then reports the batch as
//! durable. Bad bytes before the marker's end are corruption, and nothing after it was acknowledged.
//!
//! Each of the segment's last two blocks begins with a copy. A copy lies within one sector, so a crash leaves it old or
//! new, and an acknowledgement waits for both. Either copy alone therefore covers everything that was acknowledged.

use crate::error::Result;
use crate::raft::EntryId;
use crate::storage::disk::DiskFile;
use crate::storage::files::segment::{HEADER_BLOCK, MARKER_AREA, SegmentHeader};
use byteorder::{ByteOrder, LE};
use std::io;

const MAGIC: [u8; 4] = *b"AKVM";
const BYTES: usize = 32;

/// How far a segment is durable. [`Marker::encode`] shows the layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::storage) struct Marker {
    /// The offset after the last durable batch.
    pub(in crate::storage) end: u64,
    /// The last entry of that batch.
    pub(in crate::storage) last: EntryId,
}

/// Both copies of a segment's marker; `None` for an invalid one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::storage) struct MarkerCopies([Option<Marker>; 2]);

impl Marker {
    /// The marker of a segment without batches.
    pub(in crate::storage) const EMPTY: Marker = Marker { end: HEADER_BLOCK, last: EntryId { term: 0, index: 0 } };

    /// Writes both copies. The caller syncs the file.
    pub(in crate::storage) fn write(&self, file: &dyn DiskFile, segment: &SegmentHeader) -> io::Result<()> {
        let bytes = self.encode(segment);
        for offset in offsets(segment) {
            file.write_at(&[&bytes], offset)?;
        }
        Ok(())
    }

    fn encode(&self, segment: &SegmentHeader) -> [u8; BYTES] {
        let mut bytes = [0; BYTES];
        bytes[0..4].copy_from_slice(&MAGIC);
        LE::write_u32(&mut bytes[8..], segment.id);
        LE::write_u32(&mut bytes[12..], self.end as u32);
        LE::write_u64(&mut bytes[16..], self.last.index);
        LE::write_u64(&mut bytes[24..], self.last.term);
        let mut crc = crc32fast::Hasher::new();
        crc.update(&segment.seed.to_le_bytes());
        crc.update(&bytes[..4]);
        crc.update(&bytes[8..]);
        LE::write_u32(&mut bytes[4..], crc.finalize());
        bytes
    }

    /// Returns `None` unless `bytes` are a marker of this segment.
    fn decode(bytes: &[u8; BYTES], segment: &SegmentHeader) -> Option<Marker> {
        let last = EntryId { index: LE::read_u64(&bytes[16..]), term: LE::read_u64(&bytes[24..]) };
        let marker = Marker { end: u64::from(LE::read_u32(&bytes[12..])), last };
        let is_inside = (HEADER_BLOCK..=offsets(segment)[0]).contains(&marker.end);
        (is_inside && marker.encode(segment) == *bytes).then_some(marker)
    }
}

impl MarkerCopies {
    /// Reads both copies from the file.
    pub(in crate::storage) fn read(file: &dyn DiskFile, segment: &SegmentHeader) -> Result<MarkerCopies> {
        let mut copies = [None; 2];
        for (copy, offset) in copies.iter_mut().zip(offsets(segment)) {
            let mut bytes = [0; BYTES];
            file.read_at(&mut bytes, offset)
                .map_err(|source| crate::storage::read_error(&segment.name(), offset, source))?;
            *copy = Marker::decode(&bytes, segment);
        }
        Ok(MarkerCopies(copies))
    }

    /// The valid copy that reaches farthest.
    pub(in crate::storage) fn newest(&self) -> Option<Marker> {
        self.0[0].max(self.0[1])
    }

    /// Whether both copies are valid and end at `offset`.
    pub(in crate::storage) fn both_end_at(&self, offset: u64) -> bool {
        self.0.iter().all(|copy| copy.is_some_and(|marker| marker.end == offset))
    }
}

fn offsets(segment: &SegmentHeader) -> [u64; 2] {
    let first = segment.length.saturating_sub(MARKER_AREA);
    [first, first + MARKER_AREA / 2]
}

#[cfg(test)]
mod tests;
