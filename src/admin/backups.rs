//! The age of the last backup, for STATUS and the status page. The clients that store backups record them in the log,
//! so every node knows them, also after a restart.

use crate::service::cluster::archivers;
use crate::service::cluster::clock::{AGE_MAX_MS, PublishedTime};
use crate::storage::files::reserved::{ARCHIVE_COPY, LAST_BACKUP};
use crate::storage::index::store::Store;
use crate::storage::index::value_pages::ValuePages;
use serde_json::{Value, json};

/// The backups in a node's applied state. Times are Unix times in milliseconds, or 0 without a record.
pub(super) struct KnownBackups {
    began_ms: u64,
    /// The newest time that a continuous backup can restore.
    archived_ms: u64,
    /// The same for its copy in another site.
    copied_ms: u64,
    /// False if the node is behind or cut off, and so may lack a newer record.
    is_current: bool,
}

impl KnownBackups {
    /// Locks the index. Returns `None` if the node has no usable state, or the record is corrupt. STATUS must answer
    /// while the disk hangs, so it also returns `None` if a record is not in the page cache; see [`keep_cached`].
    pub(super) fn read(store: &Store, cluster: u128, time: &PublishedTime) -> Option<KnownBackups> {
        let is_current = time.age()? <= AGE_MAX_MS;
        if cold_records(store).next().is_some() {
            return None;
        }
        let archived_ms = archivers::list(store, cluster).iter().map(|(_, archive)| archive.unix_ms).max().unwrap_or(0);
        let copied_ms = archivers::copy(store, cluster).map_or(0, |copy| copy.unix_ms.max(1));
        Some(KnownBackups { began_ms: last_backup_ms(store)?, archived_ms, copied_ms, is_current })
    }

    /// Returns `None` if the node cannot tell whether there is a backup.
    pub(super) fn json(&self, now_ms: u64) -> Option<Value> {
        let age_ms = |time_ms: u64| (time_ms > 0).then_some(now_ms.saturating_sub(time_ms));
        let text = self.describe(now_ms)?;
        Some(json!({
            "age_ms": age_ms(self.began_ms),
            "continuous_age_ms": age_ms(self.archived_ms),
            "copy_age_ms": age_ms(self.copied_ms),
            "is_current": self.is_current,
            "text": text,
        }))
    }

    fn describe(&self, now_ms: u64) -> Option<String> {
        let bound = if self.is_current { "" } else { "at most " };
        let mut parts = Vec::new();
        for (name, time_ms) in [
            ("last backup", self.began_ms),
            ("continuous backup", self.archived_ms),
            ("copy elsewhere", self.copied_ms),
        ] {
            if time_ms.saturating_sub(now_ms) > AGE_MAX_MS {
                parts.push(format!("the {name} is dated in the future: check the clocks"));
            } else if time_ms > 0 {
                parts.push(format!("the {name} is {bound}{} old", rounded(now_ms.saturating_sub(time_ms))));
            }
        }
        if parts.is_empty() {
            return self.is_current.then(|| "no backup is recorded".to_owned());
        }
        if self.archived_ms > 0 && self.copied_ms == 0 && self.is_current {
            parts.push("no copy elsewhere is recorded".to_owned());
        }
        Some(parts.join("; "))
    }
}

/// Has the disk bring the records into the page cache, as after a start or a merge.
pub(crate) fn keep_cached(store: &Store) {
    for pages in cold_records(store) {
        pages.start_read();
    }
}

fn cold_records(store: &Store) -> impl Iterator<Item = ValuePages> {
    let last = [LAST_BACKUP, ARCHIVE_COPY].map(|key| store.lookup(key).map(|located| ValuePages::of(key, &located)));
    let archives = archivers::records(store).into_iter().map(|(key, located)| ValuePages::of(&key, &located));
    archives.chain(last.into_iter().flatten()).filter(|pages| !pages.are_cached())
}

/// Rounds down to the largest unit that fits twice.
fn rounded(age_ms: u64) -> String {
    let seconds = age_ms / 1000;
    let units: [(u64, &str); 3] = [(86_400, "days"), (3_600, "h"), (60, "min")];
    let (size, unit) = units.into_iter().find(|&(size, _)| seconds >= 2 * size).unwrap_or((1, "s"));
    format!("{} {unit}", seconds / size)
}

/// Returns the Unix time at which the last stored backup began, 0 if none is recorded, or `None` if the record is
/// corrupt.
pub(super) fn last_backup_ms(store: &Store) -> Option<u64> {
    let Some(located) = store.lookup(LAST_BACKUP) else { return Some(0) };
    let mut value = Vec::new();
    store.read(LAST_BACKUP, &located, &mut value).ok()?;
    value.first_chunk().copied().map(u64::from_le_bytes)
}

#[cfg(test)]
mod tests;
