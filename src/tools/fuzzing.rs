//! The fuzz targets of the offline tools; see `tests/fuzz/internal.rs`.

use super::backup_file::VerifiedBackup;
use super::output::inspect_directory;
use super::streams::BackupInput;
use super::times::until;
use crate::error::{Error, Result};
use crate::protocols::export::ExportReader;
use crate::service::replies::values::Values;
use crate::storage::disk::real::RealDisk;
use crate::storage::index::pinned::PinnedIndex;
use apexkv_client::protocol::BACKUP_PART_BYTES;
use std::path::Path;
use std::sync::Arc;

const MEMBER: &str = "fuzz:1";

/// Verifies, restores and exports the backup `file`, and so decodes each collection in the backup. Returns the export.
pub(crate) fn export_backup(file: &Path, data_dir: &Path) -> Result<Vec<u8>> {
    let backup = VerifiedBackup::open(BackupInput::open(file)?, data_dir, None, &|_, _| ())?;
    let disk = Arc::new(RealDisk::open(data_dir)?);
    let ageing = backup.restore(disk, MEMBER, &[MEMBER.to_owned()], &|_| true, &|_, _| ())?;
    let inspected = inspect_directory(data_dir)?;
    let store = inspected.store()?;
    let values = Values::new(Arc::clone(store), Arc::default(), Arc::new(|_| ()));
    let now = ageing.sample(backup.contents.header.term);
    let mut reader = ExportReader::new(PinnedIndex::new(store, b"", 0), values, now, &[b""], None);
    let mut export = Vec::new();
    while !reader.is_finished {
        let mut part = Vec::new();
        reader.read(&mut part, BACKUP_PART_BYTES).map_err(|fault| Error::Directory(fault.text.into_owned()))?;
        export.append(&mut part);
    }
    Ok(export)
}

/// The input is a value of `--until`.
pub(crate) fn times(input: &[u8]) -> bool {
    until(&String::from_utf8_lossy(input)).is_ok()
}
