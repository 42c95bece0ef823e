//! The source of a backup: the state after one applied entry, pinned.
//!
//! It consists of the snapshot at the end of the hinted log, plus the later entries that took effect. The Raft thread
//! pins it without I/O. Any thread can then read it (with file reads, not through memory maps) and gets the same result
//! however the log and the files change. Of their records, only those that were live after that entry are read.

use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::runtime::grants::buffers;
use crate::storage::compaction::snapshot::{Snapshot, SnapshotMaker, SnapshotPosition, SnapshotReader};
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::NEVER;
use crate::storage::files::{data_file, record};
use crate::storage::index::applier::Applier;
use crate::storage::index::live_versions::LiveVersions;
use crate::storage::log::{Log, LogSlice};

/// Log entries are pinned, and later read, in slices of about this size.
const SLICE_BYTES: u64 = 1 << 20;
/// One read passes over at most about this many bytes of dead records, so that its client does not time out.
const SKIPPED_BYTES_MAX: usize = 32 << 20;

/// The state after one log entry, pinned.
#[derive(Debug)]
pub struct StateAt {
    /// The last entry that it includes.
    pub last: EntryId,
    /// The feature level at that entry.
    pub(crate) level: u32,
    /// The leader time at which it was pinned; 0 if that is unknown.
    pub(crate) leader_ms: u64,
    /// Whether that entry was the last applied one.
    pub(crate) is_newest: bool,
    /// For mere changes, the short state hashes before and after them.
    pub(crate) hashes: [u32; 2],
    snapshot: Option<Snapshot>,
    /// The entries after the snapshot.
    slices: Vec<LogSlice>,
    /// For each of these entries, whether its operations took effect.
    effects: Vec<bool>,
    /// `None` for mere changes, and if the state was pinned within an entry. All records are then read.
    live: Option<LiveVersions>,
}

/// Why a node cannot send the changes after an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoChanges {
    /// They have left the log, or it is no longer known which of them took effect.
    Gap,
    /// The node has not applied that entry.
    Diverged,
}

impl StateAt {
    /// Returns an upper estimate of the number of bytes that a reader will read from the disk.
    pub fn bytes(&self) -> u64 {
        self.snapshot.as_ref().map_or(0, Snapshot::bytes) + self.slices.iter().map(LogSlice::bytes).sum::<u64>()
    }
}

impl Log {
    /// Pins the state after the last applied entry. All applied entries must be frozen.
    pub fn state_at(&self, applier: &Applier) -> StateAt {
        let applied = applier.applied();
        let hinted = self.hinted();
        assert!(hinted <= applied, "hints cover the entries up to {hinted}, but only {applied} is applied");
        let live = (!applier.is_within_entry()).then(|| LiveVersions::pin(&self.store));
        StateAt { snapshot: self.snapshot(), live, ..self.entries_between(applier, hinted, applied) }
    }

    /// Pins only the applied entries that follow `after`: about `budget` bytes of them, and all of one feature level.
    pub(crate) fn changes_after(
        &self,
        applier: &Applier,
        after: EntryId,
        budget: u64,
    ) -> std::result::Result<StateAt, NoChanges> {
        let applied = applier.applied();
        let first = after.index.saturating_add(1);
        if first < self.first().max(applier.first_effect_flag()) {
            return Err(NoChanges::Gap);
        }
        if after.index > applied || self.term_of(after.index) != after.term {
            return Err(NoChanges::Diverged);
        }
        let mut last = after.index + if first <= applied { self.fit(first, applied, budget) } else { 0 };
        let level_at = |index| self.membership_at(index).membership.level;
        while last > first && level_at(last) != level_at(first) {
            last = self.membership_at(last).id.index - 1;
        }
        let hashes = [after.index, last].map(|index| applier.short_hash_after(index));
        Ok(StateAt { hashes, ..self.entries_between(applier, after.index, last) })
    }

    /// Pins the entries in `(after, last]`.
    fn entries_between(&self, applier: &Applier, after: u64, last: u64) -> StateAt {
        let mut slices = Vec::new();
        let mut next = after + 1;
        while next <= last {
            let count = self.fit(next, last, SLICE_BYTES);
            slices.extend(self.pieces(next, count));
            next += count;
        }
        StateAt {
            last: EntryId { term: self.term_of(last), index: last },
            level: self.membership_at(last).membership.level,
            leader_ms: 0,
            is_newest: last == applier.applied(),
            hashes: [0; 2],
            snapshot: None,
            slices,
            effects: if last > after { applier.effects(after + 1, last) } else { Vec::new() },
            live: None,
        }
    }
}

impl SnapshotMaker {
    /// Returns the id of this node's cluster.
    pub fn cluster(&self) -> u128 {
        self.owner.cluster
    }

    /// Returns a reader for a pinned state of this node.
    pub fn read_state(&self, state: StateAt) -> StateReader {
        let snapshot = state.snapshot.map(|snapshot| self.read(snapshot, SnapshotPosition::default()));
        let records = AllRecords {
            snapshot,
            slices: state.slices.into_iter(),
            effects: state.effects.into_iter(),
            entries: Vec::new(),
            entry_start: 0,
            payload_read: 0,
        };
        StateReader { records, last: state.last, live: state.live }
    }
}

/// Reads a [`StateAt`] sequentially, and unpins each part once it is read.
#[derive(Debug)]
pub struct StateReader {
    records: AllRecords,
    last: EntryId,
    live: Option<LiveVersions>,
}

impl StateReader {
    /// Appends records to `out` and returns their number, or 0 at the end.
    ///
    /// The records take about `budget` bytes, but a single one can be larger. Each record holds one operation that took
    /// effect, with the index and term of its entry, and a call may end within an entry. If a key occurs several times,
    /// the highest index wins, and within one index the last record. A corruption error names the file and offset.
    pub fn read(&mut self, budget: usize, out: &mut Vec<u8>) -> Result<u32> {
        let Some(live) = &self.live else { return self.records.read(budget, out) };
        let start = out.len();
        let mut count = 0;
        let mut skipped_bytes = 0;
        while out.len() - start <= budget / 2 && skipped_bytes < SKIPPED_BYTES_MAX {
            let mut kept_end = out.len();
            if self.records.read(budget - (kept_end - start), out)? == 0 {
                return Ok(count);
            }
            let mut next = kept_end;
            while next < out.len() {
                let (record, length) = record::view(&out[next..]);
                if data_file::only_op(&record).is_some_and(|op| live.contains(op.key(), record.id.index)) {
                    out.copy_within(next..next + length, kept_end);
                    kept_end += length;
                    count += 1;
                } else {
                    skipped_bytes += length;
                }
                next += length;
            }
            out.truncate(kept_end);
            live.check()?;
        }
        if count == 0 {
            // No records would mean the end.
            data_file::encode_record(out, self.last, Operation::Delete { key: NEVER }.into());
            count = 1;
        }
        Ok(count)
    }
}

/// Reads the records of the snapshot, and then the effects of the later entries.
#[derive(Debug)]
struct AllRecords {
    snapshot: Option<SnapshotReader>,
    slices: std::vec::IntoIter<LogSlice>,
    effects: std::vec::IntoIter<bool>,
    /// Buffer for the entries of one log slice.
    entries: Vec<u8>,
    /// Where the next entry starts in it, and how much of its payload is read.
    entry_start: usize,
    payload_read: usize,
}

impl AllRecords {
    /// As [`StateReader::read`].
    fn read(&mut self, budget: usize, out: &mut Vec<u8>) -> Result<u32> {
        let start = out.len();
        let mut count = 0;
        // The next chunk can be larger than the remaining budget, so stop at half of it.
        while out.len() - start <= budget / 2 {
            if let Some(snapshot) = &mut self.snapshot {
                match snapshot.read(budget - (out.len() - start), out)? {
                    Some((_, records)) => count += records,
                    None => self.snapshot = None,
                }
            } else if self.entry_start < self.entries.len() {
                count += self.continue_entry(start.saturating_add(budget), out)?;
            } else if let Some(slice) = self.slices.next() {
                slice.write_to(&mut self.entries)?;
            } else {
                break;
            }
        }
        Ok(count)
    }

    /// Appends the effects of the next entry until `out` has `enough` bytes, and returns their number.
    fn continue_entry(&mut self, enough: usize, out: &mut Vec<u8>) -> Result<u32> {
        let (entry, bytes) = record::view(&self.entries[self.entry_start..]);
        let took_effect = self.effects.as_slice()[0];
        let unread = if took_effect { &entry.payload[self.payload_read..] } else { &[] };
        let mut count = 0;
        for op in record::ops(unread).flatten() {
            self.payload_read += op.bytes();
            let Some(op) = op.effect() else { continue };
            buffers::reserve(out, record::HEADER_BYTES + op.bytes())
                .map_err(|source| Error::io("copy a value")(source))?;
            data_file::encode_record(out, entry.id, op);
            count += 1;
            if out.len() >= enough && self.payload_read < entry.payload.len() {
                return Ok(count);
            }
        }
        self.effects.next();
        self.entry_start += bytes;
        self.payload_read = 0;
        if self.entry_start == self.entries.len() {
            self.entries = Vec::new();
            self.entry_start = 0;
        }
        Ok(count)
    }
}
