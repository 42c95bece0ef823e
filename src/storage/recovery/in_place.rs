//! Replaces the copy-on-write files among those that a node overwrites in place: slot files and open segments.
//!
//! A node survives a full disk only if these writes need no new space. At startup, each such file is therefore replaced
//! by a copy that is not copy-on-write.

use crate::error::{Error, Result};
use crate::storage::disk::{Disk, DiskFile};
use crate::storage::files::manifest::{self, FileState, Manifest};
use crate::storage::files::reserve::retry_without_reserve;
use crate::storage::files::segment::{READ_AHEAD, file_name};
use crate::storage::files::slots;
use std::io;

/// Returns those `slot_files` and open segments that are copy-on-write, provided that a copy would not be. Changes
/// nothing.
pub(in crate::storage) fn copy_on_write(disk: &dyn Disk, slot_files: &[&str]) -> Vec<String> {
    // Ignore errors: an empty node has no manifest, and recovery reports a corrupt one.
    let manifest = slots::read_contents(disk, manifest::NAME)
        .and_then(|found| Manifest::decode(&found.payload))
        .unwrap_or_default();
    let open =
        manifest.segments.iter().filter(|listed| listed.state == FileState::Open).map(|listed| file_name(listed.id));
    let overwritten = slot_files.iter().map(|name| (*name).to_owned()).chain(open);
    overwritten.filter(|name| disk.needs_copy(name)).collect()
}

/// Replaces these files by copies. A power cut leaves either the file or its identical copy. A file that cannot be
/// copied is left as it is.
pub(in crate::storage) fn replace(disk: &dyn Disk, names: &[String]) -> Result<()> {
    let path = disk.path();
    let mut failure = None;
    for name in names {
        let doing = |what: &str| format!("{what} {path}/{name}");
        // Copy what is on disk, not what a killed process left in the page cache.
        let file = disk.open(name).map_err(Error::io(doing("open")))?;
        file.sync().map_err(Error::io(doing("sync")))?;
        file.drop_cache(0).map_err(Error::io(doing("sync")))?;
        let copied = retry_without_reserve(disk, || copy(disk, &*file, name).map_err(Error::io(doing("copy"))));
        // The old file's space is free for the next copy only once it is closed and its removal is durable.
        drop(file);
        disk.sync_directory().map_err(Error::io(format!("sync directory {path}")))?;
        if let Err(error) = copied {
            failure.get_or_insert(error);
        }
    }
    if let Some(error) = failure {
        let effect =
            "the file stays copy-on-write, so this node exits if the disk fills up. The next start tries again";
        log::warn!(target: "copy_on_write", "{error}; {effect}");
    }
    Ok(())
}

/// Copies by reading and writing, because a file system copy would share the blocks.
fn copy(disk: &dyn Disk, file: &dyn DiskFile, name: &str) -> io::Result<()> {
    let temporary = format!("{name}.tmp");
    let write = || {
        let copy = disk.create(&temporary)?;
        let length = file.length()?;
        copy.allocate(length)?;
        let mut buffer = vec![0; READ_AHEAD as usize];
        for at in (0..length).step_by(READ_AHEAD as usize) {
            let part = &mut buffer[..READ_AHEAD.min(length - at) as usize];
            file.read_at(part, at)?;
            copy.write_at(&[part], at)?;
        }
        copy.sync()?;
        disk.rename(&temporary, name)
    };
    let written = write();
    if written.is_err() {
        // If this fails, the next start removes the file.
        let _ = disk.remove(&temporary);
    }
    written
}
