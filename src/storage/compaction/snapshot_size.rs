//! Measures the disk space that a snapshot takes on its receiver, and the space that the receiver has for it.

use crate::error::Result;
use crate::storage::compaction::snapshot::{Snapshot, SnapshotMaker, SnapshotSize};
use crate::storage::disk::real::freed_by_removal;
use crate::storage::files::data_file::{self, ValueFile};
use crate::storage::files::hint;
use crate::storage::files::segment::{HEADER_BLOCK, data_id_of, id_of};
use std::collections::BTreeSet;
use std::path::Path;

/// A file has a header block. On average, half of its last block and half of its hint's last block stay unused.
const FILE_OVERHEAD: u64 = 2 * HEADER_BLOCK;

/// A receiver's disk space, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotRoom {
    /// The snapshot's files, and the reserve if it has to be recreated.
    pub(crate) needed: u64,
    pub(crate) free: u64,
    /// The receiver's segments, data files and hints, whether live or quarantined.
    pub(crate) own_files: u64,
    /// The length of a log segment.
    pub(crate) segment: u64,
}

impl SnapshotMaker {
    /// Measures a snapshot of this node. Reads the hint of each file that no earlier snapshot had, and calls
    /// `on_progress` after each.
    pub(crate) fn measure(
        &self,
        snapshot: &Snapshot,
        on_progress: &mut dyn FnMut() -> Result<()>,
    ) -> Result<SnapshotSize> {
        let ids: BTreeSet<u32> = snapshot.files.iter().map(|file| file.segment.id()).collect();
        self.sizes.lock().retain(|id, _| ids.contains(id));
        let mut total = SnapshotSize::default();
        for file in &snapshot.files {
            let known = self.sizes.lock().get(&file.segment.id()).copied();
            let size = match known {
                Some(size) => size,
                None => {
                    let size = self.measure_file(file)?;
                    self.sizes.lock().insert(file.segment.id(), size);
                    on_progress()?;
                    size
                }
            };
            total.record_bytes += size.record_bytes;
            total.hint_bytes += size.hint_bytes;
        }
        Ok(total)
    }

    fn measure_file(&self, file: &ValueFile) -> Result<SnapshotSize> {
        let hint = file.hint(&*self.owner.disk)?;
        let record_bytes = hint.keys().map(|key| data_file::record_bytes_of(&key)).sum();
        Ok(SnapshotSize { record_bytes, hint_bytes: hint.bytes() as u64 })
    }

    /// Measures this node's room for a snapshot that lies in `files` files on its sender.
    pub(crate) fn room_for(&self, size: SnapshotSize, files: u32) -> SnapshotRoom {
        // This node may cut the records into shorter files than the sender.
        let by_records = size.record_bytes / self.file_bytes;
        let by_hints = size.hint_bytes / self.owner.sizing.hint_bytes_max();
        let overhead = u64::from(files).max(by_records).max(by_hints).saturating_mul(FILE_OVERHEAD);
        let parts = [size.record_bytes, size.hint_bytes, overhead, self.reserve.missing()];
        SnapshotRoom {
            needed: parts.into_iter().fold(0, u64::saturating_add),
            // If the free space is unknown, proceed: a write will fail if the disk is full.
            free: self.owner.disk.free_bytes().unwrap_or(u64::MAX),
            own_files: self.own_file_bytes(),
            segment: self.file_bytes,
        }
    }

    /// A file that cannot be measured counts as empty, so that no files are dropped in vain.
    fn own_file_bytes(&self) -> u64 {
        let disk = &self.owner.disk;
        let mut names = disk.list().unwrap_or_default();
        names.retain(|name| id_of(name).or(data_id_of(name)).or(hint::id_of(name)).is_some());
        let mut bytes = 0;
        for name in names {
            let length = disk.open(&name).and_then(|file| file.length()).unwrap_or(0);
            bytes += freed_by_removal(&Path::new(&disk.path()).join(name)).unwrap_or(length);
        }
        bytes
    }
}
