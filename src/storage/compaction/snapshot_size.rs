//! Measures the disk space that a snapshot takes on its receiver, and the space that the receiver has for it.

use crate::error::Result;
use crate::storage::compaction::snapshot::{Snapshot, SnapshotMaker, SnapshotSize};
use crate::storage::disk::real::freed_by_removal;
use crate::storage::files::data_file::{self, ValueFile};
use crate::storage::files::hint;
use crate::storage::files::manifest::{FILES_MAX, room_beside};
use crate::storage::files::record::MAX_VALUE;
use crate::storage::files::segment::{HEADER_BLOCK, data_id_of, id_of};
use crate::storage::log::Log;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;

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
    pub(crate) manifest: ManifestFit,
}

/// Whether the receiver's manifest can list a snapshot's files. Their number is known only roughly in advance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ManifestFit {
    Fits,
    /// The quarantined files may be in the way.
    Crowded,
    OnlyWithoutQuarantine,
    Never,
}

impl Log {
    /// Estimates how much [`SnapshotMaker::room_for`] demands beyond this log's files and hints, on a node that has the
    /// same flags and lacks its reserve.
    pub(crate) fn snapshot_overhead(&self) -> u64 {
        let files = (self.files.len() + self.segments.len()) as u64;
        // The lengths of the files include their header blocks.
        files * (FILE_OVERHEAD - HEADER_BLOCK) + self.reserve.bytes()
    }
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
        // Ignore errors: the measurement below shows the result.
        let _ = self.reserve.hold_extra(0);
        // This node may cut the records into shorter files than the sender.
        let file_bytes = self.file_bytes_for(size.record_bytes);
        let by_records = size.record_bytes / file_bytes;
        let by_hints = size.hint_bytes / self.owner.sizing.data_hint_bytes_max();
        let overhead = u64::from(files).max(by_records).max(by_hints).saturating_mul(FILE_OVERHEAD);
        let reserve_growth = self.growth.reserve_for(file_bytes).saturating_sub(self.reserve.bytes());
        let parts = [size.record_bytes, size.hint_bytes, overhead, self.reserve.missing(), reserve_growth];
        // A record above the size of a file takes only one file, so the first attempt assumes such records.
        let record_bytes_max = if self.has_overflowed.load(Relaxed) { 0 } else { MAX_VALUE as u64 };
        let files_min = u64::from(files).max(size.record_bytes / file_bytes.max(record_bytes_max));
        let files_max = u64::from(files).saturating_add(by_records).saturating_add(by_hints);
        SnapshotRoom {
            needed: parts.into_iter().fold(0, u64::saturating_add),
            // If the free space is unknown, proceed: a write will fail if the disk is full.
            free: self.owner.disk.free_bytes().unwrap_or(u64::MAX),
            own_files: self.own_file_bytes(),
            segment: self.growth.usual_bytes(),
            manifest: self.manifest_fit(files_min, files_max),
        }
    }

    /// The size at which the data files for so many `bytes` of received records are closed.
    pub(super) fn file_bytes_for(&self, bytes: u64) -> u64 {
        self.growth.copied_bytes(bytes, self.owner.disk.free_bytes().unwrap_or(0))
    }

    /// The number of all files in this node's manifest.
    pub(crate) fn listed_files(&self) -> usize {
        self.listed.all.load(Relaxed)
    }

    /// How many files an installation can list. Quarantined files and prepared segments stay.
    pub(super) fn manifest_room(&self) -> u64 {
        let staying = self.listed.quarantined.load(Relaxed) + self.listed.open.load(Relaxed);
        let dropped = self.listed_files().saturating_sub(staying);
        room_beside(dropped, self.owner.sizing.file_weight).saturating_sub(staying) as u64
    }

    fn manifest_fit(&self, files_min: u64, files_max: u64) -> ManifestFit {
        let quarantined = self.listed.quarantined.load(Relaxed) as u64;
        let room = self.manifest_room();
        let limit_for_segments = (FILES_MAX / self.owner.sizing.file_weight) as u64;
        if files_min > room + quarantined {
            ManifestFit::Never
        } else if files_min > room {
            ManifestFit::OnlyWithoutQuarantine
        } else if quarantined > 0 && files_max.saturating_add(quarantined) >= limit_for_segments {
            ManifestFit::Crowded
        } else {
            ManifestFit::Fits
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
