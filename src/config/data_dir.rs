//! Reads which node a data directory belongs to.

use crate::error::Result;
use crate::storage::disk::real::RealDisk;
use crate::storage::recovery::directory;
use std::path::Path;

/// Returns the id of the node that owns a data directory, or `None` if no node has been started on it.
pub(super) fn owner(directory: &Path) -> Result<Option<String>> {
    if !directory.exists() {
        return Ok(None);
    }
    let disk = RealDisk::open_read_only(directory)?;
    Ok(directory::owner(&disk)?.map(|(id, _)| id))
}

/// Returns whether the node `id` has been started on this data directory.
pub(super) fn owns(id: &str, directory: &Path) -> bool {
    owner(directory).is_ok_and(|owner| owner.as_deref() == Some(id))
}
