//! The entry of a *solo job*: a job that reads the applied state itself, chooses its conditions, and shares its entry
//! with no other. So each of its runs that takes effect has a revision of its own.

use crate::keyspace::blind::WriteSize;
use crate::keyspace::entry::Key;
use crate::keyspace::txn::Stop;
use crate::storage::files::record::{Change, Op, Operation, RecordLimits, encode_ops_if_valid};
use crate::storage::files::reserved::is_reserved;
use crate::storage::index::history_range::KeyRange;

#[derive(Debug, Default)]
pub(crate) struct SoloEntry {
    /// The unsealed record.
    pub(crate) record: Vec<u8>,
    /// The keys that the entry checks and does not change. They are not busy, so the writes that one lock guards share
    /// a commit. A later writer of such a key follows the entry in the log.
    pub(crate) compared: Vec<Key>,
    /// The ranges whose keys it counts.
    pub(crate) ranges: Vec<KeyRange>,
    /// The keys of the leases that must exist.
    pub(crate) leases: Vec<Box<[u8]>>,
}

impl SoloEntry {
    /// Encodes the operations. Fails if they exceed the limits of an entry.
    pub(super) fn new(ops: &[Op<'_>], level: u32) -> Result<SoloEntry, Stop> {
        let mut size = WriteSize::default();
        let mut entry = SoloEntry::default();
        for op in ops {
            let stores = matches!(op.untyped().change(), Some(Change::Stored { .. }));
            size.add(1, op.bytes(), stores.then(|| op.bytes()));
            if let Op::Plain(Operation::Present { key }) = *op {
                entry.leases.push(key.into());
            }
            if let Op::RangeCount { start, end, .. } = *op {
                entry.ranges.push(KeyRange::Span { start: start.into(), end: (!end.is_empty()).then(|| end.into()) });
            }
        }
        size.check_at_level(level)?;
        let is_valid = encode_ops_if_valid(&mut entry.record, ops, RecordLimits::at(level));
        if !is_valid {
            return Err(Stop::beyond_limit("a key is too long for the log; use a shorter one"));
        }
        Ok(entry)
    }
}

/// Returns the keys that are busy while an entry with these operations is in flight.
pub(super) fn changed_keys<'a>(ops: &[Op<'a>]) -> impl Iterator<Item = &'a [u8]> {
    ops.iter().map(Op::untyped).filter(|operation| operation.change().is_some()).map(|operation| operation.key())
}

/// Returns the keys that must be free of other writers before these operations are proposed. Conditions on reserved
/// keys, such as leases and users, wait for no writer.
pub(super) fn used_keys<'a>(ops: &[Op<'a>]) -> impl Iterator<Item = &'a [u8]> {
    let operations = ops.iter().map(Op::untyped);
    operations
        .filter(|operation| !is_reserved(operation.key()) || operation.change().is_some())
        .map(|operation| operation.key())
}
