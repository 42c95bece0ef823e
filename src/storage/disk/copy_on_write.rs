//! Detects copy-on-write file systems and turns copy-on-write off where possible.
//!
//! Such a file system writes an overwritten block to a new location, so on a full disk a node cannot even persist its
//! vote. On btrfs the NOCOW attribute disables this. Files inherit the attribute from their directory and cannot get it
//! once they hold data.

use crate::storage::disk::mapping::shares_blocks;
use rustix::fs::{FsWord, IFlags, fstatfs, ioctl_getflags, ioctl_setflags};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

const BTRFS: FsWord = 0x9123_683e;
/// File systems on which ApexKV cannot turn copy-on-write off: magic number, name and remedy.
const ALWAYS_COPY_ON_WRITE: [(FsWord, &str, &str); 3] = [
    (0x2fc1_2fc1, "ZFS", "give the dataset a `reservation` and no `quota`, and keep free space in it"),
    (0xca45_1a4e, "bcachefs", "set its option `nocow` on the empty directory"),
    (0x3434, "NILFS", "keep free space on it"),
];

/// Whether an open file or directory is on btrfs.
pub(crate) fn is_on_btrfs(file: impl AsFd) -> bool {
    fstatfs(file).is_ok_and(|system| system.f_type == BTRFS)
}

fn has_nocow(file: impl AsFd) -> bool {
    ioctl_getflags(file).is_ok_and(|flags| flags.contains(IFlags::NOCOW))
}

/// Turns copy-on-write off for an empty file, or for the future files of a directory. On failure, returns a warning
/// about the data directory `path` that includes a remedy.
pub(crate) fn turn_off(file: impl AsFd, path: &Path) -> Result<(), String> {
    let Ok(system) = fstatfs(&file) else { return Ok(()) };
    let set_nocow = || {
        if !has_nocow(&file) {
            let flags = ioctl_getflags(&file)?;
            ioctl_setflags(&file, flags | IFlags::NOCOW)?;
        }
        Ok(())
    };
    turn_off_or_warn(system.f_type, path, set_nocow)
}

fn turn_off_or_warn(
    file_system: FsWord,
    path: &Path,
    set_nocow: impl FnOnce() -> io::Result<()>,
) -> Result<(), String> {
    let path = path.display();
    let warning = |name: &str, remedy: &str| {
        format!(
            "data directory {path} is on {name}, which copies on write: if the disk fills up, this node exits and \
             cannot start until there is free space; {remedy}, or use ext4 or XFS"
        )
    };
    if file_system == BTRFS {
        let remedy = |error| {
            format!("NOCOW cannot be set ({error}): turn compression off and NOCOW on with `chattr -c +C {path}`")
        };
        return set_nocow().map_err(|error| warning("btrfs", &remedy(error)));
    }
    match ALWAYS_COPY_ON_WRITE.iter().find(|(number, ..)| *number == file_system) {
        Some((_, name, remedy)) => Err(warning(name, remedy)),
        None => Ok(()),
    }
}

/// Whether overwriting `file` needs new space, while overwriting a fresh copy in `directory` would not. That is the
/// case if the file predates the directory's NOCOW attribute, or shares blocks with a snapshot or a reflink copy (also
/// possible on XFS).
pub(super) fn needs_copy(file: impl AsFd, directory: impl AsFd) -> bool {
    match fstatfs(&directory).map(|system| system.f_type) {
        Ok(BTRFS) => has_nocow(directory) && (!has_nocow(&file) || shares_blocks(file.as_fd())),
        Ok(other) => ALWAYS_COPY_ON_WRITE.iter().all(|(number, ..)| *number != other) && shares_blocks(file.as_fd()),
        Err(_) => false,
    }
}

/// Whether this is a directory on btrfs whose new files are copy-on-write.
pub(crate) fn lacks_nocow(directory: impl AsFd) -> bool {
    is_on_btrfs(&directory) && !has_nocow(directory)
}

#[cfg(test)]
mod tests;
