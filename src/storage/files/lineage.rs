//! How a restored cluster remembers its ancestors, and what a node has decided about them; see `peers/succession`.
//!
//! A *note* is an empty file, so it cannot tear or rot, and releases that do not know it ignore it. A *link* is a
//! cluster setting without a value, whose key names a cluster and the one that it was restored from. Backups carry the
//! links along, but only those that lead back from a cluster's own id count.

use crate::storage::disk::Disk;
use crate::storage::files::reserved::LINEAGE;
use std::collections::BTreeSet;
use std::io;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Note {
    /// The directory was restored from a state of this cluster, and its log began after the index `base`.
    RestoredFrom { cluster: u128, base: u64 },
    /// The node waits, because a peer belongs to this cluster. An id may be too long for a file name, so the note has
    /// the result of [`checksum_of`].
    WaitsFor { cluster: u128, peer: u32 },
    /// The node had a leader when it met this cluster.
    ServedBeside { cluster: u128 },
}

pub(crate) fn checksum_of(id: &str) -> u32 {
    crc32fast::hash(id.as_bytes())
}

impl Note {
    fn file_name(self) -> String {
        match self {
            Note::RestoredFrom { cluster, base } => format!("cluster-{cluster:032x}-{base:x}.source"),
            Note::WaitsFor { cluster, peer } => format!("cluster-{cluster:032x}-{peer:x}.wait"),
            Note::ServedBeside { cluster } => format!("cluster-{cluster:032x}.met"),
        }
    }

    /// Returns `None` unless this is the name of a note.
    pub(crate) fn named(name: &str) -> Option<Note> {
        let (stem, extension) = name.strip_prefix("cluster-")?.split_once('.')?;
        let (cluster, number) = stem.split_once('-').unwrap_or((stem, ""));
        let cluster = u128::from_str_radix(cluster, 16).ok()?;
        let note = match extension {
            "source" => Note::RestoredFrom { cluster, base: u64::from_str_radix(number, 16).ok()? },
            "wait" => Note::WaitsFor { cluster, peer: u32::from_str_radix(number, 16).ok()? },
            _ => Note::ServedBeside { cluster },
        };
        (note.file_name() == name).then_some(note)
    }
}

pub(crate) fn read_notes(disk: &dyn Disk) -> io::Result<BTreeSet<Note>> {
    Ok(disk.list()?.iter().filter_map(|name| Note::named(name)).collect())
}

/// Durably gives the directory exactly these notes. Notes that are not known to be `durable` are made anew, because a
/// failed sync is never repeated.
pub(crate) fn write_notes(disk: &dyn Disk, notes: &BTreeSet<Note>, durable: &BTreeSet<Note>) -> io::Result<()> {
    let present = read_notes(disk)?;
    let kept = present.intersection(notes).copied().filter(|note| durable.contains(note)).collect();
    for note in present.difference(&kept) {
        disk.remove(&note.file_name())?;
    }
    for note in notes.difference(&kept) {
        disk.create(&note.file_name())?.sync()?;
    }
    disk.sync_directory()
}

/// Returns the key of the link from `cluster` to the one that it was restored from.
pub(crate) fn link_key(cluster: u128, source: u128) -> Vec<u8> {
    [LINEAGE, &cluster.to_le_bytes(), &source.to_le_bytes()].concat()
}

/// Returns the cluster and its source, if this is the key of a link.
pub(crate) fn split_link(key: &[u8]) -> Option<(u128, u128)> {
    let (cluster, source) = key.strip_prefix(LINEAGE)?.split_first_chunk()?;
    Some((u128::from_le_bytes(*cluster), u128::from_le_bytes(source.try_into().ok()?)))
}

#[cfg(test)]
mod tests;
