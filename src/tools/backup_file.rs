//! Verifies a backup, then restores it into the data directory of a member of a new cluster. Nothing is created from a
//! corrupt file. It needs 40 bytes of memory per record, so any machine that can run the node can also restore it.
//!
//! # Identity of the new cluster
//!
//! The cluster id and the members' uuids are SHA-256 hashes of the file's records and the sorted member list. The same
//! file and members therefore yield the same cluster on every machine, and a different file or list yields a different
//! cluster. The uuids prove membership: computing them requires the file, and the cluster id alone is not enough.
//!
//! Restoring the same file for the same members again yields the same identity, unless `--again` or `--now` differs. In any
//! case all members must be restored, because the others would refuse a single restored member as an old copy.

use super::ageing::Ageing;
use super::archive::Replay;
use super::backup_reader::{
    BackupContents, ProgressFn, RecordLocation, RecordReader, hash_key, renamed, verify, with_key,
};
use super::output::warn;
use super::streams::BackupInput;
use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::storage::disk::Disk;
use crate::storage::disk::real::{nearest_existing, unnamed_file};
use crate::storage::files::cluster_id;
use crate::storage::files::data_file::only_op;
use crate::storage::files::record::{self, Change, Op, Operation};
use crate::storage::files::reserved::{EPOCH, READ_ONLY, WATCH_FLOOR};
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};
use crate::storage::recovery::restore::{Restorer, SizeFlags, goes_on_after};
use sha2::{Digest, Sha256};
use std::io::{BufWriter, Seek, Write};
use std::path::Path;
use std::sync::Arc;

/// With `--now`, the log starts at so many revisions for each millisecond since 2020. That exceeds twenty restores
/// without it, fits the 14 digits of Lua's numbers until 2051, and outruns a cluster with 100,000 entries a second.
const REVISIONS_PER_MS: u64 = 100;
const YEAR_2020_MS: u64 = 1_577_836_800_000;
/// From this feature level on, a restore sets the [`WATCH_FLOOR`].
const WATCH_FLOOR_LEVEL: u32 = 4;

/// A backup that has been verified, and what is to be made of it.
#[derive(Debug)]
pub(super) struct VerifiedBackup {
    /// A regular file, which can be read a second time.
    input: BackupInput,
    pub(super) contents: BackupContents,
    /// The changes of an archive that follow the file.
    replay: Option<Replay>,
    /// The time of the restore (`--now`).
    now_ms: Option<u64>,
    /// The leader time of the new cluster; 0 if TTLs pause.
    clock: u64,
    /// The Unix time up to which TTLs count; 0 if they pause.
    aged_to_ms: u64,
    /// How often this file has been restored, including this time (`--again`).
    restore_count: u64,
    pub(super) size_flags: SizeFlags,
}

impl VerifiedBackup {
    /// `input` is a regular file with these contents.
    pub(super) fn new(input: BackupInput, contents: BackupContents) -> VerifiedBackup {
        VerifiedBackup {
            input,
            contents,
            replay: None,
            now_ms: None,
            clock: 0,
            aged_to_ms: 0,
            restore_count: 1,
            size_flags: SizeFlags::default(),
        }
    }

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
            return Ok(VerifiedBackup::new(input, contents));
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
        Ok(VerifiedBackup::new(input, contents))
    }

    /// Sets how often this file has been restored, including this time, so that no version is assigned twice.
    pub(super) fn with_restore_count(self, restore_count: u64) -> Result<VerifiedBackup> {
        self.contents.check_index(&self.input.name, restore_count)?;
        Ok(VerifiedBackup { restore_count, ..self })
    }

    /// Verifies the changes after this base, and adds them.
    pub(super) fn with_changes(mut self, replay: Replay, progress: ProgressFn<'_>) -> Result<VerifiedBackup> {
        self.contents.advance(&replay, progress)?;
        Ok(VerifiedBackup { replay: Some(replay), ..self })
    }

    /// Lets revisions follow from the time of the restore. Returns false if those of the backup are ahead of it.
    pub(super) fn start_revisions_at(&mut self, now_ms: u64) -> bool {
        self.now_ms = Some(now_ms);
        self.timed_index().is_some()
    }

    /// Lets TTLs count the time up to this one. Returns false if the backup does not say when it was made.
    pub(super) fn age_ttls_to(&mut self, now_ms: u64) -> bool {
        let Some(time) = self.contents.time.filter(|time| time.leader_ms > 0) else { return false };
        self.clock = time.leader_ms + now_ms.saturating_sub(time.unix_ms);
        self.aged_to_ms = now_ms;
        true
    }

    /// Returns the last entry in the file itself.
    pub(super) fn base_index(&self) -> u64 {
        self.replay.as_ref().map_or(self.last().index, |replay| replay.base)
    }

    fn timed_index(&self) -> Option<u64> {
        Some(self.now_ms?.saturating_sub(YEAR_2020_MS) * REVISIONS_PER_MS).filter(|index| *index > self.last().index)
    }

    /// Returns the entry after which the log of the new cluster starts.
    pub(super) fn log_base(&self) -> EntryId {
        let last = self.last();
        self.timed_index().map_or(goes_on_after(last, self.restore_count), |index| EntryId { index, ..last })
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
            if let Some(now_ms) = self.now_ms {
                hash.update([now_ms, self.clock].map(u64::to_le_bytes).concat());
            }
            hash.finalize().first_chunk().copied().map_or(1, u128::from_le_bytes).max(1)
        };
        let member = |id: &String| InitialMember { id: id.clone(), uuid: derive_id("member", id) };
        let mut cluster = derive_id("cluster", "");
        let marked = cluster_id::marked(cluster, self.level());
        // The restored cluster keeps the names of its keyspace events.
        if [self.contents.header.cluster, marked].into_iter().all(cluster_id::defaults_to_redis_events) {
            cluster = marked;
        }
        BootstrapRecord { cluster, members: members.iter().map(member).collect() }
    }

    /// Creates the data directory of the member `id`, with the keys that are wanted. See
    /// [`crate::storage::recovery::restore`] for what a crash leaves behind.
    pub(super) fn restore(
        &self,
        disk: Arc<dyn Disk>,
        id: &str,
        members: &[String],
        is_wanted: &dyn Fn(&[u8]) -> bool,
        progress: ProgressFn<'_>,
    ) -> Result<Ageing> {
        let bootstrap = self.bootstrap_record(members);
        let restorer = Restorer::begin(disk, id, bootstrap, self.log_base())?;
        let mut restorer = restorer.with_level(self.level()).with_source(self.contents.header.cluster);
        let records = self.contents.locations.iter().map(|location| u64::from(location.bytes));
        match restorer.plan_files(records, self.size_flags) {
            Ok(None) => {}
            Ok(Some(warning)) => warn(&warning),
            Err(error) => {
                restorer.abandon();
                return Err(error);
            }
        }
        let mut ageing = Ageing::to(self.clock, self.aged_to_ms, self.contents.clock.offsets);
        // Earlier releases restore the lower levels too, and all members must get the same keys.
        let sets_watch_floor = self.level() >= WATCH_FLOOR_LEVEL;
        let mut copied = self.each_value(progress, |written, op| {
            if sets_watch_floor && op.key() == WATCH_FLOOR {
                return Ok(());
            }
            // Without an epoch, the new cluster takes the time since the backup for no outage. The fence of a move
            // concerned only the old cluster.
            if is_wanted(op.key()) && ![EPOCH, READ_ONLY].contains(&op.key()) {
                restorer.append_op(written, ageing.apply(op))
            } else {
                Ok(())
            }
        });
        if sets_watch_floor && copied.is_ok() {
            let floor = self.log_base().index.to_string();
            copied =
                restorer.append_op(self.last(), Operation::Set { key: WATCH_FLOOR, value: floor.as_bytes() }.into());
        }
        if let Err(error) = copied {
            restorer.abandon();
            return Err(error);
        }
        restorer.finish()?;
        Ok(ageing)
    }

    /// Passes all live values to `visit`, in file order.
    pub(super) fn each_value(
        &self,
        progress: ProgressFn<'_>,
        mut visit: impl FnMut(EntryId, Op<'_>) -> Result<()>,
    ) -> Result<()> {
        let BackupInput { file, name, .. } = &self.input;
        let changed = |location: &RecordLocation| {
            let reason =
                "the file was changed while it was read; empty the data directory and restore again".to_owned();
            Error::Corrupt { file: name.clone(), offset: location.offset, reason }
        };
        let end = self.contents.locations.last().map_or(0, |location| location.offset);
        let mut take = |location: &RecordLocation, bytes: &[u8]| {
            let (record, _) = record::view(bytes);
            let same = |op: &Op<'_>| record.id.index == location.version && hash_key(op.key()) == location.key_hash;
            let op = only_op(&record)
                .filter(|op| same(op) && op.untyped().change() != Some(Change::Removed))
                .ok_or_else(|| changed(location))?;
            progress(location.offset, end);
            visit(record.id, with_key(op, &renamed(op.key(), self.contents.is_legacy)?))
        };
        (&*file).rewind().map_err(Error::io(format!("read {name} again")))?;
        let mut records = RecordReader::new(&self.input);
        let mut locations = self.contents.locations.iter().peekable();
        while let Some(location) = locations.next_if(|location| location.offset < self.contents.bytes) {
            records.skip_to(location.offset)?;
            let (_, bytes) = records.next()?.ok_or_else(|| changed(location))?;
            take(location, bytes)?;
        }
        if let Some(replay) = &self.replay {
            let mut offset = self.contents.bytes;
            replay.run(|record| {
                let location = locations.next_if(|location| location.offset == offset);
                offset += record.bytes.len() as u64;
                location.map_or(Ok(()), |location| take(location, record.bytes))
            })?;
        }
        locations.next().map_or(Ok(()), |location| Err(changed(location)))
    }
}

#[cfg(test)]
mod tests;
