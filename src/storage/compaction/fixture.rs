//! Checks the result of a merge against all hints.

use crate::storage::compaction::merge::Merger;
use crate::storage::files::data_file::ValueFile;
use crate::storage::files::hint::{self, Hint};
use crate::storage::log::Log;
use crate::storage::log::jobs::Merged;
use std::collections::BTreeMap;

impl Merger {
    /// Panics if a start after this merge would find an older put in place of a dropped tombstone. `log` must not list
    /// the outputs yet. Checks nothing if a hint is unreadable.
    pub(crate) fn assert_no_key_returns(&self, log: &Log, merged: &Merged) {
        let Some(snapshot) = log.snapshot() else { return };
        let (inputs, mut remaining): (Vec<ValueFile>, Vec<ValueFile>) =
            snapshot.files.into_iter().partition(|file| merged.inputs.contains(&file.segment.id()));
        remaining.extend(merged.outputs.iter().cloned());
        let read = |files: &[ValueFile]| -> Option<Vec<Hint>> {
            files.iter().map(|file| file.hint(&*self.owner.disk).ok()).collect()
        };
        let (Some(inputs), Some(remaining)) = (read(&inputs), read(&remaining)) else { return };
        let tombstones = hint::newest(&inputs).filter(|(_, found)| found.value_bytes.is_none());
        let deleted: BTreeMap<&[u8], u64> = tombstones.map(|(_, found)| (found.key, found.version)).collect();
        for (_, found) in hint::newest(&remaining).filter(|(_, found)| found.value_bytes.is_some()) {
            let deleted_at = deleted.get(found.key).copied().unwrap_or(0);
            assert!(deleted_at < found.version, "{} returns, deleted at {deleted_at}", found.key.escape_ascii());
        }
    }
}
