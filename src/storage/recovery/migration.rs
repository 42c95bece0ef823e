//! Migrates a data directory of commit 5e1ee27 (the *legacy* format: identity 1, hint 2, manifest 3) to the format of
//! 0.1.0.
//!
//! The decoders read both formats, so any mix of migrated and legacy files is a valid directory, and a power cut is
//! safe at any point. All writes are in place and need no free space. The steps are:
//!
//! 1. [`reserved_key`] looks for a key that cannot be migrated. Nothing has changed yet.
//! 2. The node writes its identity, as on every start. From then on the legacy binary refuses the directory.
//! 3. [`finish`] rewrites the first sector of each hint, and then the manifest. Every start repeats this step until the
//!    manifest is migrated.

use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::storage::disk::Disk;
use crate::storage::files::batch::BatchHeader;
use crate::storage::files::manifest::{FileState, Manifest, ManifestEntry};
use crate::storage::files::record::{self, Kind};
use crate::storage::files::reserved::{RENAMED, is_reserved};
use crate::storage::files::state_hash::StateHash;
use crate::storage::files::{data_file, hint};
use crate::storage::log::writer::LogWriter;
use crate::storage::recovery::scan::{first_header, open_listed};
use crate::storage::recovery::walk::{Visitor, Walk, WalkedBatch};
use apexkv_client::text::escape;

/// The maximum number of key bytes in an error message.
const KEY_SHOWN: usize = 64;

/// Returns an error message if a legacy directory holds a record of a reserved key, and so cannot be migrated.
///
/// Legacy clients could write such keys. Clients can no longer read them, and the server would mistake some for its
/// own: a user record turns authentication on, even if a later entry deletes it.
///
/// Reads the hints, and the segments that have none. Corrupt parts are skipped, because recovery reports them.
pub(in crate::storage) fn reserved_key(disk: &dyn Disk, cluster: u128, manifest: &Manifest) -> Result<Option<String>> {
    let mut search = ReservedKeySearch::default();
    for listed in
        manifest.segments.iter().filter(|listed| !matches!(listed.state, FileState::Dropped | FileState::Quarantined))
    {
        match search.file(disk, cluster, listed) {
            Ok(()) | Err(Error::Corrupt { .. }) => {}
            Err(error) => return Err(error),
        }
        if let Some(key) = &search.reserved {
            let path = disk.path();
            let key = escape(&key[..key.len().min(KEY_SHOWN)]);
            return Ok(Some(format!(
                "data directory {path} was written by commit 5e1ee27 and cannot be migrated: a client has written the \
                 key {key}, whose prefix is now reserved for the system. Nothing was changed. Run `apexkv backup \
                 {path} FILE` and make a new cluster with `apexkv restore FILE`: it keeps all keys, and puts \
                 `{RENAMED}` before such keys"
            )));
        }
    }
    Ok(None)
}

/// The result of searching files for reserved keys.
#[derive(Default)]
struct ReservedKeySearch {
    /// The first reserved key.
    reserved: Option<Vec<u8>>,
    is_corrupt: bool,
}

impl ReservedKeySearch {
    fn file(&mut self, disk: &dyn Disk, cluster: u128, listed: &ManifestEntry) -> Result<()> {
        let segment = open_listed(disk, listed, cluster, listed.node)?;
        let hint = if listed.state.has_hint() { hint::read(disk, segment.header())?.ok() } else { None };
        if let Some(hint) = hint {
            self.keys(hint.keys().map(|found| found.key));
        } else if segment.header().data {
            self.keys(data_file::scan(&segment)?.keys().map(|found| found.key));
        } else if let Some(first) = first_header(&segment)? {
            let seal = listed.state.in_log().or(listed.state.outside_log());
            let last = EntryId { term: 0, index: first.first_index.saturating_sub(1) };
            Walk { segment: &segment, cluster, seal, last, sequence: 0, previous: None }.run(self)?;
        }
        Ok(())
    }

    fn keys<'a>(&mut self, mut keys: impl Iterator<Item = &'a [u8]>) {
        if let Some(key) = keys.find(|key| is_reserved(key)) {
            self.reserved.get_or_insert_with(|| key.to_vec());
        }
    }
}

impl Visitor for ReservedKeySearch {
    fn entry(&mut self, _: EntryId, _: u64, record: Option<&[u8]>) -> Result<()> {
        if let Some((record, _)) = record.map(record::view).filter(|(record, _)| record.kind == Kind::Command) {
            self.keys(record::operations(record.payload).flatten().map(|operation| operation.key()));
        }
        Ok(())
    }

    fn lost(&mut self, _: u64, _: u64) -> Result<()> {
        Ok(())
    }

    fn batch(&mut self, _: &BatchHeader, _: u32, _: WalkedBatch) -> Result<()> {
        Ok(())
    }

    fn corruption(&mut self, _: Error) -> Result<()> {
        self.is_corrupt = true;
        Ok(())
    }
}

/// Returns false for a hinted segment that recovery could not read in full.
fn is_intact(disk: &dyn Disk, cluster: u128, listed: &ManifestEntry) -> Result<bool> {
    let FileState::Hinted(extent) = listed.state else { return Ok(true) };
    let last = EntryId { term: 0, index: extent.first - 1 };
    let mut search = ReservedKeySearch::default();
    let walked = open_listed(disk, listed, cluster, listed.node).and_then(|segment| {
        let walk = Walk { segment: &segment, cluster, seal: Some(extent), last, sequence: 0, previous: None };
        walk.run(&mut search)
    });
    match walked {
        Ok(_) => Ok(!search.is_corrupt),
        Err(Error::Corrupt { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether recovery can replay every entry since the start of the state hash.
fn can_recompute_hash(disk: &dyn Disk, cluster: u128, manifest: &Manifest) -> Result<bool> {
    let needs_hint = |listed: &ManifestEntry| {
        matches!(
            listed.state,
            FileState::Hinted(extent) if extent.first <= manifest.hints_required_through
        )
    };
    if !manifest.base_hash.is_known() || manifest.segments.iter().any(needs_hint) {
        return Ok(false);
    }
    for listed in &manifest.segments {
        if !is_intact(disk, cluster, listed)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Rewrites the hints and the manifest of a directory that still has a legacy manifest.
pub(in crate::storage) fn finish(writer: &mut LogWriter) -> Result<()> {
    let path = writer.disk.path();
    let manifest = &mut writer.manifest;
    for listed in manifest.segments.iter().filter(|listed| listed.state.has_hint()) {
        hint::migrate(&*writer.disk, listed.id)?;
    }
    // Legacy state hashes are invalid. Recovery recomputes them for the segments that it finds without a hint.
    let has_hash = can_recompute_hash(&*writer.disk, writer.cluster, manifest)?;
    if has_hash {
        for listed in &mut manifest.segments {
            if let FileState::Hinted(extent) = listed.state {
                listed.state = FileState::Sealed(extent);
            }
        }
    } else {
        // With a known base hash, recovery would scan the hinted segments and stop at corruption that their hints
        // avoid.
        manifest.base_hash = StateHash::UNKNOWN;
    }
    writer.write_manifest()?;
    log::info!(
        target: "migrated",
        "data directory {path} was migrated from the format of commit 5e1ee27, which cannot open it any more"
    );
    if !has_hash {
        log::warn!(
            target: "migrated",
            "the state hash cannot be computed again, because the log is compacted or corrupt: this node will not \
             compare its data with that of the others. Checksums still protect all files. A cluster that is restored \
             from a backup compares again"
        );
    }
    Ok(())
}
