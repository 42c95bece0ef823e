//! The list of quarantined files, and taking them back out of quarantine.
//!
//! The old manifest is kept as `manifest.aside`. If an operator repairs the files, stops the node and renames that list
//! to `manifest.back`, the next start reinstates the files in it. The log that was fetched meanwhile is then
//! quarantined in turn, and its last entry becomes the vote floor, because the node has acknowledged that log too.
//!
//! This module never removes a quarantined file, and refuses to reinstate a list that names a missing file.

use crate::error::{Error, Result};
use crate::raft::{EntryId, HardState};
use crate::storage::disk::{Disk, remove_all, write_file};
use crate::storage::files::manifest::{self, BEFORE_QUARANTINE, FileState, Manifest, ManifestEntry};
use crate::storage::files::reserve::retry_without_reserve;
use crate::storage::log::writer::LogWriter;
use crate::storage::recovery::floor;

/// The file name of a list whose files the next start reinstates.
pub(in crate::storage) const REINSTATE_NAME: &str = "manifest.back";

fn is_quarantined(listed: &ManifestEntry) -> bool {
    listed.state == FileState::Quarantined
}

/// Saves a copy of `manifest`, unless an earlier copy still lists quarantined files. Uses the reserve if the disk is
/// full.
pub(in crate::storage) fn save(disk: &dyn Disk, manifest: &Manifest) -> Result<()> {
    let names = disk.list().map_err(Error::io(format!("list {}", disk.path())))?;
    let has = |name: &str| names.iter().any(|other| other == name);
    if has(BEFORE_QUARANTINE) && manifest.has_quarantined_files() {
        return Ok(());
    }
    // Clear the corruption flag, which must not apply once the files are repaired.
    let payload = Manifest { distrusted: false, ..manifest.clone() }.encode();
    let crc = crc32fast::hash(&payload).to_le_bytes();
    retry_without_reserve(disk, || {
        let written = write_file(disk, BEFORE_QUARANTINE, &[&payload, &crc]).and_then(|()| disk.sync_directory());
        written.map_err(Error::io(format!("save {}/{} as {BEFORE_QUARANTINE}", disk.path(), manifest::NAME)))
    })
}

/// Reinstates the quarantined files if `manifest.back` exists. That list is removed last, so that the next start can
/// finish the work after a crash.
pub(in crate::storage) fn reinstate(writer: &mut LogWriter, node: u128, hard_state: &HardState) -> Result<()> {
    let path = writer.disk.path();
    let names = writer.disk.list().map_err(Error::io(format!("list {path}")))?;
    if !names.iter().any(|name| name == REINSTATE_NAME) {
        return Ok(());
    }
    let before = read(&*writer.disk)?;
    let state_of = |id| {
        writer.manifest.segments.iter().find(|listed| listed.id == id).map_or(FileState::Dropped, |listed| listed.state)
    };
    let is_missing =
        |listed: &&ManifestEntry| listed.state != FileState::Dropped && state_of(listed.id) == FileState::Dropped;
    if let Some(listed) = before.segments.iter().find(is_missing) {
        let gone = format!("it lists file number {:x}, which the node has removed", listed.id);
        return Err(Error::Directory(format!(
            "{path}/{REINSTATE_NAME} cannot be put back: {gone}; remove {REINSTATE_NAME} to go on without it"
        )));
    }
    // If none of the files is still quarantined, an earlier start crashed just before it removed the list.
    if before
        .segments
        .iter()
        .any(|listed| state_of(listed.id) == FileState::Quarantined && listed.state != FileState::Quarantined)
    {
        writer.manifest = swapped_manifest(writer, before, node, hard_state)?;
        writer.write_manifest()?;
        log::warn!(
            target: "files_back",
            "the files in {REINSTATE_NAME}, which were quarantined because of corruption, are in use again; the vote \
             floor is {}",
            writer.manifest.floor
        );
    }
    remove_all(&*writer.disk, &[REINSTATE_NAME])
}

/// Returns a manifest that lists the old files as live and the current ones as quarantined. Its vote floor covers both
/// logs, because the node has acknowledged entries of both.
fn swapped_manifest(
    writer: &LogWriter,
    mut manifest: Manifest,
    node: u128,
    hard_state: &HardState,
) -> Result<Manifest> {
    let current = &writer.manifest;
    let position = floor::last_held(&*writer.disk, current, writer.cluster, node, hard_state)?;
    let is_reinstated = |listed: &ManifestEntry| manifest.segments.iter().any(|back| back.id == listed.id);
    // The current floor is the end of the reinstated log, unless more files were quarantined later.
    let more = current.segments.iter().any(|listed| is_quarantined(listed) && !is_reinstated(listed));
    let floor = position.max(if more { current.floor } else { manifest.floor });
    // A log without any acknowledged entry can be dropped.
    let new_state = if floor == EntryId::default() { FileState::Dropped } else { FileState::Quarantined };
    let mut others: Vec<ManifestEntry> =
        current.segments.iter().filter(|listed| !is_reinstated(listed)).copied().collect();
    for listed in &mut others {
        if listed.state != FileState::Dropped {
            listed.state = new_state;
        }
    }
    manifest.segments.extend(others);
    manifest.last_id = manifest.last_id.max(current.last_id);
    manifest.floor = floor;
    if let Some(seen) = &current.seen {
        manifest.record_seen(seen);
    }
    Ok(manifest)
}

fn read(disk: &dyn Disk) -> Result<Manifest> {
    let doing = || format!("read {}/{REINSTATE_NAME}", disk.path());
    let file = disk.open(REINSTATE_NAME).map_err(Error::io(doing()))?;
    let length = file.length().map_err(Error::io(doing()))?;
    let corrupt = |reason: &str| crate::storage::corrupt(REINSTATE_NAME, 0, reason);
    if !(4..=manifest::CAPACITY as u64 + 4).contains(&length) {
        return Err(corrupt("its length is invalid"));
    }
    let mut bytes = vec![0; length as usize];
    file.read_at(&mut bytes, 0).map_err(Error::io(doing()))?;
    let (payload, crc) = bytes.split_at(bytes.len() - 4);
    if crc != crc32fast::hash(payload).to_le_bytes() {
        return Err(corrupt("its CRC does not match"));
    }
    Manifest::decode(payload).map_err(|_| corrupt("its list of segments does not follow the format"))
}
