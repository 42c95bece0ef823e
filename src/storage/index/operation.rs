//! One operation of a committed entry: its condition, and its effect on the state.

use crate::raft::EntryId;
use crate::storage::files::location::Location;
use crate::storage::files::record::{Op, Operation, TypedPut};
use crate::storage::files::reserved::ELEMENTS;
use crate::storage::files::state_hash::PriorVersions;
use crate::storage::files::value_type::ValueType;
use crate::storage::index::history::Recorder;
use crate::storage::index::keydir::{IndexedValue, ValueEntry};
use crate::storage::index::state::AppliedState;
use smallvec::SmallVec;

/// The number of operations whose keys are prefetched together.
pub(super) const PREFETCHED_MAX: usize = 32;

/// A staged entry, without its operations.
#[derive(Debug)]
pub(super) struct PendingEntry {
    pub(super) id: EntryId,
    pub(super) location: Location,
    /// How many operations are staged for it; none if it is large.
    pub(super) operations: usize,
    /// The CRC of its record's header.
    pub(super) crc: u32,
    pub(super) has_messages: bool,
    pub(super) has_events: bool,
    pub(super) is_large: bool,
}

#[derive(Debug)]
pub(super) struct PendingOperation {
    /// A short key is inline, which saves an allocation when it is staged and a cache miss when it is applied. For a
    /// range count, the start and then the end.
    pub(super) key: SmallVec<u8, 36>,
    pub(super) action: PendingAction,
}

impl PendingOperation {
    /// Copies the operation at `op_offset` in its record. It must be neither an origin nor a message.
    pub(super) fn of(op: &Op<'_>, op_offset: u32) -> PendingOperation {
        let mut key = SmallVec::from(op.key());
        if let Op::RangeCount { end, .. } = op {
            key.extend_from_slice_copy(end);
        }
        PendingOperation { key, action: PendingAction::of(op, op_offset) }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum PendingAction {
    Set { value_bytes: u32 },
    Delete,
    CompareAndSet { expected: u64, value_bytes: u32 },
    Check { version: u64 },
    Present,
    SetWithExpiry { value_bytes: u32, expires_at: u64 },
    Remove,
    Expire { version: u64 },
    Typed { value_bytes: u32, op_offset: u32, expires_at: u64, value_type: ValueType, collection: u64, length: u32 },
    RangeCount { start_bytes: u32, count: u64 },
}

impl PendingAction {
    /// The action of the operation at `op_offset` in its record.
    fn of(op: &Op<'_>, op_offset: u32) -> PendingAction {
        let operation = match *op {
            Op::Plain(operation) => operation,
            Op::Origin { .. } | Op::Message { .. } | Op::Events(_) => {
                unreachable!("origins, messages and events are never pending")
            }
            Op::RangeCount { start, count, .. } => {
                return PendingAction::RangeCount { start_bytes: start.len() as u32, count };
            }
            Op::Typed(TypedPut { value, expires_at, kind, .. }) => {
                return PendingAction::Typed {
                    value_bytes: value.len() as u32,
                    op_offset,
                    expires_at,
                    value_type: kind.value_type,
                    collection: kind.collection,
                    length: kind.length,
                };
            }
        };
        match operation {
            Operation::Set { value, .. } => PendingAction::Set { value_bytes: value.len() as u32 },
            Operation::Delete { .. } => PendingAction::Delete,
            Operation::CompareAndSet { expected, value, .. } => {
                PendingAction::CompareAndSet { expected, value_bytes: value.len() as u32 }
            }
            Operation::Check { version, .. } => PendingAction::Check { version },
            Operation::Present { .. } => PendingAction::Present,
            Operation::SetWithLife { value, life, .. } => {
                PendingAction::SetWithExpiry { value_bytes: value.len() as u32, expires_at: life }
            }
            Operation::Remove { .. } => PendingAction::Remove,
            Operation::End { version, .. } => PendingAction::Expire { version },
        }
    }
}

/// What the operations of an entry have found so far.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Number of operations that were passed to [`Findings::check`].
    pub(super) operations: usize,
    /// The position of the operation whose condition failed, and the version of its key.
    pub(super) failed: Option<(usize, u64)>,
    /// How many of those that took effect found their key.
    pub(super) existed: usize,
    pub(super) versions: PriorVersions,
}

impl Findings {
    /// Evaluates the condition of the next operation, unless an earlier one has failed.
    pub(super) fn check(&mut self, state: &AppliedState, operation: &PendingOperation) {
        if self.failed.is_none()
            && let Some(current) = failed_condition(state, operation)
        {
            self.failed = Some((self.operations, current));
            self.versions.push(current);
        }
        self.operations += 1;
    }

    /// Applies the next operation. All conditions of the entry must hold.
    pub(super) fn apply(
        &mut self,
        state: &mut AppliedState,
        changes: &mut Recorder,
        operation: &PendingOperation,
        entry: &PendingEntry,
    ) {
        let version_before = take_effect(state, changes, operation, entry);
        self.versions.push(version_before);
        self.existed += usize::from(version_before > 0);
    }
}

/// Evaluates an operation's condition. If it fails, returns the current version of the key, or the number of keys in
/// the range.
fn failed_condition(state: &AppliedState, operation: &PendingOperation) -> Option<u64> {
    let needed = match operation.action {
        PendingAction::Set { .. }
        | PendingAction::SetWithExpiry { .. }
        | PendingAction::Typed { .. }
        | PendingAction::Remove => {
            return None;
        }
        PendingAction::RangeCount { start_bytes, count } => {
            let (start, end) = operation.key.split_at(start_bytes as usize);
            let end = if end.is_empty() { None } else { Some(end) };
            let found = state.keydir().count_between(start, end);
            return (found != count).then_some(found);
        }
        PendingAction::Delete | PendingAction::Present => None,
        PendingAction::CompareAndSet { expected, .. } => Some(expected),
        PendingAction::Check { version } | PendingAction::Expire { version } => Some(version),
    };
    let current = state.version(&operation.key);
    let holds = match needed {
        Some(version) => current == version,
        None => current != 0,
    };
    (!holds).then_some(current)
}

/// Applies an operation and returns the key's previous version, 0 if it was absent.
fn take_effect(
    state: &mut AppliedState,
    changes: &mut Recorder,
    operation: &PendingOperation,
    entry: &PendingEntry,
) -> u64 {
    let key = &operation.key;
    let plain = |value_bytes, expires_at| {
        let entry = ValueEntry::new(entry.id.index, entry.location, value_bytes, expires_at > 0);
        Some(IndexedValue { entry, expires_at, collection: 0, length: 0 })
    };
    let after = match operation.action {
        // A transaction created the key and removed it again. WATCH must notice that.
        PendingAction::Expire { version: 0 } => {
            state.note_removal(key, entry.id.index);
            state.count_tombstone(key);
            return 0;
        }
        PendingAction::Delete | PendingAction::Remove | PendingAction::Expire { .. } => None,
        PendingAction::Check { version: expected } | PendingAction::RangeCount { count: expected, .. } => {
            return expected;
        }
        PendingAction::Present => return state.version(key),
        PendingAction::Set { value_bytes } | PendingAction::CompareAndSet { value_bytes, .. } => plain(value_bytes, 0),
        PendingAction::SetWithExpiry { value_bytes, expires_at } => plain(value_bytes, expires_at),
        PendingAction::Typed { value_bytes, op_offset, expires_at, value_type, collection, length } => {
            let entry = ValueEntry::new(
                entry.id.index,
                Location { bytes: op_offset, ..entry.location },
                value_bytes,
                expires_at > 0,
            );
            Some(IndexedValue { entry: entry.with_type(Some(value_type)), expires_at, collection, length })
        }
    };
    let before = match after {
        Some(value) => state.put(key, value),
        None => state.delete(key, entry.id.index),
    };
    let replaced = before.map(|(value, _)| value);
    if replaced.is_some_and(|value| value.is_pieced()) || after.is_some_and(|value| value.entry.is_pieced()) {
        changes.record_pieced_heads(key, state.replace_pieced_head(key, after));
    } else if let Some(value) = replaced
        && key.starts_with(ELEMENTS)
        && state.keep_replaced_piece(key, &value, entry.id.index)
    {
        changes.record_replaced_piece(entry.id.index, &value);
    }
    changes.record(entry.id.index, key, before, after.map(|value| (value.entry, value.expires_at)));
    before.map_or(0, |(value, _)| value.version)
}
