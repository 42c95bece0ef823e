//! Picks the merges of a tight disk, on which any gain is worth the work. In this order:
//!
//! 1. files that are expected to shrink, the greatest share first;
//! 2. files with dead puts, even if they grow, because only then can the tombstones of those puts go;
//! 3. files whose tombstones may have become obsolete;
//! 4. small files.
//!
//! A pick is an estimate, because a merge must keep a value until its deletion has a hint. The merger counts the exact
//! output before it writes, and declines a merge that gains too little. So cleaning never uses up the space that it needs.

use crate::storage::compaction::merge::{SMALL_FILES, TOMBSTONE_SHARE_DIVISOR, awaits_hint, take_within};
use crate::storage::files::data_file::ValueFile;
use crate::storage::files::weight::FILE_HEADER_BYTES;
use crate::storage::index::state::FileValues;
use crate::storage::log::Log;
use crate::storage::log::footprint::size_with_hint;
use crate::storage::log::jobs::{MergeJob, Merged};
use std::cmp::Reverse;

/// Shares of a file are counted in so many parts, and the least gain is one part. Deleted keys may be spread over
/// thousands of files.
const PARTS: u64 = 10_000;
/// A file may grow if at least one in so many of its puts is dead.
const DEAD_PUTS_DIVISOR: u64 = 64;

/// The disk space for the next merge, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CleaningLimits {
    /// Bounds the output of a merge of several files.
    pub(crate) floor: u64,
    /// Bounds the output of any merge.
    pub(crate) available: u64,
    /// How much larger than its input the output may be.
    pub(crate) growth: u64,
}

struct Candidate<'a> {
    file: &'a ValueFile,
    values: FileValues,
}

impl Candidate<'_> {
    fn id(&self) -> u32 {
        self.file.segment.id()
    }

    fn size(&self) -> u64 {
        size_with_hint(&self.file.segment, &self.file.counts)
    }

    fn dead_puts(&self) -> u64 {
        self.file.counts.puts.saturating_sub(self.values.count)
    }

    /// The weight of the keys that a merge keeps, if so many [`PARTS`] of the tombstones are needed.
    fn kept_weight(&self, needed_parts: u64) -> u64 {
        self.values.weight + self.file.counts.tombstone_weight() * needed_parts / PARTS
    }

    fn gain(&self, needed_parts: u64) -> u64 {
        let weight = self.kept_weight(needed_parts);
        self.size().saturating_sub(if weight > 0 { weight + FILE_HEADER_BYTES } else { 0 })
    }
}

impl Log {
    /// The limits for a disk whose free space is unknown.
    pub(crate) fn unmeasured_cleaning_limits(&self) -> CleaningLimits {
        CleaningLimits { floor: self.output_bytes, available: u64::MAX, growth: 0 }
    }

    pub(crate) fn next_cleaning(&mut self, limits: CleaningLimits) -> Option<MergeJob> {
        self.follow_growth();
        self.merging.sweep.end_failed_pass();
        let mut job = self.pick_cleaning(limits);
        if job.is_none() && !self.merging.unfit.is_empty() {
            self.merging.unfit.clear();
            job = self.pick_cleaning(limits);
        }
        let job = job?;
        self.merging.last_picked = Some(job.inputs[0].segment.id());
        Some(MergeJob {
            output_bytes_max: limits.floor + FILE_HEADER_BYTES,
            is_behind: self.are_merges_behind(),
            ..job
        })
    }

    fn pick_cleaning(&self, limits: CleaningLimits) -> Option<MergeJob> {
        let state = self.store.possibly_partial();
        let mut files: Vec<_> =
            self.files.iter().map(|(id, file)| Candidate { file, values: state.values_of(*id) }).collect();
        drop(state);
        // Each needed tombstone has a dead put.
        let dead_puts: u64 = files.iter().map(Candidate::dead_puts).sum();
        let tombstones: u64 = files.iter().map(|it| it.file.counts.tombstones).sum();
        let needed_parts = (PARTS * dead_puts).div_ceil(tombstones.max(1)).min(PARTS);
        let pinned = self.last_pinned_file();
        files.retain(|it| it.id() > pinned && it.values.weight <= limits.available);
        files.retain(|it| !self.merging.corrupt.contains(&it.id()) && !self.merging.unfit.contains(&it.id()));
        self.merge_for_gain(&files, needed_parts, limits)
            .or_else(|| self.merge_for_dead_puts(&files, limits))
            .or_else(|| self.merge_for_tombstones(&files, limits))
            .or_else(|| self.merge_small_files(&files, limits))
    }

    fn merge_for_gain(&self, files: &[Candidate<'_>], needed_parts: u64, limits: CleaningLimits) -> Option<MergeJob> {
        let hinted = self.hinted();
        let share = |it: &Candidate<'_>| it.gain(needed_parts) * PARTS / it.size();
        let mut picks: Vec<_> = files.iter().filter(|it| share(it) > 0 && !awaits_hint(it.file, hinted)).collect();
        picks.sort_by_key(|it| Reverse(share(it)));
        let best = picks.first()?;
        let ids = take_within(picks.iter().map(|it| (it.kept_weight(needed_parts), it.id())), limits.floor);
        // Checking tombstones against all files takes long in a large store.
        let relies_on_tombstones = best.gain(PARTS) < best.gain(needed_parts) / 2;
        // The share of needed tombstones is a mean. A file in which all are needed must still give up its other garbage.
        let gain_min = best.gain(PARTS).div_ceil(2).max(1);
        self.cleaning_of(&ids, relies_on_tombstones, gain_min as i64)
    }

    fn merge_for_dead_puts(&self, files: &[Candidate<'_>], limits: CleaningLimits) -> Option<MergeJob> {
        let hinted = self.hinted();
        let qualifies = |it: &&Candidate<'_>| {
            it.dead_puts() > it.file.counts.puts / DEAD_PUTS_DIVISOR
                && it.kept_weight(PARTS) < it.size() + limits.growth
                && !awaits_hint(it.file, hinted)
        };
        let best = files.iter().filter(qualifies).max_by_key(|it| it.dead_puts()).filter(|_| limits.growth > 0)?;
        self.cleaning_of(&[best.id()], false, -(limits.growth as i64))
    }

    /// The oldest tombstones are most likely obsolete.
    fn merge_for_tombstones(&self, files: &[Candidate<'_>], limits: CleaningLimits) -> Option<MergeJob> {
        let has_many = |it: &Candidate<'_>| it.file.counts.tombstone_weight() > it.size() / TOMBSTONE_SHARE_DIVISOR;
        let mut picks = files.iter().filter(|it| has_many(it) && !self.merging.checked.contains(&it.id())).peekable();
        let gain_min = picks.peek()?.file.counts.tombstone_weight().div_ceil(8);
        let ids = take_within(picks.map(|it| (it.kept_weight(PARTS), it.id())), limits.floor);
        self.cleaning_of(&ids, true, gain_min as i64)
    }

    fn merge_small_files(&self, files: &[Candidate<'_>], limits: CleaningLimits) -> Option<MergeJob> {
        let crowding = self.pick_to_join(limits.floor);
        let is_small = |it: &Candidate<'_>| self.is_small(it.file) || crowding.contains(&it.id());
        let small: Vec<_> =
            files.iter().filter(|it| is_small(it) && !self.merging.checked.contains(&it.id())).collect();
        if small.len() < SMALL_FILES && crowding.is_empty() {
            return None;
        }
        self.cleaning_of(&take_within(small.iter().map(|it| (it.kept_weight(PARTS), it.id())), limits.floor), false, 1)
    }

    /// The merger keeps the first of `ids` if it must leave inputs out.
    fn cleaning_of(&self, ids: &[u32], for_tombstones: bool, gain_min: i64) -> Option<MergeJob> {
        let mut job = self.merge_of(ids, for_tombstones)?;
        job.inputs.sort_by_key(|input| input.segment.id() != ids[0]);
        Some(MergeJob { gain_min, ..job })
    }

    /// Keeps a file from being picked again for the same reason. Hints covered the entries up to `hinted`.
    pub(super) fn note_declined(&mut self, id: u32, hinted: u64) {
        let Some(file) = self.files.get_mut(&id) else { return };
        if awaits_hint(file, hinted) {
            self.merging.checked.insert(id);
        } else {
            file.hinted = hinted;
        }
    }

    /// Called for every merge, while its inputs are still listed.
    pub(super) fn note_cleaned(&mut self, merged: &Merged) {
        let puts_before: u64 =
            merged.inputs.iter().filter_map(|id| self.files.get(id)).map(|file| file.counts.puts).sum();
        if merged.outputs.iter().map(|file| file.counts.puts).sum::<u64>() < puts_before {
            self.merging.checked.clear();
        }
        self.merging.lacks_room = false;
        self.merging.unfit.clear();
    }
}
