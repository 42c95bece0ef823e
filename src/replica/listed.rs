//! Validates the record of a transaction that has listed or counted keys. No condition can say that no other key has
//! appeared, so the leader checks that when the record gets its position in the log.
//!
//! Such a record is alone in its batch, is bound to a log index, and begins with a check of one [`LISTED`] key for each
//! prefix. These keys never exist, so nodes of every release apply it alike.

use crate::storage::files::record::{self, Operation};
use crate::storage::files::reserved::{LISTED, NEVER};
use crate::storage::index::applier::Applier;
use crate::storage::index::prefixes::Prefixes;

/// If an entry after the bound index changes a listed key, replaces the record with one whose condition fails. Its
/// refusal thus comes once that entry is applied. Any earlier, the transaction would run again on the same state.
pub(crate) fn void_if_stale(records: &mut Vec<u8>, applier: &Applier) {
    if !records.is_empty() && is_stale(records, applier) {
        assert_eq!(record::split(records).count(), 1, "a transaction that lists keys shares its batch");
        records.clear();
        record::encode_operation(records, &Operation::Check { key: NEVER, version: 1 });
    }
}

fn is_stale(record: &[u8], applier: &Applier) -> bool {
    let Some(since) = record::bound_index(record) else { return false };
    let operations = record::operations(record::view(record).0.payload).flatten();
    let listed: Prefixes = operations.map_while(|operation| operation.key().strip_prefix(LISTED)).collect();
    if listed.is_empty() {
        return false;
    }
    applier.staged_changes().any(|key| listed.covers(key))
        || listed.may_have_changed(applier.store().history(), since, applier.applied())
}
