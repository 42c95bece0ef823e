//! The slow requests of this node in one list: those that took longer than `--slow`, and the commands of SLOWLOG. As in
//! SLOWLOG, only admins see clients and arguments.

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::text::escape;
use crate::replica::permissions::Permissions;
use crate::runtime::slow::{self, ClientLabel, SlowEntry};
use crate::service::activity::slow_commands::SlowCommand;
use crate::storage::files::reserved::PREFIX;
use apexkv_client::user::Need;
use serde_json::{Value, json};
use std::cmp::Reverse;

const ARGUMENTS_MAX: usize = 4;

pub(super) fn view(reader: &Reader<'_>) -> ViewResult {
    let is_admin = reader.permissions.include(Need::Admin);
    let mut rows = Vec::new();
    for entry in slow::recent() {
        let mut row = redacted(&entry, reader.permissions);
        row["id"] = json!(entry.id);
        row["us"] = json!(entry.took.as_micros() as u64);
        row["command"] = json!(entry.command.to_uppercase());
        if is_admin {
            row["client"] = json!(client_text(&entry.client));
        }
        rows.push(row);
    }
    if is_admin && let Some(shared) = reader.shared {
        rows.extend(shared.slow_commands.recent().iter().map(run_row));
    }
    rows.sort_by_key(|row| Reverse(row["id"].as_u64()));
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

fn run_row(SlowCommand { id, at, took, args, client }: &SlowCommand) -> Value {
    json!({
        "id": id,
        "kind": "run",
        "time": humantime::format_rfc3339_millis(*at).to_string(),
        "us": took.as_micros() as u64,
        "command": escape(&args[..args.len().min(ARGUMENTS_MAX)].join(&b' ')),
        "client": client_text(client),
    })
}

fn client_text(client: &ClientLabel) -> String {
    escape(format!("{} {}", client.name, client.address).trim().as_bytes())
}
