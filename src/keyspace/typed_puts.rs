//! Decides when strings are stored by typed puts. A read of a plain put verifies and searches its whole record. A typed
//! put has its own CRC and location, but takes 13 more bytes, and a condition on its key must repeat the key.

use crate::service::limits::has_room_for_value;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{Change, MAX_VALUE, Op, Operation, TypedPut};
use crate::storage::files::value_type::ValueKind;

/// A read of a plain put passes at most this many operations, and this many bytes besides its own.
const PASSED_OPERATIONS_MAX: usize = 16;
const PASSED_BYTES_MAX: usize = 2 << 10;
/// The most that the guards and the origin add to a record.
const LATER_BYTES_MAX: usize = 64 << 10;

/// Whether a record of these operations, followed by `appended_bytes`, would make the read of a plain put slow.
pub(crate) fn are_due<'a>(ops: impl ExactSizeIterator<Item = Op<'a>>, appended_bytes: usize, level: u32) -> bool {
    let count = ops.len();
    if (count == 1 && appended_bytes == 0) || !Feature::BulkRecords.is_available_at(level) {
        return false;
    }
    let mut bytes = appended_bytes;
    let mut shortest_put = usize::MAX;
    for op in ops {
        bytes += op.bytes();
        if typed_form(op).is_some() {
            shortest_put = shortest_put.min(op.bytes());
        }
    }
    bytes.checked_sub(shortest_put).is_some_and(|passed| count > PASSED_OPERATIONS_MAX || passed > PASSED_BYTES_MAX)
}

/// Returns the operations with typed puts in place of plain puts, if that is due and the longer record still fits. A
/// compare-and-set becomes two operations, which shifts the positions of later conditions.
pub(super) fn convert<'a>(ops: impl ExactSizeIterator<Item = Op<'a>> + Clone, level: u32) -> Option<Vec<Op<'a>>> {
    if !are_due(ops.clone(), 0, level) {
        return None;
    }
    let mut converted = Vec::with_capacity(ops.len());
    for op in ops {
        if let Op::Plain(Operation::CompareAndSet { key, expected, .. }) = op {
            converted.push(Operation::Check { key, version: expected }.into());
        }
        converted.push(typed_form(op).unwrap_or(op));
    }
    let bytes = converted.iter().map(Op::bytes).sum::<usize>() + LATER_BYTES_MAX;
    (bytes <= MAX_VALUE && has_room_for_value(bytes)).then_some(converted)
}

/// Returns the typed put with the effect of a plain put.
fn typed_form(op: Op<'_>) -> Option<Op<'_>> {
    let Op::Plain(operation) = op else { return None };
    let Change::Stored { value, life: expires_at } = operation.change()? else { return None };
    Some(Op::Typed(TypedPut { key: operation.key(), value, expires_at, kind: ValueKind::default(), shrinks: false }))
}

#[cfg(test)]
mod tests;
