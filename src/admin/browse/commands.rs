//! The busiest Redis commands of this node, and for admins the slowest. Only other programs read the latter: the page
//! has `slow_requests`.

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::text::escape;
use crate::service::activity::slow_commands::SlowCommand;
use apexkv_client::user::Need;
use serde_json::{Value, json};
use std::cmp::Reverse;

const SLOWEST_MAX: usize = 10;
const ARGUMENTS_MAX: usize = 4;

pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    let Some(shared) = reader.shared else { return Ok(json!({ "rows": [], "slowest": [] })) };
    let totals = shared.command_stats.totals();
    let rows: Value = totals
        .iter()
        .map(|(name, totals)| json!({ "name": name, "calls": totals.calls, "us": totals.microseconds }))
        .collect();
    let slowest = reader.access.include(Need::Admin).then(|| slowest(shared.slow_commands.recent()));
    Ok(json!({ "rows": rows, "slowest": slowest }))
}

fn slowest(mut commands: Vec<SlowCommand>) -> Value {
    commands.sort_by_key(|command| Reverse(command.took));
    let row = |SlowCommand { id, at, took, args, client, .. }: &SlowCommand| {
        json!({
            "id": id,
            "time": humantime::format_rfc3339_seconds(*at).to_string(),
            "us": took.as_micros() as u64,
            "command": escape(&args[..args.len().min(ARGUMENTS_MAX)].join(&b' ')),
            "client": format!("{} {}", client.name, client.address).trim(),
        })
    };
    commands.iter().take(SLOWEST_MAX).map(row).collect()
}
