//! URI notes. The empty file `member-N.uri` says that member N has shown a certificate with its node URI. A note has
//! no content that could tear or rot, and releases that do not know it ignore it.

use crate::storage::disk::Disk;
use std::collections::BTreeSet;
use std::io;

fn file_name(member: u32) -> String {
    format!("member-{member}.uri")
}

/// Returns the member's number if this is the name of a note.
pub(crate) fn member_of(name: &str) -> Option<u32> {
    let member = name.strip_prefix("member-")?.strip_suffix(".uri")?.parse().ok()?;
    (name == file_name(member)).then_some(member)
}

/// Returns the members that have a note.
pub(crate) fn read(disk: &dyn Disk) -> io::Result<BTreeSet<u32>> {
    Ok(disk.list()?.iter().filter_map(|name| member_of(name)).collect())
}

/// Durably gives exactly these members a note. Notes that are not known to be `durable` are made anew, because a failed
/// sync is never repeated.
pub(crate) fn write(disk: &dyn Disk, members: &BTreeSet<u32>, durable: &BTreeSet<u32>) -> io::Result<()> {
    let present = read(disk)?;
    let kept = present.intersection(members).copied().filter(|member| durable.contains(member)).collect();
    for member in present.difference(&kept) {
        disk.remove(&file_name(*member))?;
    }
    for member in members.difference(&kept) {
        disk.create(&file_name(*member))?.sync()?;
    }
    disk.sync_directory()
}
