//! Stores a user's record, and says in the audit log what has changed.

use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::protocol::Context;
use crate::dispatch::request::Request;
use crate::service::fault::Fault;
use crate::service::limits::USER_RECORD_BYTES_MAX;
use crate::service::replies::reply_queue::Closed;
use crate::service::users::audit::Act;
use apexkv_client::protocol::Status;
use apexkv_client::text::escape;
use apexkv_client::user::{Account, Grant, Need, ROOT, check_name};

/// Checks the record that is to replace the version `expected` of a user. Returns the change in words.
pub(super) fn check(name: &[u8], expected: u64, record: &[u8], context: &Context<'_>) -> Result<String, Fault> {
    let name = check_name(name)?;
    if name == ROOT {
        return Err("root has no record: its secret is a file of each node".into());
    }
    if record.len() > USER_RECORD_BYTES_MAX {
        return Err(format!(
            "a user record has at most {USER_RECORD_BYTES_MAX} bytes, this one {}: use fewer permissions",
            record.len()
        )
        .into());
    }
    let new = Account::decode(record);
    if new.is_none() && !record.is_empty() {
        return Err("the user record has an unknown format; use a newer client, or the client of this release".into());
    }
    if !context.users.may_store(name, new.clone().unwrap_or_default().user()) {
        return Err(
            "the first user must be an admin with a secret: without one, no further user could be made; add --admin"
                .into(),
        );
    }
    // This node may lag. It may also lead by the time that the request runs, and must then have seen the record.
    let is_behind = context.values.is_some_and(|values| values.store.applied() < expected);
    if is_behind && context.host.is_some_and(|host| host.node.serving() == 0) {
        return Err(Fault::NO_LEADER);
    }
    let (version, old) = context.users.account(name);
    let is_admin = context.caller.permissions().include(Need::Admin);
    let is_confined = |account: &Option<Account>| account.as_ref().map(|account| account.database().is_some());
    if version == expected && is_confined(&old) == Some(true) && is_confined(&new) == Some(false) {
        let lifting =
            format!("the user {name} is confined to a database; to lift that, remove the user and add it again");
        return Err(if is_admin { lifting.into() } else { context.caller.principal().denial() });
    }
    if is_admin {
        let what = if record.is_empty() { "remove" } else { "store" };
        log::info!(target: "users", "{:?} asks to {what} the user {name}", context.caller.principal());
    }
    Ok(format!("{name}: {}", describe(old.as_ref(), new.as_ref())))
}

fn describe(old: Option<&Account>, new: Option<&Account>) -> String {
    let Some(new) = new else { return "removed".to_owned() };
    let mut changes = Vec::from_iter(old.is_none().then(|| "added".to_owned()));
    let old = old.cloned().unwrap_or_default();
    let before = old.user();
    let after = new.user();
    let mut note = |has_changed: bool, text: &str| changes.extend(has_changed.then(|| text.to_owned()));
    note(before.disabled != after.disabled, if after.disabled { "disabled" } else { "enabled" });
    note(before.admin != after.admin, if after.admin { "admin" } else { "no longer admin" });
    note(old.database() != new.database(), &format!("confined to database {}", new.database().unwrap_or(0)));
    note(after.secrets.iter().any(|secret| !before.secrets.contains(secret)), "new secret");
    note(before.secrets.iter().any(|secret| !after.secrets.contains(secret)), "secret revoked");
    for (sign, grants, others) in [('-', &before.grants, &after.grants), ('+', &after.grants, &before.grants)] {
        for grant in grants.iter().filter(|grant| !others.contains(grant)) {
            let text = if *grant == Grant::backup() {
                "backup".to_owned()
            } else {
                format!("{}:{}", grant.may(), escape(&grant.prefix))
            };
            note(true, &format!("{sign}{text}"));
        }
    }
    if changes.is_empty() { "unchanged".to_owned() } else { changes.join(", ") }
}

pub(super) fn store(
    client: &mut ConnectedClient,
    protocol: &mut dyn Forwarding,
    request: Request<'_>,
    change: &str,
) -> Result<(), Closed> {
    let principal = client.session.caller.principal();
    match client.call(protocol, request, &principal)?.status {
        Status::Ok => principal.audit(Act::User, change),
        Status::Unknown => principal.audit(Act::User, format!("outcome unknown for {change}")),
        _ => {}
    }
    Ok(())
}
