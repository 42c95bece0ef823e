//! The *weight* of a key is the disk space that the key takes in a data file and its hint. The keys of one log entry
//! share a header, so a merge or a snapshot can need much more space for them than the log did.

use crate::storage::files::data_file::record_bytes_of;
use crate::storage::files::hint::{self, HintCounts, HintKey};
use crate::storage::files::record::{self, Change, Kind};
use crate::storage::files::segment::HEADER_BLOCK;
use crate::storage::files::value_type::ValueType;

/// The headers of a file and of its hint.
pub(crate) const FILE_HEADER_BYTES: u64 = HEADER_BLOCK + hint::HEADER_BYTES as u64;
/// The hint of a segment has the offset of each entry.
pub(in crate::storage) const HINT_BYTES_PER_ENTRY: u64 = 4;
/// The fixed fields of a key in a hint.
const HINT_BYTES_PER_KEY: usize = 24;

/// The bytes of a key in a hint. `typed` is the type, if a typed put stored the value.
#[inline]
pub(in crate::storage) fn hint_bytes(key: &[u8], has_expiry: bool, typed: Option<ValueType>) -> u64 {
    let expiry_bytes = if has_expiry { size_of::<u64>() } else { 0 };
    (HINT_BYTES_PER_KEY + expiry_bytes + typed.map_or(0, ValueType::metadata_bytes) + key.len()) as u64
}

pub(in crate::storage) fn hint_bytes_of(key: &HintKey<'_>) -> u64 {
    hint_bytes(key.key, key.expires_at > 0, key.typed.map(|kind| kind.value_type))
}

pub(in crate::storage) fn tombstone_weight(key: &[u8]) -> u64 {
    (record::HEADER_BYTES + Change::Removed.of(key).bytes()) as u64 + hint_bytes(key, false, None)
}

pub(in crate::storage) fn weight_of(key: &HintKey<'_>) -> u64 {
    if key.value_bytes.is_some() { record_bytes_of(key) + hint_bytes_of(key) } else { tombstone_weight(key.key) }
}

impl HintCounts {
    pub(in crate::storage) fn tombstone_weight(&self) -> u64 {
        self.deletion_bytes + self.deleted_key_bytes + self.tombstones * HINT_BYTES_PER_KEY as u64
    }
}

/// The disk space of a node, in bytes. A file counts together with its hint.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Footprint {
    /// All segments and data files, including those that only readers still pin.
    pub(crate) files: u64,
    /// The hints that are not written yet.
    pub(crate) unwritten_hints: u64,
    /// The weight of all current values and all tombstones, and the headers of their files.
    pub(crate) weight: u64,
    /// The part of the weight that tombstones have.
    pub(crate) tombstones: u64,
    /// The space in which any one file can be merged, if that merge shrinks the file.
    pub(crate) floor: u64,
}

/// The space that log records take later, if all their operations take effect.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RecordWeights {
    pub(crate) hint_bytes: u64,
    pub(crate) puts: u64,
    pub(crate) tombstones: u64,
    pub(crate) largest_put: u64,
}

impl RecordWeights {
    /// Visits every operation of these valid records.
    pub(crate) fn of(records: &[u8]) -> RecordWeights {
        let mut weights = RecordWeights::default();
        for (record, _) in record::split(records).map(record::view) {
            weights.hint_bytes += HINT_BYTES_PER_ENTRY;
            if record.kind != Kind::Command {
                continue;
            }
            for key in record::ops(record.payload).flatten().filter_map(|op| HintKey::of(&op, 0, 0, 0, 0)) {
                let weight = weight_of(&key);
                weights.hint_bytes += hint_bytes_of(&key);
                if key.value_bytes.is_some() {
                    weights.puts += weight;
                    weights.largest_put = weights.largest_put.max(weight);
                } else {
                    weights.tombstones += weight;
                }
            }
        }
        weights
    }
}

/// The most that a merge writes if it shrinks a file of `size` bytes, whose keys have this `weight`. A file that is
/// nearly all one value needs no merge until that value is gone.
pub(crate) fn merge_bytes(size: u64, weight: u64, largest_value: u64) -> u64 {
    if largest_value >= size - size / 16 { 0 } else { size.min(weight) }
}
