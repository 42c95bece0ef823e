//! Verifies a backup, then restores it into the data directory of a member of a new cluster. Nothing is created from a
//! corrupt file. It needs 40 bytes of memory per record, so any machine that can run the node can also restore it.
//!
//! # Identity of the new cluster
//!
//! The cluster id and the members' uuids are SHA-256 hashes of the file's records and the sorted member list. The same
//! file and members therefore yield the same cluster on every machine, and a different file or list yields a different
//! cluster. The uuids prove membership: computing them requires the file, and the cluster id alone is not enough.
//!
//! Restoring the same file for the same members again yields the same identity, unless `--again` is given. In either
//! case all members must be restored, because the others would refuse a single restored member as an old copy.

use super::backup_reader::{BackupContents, ProgressFn, RecordReader, hash_key, renamed, verify, with_key};
use super::streams::BackupInput;
use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::storage::disk::Disk;
use crate::storage::disk::real::{nearest_existing, unnamed_file};
use crate::storage::files::data_file::only_op;
use crate::storage::files::record::{self, Change, Op};
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};
use crate::storage::recovery::restore::{Restorer, goes_on_after};
use sha2::{Digest, Sha256};
use std::io::{BufWriter, Seek, Write};
use std::path::Path;
use std::sync::Arc;

/// A backup that has been verified.
#[derive(Debug)]
pub(super) struct VerifiedBackup {
    /// A regular file, which can be read a second time.
    input: BackupInput,
    contents: BackupContents,
    /// How often this file has been restored, including this time (`--again`).
    restore_count: u64,
}

impl VerifiedBackup {
    /// Verifies every byte of a backup, and its SHA-256 if one is given. A pipe can be read only once, so it is copied
    /// to an unnamed file on the disk of `data_dir`.
    ///
    /// Fails if [`verify`] does.
    pub(super) fn open(
        mut input: BackupInput,
        data_dir: &Path,
        sha256: Option<&str>,
        progress: ProgressFn<'_>,
    ) -> Result<VerifiedBackup> {
        let unrestored = |error| match error {
            Error::Corrupt { file, offset, reason } => {
                Error::Corrupt { file, offset, reason: format!("{reason}; nothing was restored") }
            }
            other => other,
        };
        if input.length.is_some() {
            let contents = verify(&input, sha256, &mut |_| Ok(()), progress).map_err(unrestored)?;
            return Ok(VerifiedBackup { input, contents, restore_count: 1 });
        }
        let folder = nearest_existing(data_dir);
        let failed = |source| Error::Io {
            doing: format!("keep a temporary copy of {} in {}", input.name, folder.display()),
            source,
        };
        let mut spool = BufWriter::with_capacity(1 << 20, unnamed_file(folder).map_err(failed)?);
        let contents = verify(&input, sha256, &mut |bytes| spool.write_all(bytes).map_err(failed), progress)
            .map_err(unrestored)?;
        input.file = spool.into_inner().map_err(|error| failed(error.into_error()))?;
        Ok(VerifiedBackup { input, contents, restore_count: 1 })
    }

    /// Sets how often this file has been restored, including this time, so that no version is assigned twice.
    pub(super) fn with_restore_count(self, restore_count: u64) -> Result<VerifiedBackup> {
        self.contents.check_index(&self.input.name, restore_count)?;
        Ok(VerifiedBackup { restore_count, ..self })
    }

    /// Returns the last entry that the backup's state includes.
    pub(super) fn last(&self) -> EntryId {
        self.contents.last()
    }

    /// Returns the feature level of the backup, which the restored cluster gets.
    pub(super) fn level(&self) -> u32 {
        self.contents.level
    }

    /// Returns the number of user keys.
    pub(super) fn keys(&self) -> usize {
        self.contents.keys()
    }

    /// Returns the number of keys that are renamed by the restore.
    pub(super) fn renamed(&self) -> usize {
        self.contents.renamed()
    }

    /// Derives the bootstrap record of the new cluster. `members` must be sorted.
    pub(super) fn bootstrap_record(&self, members: &[String]) -> BootstrapRecord {
        assert!(members.is_sorted_by(|a, b| a < b), "members are sorted and distinct: {members:?}");
        // Never yields 0, which means "no cluster".
        let derive_id = |purpose: &str, id: &str| {
            let mut hash = Sha256::new();
            for text in [purpose, id].into_iter().chain(members.iter().map(String::as_str)) {
                hash.update((text.len() as u64).to_le_bytes());
                hash.update(text);
            }
            hash.update(self.contents.secret);
            hash.update(self.restore_count.to_le_bytes());
            hash.finalize().first_chunk().copied().map_or(1, u128::from_le_bytes).max(1)
        };
        let member = |id: &String| InitialMember { id: id.clone(), uuid: derive_id("member", id) };
        BootstrapRecord { cluster: derive_id("cluster", ""), members: members.iter().map(member).collect() }
    }

    /// Creates the data directory of the member `id`. See [`crate::storage::recovery::restore`] for what a crash leaves
    /// behind.
    pub(super) fn restore(
        &self,
        disk: Arc<dyn Disk>,
        id: &str,
        members: &[String],
        progress: ProgressFn<'_>,
    ) -> Result<BootstrapRecord> {
        let bootstrap = self.bootstrap_record(members);
        let goes_on_at = goes_on_after(self.last(), self.restore_count);
        let mut restorer = Restorer::begin(disk, id, bootstrap.clone(), goes_on_at)?.with_level(self.level());
        self.copy_values(&mut restorer, progress)?;
        restorer.finish()?;
        Ok(bootstrap)
    }

    /// Copies all values, in file order.
    fn copy_values(&self, restorer: &mut Restorer, progress: ProgressFn<'_>) -> Result<()> {
        let BackupInput { file, name, .. } = &self.input;
        (&*file).rewind().map_err(Error::io(format!("read {name} again")))?;
        let mut records = RecordReader::new(&self.input);
        for location in &self.contents.locations {
            let changed = || {
                let reason =
                    "the file was changed while it was read; empty the data directory and restore again".to_owned();
                Error::Corrupt { file: name.clone(), offset: location.offset, reason }
            };
            records.skip_to(location.offset)?;
            let (_, bytes) = records.next()?.ok_or_else(changed)?;
            let (record, _) = record::view(bytes);
            let same = |op: &Op<'_>| record.id.index == location.version && hash_key(op.key()) == location.key_hash;
            let op = only_op(&record)
                .filter(|op| same(op) && op.untyped().change() != Some(Change::Removed))
                .ok_or_else(changed)?;
            restorer.append_op(record.id, with_key(op, &renamed(op.key(), self.contents.is_legacy)?))?;
            progress(location.offset, self.contents.bytes);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
