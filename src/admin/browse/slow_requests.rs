//! The slow requests of this node in one list: those that took longer than `--slow`, and the commands of SLOWLOG. As in
//! SLOWLOG, only admins see clients and arguments.

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::text::escape;
use crate::replica::permissions::Permissions;
use crate::runtime::slow::{self, ClientLabel, SlowEntry};
use crate::service::activity::slow_commands::{SlowCommand, requests_beside};
use crate::service::scripts::holdups::Run;
use crate::storage::files::reserved::PREFIX;
use apexkv_client::user::Need;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::time::{Instant, SystemTime};

const ARGUMENTS_MAX: usize = 4;

pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    let is_admin = reader.access.include(Need::Admin);
    let runs = reader.shared.filter(|_| is_admin).map(|shared| shared.slow_commands.recent()).unwrap_or_default();
    let mut rows: Vec<_> = runs.iter().map(run_row).collect();
    for entry in requests_beside(&runs) {
        let mut row = redacted(&entry, reader.access);
        row["id"] = json!(entry.id);
        row["us"] = json!(entry.took.as_micros() as u64);
        row["command"] = json!(entry.command.to_uppercase());
        if is_admin {
            row["client"] = json!(client_text(&entry.client));
        }
        rows.push(row);
    }
    rows.sort_by_key(|row| Reverse(row["id"].as_u64()));
    if let Some(run) = reader.shared.filter(|_| is_admin).and_then(|shared| shared.holdups.long_run(Instant::now())) {
        rows.insert(0, running_row(&run));
    }
    let threshold_ms = slow::limit().map(|limit| limit.as_millis() as u64);
    Ok(json!({ "rows": rows, "threshold_ms": threshold_ms, "is_admin": is_admin }))
}

/// Returns the body of `/slow`.
pub(in crate::admin) fn list(permissions: &Permissions) -> Value {
    slow::recent().iter().map(|entry| redacted(entry, permissions)).collect()
}

/// Hides a key that the user may not read. Only the start of a key is known, so a grant must cover that. That start has
/// lost its trailing zeros, one of which may end the prefix of reserved keys.
fn redacted(entry: &SlowEntry, permissions: &Permissions) -> Value {
    entry.redacted_json(|start| {
        !start.starts_with(&PREFIX[..PREFIX.len() - 1]) && permissions.include(Need::ReadAll(start))
    })
}

fn running_row(run: &Run) -> Value {
    let took = run.began.elapsed();
    json!({
        "id": "running",
        "kind": "run",
        "is_running": true,
        "time": humantime::format_rfc3339_millis(SystemTime::now() - took).to_string(),
        "us": took.as_micros() as u64,
        "command": run.command.to_uppercase(),
        "client": run.principal.origin(),
        "user": run.principal.user_name(),
    })
}

fn run_row(SlowCommand { id, at, took, args, client, user }: &SlowCommand) -> Value {
    json!({
        "id": id,
        "kind": "run",
        "time": humantime::format_rfc3339_millis(*at).to_string(),
        "us": took.as_micros() as u64,
        "command": escape(&args[..args.len().min(ARGUMENTS_MAX)].join(&b' ')),
        "client": client_text(client),
        "user": user,
    })
}

fn client_text(client: &ClientLabel) -> String {
    escape(format!("{} {}", client.name, client.address).trim().as_bytes())
}
