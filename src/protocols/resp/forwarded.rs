//! The encoding of Redis requests on a forwarding link.
//!
//! * A command is sent as the client sent it. `DATABASE number` precedes each one that is not for database 0, and has
//!   no reply.
//! * A transaction is the array `EXEC count [database key index]…`, followed by `count` commands. A command that the
//!   client's node has already answered is sent as `ANSWERED reply`.
//! * `AUTH` carries no secret, because the batch header has the identity to check.
//! * `TEXT script` may precede an EVALSHA. It puts the script into the leader's cache, and has no reply.

use crate::commands::connection::{APPLIED, CHECK_LOGIN, REPLICAS, SELECT, SUBSCRIPTION_START, WATCH};
use crate::commands::numbers::database;
use crate::commands::{self, blocking, receipts, scripting, settings};
use crate::dispatch::request::{Action, Request};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::{Call, Command, flags, has_arity};
use crate::keyspace::multi::{Multi, QueuedCommand, WatchedKey};
use crate::protocols::resp::encode::{self, put_request};
use crate::protocols::resp::parse::{ParseProgress, Split, split};
use crate::service::fault::Fault;
use crate::service::scripts::script_cache::Script;
use crate::service::session::SharedState;
use crate::storage::files::record::MAX_VALUE;
use std::collections::HashSet;
use std::sync::Arc;

/// The commands that only a client's node sends.
static INTERNAL: &[&Command] = &[
    &WATCH,
    &APPLIED,
    &REPLICAS,
    &SELECT,
    &CHECK_LOGIN,
    &SUBSCRIPTION_START,
    &settings::SET,
    &blocking::PROBE,
    &blocking::POP,
    &receipts::ACKNOWLEDGE,
];

/// Returns the script of an EVALSHA, if this node has it and it is not yet in `sent`. Adds it to `sent`.
pub(super) fn unsent_script<'a>(call: &'a Call<'_>, sent: &mut HashSet<&'a str>) -> Option<&'a Script> {
    let script = call.args.script.as_deref()?;
    if !scripting::is_by_sha(call) {
        return None;
    }
    let is_new = sent.insert(&script.sha);
    is_new.then_some(script)
}

fn put_call<'a>(call: &'a Call<'_>, sent: Option<&mut HashSet<&'a str>>, out: &mut Vec<u8>) {
    if let Some(sent) = sent
        && let Some(script) = unsent_script(call, sent)
    {
        put_request(out, [b"TEXT", &script.text[..]]);
    }
    if call.args.database > 0 {
        put_request(out, [b"DATABASE", itoa::Buffer::new().format(call.args.database).as_bytes()]);
    }
    out.extend_from_slice(call.args.wire());
}

pub(super) fn encode(request: &Request<'_>, with_scripts: bool, out: &mut Vec<u8>) {
    let mut sent = with_scripts.then(HashSet::new);
    let multi = match &request.action {
        Action::Call(call) => return put_call(call, sent.as_mut(), out),
        Action::Multi(multi) => multi,
        Action::Done(_) => return,
    };
    let count = multi.commands.len().to_string();
    let numbers = |watched: &WatchedKey| {
        (watched.database.to_string(), watched.since.map_or(String::new(), |index| index.to_string()))
    };
    let numbers: Vec<_> = multi.watched.iter().map(numbers).collect();
    let watched = multi.watched.iter().zip(&numbers);
    let watched =
        watched.flat_map(|(watched, (database, index))| [database.as_bytes(), &*watched.key, index.as_bytes()]);
    put_request(out, [b"EXEC", count.as_bytes()].into_iter().chain(watched));
    for command in &multi.commands {
        match command {
            QueuedCommand::Call(call) => put_call(call, sent.as_mut(), out),
            QueuedCommand::Answered(_, reply) => put_request(out, [b"ANSWERED", &reply[..]]),
        }
    }
}

/// Takes the next command off `bytes`, together with the `TEXT` and `DATABASE` before it.
fn next_command<'a>(bytes: &mut &'a [u8], shared: &SharedState) -> Option<Args<'a>> {
    let mut selected = 0;
    loop {
        let Split::Args(mut args, length) = split(bytes, &mut ParseProgress::default(), MAX_VALUE) else { return None };
        *bytes = &bytes[length..];
        match args.get(1) {
            Some(text) if args.is(0, "TEXT") => shared.scripts.add(&Arc::new(Script::new(text))),
            Some(number) if args.is(0, "DATABASE") => selected = database(number).ok()?,
            _ => {
                args.database = selected;
                return Some(args);
            }
        }
    }
}

/// Decodes the requests of a batch. `version` is the RESP version of their replies.
pub(crate) fn decode<'a>(mut bytes: &'a [u8], version: u64, shared: &SharedState) -> Vec<Request<'a>> {
    let mut requests = Vec::with_capacity(1);
    while let Some(args) = next_command(&mut bytes, shared) {
        let action =
            if args.is(0, "EXEC") { multi(&args, &mut bytes, shared) } else { call(args, shared).map(Action::Call) };
        requests.push(Request {
            action: action.unwrap_or_else(|fault| Action::Done(fault.into())),
            format: encode::format(version),
            timeout_ms: 0,
        });
    }
    requests
}

/// Validates a command again, because the client's node may have different limits or run a later release.
fn call<'a>(args: Args<'a>, shared: &SharedState) -> Result<Call<'a>, Fault> {
    let command =
        commands::find(&args[0]).or_else(|| INTERNAL.iter().copied().find(|command| args.is(0, command.name)));
    let unknown = || format!("the leader does not know the command '{}' in this form; upgrade all nodes", args.text(0));
    let command = command.filter(|command| has_arity(args.len(), command.arity)).ok_or_else(unknown)?;
    let limit = shared.limits.value_bytes_max as usize;
    if args.wire().len() > limit && args.from(0).any(|arg| arg.len() > limit) {
        return Err(format!("a value is over the leader's limit of {limit} bytes (--max-value-bytes)").into());
    }
    let mut call = Call { command, args };
    if command.has(flags::NO_SCRIPT) {
        commands::resolve(&mut call, &shared.scripts)?;
    }
    Ok(call)
}

/// Decodes the transaction that begins with `head`, and takes its commands off `bytes`.
fn multi<'a>(head: &Args<'_>, bytes: &mut &'a [u8], shared: &SharedState) -> Result<Action<'a>, Fault> {
    let mut covered = Ok(());
    let queued = |args: Args<'_>| {
        if covered.is_ok() {
            covered = args.cover_copy(&shared.limits);
        }
        covered.clone()?;
        match args.get(1) {
            Some(reply) if args.is(0, "ANSWERED") => Ok(QueuedCommand::Answered(Args::default(), reply.to_vec())),
            _ => call(args, shared).map(|call| QueuedCommand::Call(call.to_static())),
        }
    };
    // Consume all commands of the transaction, even after an invalid one.
    let count = head.text(1).parse().unwrap_or(0);
    let commands: Vec<_> = std::iter::from_fn(|| next_command(bytes, shared)).take(count).map(queued).collect();
    if commands.len() < count {
        return Err("the transaction exceeds a limit of the leader; split it".into());
    }
    let mut watched = Vec::new();
    let mut rest = OptionReader::new(head, 2);
    while rest.remaining() >= 3 {
        let database = database(rest.value()?)?;
        let key = rest.value()?.into();
        let since = String::from_utf8_lossy(rest.value()?).parse().ok();
        watched.push(WatchedKey { database, key, since });
    }
    Ok(Action::Multi(Arc::new(Multi {
        commands: commands.into_iter().collect::<Result<_, _>>()?,
        watched,
        _memory: None,
    })))
}

#[cfg(test)]
mod tests;
