//! CONFIG GET and CONFIG SET. A setting is either fixed, or a [cluster setting](crate::commands::settings), which the leader changes.

use crate::commands::settings::{self, set_failed, unknown_setting};
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::parse::request_of;
use crate::protocols::resp::state::{LocalCommand, RespState, bad_subcommand};
use crate::service::glob::Glob;
use crate::service::reply::Reply;
use crate::service::reply_queue::Closed;
use std::borrow::Cow;
use std::time::Duration;

/// The fixed settings that clients ask for. CONFIG SET succeeds only with the value that they have.
const FIXED: [(&str, &str); 7] = [
    ("maxmemory", "0"),
    ("maxmemory-policy", "noeviction"),
    ("save", ""),
    ("appendonly", "yes"),
    ("databases", "16"),
    ("timeout", "0"),
    ("notify-keyspace-events", ""),
];
/// Longer patterns match no setting.
const PATTERN_BYTES_MAX: usize = 64;

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), args.len()) {
        ("GET", 3..) => Ok(get(context, args)),
        ("SET", count @ 4..) if count.is_multiple_of(2) => set(state, context, args),
        _ => Err(bad_subcommand(args, &["GET", "SET"])),
    }
}

/// Returns the settings whose names match any of the patterns.
fn get(context: &Context<'_>, args: &Args<'_>) -> Reply<'static> {
    let fixed = FIXED.into_iter().map(|(name, value)| (name, Cow::Borrowed(value)));
    let cluster = settings::ALL.iter().map(|setting| (setting.name, setting.applied(context.values)));
    let mut all: Vec<_> = fixed.chain(cluster).map(|(name, value)| (name, value, false)).collect();
    for pattern in args.from(2).filter(|pattern| pattern.len() <= PATTERN_BYTES_MAX) {
        let pattern = Glob::new(&pattern.to_ascii_lowercase());
        all.iter_mut().for_each(|(name, _, is_wanted)| *is_wanted |= pattern.matches(name.as_bytes()));
    }
    let wanted = all.into_iter().filter(|(.., is_wanted)| *is_wanted);
    Reply::Map(wanted.map(|(name, value, _)| (Reply::bytes(name), Reply::bytes(&*value))).collect())
}

/// Validates all values, and leaves the cluster settings to [`run_set`].
fn set(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let mut for_leader: Vec<(&str, String)> = Vec::new();
    for at in (2..args.len()).step_by(2) {
        let (name, value) = (args.text(at), &args[at + 1]);
        if let Some(setting) = settings::find(&args[at]) {
            let value = setting.normalize(value)?;
            if for_leader.iter().any(|(earlier, _)| *earlier == setting.name) {
                return Err(set_failed(&name, "duplicate parameter").into());
            } else if state.transaction.queue.is_none() {
                for_leader.push((setting.name, value));
            } else if value != setting.applied(context.values) {
                return Err(set_failed(&name, "a transaction cannot change a cluster setting").into());
            }
            continue;
        }
        let (_, fixed) = FIXED.iter().find(|(known, _)| args.is(at, known)).ok_or_else(|| unknown_setting(&name))?;
        if fixed.as_bytes() != value {
            return Err(set_failed(&name, "can't set immutable config").into());
        }
    }
    if !for_leader.is_empty() {
        let words = ["CONFIG", "SET"].into_iter().chain(for_leader.iter().flat_map(|(name, value)| [name, value.as_str()]));
        state.local = Some(LocalCommand::ConfigSet(Call { command: &settings::SET, args: request_of(words.map(str::as_bytes)) }));
    }
    Ok(Reply::OK)
}

/// Changes cluster settings. Then waits until this node has the new values, so that the connection's next commands see them.
pub(super) fn run_set(state: &mut RespState, client: &mut ConnectedClient, call: Call<'static>) -> Result<(), Closed> {
    let principal = client.session.caller.principal();
    let index = state.call(client, call, &principal)?.index;
    let timeout = Duration::from_millis(state.timeout_ms(&client.node().shared.limits).into());
    client.wait_until_applied(index, timeout);
    Ok(())
}
