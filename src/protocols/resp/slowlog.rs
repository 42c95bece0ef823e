//! SLOWLOG, for admins: the commands that ran for long on this node, and the requests that waited for long.
//!
//! Requests that have waited for longer than `--slow` appear as `read` or `write`. A command that is retried after a
//! conflict appears for each slow run.
//!
//! If the nodes are short of CPU time, a write that a follower has forwarded may appear without its client.
//!
//! `CONFIG SET slowlog-log-slower-than` changes one node, until the node restarts.

use crate::commands::numbers::parse_integer;
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::state::{RespState, require_admin};
use crate::protocols::resp::unknown::bad_subcommand;
use crate::runtime::slow::{self, SlowEntry, SlowRequestKind};
use crate::service::activity::slow_commands::{SlowCommand, requests_beside};
use crate::service::replies::reply::Reply;
use std::cmp::Reverse;
use std::sync::atomic::Ordering::Relaxed;
use std::time::UNIX_EPOCH;

const HELP: [&str; 5] = [
    "SLOWLOG <subcommand> [<arg> ...]. Subcommands are:",
    "GET [<count>]: the latest slow commands and requests of this node: 10, or all for -1.",
    "LEN: their number.",
    "RESET: forgets them. /slow of the admin port keeps the requests.",
    "HELP: prints this.",
];

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let first_id = &state.node.first_slow_id;
    let entries = || require_admin(context).map(|()| entries_from(first_id.load(Relaxed), context));
    Ok(match (&*args.option(1), args.len()) {
        ("GET", 2..=3) => {
            let count = args.get(2).map_or(Some(10), parse_integer).filter(|count| *count >= -1);
            let count =
                usize::try_from(count.ok_or("count should be greater than or equal to -1")?).unwrap_or(usize::MAX);
            Reply::Array(entries()?.take(count).map(describe).collect())
        }
        ("GET", _) => {
            return Err(format!(
                "unknown subcommand or wrong number of arguments for '{}'. Try SLOWLOG HELP.",
                args.text(1)
            )
            .into());
        }
        ("LEN", 2) => Reply::count(entries()?.count()),
        ("RESET", 2) => {
            require_admin(context)?;
            first_id.fetch_max(slow::next_id(), Relaxed);
            context.shared.slow_commands.clear();
            Reply::OK
        }
        ("HELP", 2) => Reply::help(&HELP),
        _ => return Err(bad_subcommand(args)),
    })
}

/// Returns the newest entry first.
fn entries_from(first_id: u64, context: &Context<'_>) -> impl Iterator<Item = SlowCommand> + use<> {
    let mut entries = context.shared.slow_commands.recent();
    entries.extend(requests_beside(&entries).into_iter().filter(|entry| entry.id >= first_id).map(as_command));
    entries.sort_unstable_by_key(|entry| Reverse(entry.id));
    entries.into_iter().take(slow::KEPT_MAX)
}

/// The arguments of a request that waited are not kept, so its kind and the start of its key stand for them.
fn as_command(SlowEntry { id, at, took, request, client, .. }: SlowEntry) -> SlowCommand {
    let (kind, size) = match request.kind {
        SlowRequestKind::Write { bytes } => ("write", format!("({bytes} bytes)")),
        SlowRequestKind::Reads { count } => ("read", format!("({count} keys)")),
    };
    let failure = request.failure.map(|failure| format!("({failure})"));
    let words = [kind.to_owned(), request.key.to_string(), size].into_iter().chain(failure);
    SlowCommand { id, at, took, args: words.map(String::into_bytes).collect(), client, user: None }
}

fn describe(SlowCommand { id, at, took, args, client, .. }: SlowCommand) -> Reply<'static> {
    let seconds = at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    Reply::Array(vec![
        Reply::Int(id as i64),
        Reply::Int(seconds as i64),
        Reply::Int(took.as_micros() as i64),
        Reply::Array(args.into_iter().map(Reply::bytes).collect()),
        Reply::bytes(client.address),
        Reply::bytes(client.name),
    ])
}
