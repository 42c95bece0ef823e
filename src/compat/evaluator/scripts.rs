//! Runs scripts in Lua 5.1. A script reaches keys only through the function that it is given, and is stopped when it
//! takes too long or too much memory.

use crate::commands::errors::error_line;
use crate::commands::lua::{self, Invocation};
use crate::compat::evaluator::program::Halt;
use crate::replica::outcome::Value;
use crate::service::fault::Fault;
use crate::service::limits;
use crate::service::reply::Reply;
use std::time::Duration;

pub use crate::service::script_cache::{Script, sha1hex};

/// The maximum length of a script. Compilation cannot be interrupted, and its time can be quadratic in the length.
pub const SCRIPT_BYTES_MAX: usize = limits::SCRIPT_BYTES_MAX;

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
    let command = &mut |args: &[Vec<u8>]| (call.command)(args).map(reply_of).map_err(Halt::into_stop);
    let invocation = Invocation { keys: &keys, arguments: &arguments, limit: call.limit, command };
    lua::run(&rehashed(script), invocation).map(value_of).map_err(Halt::of)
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
        Reply::Silent | Reply::Stored(_) | Reply::Version(_) | Reply::Tagged(..) => {
            unreachable!("no script returns {reply:?}")
        }
    }
}

#[cfg(test)]
mod tests;
