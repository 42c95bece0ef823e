//! What the leader must know about all operations of a record before it proposes it. The builder of a long record
//! notes that in the unsealed header, so that the Raft thread need not visit them. A record without a summary is
//! searched.
//!
//! The summary takes the first three bytes of the header CRC: three flags, and above them the size of the origins, with
//! which the record ends. A short record may instead have the mark of a [chain](super::put_chain) there.

use crate::storage::files::origin_layout::RequestId;
use crate::storage::files::record::{self, HEADER_BYTES, Op};
use byteorder::{ByteOrder, LE};

const SUMMARY_AT: usize = 28;
const PRESENT: u32 = 1;
const ADDS_VALUES: u32 = 2;
const GROWS_INDEX: u32 = 4;
/// No summary has this value, since it lacks [`PRESENT`].
const CHAINED: u32 = 2;
const FLAG_BITS: u32 = 3;
/// Stands for this size of origins, or any larger one.
const ORIGIN_BYTES_MAX: usize = (1 << (24 - FLAG_BITS)) - 1;
/// A shorter record is searched quickly enough.
const RECORD_BYTES_MIN: usize = 64 << 10;

/// Summarizes an unsealed command, if it is long. No operation may be added afterwards.
pub(crate) fn write(record: &mut [u8]) {
    if record.len() < RECORD_BYTES_MIN {
        return;
    }
    let first_origin =
        record::placed_ops(&record[HEADER_BYTES..]).find(|(_, op)| matches!(op, Some(Op::Origin { .. })));
    let origin_bytes = first_origin.map_or(0, |(offset, _)| record.len() - offset as usize);
    let mut summary = (origin_bytes.min(ORIGIN_BYTES_MAX) as u32) << FLAG_BITS | PRESENT;
    if record::may_add_values(record) {
        summary |= ADDS_VALUES;
    }
    if record::may_grow_index(record) {
        summary |= GROWS_INDEX;
    }
    LE::write_u24(&mut record[SUMMARY_AT..], summary);
}

/// Marks an unsealed put as a part of a chain. A summary replaces the mark, and the put then ends its chain or fails.
pub(crate) fn mark_chained(record: &mut [u8]) {
    LE::write_u24(&mut record[SUMMARY_AT..], CHAINED);
}

pub(crate) fn is_chained(record: &[u8]) -> bool {
    LE::read_u24(&record[SUMMARY_AT..]) == CHAINED
}

fn read(record: &[u8]) -> Option<u32> {
    Some(LE::read_u24(&record[SUMMARY_AT..])).filter(|summary| summary & PRESENT != 0)
}

/// [`record::may_add_values`] for unsealed records.
pub(crate) fn may_add_values(records: &[u8]) -> bool {
    any_has(records, ADDS_VALUES, record::may_add_values)
}

/// [`record::may_grow_index`] for unsealed records.
pub(crate) fn may_grow_index(records: &[u8]) -> bool {
    any_has(records, GROWS_INDEX, record::may_grow_index)
}

fn any_has(records: &[u8], flag: u32, search: fn(&[u8]) -> bool) -> bool {
    record::split(records).any(|record| read(record).map_or_else(|| search(record), |summary| summary & flag != 0))
}

/// Returns the keys of an unsealed record's origins.
pub(crate) fn origins_of(record: &[u8]) -> impl Iterator<Item = RequestId> {
    let noted = read(record).map(|summary| (summary >> FLAG_BITS) as usize);
    let start = noted.filter(|bytes| *bytes < ORIGIN_BYTES_MAX).map_or(HEADER_BYTES, |bytes| record.len() - bytes);
    let ops = record::ops(&record[start..]).flatten();
    ops.filter_map(|op| if let Op::Origin { key, .. } = op { Some(RequestId::from_key(key)) } else { None })
}

#[cfg(test)]
mod tests;
