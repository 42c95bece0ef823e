//! MULTI, EXEC and WATCH. The client's node queues the commands, and EXEC turns them into one request, so a leader
//! change before EXEC is harmless.
//!
//! Differences from Redis:
//!
//! * `EXEC` returns nil if its `WATCH` got an error. If a watched key is absent, `EXEC` may rarely return nil without a
//!   conflict.
//! * Within `MULTI`, the node refuses `HELLO`, `AUTH`, `CLIENT REPLY`, tracking and subscriptions. `CLIENT SETNAME` and
//!   the like take effect at once.

use crate::commands::connection::WATCH;
use crate::commands::scripting;
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::Context;
use crate::dispatch::request::{Action, Request};
use crate::keyspace::args::Args;
use crate::keyspace::command::{Call, check_key};
use crate::keyspace::multi::{Multi, QueuedCommand, WatchedKey};
use crate::keyspace::txn::{CommandResult, Stop};
use crate::protocols::resp::session_memory;
use crate::protocols::resp::state::{LocalCommand, MultiQueue, MultiState, RespState};
use crate::runtime::grants::audit;
use crate::service::fault::Fault;
use crate::service::limits::{WATCHED_BYTES_MAX, WATCHED_KEYS_MAX};
use crate::service::replies::reply::{PENDING_VERSION, Reply};
use crate::service::replies::reply_queue::Closed;
use apexkv_client::protocol::Status;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

pub(super) fn multi(state: &mut RespState, context: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    if state.transaction.queue.is_some() {
        return Err("MULTI calls can not be nested".into());
    }
    let memory = context.session_memory.reservation();
    state.transaction.queue =
        Some(MultiQueue { commands: Some(Vec::new()), scripts: HashSet::new(), database: state.database, memory });
    Ok(Reply::OK)
}

pub(super) fn exec(state: &mut RespState, context: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    let MultiQueue { commands, database, memory, .. } = state.transaction.queue.take().ok_or("EXEC without MULTI")?;
    let Some(mut commands) = commands else {
        state.discard_watches();
        return Ok(Fault::coded("EXECABORT Transaction discarded because of previous errors.").into());
    };
    // Another connection may have loaded a script meanwhile.
    for command in &mut commands {
        if let QueuedCommand::Call(call) = command
            && call.lacks_script()
        {
            scripting::resolve(call, &context.shared.scripts)?;
        }
    }
    // The leader clears only its own cache.
    let is_flush = |command: &QueuedCommand| scripting::is_flush(command.args());
    if context.is_remote && commands.iter().any(is_flush) && context.caller.access().confinement().is_none() {
        context.shared.scripts.clear();
    }
    let multi = Arc::new(Multi { commands, watched: state.unwatch(), _memory: Some(memory) });
    if database == state.database {
        state.transaction.executed = Some(multi);
    } else {
        // The database of the next commands depends on the outcome.
        let request = Request {
            action: Action::Multi(multi),
            format: state.format(),
            timeout_ms: state.timeout_ms(context.shared),
        };
        state.local = Some(LocalCommand::Select(request, database));
    }
    Ok(Reply::Silent)
}

pub(super) fn discard(state: &mut RespState, _: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    state.transaction.queue.take().ok_or("DISCARD without MULTI")?;
    state.discard_watches();
    Ok(Reply::OK)
}

pub(super) fn unwatch(state: &mut RespState, _: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    // After MULTI this changes nothing: by the time it would run, EXEC has checked the watched keys.
    if state.transaction.queue.is_none() {
        state.discard_watches();
    }
    Ok(Reply::OK)
}

pub(super) fn watch(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let transaction = &mut state.transaction;
    if transaction.queue.is_some() {
        return Err("WATCH inside MULTI is not allowed".into());
    }
    if let Err(stop) = reserve_watches(transaction, context, args) {
        // The client may ignore this error, so make EXEC fail: replace all watches with one that counts as changed.
        transaction.watched = vec![WatchedKey { database: 0, key: Box::default(), since: None }];
        transaction.watched_memory = None;
        return Err(stop);
    }
    state.local = Some(LocalCommand::Watch(Call { command: &WATCH, args: args.to_static() }));
    Ok(Reply::Silent)
}

/// Returns the distinct keys of a WATCH that are not watched yet, or enough of them to exceed the limit.
fn new_keys<'a>(watched: &[WatchedKey], args: &'a Args<'_>) -> BTreeSet<&'a [u8]> {
    let mut keys = BTreeSet::new();
    // The empty key never changes.
    for key in args.from(1).filter(|key| !key.is_empty()) {
        keys.insert(key);
        if keys.len() > WATCHED_KEYS_MAX {
            return keys;
        }
    }
    for watched in watched.iter().filter(|watched| watched.database == args.database) {
        keys.remove(&*watched.key);
    }
    keys
}

fn reserve_watches(transaction: &mut MultiState, context: &Context<'_>, args: &Args<'_>) -> Result<(), Stop> {
    for key in args.from(1) {
        check_key(key, &context.shared.limits)?;
    }
    session_memory::cover("watch", args, &context.shared.limits)?;
    let keys = new_keys(&transaction.watched, args);
    let count = transaction.watched.len() + keys.len();
    let bytes: usize = keys.iter().map(|key| key.len()).sum();
    if count > WATCHED_KEYS_MAX {
        return Err(format!("a connection watches at most {WATCHED_KEYS_MAX} keys; use a script instead").into());
    }
    if transaction.watched.iter().map(|watched| watched.key.len()).sum::<usize>() + bytes > WATCHED_BYTES_MAX {
        return Err(
            format!("a connection watches at most {WATCHED_BYTES_MAX} bytes of keys; use a script instead").into()
        );
    }
    let memory = transaction.watched_memory.get_or_insert_with(|| context.session_memory.reservation());
    if !memory.try_grow(bytes + keys.len() * 2 * size_of::<WatchedKey>()) {
        return Err(Fault::overload("the memory for open transactions is exhausted; try again later").into());
    }
    Ok(())
}

/// Runs WATCH as a read that returns the applied index. If it fails, the next EXEC does nothing.
pub(super) fn run_watch(
    state: &mut RespState,
    client: &mut ConnectedClient,
    call: Call<'static>,
) -> Result<(), Closed> {
    // The keys were reserved when the command was decoded.
    audit::extend(call.args.working_memory());
    let mut keys: Vec<Box<[u8]>> =
        new_keys(&state.transaction.watched, &call.args).into_iter().map(Box::from).collect();
    let database = call.args.database;
    let principal = client.session.caller.principal();
    let outcome = state.call(client, call, &principal)?;
    let since = (outcome.status == Status::Ok && outcome.index != PENDING_VERSION).then_some(outcome.index);
    if since.is_none() {
        for watched in &mut state.transaction.watched {
            watched.since = None;
        }
        if keys.is_empty() && state.transaction.watched.is_empty() {
            keys.push(Box::default());
        }
    }
    state.remote.note_watch(state.transaction.watched.len(), state.transaction.watched.len() + keys.len());
    state.transaction.watched.extend(keys.into_iter().map(|key| WatchedKey { database, key, since }));
    Ok(())
}
