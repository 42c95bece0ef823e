//! The Redis commands that need the leader. **A new command is one row of a table and one function.** It then works
//! alone, in pipelines, in MULTI, in scripts and through every node, with permissions, limits and expiry. This is all
//! of RENAMENX:
//!
//! ```text
//! Command::new("renamenx", 3, KeySpec::All, WRITE, keys::renamenx),
//!
//! pub(super) fn renamenx<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
//!     let entry = txn.get_any(&args[1])?.ok_or(NO_SUCH_KEY)?;
//!     if txn.get_any(&args[2])?.is_some() {
//!         return Ok(Reply::Int(0));
//!     }
//!     txn.move_value(&args[1], &entry, &args[2], unmark_evictable(entry.expires_at))?;
//!     notify_rename(txn, args);
//!     Ok(Reply::Int(1))
//! }
//! ```
//!
//! The [`flags`](crate::keyspace::command::flags) decide where it runs. A function must return its errors before its
//! first change. Add test cases to `tests/client_port/redis-7.2.txt`, with the replies of a real Redis, add a line
//! with its syntax and summary to `protocols/resp/command_docs/table.txt`, and add the name to `docs/redis.md`.
//! Commands that only affect the connection are in a second table, in `protocols/resp/session.rs`.

mod arguments;
mod bitop;
mod bits;
pub(crate) mod blocking;
mod conditions;
pub(crate) mod connection;
pub(crate) mod contents;
pub(crate) mod dump;
pub(crate) mod errors;
mod expiry;
mod field_expiry;
mod flush;
mod functions;
mod geo;
mod hashes;
mod hyperloglog;
mod introspection;
pub(crate) mod items;
mod keys;
pub(crate) mod lists;
pub(crate) mod lua;
mod members;
pub(crate) mod numbers;
mod pubsub;
pub(crate) mod receipts;
pub(crate) mod scripting;
mod sets;
pub(crate) mod settings;
mod sort;
mod sorted_sets;
pub(crate) mod streams;
mod strings;

use crate::keyspace::command::flags::{
    BLIND, DIRECT, FUNCTION, LEADER, LONG, NO_SCRIPT, POINT, PUBLISH, READ, SCRIPT, WRITE,
};
use crate::keyspace::command::{Call, Command, KeySpec};
use crate::service::fault::Fault;
use crate::service::scripts::script_cache::ScriptCache;
use ahash::RandomState;
use apexkv_client::protocol::Command as Metric;
use std::collections::HashMap;
use std::sync::LazyLock;

/// The tables of all families of commands.
#[rustfmt::skip]
static TABLES: &[&[Command]] = &[
    TABLE,
    introspection::TABLE,
    conditions::TABLE,
    dump::TABLE,
    hashes::TABLE,
    field_expiry::TABLE,
    lists::TABLE,
    sets::TABLE,
    sorted_sets::TABLE,
    geo::TABLE,
    sort::TABLE,
    streams::TABLE,
    bits::TABLE,
    bitop::TABLE,
    hyperloglog::TABLE,
];

/// Strings, keys, expiry, publishing and scripts: name, arity, keys, flags, function.
static TABLE: &[Command] = &[
    Command::new("get", 2, KeySpec::First, POINT, strings::get),
    Command::new("mget", -2, KeySpec::All, READ, strings::mget),
    Command::new("strlen", 2, KeySpec::First, POINT, strings::strlen),
    Command::new("getrange", 4, KeySpec::First, POINT, strings::getrange),
    Command::new("substr", 4, KeySpec::First, POINT, strings::getrange),
    Command::new("set", -3, KeySpec::First, BLIND, strings::set),
    Command::new("setnx", 3, KeySpec::First, BLIND, strings::setnx).counted_as(Metric::Cas),
    Command::new("setex", 4, KeySpec::First, BLIND, |txn, args| strings::setex(txn, args, 1000)),
    Command::new("psetex", 4, KeySpec::First, BLIND, |txn, args| strings::setex(txn, args, 1)),
    Command::new("mset", -3, KeySpec::Pairs, BLIND, strings::mset),
    Command::new("msetnx", -3, KeySpec::Pairs, BLIND, strings::msetnx),
    Command::new("msetex", -4, KeySpec::Movable(strings::visit_msetex_keys), WRITE, strings::msetex),
    Command::new("getset", 3, KeySpec::First, WRITE, strings::getset),
    Command::new("getdel", 2, KeySpec::First, WRITE, strings::getdel),
    Command::new("getex", -2, KeySpec::First, WRITE, strings::getex),
    Command::new("append", 3, KeySpec::First, WRITE, strings::append),
    Command::new("setrange", 4, KeySpec::First, WRITE, strings::setrange),
    Command::new("incr", 2, KeySpec::First, WRITE, |txn, args| strings::add(txn, &args[1], 1)),
    Command::new("decr", 2, KeySpec::First, WRITE, |txn, args| strings::add(txn, &args[1], -1)),
    Command::new("incrby", 3, KeySpec::First, WRITE, strings::incrby),
    Command::new("decrby", 3, KeySpec::First, WRITE, strings::decrby),
    Command::new("incrbyfloat", 3, KeySpec::First, WRITE, strings::incrbyfloat),
    Command::new("del", -2, KeySpec::All, BLIND, keys::del).counted_as(Metric::Del),
    Command::new("unlink", -2, KeySpec::All, BLIND, keys::del).counted_as(Metric::Del),
    Command::new("exists", -2, KeySpec::All, READ, keys::exists).counted_as(Metric::Get),
    Command::new("touch", -2, KeySpec::All, READ, keys::exists).counted_as(Metric::Get),
    Command::new("type", 2, KeySpec::First, POINT, keys::type_of),
    Command::new("rename", 3, KeySpec::All, WRITE, keys::rename),
    Command::new("renamenx", 3, KeySpec::All, WRITE, keys::renamenx),
    Command::new("copy", -3, KeySpec::FirstTwo, WRITE, keys::copy),
    Command::new("move", 3, KeySpec::First, WRITE, keys::move_key),
    Command::new("dbsize", 1, KeySpec::None, READ | DIRECT, keys::dbsize),
    Command::new("keys", 2, KeySpec::None, READ | DIRECT, keys::keys).counted_as(Metric::Scan),
    Command::new("scan", -2, KeySpec::None, READ | DIRECT, keys::scan).counted_as(Metric::Scan),
    Command::new("randomkey", 1, KeySpec::None, READ | DIRECT, keys::randomkey).counted_as(Metric::Scan),
    Command::new("flushdb", -1, KeySpec::None, WRITE | LONG, flush::flushdb),
    Command::new("flushall", -1, KeySpec::None, WRITE | LONG, flush::flushall),
    Command::new("expire", -3, KeySpec::First, WRITE, |txn, args| expiry::expire(txn, args, 1000)),
    Command::new("pexpire", -3, KeySpec::First, WRITE, |txn, args| expiry::expire(txn, args, 1)),
    Command::new("expireat", -3, KeySpec::First, WRITE, |txn, args| expiry::expireat(txn, args, 1000)),
    Command::new("pexpireat", -3, KeySpec::First, WRITE, |txn, args| expiry::expireat(txn, args, 1)),
    Command::new("persist", 2, KeySpec::First, WRITE, expiry::persist),
    Command::new("ttl", 2, KeySpec::First, POINT | LEADER, |txn, args| expiry::ttl(txn, args, 1000)),
    Command::new("pttl", 2, KeySpec::First, POINT | LEADER, |txn, args| expiry::ttl(txn, args, 1)),
    Command::new("expiretime", 2, KeySpec::First, POINT | LEADER, |txn, args| expiry::expiretime(txn, args, 1000)),
    Command::new("pexpiretime", 2, KeySpec::First, POINT | LEADER, |txn, args| expiry::expiretime(txn, args, 1)),
    Command::new("publish", 3, KeySpec::None, PUBLISH, pubsub::publish).counted_as(Metric::Ping),
    Command::new("spublish", 3, KeySpec::None, PUBLISH, pubsub::spublish).counted_as(Metric::Ping),
    Command::new("pubsub", -2, KeySpec::None, READ | DIRECT, pubsub::pubsub).counted_as(Metric::Ping),
    Command::new("eval", -3, KeySpec::None, SCRIPT | WRITE, |txn, args| scripting::eval(txn, args, false, find)),
    Command::new("evalsha", -3, KeySpec::None, SCRIPT | WRITE, |txn, args| scripting::eval(txn, args, false, find)),
    Command::new("eval_ro", -3, KeySpec::None, SCRIPT, |txn, args| scripting::eval(txn, args, true, find)),
    Command::new("evalsha_ro", -3, KeySpec::None, SCRIPT, |txn, args| scripting::eval(txn, args, true, find)),
    Command::new("script", -2, KeySpec::None, NO_SCRIPT, scripting::script),
    Command::new("fcall", -3, KeySpec::None, FUNCTION | WRITE, |txn, args| functions::fcall(txn, args, false, find)),
    Command::new("fcall_ro", -3, KeySpec::None, FUNCTION, |txn, args| functions::fcall(txn, args, true, find)),
    Command::new("function", -2, KeySpec::None, NO_SCRIPT | WRITE, functions::function)
        .with_subcommands(functions::SUBCOMMANDS),
];

pub(crate) fn all() -> impl Iterator<Item = &'static Command> {
    TABLES.iter().copied().flatten()
}

/// Looks up a command by name, ignoring case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Command> {
    static BY_NAME: LazyLock<HashMap<&[u8], &Command, RandomState>> =
        LazyLock::new(|| all().map(|command| (command.name.as_bytes(), command)).collect());
    let mut buffer = [0; 32];
    let lowercase = buffer.get_mut(..name.len())?;
    for (lower, byte) in lowercase.iter_mut().zip(name) {
        *lower = byte.to_ascii_lowercase();
    }
    BY_NAME.get(&*lowercase).copied()
}

/// Completes a decoded call that has the flag `NO_SCRIPT`: finds its script, or the row of its subcommand.
pub(crate) fn resolve(call: &mut Call<'_>, cache: &ScriptCache) -> Result<(), Fault> {
    if call.command.name == "function" {
        functions::resolve(call);
    } else if !call.command.has(FUNCTION) {
        scripting::resolve(call, cache)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
