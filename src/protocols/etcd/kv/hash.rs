//! HashKV: a checksum that is equal on all nodes that have the same keys at a revision.

use super::compact::{check_readable, compact_revision};
use super::context::{Context, Failure};
use super::scan::{Moment, Scanner, lease_of};
use super::shape::key_range;
use crate::protocols::etcd::messages::HashKvResponse;
use std::ops::ControlFlow;

/// Hashes each key with its revision, its lease and the length of its value. Values are not read: the revision names
/// the entry that has written one, and its CRC protects it.
pub(in crate::protocols::etcd) fn hash(revision: u64, context: &Context<'_>) -> Result<HashKvResponse, Failure> {
    let values = context.values;
    check_readable(values, revision, values.store.applied()).map_err(Failure::Status)?;
    let mut hasher = crc32fast::Hasher::new();
    let all_keys = key_range(&[0], &[0]);
    _ = Scanner::for_reply(context).scan(&all_keys, &Moment::at(revision), usize::MAX, |_, key, found| {
        for number in [key.len() as u64, found.version, lease_of(&found) as u64, found.value_bytes.into()] {
            hasher.update(&number.to_le_bytes());
        }
        hasher.update(&key);
        Ok(ControlFlow::Continue(()))
    })?;
    let compacted = compact_revision(values).map_err(Failure::Status)?;
    Ok(HashKvResponse {
        header: Some(context.header.clone()),
        hash: hasher.finalize(),
        compact_revision: if compacted == 0 { -1 } else { compacted as i64 },
        hash_revision: revision as i64,
    })
}
