//! Decides by the ages and sizes of files. A base's age is that of its file, so it is never overstated.

use crate::cli::backup_dir::remove;
use apexkv_client::archive::Series;
use std::io;
use std::path::Path;
use std::time::Duration;

/// Fewer changes than this are replayed quickly, however small the base is.
const CHANGE_BYTES_MIN: u64 = 1 << 30;

fn age(path: &Path) -> Duration {
    let modified = path.metadata().and_then(|metadata| metadata.modified());
    modified.ok().and_then(|time| time.elapsed().ok()).unwrap_or_default()
}

fn length(path: &Path) -> u64 {
    path.metadata().map_or(0, |metadata| metadata.len())
}

/// Whether the newest base is this old, or smaller than the changes since.
pub(super) fn is_base_due(series: &Series, interval: Duration) -> bool {
    let Some(&newest) = series.bases.last() else { return true };
    let later = series.changes.iter().filter(|entries| *entries.start() > newest);
    let change_bytes: u64 = later.map(|entries| length(&series.changes_path(entries))).sum();
    let path = series.base_path(newest);
    age(&path) >= interval || change_bytes > length(&path).max(CHANGE_BYTES_MIN)
}

/// Deletes what precedes the newest base that is older than `retain`, but keeps two bases.
pub(super) fn delete_expired(series: &mut Series, retain: Duration) -> io::Result<()> {
    let mut candidates = series.bases.iter().rev().skip(1);
    let Some(&first_kept) = candidates.find(|base| age(&series.base_path(**base)) >= retain) else { return Ok(()) };
    // Bases go first, so that a crash leaves nothing that looks like a gap.
    for base in series.bases.iter().filter(|base| **base < first_kept) {
        remove(&series.base_path(*base))?;
    }
    series.bases.retain(|base| *base >= first_kept);
    for entries in series.changes.iter().filter(|entries| *entries.end() < first_kept) {
        remove(&series.changes_path(entries))?;
    }
    series.changes.retain(|entries| *entries.end() >= first_kept);
    Ok(())
}

#[cfg(test)]
mod tests;
