//! What each archiver has last reported. It is a setting, so every node keeps the log for it, and shows its lag.
//!
//! The key ends with the id of the archive, and the user. The value is an [`ArchivePosition`]. A restored cluster
//! has another id, and so ignores the archivers of the old one.

use crate::replica::surroundings::PublishedSurroundings;
use crate::storage::files::reserved::{ARCHIVE_COPY, ARCHIVERS};
use crate::storage::index::state::Located;
use crate::storage::index::store::{Store, prefix_end};
use byteorder::{ByteOrder, LE};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// An archiver reports every 10 s. It counts as connected for this long after its position has changed.
const CONNECTED_TIME: Duration = Duration::from_secs(60);
/// No log reaches this index, and sums with it cannot overflow.
const INDEX_MAX: u64 = 1 << 62;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ArchivePosition {
    pub(crate) cluster: u128,
    /// The last entry that is durable in the archive.
    pub(crate) index: u64,
    /// The Unix time of the newest state that it can restore, by the leader's clock.
    pub(crate) unix_ms: u64,
    pub(crate) gaps: u64,
    pub(crate) id: u64,
}

impl ArchivePosition {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let numbers = [self.index, self.unix_ms, self.gaps, self.id].map(u64::to_le_bytes).concat();
        [&self.cluster.to_le_bytes()[..], &numbers].concat()
    }

    fn decode(value: &[u8]) -> Option<ArchivePosition> {
        let value: &[u8; 48] = value.first_chunk()?;
        let [index, unix_ms, gaps, id] = [16, 24, 32, 40].map(|at| LE::read_u64(&value[at..]));
        // The index comes from a client.
        let index = index.min(INDEX_MAX);
        Some(ArchivePosition { cluster: LE::read_u128(value), index, unix_ms, gaps, id })
    }
}

/// How recent the copy of an archive in another site is. Unlike an [`ArchivePosition`], it keeps no log.
#[derive(Clone, Debug)]
pub(crate) struct ArchiveCopy {
    pub(crate) cluster: u128,
    /// The Unix time of the newest state that it can restore, by the leader's clock.
    pub(crate) unix_ms: u64,
    pub(crate) user: String,
}

impl ArchiveCopy {
    pub(crate) fn encode(&self) -> Vec<u8> {
        [&self.cluster.to_le_bytes()[..], &self.unix_ms.to_le_bytes(), self.user.as_bytes()].concat()
    }
}

/// Returns the copy of this cluster, if one is recorded. A corrupt record counts as absent.
pub(crate) fn copy(store: &Store, cluster: u128) -> Option<ArchiveCopy> {
    let mut value = Vec::new();
    store.read(ARCHIVE_COPY, &store.lookup(ARCHIVE_COPY)?, &mut value).ok()?;
    let (numbers, user) = value.split_first_chunk::<24>()?;
    let user = String::from_utf8_lossy(user).into_owned();
    (LE::read_u128(numbers) == cluster).then(|| ArchiveCopy { cluster, unix_ms: LE::read_u64(&numbers[16..]), user })
}

pub(crate) fn key_of(id: u64, user: &str) -> Vec<u8> {
    [ARCHIVERS, &id.to_le_bytes(), user.as_bytes()].concat()
}

/// Returns the keys and the locations that [`list`] reads.
pub(crate) fn records(store: &Store) -> Vec<(Vec<u8>, Located)> {
    let index = store.index();
    let ranks = index.rank(ARCHIVERS)..index.rank(&prefix_end(ARCHIVERS).unwrap_or_default());
    index.range(ranks).map(|entry| (entry.key().to_vec(), entry.pin())).collect()
}

/// Returns the archivers of this cluster, with their users. A corrupt record counts as absent.
pub(crate) fn list(store: &Store, cluster: u128) -> Vec<(String, ArchivePosition)> {
    let read = records(store).into_iter().filter_map(|(key, located)| {
        let mut value = Vec::new();
        store.read(&key, &located, &mut value).ok()?;
        Some((String::from_utf8_lossy(key.get(ARCHIVERS.len() + 8..)?).into_owned(), ArchivePosition::decode(&value)?))
    });
    read.filter(|(_, position)| position.cluster == cluster).collect()
}

/// Tells the Raft thread, which reads no values, how far all archivers have come.
pub(crate) fn publish(store: &Store, cluster: u128, published: &PublishedSurroundings) {
    let archived = list(store, cluster).iter().map(|(_, position)| position.index).min();
    published.update(|surroundings| surroundings.archived = archived);
}

/// Tells the connected archivers from the others. Only the leader has their connections, but every node sees their
/// positions advance.
#[derive(Debug, Default)]
pub(crate) struct ArchiverActivity {
    /// By the id of the archive: its index, and when this node saw the index change.
    seen: BTreeMap<u64, (u64, Option<Instant>)>,
}

impl ArchiverActivity {
    /// Takes the id and the index of each archive. Returns the lowest index among the connected archivers.
    pub(crate) fn slowest_connected(
        &mut self,
        archives: impl Iterator<Item = (u64, u64)>,
        now: Instant,
    ) -> Option<u64> {
        let before = std::mem::take(&mut self.seen);
        for (id, index) in archives {
            let changed_at = before.get(&id).and_then(|(old, at)| if *old == index { *at } else { Some(now) });
            self.seen.insert(id, (index, changed_at));
        }
        let connected = self.seen.values().filter(|(_, at)| at.is_some_and(|at| now - at < CONNECTED_TIME));
        connected.map(|(index, _)| *index).min()
    }
}

#[cfg(test)]
mod tests;
