//! Validates records that are bound to a log index, for WATCH. An absent key has no version, so the condition "the key
//! is absent" also holds if the key was set and deleted again since the transaction ran (an ABA problem). The leader
//! checks for that before it proposes the record.

use crate::replica::event::ClientBatch;
use crate::replica::outcome::{Outcome, Reply};
use crate::storage::files::record::{self, Change, MAX_OPERATIONS, Operation};
use crate::storage::files::reserved::NEVER;
use crate::storage::index::applier::Applier;
use ahash::{HashMap, HashMapExt};

pub(crate) fn has_bound_record(records: &[u8]) -> bool {
    record::split(records).any(|record| record::bound_index(record).is_some())
}

/// Refuses each bound write that expects an absent key which may have been deleted after the bound index, and removes
/// it from the batch.
pub(crate) fn refuse_stale<C: Clone>(batch: &mut ClientBatch<C>, applier: &Applier, replies: &mut Vec<Reply<C>>) {
    let failed = failed_operations(&batch.records, applier);
    if failed.iter().all(Option::is_none) {
        return;
    }
    let refusal = |failed: Option<u16>| failed.map(|operation| Outcome::Refused { operation, current: 0 });
    batch.remove_refused(failed.into_iter().map(refusal), replies);
}

/// Returns the first failing operation of each record. The result is empty if no bound record expects an absent key.
fn failed_operations(records: &[u8], applier: &Applier) -> Vec<Option<u16>> {
    let bound = record::split(records).filter(|record| record::bound_index(record).is_some());
    let mut absent = bound.flat_map(watched).filter(expects_absent).peekable();
    if absent.peek().is_none() {
        return Vec::new();
    }
    // For each of these keys, the last unapplied entry that deletes it; 0 for none.
    let mut removed_at = HashMap::new();
    removed_at.extend(absent.map(|operation| (operation.key(), 0)));
    for (index, key) in applier.staged_removals() {
        if let Some(at) = removed_at.get_mut(key) {
            *at = index;
        }
    }
    let mut failed = Vec::new();
    for record in record::split(records) {
        let first = record::bound_index(record).and_then(|index| {
            let is_stale = |key| removed_at[key] > index || applier.removed_after(key, index);
            watched(record).position(|operation| expects_absent(&operation) && is_stale(operation.key()))
        });
        if first.is_none() {
            note_removals(record, &mut removed_at);
        }
        failed.push(first.map(|operation| u16::try_from(operation).unwrap_or(u16::MAX)));
    }
    failed
}

/// Marks the keys that a record of the batch removes. A large one counts as removing all: the transactions after it
/// then run again, and wait until it is applied.
fn note_removals(record: &[u8], removed_at: &mut HashMap<&[u8], u64>) {
    if operations(record).nth(MAX_OPERATIONS).is_some() {
        for at in removed_at.values_mut() {
            *at = u64::MAX;
        }
        return;
    }
    for removal in operations(record).filter(|operation| operation.change() == Some(Change::Removed)) {
        if let Some(at) = removed_at.get_mut(removal.key()) {
            *at = u64::MAX;
        }
    }
}

/// The operations that may concern a watched key; see [`record::bind_index`].
fn watched(record: &[u8]) -> impl Iterator<Item = Operation<'_>> {
    operations(record).take_while(|operation| operation.key() != NEVER)
}

fn operations(record: &[u8]) -> impl Iterator<Item = Operation<'_>> {
    record::operations(record::view(record).0.payload).flatten()
}

fn expects_absent(operation: &Operation<'_>) -> bool {
    matches!(
        operation,
        Operation::Check { version: 0, .. }
            | Operation::CompareAndSet { expected: 0, .. }
            | Operation::End { version: 0, .. }
    )
}
