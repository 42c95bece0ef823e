//! The data browser of the status page (`--browse`). Its routes read this node's applied state, and never involve the
//! Raft thread. They are for the page only, and may change with it.
//!
//! | file | purpose |
//! |---|---|
//! | this file | the routes; who gets data, and when |
//! | `scope` | the keys that a user may read |
//! | `reader` | one request: its parameters and its budget |
//! | `listing`, `value`, `leases` | the views: keys and queues; one key; leases and locks |
//! | `space`, `commands`, `slow_requests` | the largest folders; the busiest commands; the slow requests |
//! | `jobs`, `groups` | the queues of job libraries; the consumer groups of a stream |
//! | `text`, `names` | bytes as text; references to keys of any length |
//! | `page.js`, `page.css` | the browser's part of the page |

mod commands;
mod groups;
mod jobs;
mod leases;
mod listing;
mod names;
mod reader;
mod scope;
pub(super) mod slow_requests;
mod space;
pub(super) mod text;
mod value;

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::http::{HttpRequest, HttpResponse};
use crate::admin::status::StatusView;
use crate::raft::RoleName;
use crate::replica::permissions::Permissions;
use crate::service::limits::BROWSE_AGE_MS_MAX;
use crate::service::users::caller::Caller;
use apexkv_client::user::Need;
use serde_json::json;

/// All its routes start with this.
pub(super) const PATH: &str = "/browse/";

const OFF: &str = "the data browser is off on this node. To turn it on, restart the node with `--browse`, with \
                   `APEXKV_BROWSE=true`, or with `browse = true` in its settings file";
const FOR_THE_PAGE: &str =
    "this route is for the status page only; open / in a browser, or read keys with apexkv-client";
const NO_STATE: &str = "this node is still loading or fetching its data, or is forked; open another node";
const STALE: &str = "this node is out of touch with the leader or far behind it, so it cannot tell who may read what. \
                     Open another node, or restore the majority. Only root can browse a node in this state";
const CHANGED: &str = "this user has just been changed; try again";

type View = fn(&Reader<'_>) -> ViewResult;

const VIEWS: [(&str, View); 8] = [
    ("keys", listing::keys),
    ("queues", listing::queues),
    ("value", value::view),
    ("leases", leases::leases),
    ("locks", leases::locks),
    ("space", space::view),
    ("commands", commands::view),
    ("slow", slow_requests::view),
];

/// Handles a path below [`PATH`], for a client that has passed the port's checks of host and login.
pub(super) fn route(name: &str, request: &HttpRequest, caller: &Caller, status: &StatusView) -> HttpResponse {
    if !status.is_browsable {
        return HttpResponse::text("404 Not Found", OFF);
    }
    if name == "login" {
        return log_in(caller);
    }
    let Some((_, view)) = VIEWS.iter().find(|(known, _)| *known == name) else {
        return HttpResponse::text("404 Not Found", FOR_THE_PAGE);
    };
    if !request.is_from_page {
        return HttpResponse::text("403 Forbidden", FOR_THE_PAGE);
    }
    match answer(*view, request, caller, status) {
        Ok(view) => HttpResponse::page("application/json", view.to_string())
            .with_headers("Cross-Origin-Resource-Policy: same-origin\r\n"),
        Err(refusal) => refusal,
    }
}

/// A cluster with the user `default` challenges nobody, so the page links here.
fn log_in(caller: &Caller) -> HttpResponse {
    if caller.must_log_in() && caller.principal().identity.name().is_none() {
        return HttpResponse::challenge();
    }
    HttpResponse::text("303 See Other", "logged in").with_headers("Location: /#keys\r\n")
}

fn answer(view: View, request: &HttpRequest, caller: &Caller, status: &StatusView) -> ViewResult {
    let unavailable = |reason| HttpResponse::text("503 Service Unavailable", reason);
    let values = status.values.get().ok_or_else(|| unavailable(NO_STATE))?;
    let age_ms = values.time.age().ok_or_else(|| unavailable(NO_STATE))?;
    // The permissions are looked up after the age, so they are at least as recent. An older state may lack a
    // revocation, or the first user. Root's secret is in a file, and does not depend on the state.
    let access = caller.access();
    let permissions = &*access;
    if age_ms > BROWSE_AGE_MS_MAX && !matches!(permissions, Permissions::Root) {
        return Err(unavailable(STALE));
    }
    let applied = values.store.applied();
    let shared = status.member.get().map(|member| &*member.shared);
    let mut view = view(&Reader::new(values, shared, &access, &request.query)?)?;
    // The view may show entries that were applied after a revocation.
    if !permissions.include(Need::User) || !permissions.hold_in(&values.store) {
        return Err(unavailable(CHANGED));
    }
    let has_users = !matches!(permissions, Permissions::Open);
    let principal = caller.principal();
    view["state"] = json!({
        "node": status.id,
        "leads": status.current().role == Some(RoleName::Leader),
        "applied": applied,
        "age_ms": (age_ms < u64::MAX).then_some(age_ms),
        "has_users": has_users,
        "user": if has_users { principal.identity.name() } else { None },
        "reads_all": access.at_home().include(Need::ReadAll(b"")),
    });
    Ok(view)
}

#[cfg(test)]
mod tests;
