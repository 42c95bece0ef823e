//! Loads the index from hints at startup. Runs before any entry is applied, and reads no records.

use crate::error::Result;
use crate::runtime::memory::records::note_stored;
use crate::storage::disk::Disk;
use crate::storage::files::data_file::ValueFile;
use crate::storage::files::hint::{self, Hint, HintKey};
use crate::storage::files::location::Location;
use crate::storage::files::segment::Segment;
use crate::storage::files::sizing::Sizing;
use crate::storage::files::value_type::ValueKind;
use crate::storage::index::keydir::{IndexedValue, ValueEntry};
use crate::storage::index::store::Store;
use std::sync::Arc;

/// Hints are buffered until they exceed this size or their share of the memory; then their keys are loaded. The limit
/// is small in tests, which have small files.
const HINT_BUFFER_BYTES: u64 = if cfg!(test) { 1 << 10 } else { 512 << 20 };

/// Buffers hints and loads their keys in rounds.
pub(in crate::storage) struct Loader<'a> {
    store: &'a Store,
    hints: Vec<Hint>,
    /// The number of the file of each hint.
    files: Vec<u32>,
    bytes: u64,
    max_bytes: u64,
    /// Number of rounds loaded so far.
    rounds: usize,
    /// The size of the index at which [`Loader::make_room`] acts next.
    crowded_bytes: u64,
    step_bytes: u64,
}

impl<'a> Loader<'a> {
    pub(in crate::storage) fn new(store: &'a Store, sizing: Sizing) -> Loader<'a> {
        let step_bytes = sizing.plan().hint_buffer_bytes_max();
        let max_bytes = HINT_BUFFER_BYTES.min(step_bytes);
        Loader {
            store,
            hints: Vec::new(),
            files: Vec::new(),
            bytes: 0,
            max_bytes,
            rounds: 0,
            crowded_bytes: sizing.plan().crowded_index_bytes(),
            step_bytes,
        }
    }

    pub(in crate::storage) fn add(&mut self, segment: &Arc<Segment>, hint: Hint) {
        self.store.register_segment(Arc::clone(segment));
        self.bytes += hint.bytes() as u64;
        self.hints.push(hint);
        self.files.push(segment.id());
        if self.bytes > self.max_bytes {
            self.load(0);
        }
    }

    /// Applies the tombstones of all `files` if the index has become very large. Files are not loaded in the order of
    /// their records, so the index can hold deleted keys beside the keys that took their place.
    pub(in crate::storage) fn make_room(&mut self, disk: &dyn Disk, files: &[ValueFile]) -> Result<()> {
        if self.store.index_bytes() < self.crowded_bytes {
            return Ok(());
        }
        for file in files {
            apply_tombstones(self.store, &file.hint(disk)?);
        }
        self.crowded_bytes = self.crowded_bytes.max(self.store.index_bytes() + self.step_bytes);
        Ok(())
    }

    /// Loads the remaining hints. About `more` further keys, which are in no hint, are expected. Returns whether the
    /// tombstones must be applied again, because a later round may have resurrected older values of their keys.
    pub(in crate::storage) fn finish(mut self, more: usize) -> bool {
        self.load(more);
        self.rounds > 1
    }

    fn load(&mut self, more: usize) {
        let keys = hint::newest(&self.hints).map(|(place, key)| index_entry(self.files[place.hint as usize], key));
        self.store.load(keys, more);
        self.hints.clear();
        self.files.clear();
        self.bytes = 0;
        self.rounds += 1;
    }
}

/// Applies the tombstones of a hint, except where the index has a newer value.
pub(in crate::storage) fn apply_tombstones(store: &Store, hint: &Hint) {
    let tombstones = hint.keys().filter(|key| key.value_bytes.is_none());
    store.load(tombstones.map(|key| index_entry(0, key)), 0);
}

/// Converts a key of a hint to its form in the index: key, version, and the value (`None` for a tombstone).
fn index_entry(segment: u32, key: HintKey<'_>) -> (&[u8], u64, Option<IndexedValue>) {
    let HintKey { key, version, offset, record_bytes, value_bytes, expires_at, typed } = key;
    note_stored(record_bytes.into());
    let value = value_bytes.map(|value_bytes| {
        let entry =
            ValueEntry::new(version, Location { segment, offset, bytes: record_bytes }, value_bytes, expires_at > 0);
        let ValueKind { collection, length, .. } = typed.unwrap_or_default();
        IndexedValue { entry: entry.with_type(typed.map(|kind| kind.value_type)), expires_at, collection, length }
    });
    (key, version, value)
}
