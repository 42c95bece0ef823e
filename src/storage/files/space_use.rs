//! What a record needs space for, which decides how long it is admitted while a disk or the index fills up.
//!
//! The executor notes it in the unsealed header. Sealing overwrites the note, so it never reaches a log.

use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::reserved::{SETTINGS, USERS, is_reserved};

/// The note is in the last byte of the header's CRC.
const NOTE_AT: usize = record::HEADER_BYTES - 1;
/// This bit of the note marks *upkeep*: work of the cluster itself, such as the redelivery of a popped item.
const UPKEEP: u8 = 0x80;
/// A longer record holds data, and not just a lock or a lease.
const LOCK_BYTES_MAX: usize = 1024;

/// The greatest is refused first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SpaceUse {
    /// Takes something out of a queue, or adds nothing in all.
    #[default]
    Consuming = 1,
    /// May be what a worker does besides: it registers, takes a lock, or stores a job that it has just popped.
    Bookkeeping = 2,
    /// Is probably a producer's: its connection or its collection keeps growing. A worker may look like that too, and
    /// would lose a job if it were refused at once.
    Accumulating = 3,
    /// Lengthens a long list and is not a worker's, or is a plain write.
    Producing = 4,
}

impl SpaceUse {
    /// Notes it in the unsealed record at the start of the slice.
    pub(crate) fn note_in(self, record: &mut [u8]) {
        record[NOTE_AT] = self as u8;
    }

    /// The greatest use among these unsealed records.
    pub(crate) fn of(records: &[u8]) -> SpaceUse {
        record::split(records).map(SpaceUse::of_one).max().unwrap_or_default()
    }

    fn of_one(bytes: &[u8]) -> SpaceUse {
        let is_short = bytes.len() <= LOCK_BYTES_MAX;
        match bytes[NOTE_AT] & !UPKEEP {
            1 => SpaceUse::Consuming,
            2 => SpaceUse::Bookkeeping,
            3 => SpaceUse::Accumulating,
            0 if is_short && !record::may_grow_index(bytes) => SpaceUse::Consuming,
            0 if is_short && takes_lock(bytes) => SpaceUse::Bookkeeping,
            _ => SpaceUse::Producing,
        }
    }
}

/// Marks the unsealed record at the start of the slice as upkeep, which even a read-only cluster admits.
pub(crate) fn mark_upkeep(record: &mut [u8]) {
    record[NOTE_AT] |= UPKEEP;
}

pub(crate) fn is_upkeep(record: &[u8]) -> bool {
    record[NOTE_AT] & UPKEEP != 0
}

fn ops(bytes: &[u8]) -> impl Iterator<Item = Op<'_>> {
    record::ops(record::view(bytes).0.payload).flatten()
}

/// Whether it is a `SET` with `NX` and a TTL.
fn takes_lock(bytes: &[u8]) -> bool {
    ops(bytes).zip(ops(bytes).skip(1)).any(|(first, second)| match (first.untyped(), second.untyped()) {
        (Operation::Check { key: absent, version: 0 }, Operation::SetWithLife { key, .. }) => {
            absent == key && !is_reserved(key)
        }
        _ => false,
    })
}

/// Whether these records hold messages or events, and change no key.
pub(crate) fn only_publish(records: &[u8]) -> bool {
    let all = || record::split(records).flat_map(ops);
    all().all(|op| op.effect().is_none()) && all().any(|op| matches!(op, Op::Message { .. } | Op::Events([_, ..])))
}

/// Whether these records change no keys but cluster settings and users. An admin needs both to stop a producer.
pub(crate) fn only_change_settings(records: &[u8]) -> bool {
    record::split(records)
        .flat_map(ops)
        .all(|op| op.effect().is_none() || op.key().starts_with(SETTINGS) || op.key().starts_with(USERS))
}
