//! The compact revision: a cluster setting, below which clients can neither read nor watch. Each node then frees the
//! files that it has kept for the history below it.

use super::scan::data_loss;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::replies::values::Values;
use crate::storage::files::reserved::{WATCH_FLOOR, setting_key};
use std::sync::LazyLock;

/// Its value is the revision in decimal.
pub(super) static COMPACT_KEY: LazyLock<Box<[u8]>> = LazyLock::new(|| setting_key("etcd-compact-revision"));

/// Returns the version of a setting and its revision, if it is set.
fn stored(values: &Values, key: &[u8]) -> Result<Option<(u64, u64)>, Status> {
    let Some(found) = values.store.lookup(key) else { return Ok(None) };
    let mut text = Vec::new();
    values.read(key, &found, 0..found.value_bytes, &mut text).map_err(data_loss)?;
    let revision = str::from_utf8(&text).ok().and_then(|text| text.parse().ok());
    let revision = revision
        .ok_or(Status::constant(Code::DataLoss, "the stored compact revision is malformed; restore a backup"))?;
    Ok(Some((found.version, revision)))
}

/// Returns the revision below which clients have compacted; 0 if they never have.
pub(crate) fn compact_revision(values: &Values) -> Result<u64, Status> {
    Ok(stored(values, &COMPACT_KEY)?.map_or(0, |(_, revision)| revision))
}

/// Returns the [`WATCH_FLOOR`], or 0. A restore sets it, and so does the Compact that ends a move.
pub(crate) fn watch_floor(values: &Values) -> Result<u64, Status> {
    Ok(stored(values, WATCH_FLOOR)?.map_or(0, |(_, revision)| revision))
}

/// Checks that a client may read at `revision`, and returns the version of the setting.
pub(super) fn check_readable(values: &Values, revision: u64, applied: u64) -> Result<u64, Status> {
    let (version, compacted) = stored(values, &COMPACT_KEY)?.unwrap_or_default();
    if revision > applied {
        return Err(Status::FUTURE_REVISION);
    }
    // The state at a revision needs only the changes after it.
    if revision < compacted || revision + 1 < values.store.history().oldest() {
        return Err(Status::COMPACTED);
    }
    Ok(version)
}

/// Checks that a client may compact at `revision`, and returns the version of the setting.
pub(super) fn check_compactable(values: &Values, revision: i64) -> Result<u64, Status> {
    let (version, compacted) =
        stored(values, &COMPACT_KEY)?.map_or((0, -1), |(version, compacted)| (version, compacted as i64));
    if revision <= compacted {
        return Err(Status::COMPACTED);
    }
    if revision as u64 > values.store.applied() {
        return Err(Status::FUTURE_REVISION);
    }
    Ok(version)
}
