//! `apexkv forget`: clears a stopped node's watermarks for one peer, so that the peer is accepted again.
//!
//! A member proves itself by the uuid of its data directory, so logs show only the first 8 digits. A program that
//! learns a uuid, or a clone, can answer in an absent member's place with a higher boot counter. The peers then refuse
//! the real node as a stale copy.

use super::output::{EarlyExit, ToolOutput};
use crate::error::Error;
use crate::peers::members::known_members::KnownMembers;
use crate::peers::members::watermarks;
use crate::storage::disk::Disk;
use crate::storage::disk::real::RealDisk;
use crate::storage::recovery::directory::{Directory, owner};
use std::path::Path;
use std::sync::Arc;

/// Rewrites the peer watermarks and prints what was cleared.
pub(super) fn run(dir: &Path, peer: &str, output: &mut ToolOutput) -> Result<(), EarlyExit> {
    let no_member =
        || Error::Directory(format!("data directory {} does not belong to a cluster member", dir.display()));
    // Check read-only first, because opening the directory for writing changes it.
    let (id, _) = owner(&RealDisk::open_read_only(dir)?)?.ok_or_else(no_member)?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(dir)?);
    let mut directory = Directory::open(disk, &id)?;
    let bootstrap = directory.founding().ok_or_else(no_member)?;
    let admission = directory.admission().ok_or_else(no_member)?;
    let known_members = KnownMembers::new(bootstrap, directory.seen()?);
    let (mut file, payload) = directory.take_marks();
    let (payload, watermark) = watermarks::forget(&payload, &known_members, admission.number, peer)?;
    file.write(&payload)?;
    output.line(&format!(
        "{id} forgot start {} and term {} of {peer}, and will treat it as newly seen",
        watermark.boot, watermark.term_seen
    ))
}
