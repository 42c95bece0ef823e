//! The mark in a cluster's id which says that the cluster is meant to have a certain feature level.
//!
//! Every cluster starts at level 1. Whether it may leave that level unasked must be known after restarts, compactions
//! and snapshots, and the id is the one thing that every release stores and passes on unchanged. So its low 32 bits are
//! a checksum of the other bits and of the level. The random id of an older release has that by a chance of 2^-32.

use crate::storage::files::feature::Feature;
use crate::storage::files::membership::{LEVEL, LEVEL_MAX};

/// Returns `id` with the mark of `level`.
pub(crate) fn marked(id: u128, level: u32) -> u128 {
    let random = id >> 32 << 32;
    let mark = crc32fast::hash(&(random | u128::from(level)).to_le_bytes());
    random | u128::from(mark)
}

/// Returns the level that the cluster reaches unasked, if its id has a mark.
pub(crate) fn marked_level(id: u128) -> Option<u32> {
    (LEVEL + 1..=LEVEL_MAX).find(|level| marked(id, *level) == id)
}

/// Whether the cluster has never run a release with other keyspace events than those of Redis.
pub(crate) fn defaults_to_redis_events(id: u128) -> bool {
    marked_level(id).is_some_and(|level| Feature::EventLists.is_available_at(level))
}

#[cfg(test)]
mod tests;
