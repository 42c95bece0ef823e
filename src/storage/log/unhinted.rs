//! The part of the log that has no hints, and the inputs of merges that the history pins.

use crate::storage::log::Log;
use crate::storage::log::jobs::MergeJob;

/// The segments without a hint, including the active one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unhinted {
    pub(crate) segments: usize,
    /// The length of their files; of the active one, up to the end of its entries.
    pub(crate) bytes: u64,
    /// The last entry of the last one that is sealed.
    pub(crate) last_sealed: Option<u64>,
}

impl Log {
    pub(crate) fn unhinted(&self) -> Unhinted {
        let segments = self.segments.range(self.segments.partition_point(|holder| holder.hinted)..);
        Unhinted {
            segments: segments.len(),
            bytes: segments.clone().map(|holder| holder.sealed.map_or(holder.end, |_| holder.segment.length())).sum(),
            last_sealed: segments.rev().find(|holder| holder.sealed.is_some()).map(|holder| holder.next() - 1),
        }
    }

    /// The last entry of the first segment without a hint, if that is sealed.
    pub(crate) fn next_hint_end(&self) -> Option<u64> {
        let holder = self.segments.get(self.segments.partition_point(|holder| holder.hinted))?;
        holder.sealed.map(|_| holder.next() - 1)
    }

    /// Whether a segment without a hint takes no more entries, and ends at or before `commit`.
    pub(crate) fn is_hint_due(&self, commit: u64) -> bool {
        let position = self.segments.partition_point(|holder| holder.hinted);
        let is_active = self.active && position + 1 == self.segments.len();
        !is_active && self.segments.get(position).is_some_and(|holder| holder.next() - 1 <= commit)
    }

    /// For each dropped file that the history pins, the last revision that does so.
    pub(crate) fn pinning_revisions(&self) -> impl Iterator<Item = u64> {
        self.merging.history_pins.iter().map(|pin| pin.revision)
    }

    /// The revision up to which the history must be compacted, because the files that it pins would crowd the manifest.
    pub(crate) fn last_excess_pin(&self) -> Option<u64> {
        let position = self.merging.history_pins.len().checked_sub(self.growth.many_files() + 1)?;
        let mut revisions: Vec<u64> = self.pinning_revisions().collect();
        revisions.sort_unstable();
        Some(revisions[position])
    }

    /// The length of the dropped files that the revisions from `first` on pin.
    pub(crate) fn bytes_pinned_from(&self, first: u64) -> u64 {
        self.merging.history_pins.iter().filter(|pin| pin.revision >= first).map(|pin| pin.bytes).sum()
    }

    /// If the revisions from `first` on pin more than `room` bytes of the inputs, makes those wait until hints cover
    /// all that is applied now, and returns true. A file waits only once, because a busy one is always pinned.
    pub(crate) fn defer_pinned_inputs(&mut self, job: &MergeJob, first: u64, room: u64) -> bool {
        let deferred = &mut self.merging.deferred;
        deferred.retain(|id| self.files.contains_key(id));
        let state = self.store.possibly_partial();
        let inputs = job.inputs.iter().map(|input| input.segment.id());
        let pinned: Vec<u32> = inputs.filter(|id| !deferred.contains(id) && state.pinned_until(*id) >= first).collect();
        if pinned.iter().map(|id| self.files[id].segment.length()).sum::<u64>() <= room {
            return false;
        }
        for id in pinned {
            deferred.insert(id);
            self.files.get_mut(&id).expect("an input is listed").hinted = self.store.applied() - 1;
        }
        true
    }

    /// Tells merges whether hints lag far behind on purpose; see [`merge`](crate::storage::compaction::merge).
    pub(crate) fn set_hints_withheld(&mut self, are_withheld: bool) {
        self.merging.are_hints_withheld = are_withheld;
    }
}
