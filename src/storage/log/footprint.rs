//! Counts the disk space that a node's files take now, and that its applied entries will still take.

use crate::storage::files::hint::{self, HintCounts};
use crate::storage::files::segment::{HEADER_BLOCK, Segment};
use crate::storage::files::weight::{FILE_HEADER_BYTES, Footprint, merge_bytes};
use crate::storage::index::applier::Applier;
use crate::storage::log::Log;

/// The shortest segment of a tight disk is one part in so many of a usual segment.
const SHORT_SEGMENT_DIVISOR: u64 = 16;

impl Log {
    /// Counts the files again, after their set has changed.
    pub(in crate::storage) fn recount_files(&mut self) {
        let state = self.store.possibly_partial();
        let mut counted = Footprint { floor: self.usual_bytes(), ..Footprint::default() };
        let in_log = self.segments.iter().map(|holder| (&*holder.segment, &holder.counts));
        let outside = self.files.values().map(|file| (&*file.segment, &file.counts));
        for (segment, counts) in in_log.chain(outside) {
            let size = size_with_hint(segment, counts);
            let values = state.values_of(segment.id());
            counted.files += size;
            counted.weight += FILE_HEADER_BYTES;
            counted.tombstones += counts.tombstone_weight();
            counted.floor =
                counted.floor.max(merge_bytes(size, values.weight + counts.tombstone_weight(), values.largest));
        }
        counted.files += self.prepared.iter().chain(&self.spares).map(|segment| segment.length()).sum::<u64>();
        counted.files += self.dropped_bytes();
        self.counted = counted;
    }

    /// The size of the files that merges have replaced, and that readers may still pin.
    pub(crate) fn dropped_bytes(&self) -> u64 {
        self.dropped.iter().map(|file| size_with_hint(&file.segment, &file.counts)).sum()
    }

    /// [`Footprint::files`], without a lock.
    pub(crate) fn counted_bytes(&self) -> u64 {
        self.counted.files
    }

    /// The entries that are not applied count only with their segments.
    pub(crate) fn footprint(&self, applier: &Applier) -> Footprint {
        let state = self.store.possibly_partial();
        let mut footprint = self.counted;
        let unhinted = self.segments.range(self.segments.partition_point(|holder| holder.hinted)..);
        for (holder, debt) in unhinted.zip(applier.hint_debts(self.hinted())) {
            let hint_bytes = hint::HEADER_BYTES as u64 + debt.bytes;
            let values = state.values_of(holder.segment.id());
            let size = holder.segment.length() + hint_bytes;
            footprint.unwritten_hints += hint_bytes;
            footprint.tombstones += debt.tombstone_weight;
            footprint.floor =
                footprint.floor.max(merge_bytes(size, values.weight + debt.tombstone_weight, values.largest));
        }
        footprint.weight += state.live_weight() + footprint.tombstones;
        footprint
    }

    /// The length of the prepared segments, except spare ones.
    pub(crate) fn prepared_bytes(&self) -> u64 {
        self.prepared.iter().map(|segment| segment.length()).sum()
    }

    /// The length of the shortest segment that a tight disk gets.
    pub(crate) fn short_segment_bytes(&self) -> u64 {
        (self.growth.usual_bytes() / SHORT_SEGMENT_DIVISOR).max(4 * HEADER_BLOCK)
    }
}

pub(in crate::storage) fn size_with_hint(segment: &Segment, counts: &HintCounts) -> u64 {
    segment.length() + counts.hint_bytes
}
