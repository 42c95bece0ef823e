//! Runs scripts in Lua 5.1. A script reaches keys only through the function that it is given, and is stopped when it
//! takes too long or too much memory.

use crate::commands::errors::error_line;
use crate::commands::lua::{self, FixedHost, Invocation, ScriptStop};
use crate::compat::evaluator::program::Halt;
use crate::keyspace::args::Args;
use crate::keyspace::cpu_budget::CpuBudget;
use crate::keyspace::txn::Stop;
use crate::replica::outcome::Value;
use crate::service::fault::Fault;
use crate::service::limits::Limits;
use crate::service::replies::reply::Reply;
use std::sync::Arc;
use std::time::Duration;

pub use crate::service::scripts::script_cache::{Script, sha1hex};

/// A length of scripts that every release accepts. Compilation cannot be interrupted, and its time can be quadratic.
pub const SCRIPT_BYTES_MAX: usize = 64 << 10;

/// The inputs of one script run.
pub struct Call<'a> {
    /// The table `KEYS`.
    pub keys: &'a [Vec<u8>],
    /// The table `ARGV`.
    pub arguments: &'a [Vec<u8>],
    /// The CPU time limit.
    pub limit: Duration,
    /// Implements `redis.call`.
    #[allow(clippy::type_complexity, reason = "it is named nowhere else")]
    pub command: &'a mut dyn FnMut(&[Vec<u8>]) -> Result<Value, Halt>,
}

/// Runs a script. A script error is returned as a value. After a [`Halt`], from a command or from a limit, the caller
/// must discard all effects of the script.
pub fn run(script: &Script, call: Call<'_>) -> Result<Value, Halt> {
    let keys: Vec<&[u8]> = call.keys.iter().map(Vec::as_slice).collect();
    let arguments: Vec<&[u8]> = call.arguments.iter().map(Vec::as_slice).collect();
    let memory = Limits::default().command_memory.get();
    let command = |args: Args<'_>| {
        let args: Vec<_> = args.from(0).map(<[u8]>::to_vec).collect();
        let value = (call.command)(&args).map_err(Halt::into_stop)?;
        Ok(reply_of(value))
    };
    let script = rehashed(script);
    if let Err(text) = lua::check(&script) {
        return Ok(value_of(Fault::coded(text).into()));
    }
    let budget = CpuBudget::new(call.limit);
    let host = &mut FixedHost { memory, command };
    let invocation = Invocation { keys: &keys, arguments: &arguments, budget, must_stop: &Arc::default(), host };
    let cause = match lua::run(&script, invocation) {
        Ok(reply) => return Ok(value_of(reply)),
        Err(ScriptStop::Command(stop)) => return Err(Halt::of(stop)),
        Err(ScriptStop::Time) => format!("script stopped after {} ms", call.limit.as_millis()),
        Err(ScriptStop::Memory) => "not enough memory".to_owned(),
    };
    Err(Halt::of(Stop::Abort(format!("{cause}; nothing was written").into())))
}

/// Compiles a script. The error is for the client.
pub fn check(script: &Script) -> Result<(), String> {
    lua::check(&rehashed(script))
}

/// Recomputes the SHA-1. Compiled scripts are cached by it, and a caller may have put anything into that field.
fn rehashed(script: &Script) -> Script {
    Script::new(&script.text)
}

fn reply_of(value: Value) -> Reply<'static> {
    match value {
        Value::Null => Reply::Nil,
        Value::NoList => Reply::NilArray,
        Value::Text(text) => Reply::Simple(text),
        Value::Error(text) => Fault::coded(text).into(),
        Value::Number(number) => Reply::Int(number),
        Value::Double(number) => Reply::LuaNumber(number),
        Value::Truth(truth) => Reply::Bool(truth),
        Value::Bytes(bytes) | Value::Encoded(bytes) => Reply::Bytes(bytes.into()),
        Value::List(values) => Reply::Array(values.into_iter().map(reply_of).collect()),
        Value::Map(pairs) => {
            Reply::Array(pairs.into_iter().flat_map(|(name, value)| [name, value]).map(reply_of).collect())
        }
        Value::Publishing(value, _) => reply_of(*value),
    }
}

fn value_of(reply: Reply<'_>) -> Value {
    match reply {
        Reply::Nil => Value::Null,
        Reply::NilArray => Value::NoList,
        Reply::Simple(text) => Value::Text(text),
        Reply::Error(fault) => Value::Error(error_line(&fault).into_owned()),
        Reply::Int(number) => Value::Number(number),
        Reply::Double(number) | Reply::LuaNumber(number) => Value::Double(number),
        Reply::Bool(truth) => Value::Truth(truth),
        Reply::Bytes(bytes) => Value::Bytes(bytes.into_owned()),
        Reply::Verbatim(text) => Value::Bytes(text.into_bytes()),
        Reply::Encoded(bytes) => Value::Encoded(bytes),
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) => {
            Value::List(items.into_iter().map(value_of).collect())
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
            Value::Map(pairs.into_iter().map(|(name, value)| (value_of(name), value_of(value))).collect())
        }
        Reply::Packed(list) => value_of(list.unpack()),
        Reply::Silent
        | Reply::Stored(_)
        | Reply::StoredFields(_)
        | Reply::Pinned(_)
        | Reply::PinnedFields(_)
        | Reply::Version(_)
        | Reply::Tagged(..) => {
            unreachable!("no script returns {reply:?}")
        }
    }
}

#[cfg(test)]
mod tests;
