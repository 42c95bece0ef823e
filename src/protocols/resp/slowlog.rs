//! SLOWLOG: this node's [slow requests](crate::runtime::slow), for admins. An entry has the kind of request and the
//! start of its key, and neither its command nor its client.

use crate::commands::numbers::parse_integer;
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::state::{RespState, require_admin};
use crate::protocols::resp::unknown::bad_subcommand;
use crate::runtime::slow::{self, SlowEntry, SlowRequestKind};
use crate::service::replies::reply::Reply;
use std::sync::atomic::Ordering::Relaxed;
use std::time::UNIX_EPOCH;

const HELP: [&str; 5] = [
    "SLOWLOG <subcommand> [<arg> ...]. Subcommands are:",
    "GET [<count>]: the latest requests that took longer than --slow on this node: 10, or all for -1.",
    "LEN: their number.",
    "RESET: hides them from SLOWLOG. /slow of the admin port keeps them.",
    "HELP: prints this.",
];

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let first_id = &state.node.first_slow_id;
    let entries = || {
        require_admin(context).map(|()| slow::recent().into_iter().filter(|entry| entry.id >= first_id.load(Relaxed)))
    };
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
            first_id.fetch_max(entries()?.next().map_or(0, |latest| latest.id + 1), Relaxed);
            Reply::OK
        }
        ("HELP", 2) => Reply::help(&HELP),
        _ => return Err(bad_subcommand(args)),
    })
}

fn describe(SlowEntry { id, at, took, request, .. }: SlowEntry) -> Reply<'static> {
    let (kind, size) = match request.kind {
        SlowRequestKind::Write { bytes } => ("write", format!("({bytes} bytes)")),
        SlowRequestKind::Reads { count } => ("read", format!("({count} keys)")),
    };
    let failure = request.failure.map(|failure| format!("({failure})"));
    let words = [kind.to_owned(), request.key.to_string(), size].into_iter().chain(failure).map(Reply::bytes);
    let seconds = at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    Reply::Array(vec![
        Reply::Int(id as i64),
        Reply::Int(seconds as i64),
        Reply::Int(took.as_micros() as i64),
        Reply::Array(words.collect()),
        // The client's address and name.
        Reply::bytes(""),
        Reply::bytes(""),
    ])
}
