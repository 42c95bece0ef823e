//! Applied entries of the log, pinned with all their operations. Unlike the changes of a backup, they include origins,
//! messages and refused entries.

use crate::error::Result;
use crate::storage::files::record::{self, Record};
use crate::storage::files::segment::Segment;
use crate::storage::index::applier::Applier;
use crate::storage::log::{Log, LogSlice};
use std::sync::Arc;

/// About this much of the log is pinned, and later copied, at a time.
const PINNED_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct AppliedEntries {
    slices: Vec<LogSlice>,
    /// For each entry, whether its operations took effect.
    effects: Vec<bool>,
    /// The segments of the entries, each with the offsets of its entries.
    places: Vec<(Arc<Segment>, Vec<u32>)>,
}

/// One of [`AppliedEntries`], while they are read.
pub(crate) struct AppliedEntry<'a> {
    pub(crate) record: Record<'a>,
    pub(crate) took_effect: bool,
    segment: &'a Arc<Segment>,
    payload_offset: u64,
}

impl AppliedEntry<'_> {
    /// Returns the location of `part`, which must be a part of the payload.
    pub(crate) fn pin(&self, part: &[u8]) -> PinnedBytes {
        let start = part.as_ptr().addr() - self.record.payload.as_ptr().addr();
        assert!(start + part.len() <= self.record.payload.len(), "the bytes are not in entry {}", self.record.id);
        PinnedBytes {
            segment: Arc::clone(self.segment),
            offset: self.payload_offset + start as u64,
            length: part.len(),
            crc: crc32fast::hash(part),
        }
    }
}

/// A part of an entry. It stays readable however the log changes.
pub(crate) struct PinnedBytes {
    segment: Arc<Segment>,
    offset: u64,
    pub(crate) length: usize,
    crc: u32,
}

impl PinnedBytes {
    /// Copies and verifies the bytes.
    pub(crate) fn read(&self) -> Result<Vec<u8>> {
        let mut copy = Vec::new();
        self.segment.with_bytes(self.offset, self.length, &mut |bytes| copy.extend_from_slice(bytes));
        if copy.len() != self.length || crc32fast::hash(&copy) != self.crc {
            return Err(crate::storage::corrupt(self.segment.name(), self.offset, "a recorded reply has changed"));
        }
        Ok(copy)
    }
}

impl Log {
    /// Pins at least one applied entry after the index `after`. Returns `None` if the next entry has left the log, or
    /// would have left a log that retains only `reach` bytes, or if its effect is unknown. All applied entries must be
    /// frozen.
    pub(crate) fn applied_after(&self, applier: &Applier, after: u64, reach: u64) -> Option<AppliedEntries> {
        let first = after + 1;
        if first < self.first().max(applier.first_effect_flag()) || first > applier.applied() {
            return None;
        }
        let later = self.segment_of(first).next();
        let is_too_old = later + self.fit(later, applier.applied(), reach) <= applier.applied();
        if is_too_old {
            return None;
        }
        let count = self.fit(first, applier.applied(), PINNED_BYTES);
        let mut places = Vec::new();
        let mut next = first;
        while next < first + count {
            let holder = self.segment_of(next);
            let end = holder.next().min(first + count);
            let offsets = &holder.offsets[(next - holder.first) as usize..(end - holder.first) as usize];
            places.push((Arc::clone(&holder.segment), offsets.to_vec()));
            next = end;
        }
        Some(AppliedEntries {
            slices: self.pieces(first, count),
            effects: applier.effects(first, after + count),
            places,
        })
    }
}

impl AppliedEntries {
    /// Verifies the entries, and calls `visit` with each.
    pub(crate) fn read(self, mut visit: impl FnMut(&AppliedEntry<'_>)) -> Result<()> {
        let places = self.places.iter().flat_map(|(segment, offsets)| offsets.iter().map(move |at| (segment, *at)));
        let mut details = self.effects.into_iter().zip(places);
        for slice in &self.slices {
            let mut records = Vec::new();
            slice.write_to(&mut records)?;
            for (bytes, (took_effect, (segment, offset))) in record::split(&records).zip(&mut details) {
                let payload_offset = u64::from(offset) + record::HEADER_BYTES as u64;
                visit(&AppliedEntry { record: record::view(bytes).0, took_effect, segment, payload_offset });
            }
        }
        Ok(())
    }
}
