//! The headroom: the last space of a disk, and a little above the limit of the index. Producers get little or none of it,
//! so that the workers of a queue can still drain the backlog that has filled the rest.
//!
//! The first row that describes a command applies.
//!
//! | a command, transaction or script that | is accepted |
//! |---|---|
//! | removes something, and frees at least what it adds | always, in steps that fit the [room](super::room) |
//! | deletes a key, shortens a list, set or sorted set, joins or reads a consumer group, or renews a lease | until the headroom is used up |
//! | is a plain `SET` or an etcd put | until the headroom begins |
//! | comes from a worker | until half of the headroom is used |
//! | lengthens a list beyond 32 items | until the headroom begins |
//! | comes from a connection that keeps adding, or lengthens a collection that keeps growing, as `ZADD`, `XADD` or `HSET` may | until a quarter of the headroom is used |
//! | is anything else, such as a worker's registration, or `SET` with `NX` and a TTL | until half of the headroom is used |
//!
//! A *worker* is a connection that has popped from a list, sorted set or consumer group, and has added under 64 KiB
//! since. Each command counts as at most 8 KiB. After a failover, a connection counts as a worker only once it has
//! popped a job again. A producer that also pops or deletes, or reconnects for each key, can use up the workers' share.

use crate::storage::files::space_use::SpaceUse;

/// By default, a disk's headroom is this many segments, but at most `1 / DISK_DIVISOR` of the disk.
const SEGMENTS: u64 = 4;
const DISK_DIVISOR: u64 = 16;
/// The headroom of the index is `1 / INDEX_DIVISOR` of its limit.
const INDEX_DIVISOR: u64 = 20;

/// The bytes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DiskSpace {
    pub(crate) free: u64,
    pub(crate) size: u64,
}

impl Default for DiskSpace {
    fn default() -> DiskSpace {
        DiskSpace::UNKNOWN
    }
}

impl DiskSpace {
    /// A disk that has not been measured counts as ample.
    pub(crate) const UNKNOWN: DiskSpace = DiskSpace { free: u64::MAX, size: 0 };

    /// A `size` of 0 means that there is no measurement.
    pub(crate) fn measured(free: u64, size: u64) -> DiskSpace {
        if size == 0 { DiskSpace::UNKNOWN } else { DiskSpace { free, size } }
    }

    /// The fullest disk in the majority of these voters that has the most space.
    pub(crate) fn of_majority(mut voters: Vec<DiskSpace>) -> DiskSpace {
        voters.sort_unstable();
        voters.iter().rev().nth(voters.len() / 2).copied().unwrap_or(DiskSpace::UNKNOWN)
    }

    /// The merges of a large store need `merge_bytes` more, or they would take the space of the workers.
    pub(super) fn default_headroom(self, segment_bytes: u64, merge_bytes: u64) -> u64 {
        (SEGMENTS * segment_bytes + merge_bytes).min(self.size / DISK_DIVISOR)
    }
}

/// The size of the headroom on the disks.
#[derive(Debug, Default)]
pub(crate) struct Headroom {
    /// `--headroom-bytes`, if it is set.
    pub(crate) configured_bytes: Option<u64>,
    /// Since when the log has taken only small deletes, in milliseconds since startup.
    pub(super) full_since: Option<u64>,
}

/// The part of a headroom of `bytes` that such records may use.
pub(super) fn share(space_use: SpaceUse, bytes: u64) -> u64 {
    match space_use {
        SpaceUse::Consuming => bytes,
        SpaceUse::Bookkeeping => bytes / 2,
        SpaceUse::Accumulating => bytes / 4,
        SpaceUse::Producing => 0,
    }
}

/// The headroom of an index with this `--max-index-bytes`.
pub(super) fn index_headroom(limit: u64) -> u64 {
    limit / INDEX_DIVISOR
}

/// The size of the index from which such records are refused. `limit` is `--max-index-bytes`.
pub(super) fn index_bytes_max(space_use: SpaceUse, limit: u64) -> u64 {
    limit.saturating_add(share(space_use, index_headroom(limit)))
}
