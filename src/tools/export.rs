//! `apexkv export`: prints the keys of a backup or an archive, for `apexkv-client import`. It restores them to a scratch
//! directory, and reads that as a node would.

use super::arguments::OfflineExportArguments;
use super::backup_file::VerifiedBackup;
use super::backup_reader::ProgressFn;
use super::output::{EarlyExit, ToolOutput, inspect_directory, note, terminal_bar, warn};
use super::scratch::{self, MEMBER};
use super::source::{BackupSource, age_ttls, note_expired};
use crate::error::{Error, Result};
use crate::protocols::export::{self, ExportReader};
use crate::runtime::system;
use crate::service::cluster::clock::unix_ms;
use crate::service::replies::values::Values;
use crate::storage::disk::real::RealDisk;
use crate::storage::files::reserved::{CLOCK, LEASES, LIBRARIES, split_database, split_element};
use crate::storage::index::pinned::PinnedIndex;
use apexkv_client::protocol::BACKUP_PART_BYTES;
use std::collections::HashSet;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

fn is_chosen(key: &[u8], arguments: &OfflineExportArguments) -> bool {
    split_database(key).is_some_and(|(database, name)| {
        arguments.database.is_none_or(|chosen| chosen == database) && name.starts_with(arguments.prefix.as_bytes())
    })
}

/// Returns the ids of the large collections that are chosen.
fn collections(
    backup: &VerifiedBackup,
    arguments: &OfflineExportArguments,
    progress: ProgressFn<'_>,
) -> Result<HashSet<u64>> {
    let mut ids = HashSet::new();
    backup.each_value(progress, |_, op| {
        ids.extend(op.typed().filter(|_| is_chosen(op.key(), arguments)).map(|kind| kind.collection));
        Ok(())
    })?;
    Ok(ids)
}

pub(super) fn run(arguments: &OfflineExportArguments, output: &mut ToolOutput) -> std::result::Result<(), EarlyExit> {
    let prefix = arguments.prefix.as_bytes();
    let source = BackupSource::open(&arguments.source, &arguments.point)?;
    let scratch = scratch::create("export")?;
    let (bar, progress) = terminal_bar();
    let mut backup = source.verify(scratch.path(), None, &progress)?;
    let ids = collections(&backup, arguments, &progress)?;
    bar.suspend(|| age_ttls(&mut backup, &arguments.point, unix_ms()));
    let is_wanted = |key: &[u8]| match split_element(key) {
        Some((id, _)) => ids.contains(&id),
        None if key.starts_with(LIBRARIES) => arguments.database.is_none(),
        None => is_chosen(key, arguments) || key.starts_with(LEASES) || key == CLOCK,
    };
    system::raise_open_files();
    let disk = Arc::new(RealDisk::open(scratch.path())?);
    let restored = backup.restore(disk, MEMBER, &[MEMBER.to_owned()], &is_wanted, &progress);
    bar.finish_and_clear();
    let ageing = restored.map_err(scratch::explain)?;
    let header = backup.contents.header;
    drop(backup);

    let inspected = inspect_directory(scratch.path())?;
    let store = inspected.store()?;
    let values = Values::new(Arc::clone(store), Arc::default(), Arc::new(|_| ()));
    let now = ageing.sample(header.term);
    let mut reader = ExportReader::new(PinnedIndex::new(store, prefix, 0), values, now, &[prefix], None);
    let mut text = Vec::new();
    export::header(&mut text, header.cluster, header.index, prefix, false);
    while !reader.is_finished {
        reader.read(&mut text, BACKUP_PART_BYTES).map_err(|fault| Error::Directory(fault.text.into_owned()))?;
        output.bytes(&text)?;
        text.clear();
    }
    note_expired(ageing.expired_keys());
    if reader.keys == 0 && prefix.contains(&b'*') {
        warn(
            "a prefix is not a pattern, and * is no wildcard: leave out the *, and give only what the keys begin with",
        );
    }
    note(&format!("exported {} keys at revision {}", reader.keys, header.index));
    Ok(())
}
