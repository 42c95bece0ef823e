//! The busiest Redis commands of this node.

use crate::admin::browse::reader::{Reader, ViewResult};
use serde_json::{Value, json};

pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    let Some(shared) = reader.shared else { return Ok(json!({ "rows": [] })) };
    let totals = shared.command_stats.totals();
    let rows: Value = totals
        .iter()
        .map(|(name, totals)| json!({ "name": name, "calls": totals.calls, "us": totals.microseconds }))
        .collect();
    Ok(json!({ "rows": rows }))
}
