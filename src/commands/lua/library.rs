//! The functions for scripts that are written in Rust and use no keys, and the errors that such functions raise.
//!
//! Rust can raise only an opaque value in Lua. `pcall` and `xpcall` of `prelude.lua` convert it with [`caught`], so no script sees one.

use mlua::{Error, Lua, LuaString, Result, Table, Value, Variadic};
use std::cell::Cell;
use std::rc::Rc;

/// The name of a script in Lua's messages.
pub(super) const SCRIPT_NAME: &str = "user_script";
const WRONG_ARGUMENTS: &[u8] = b"ERR wrong number or type of arguments";

/// The generator of `math.random`: POSIX `lrand48`, as in Redis, so that the same seed gives the same numbers.
#[derive(Debug, Default)]
pub(super) struct Lrand48(Cell<u64>);

impl Lrand48 {
    const MASK: u64 = (1 << 48) - 1;

    /// Starts an unpredictable sequence. Only the effects of a script are replicated, so it need not be repeatable.
    pub(super) fn reseed(&self) {
        self.0.set(rand::random::<u64>() & Lrand48::MASK);
    }

    fn seed(&self, seed: i32) {
        self.0.set(u64::from(seed as u32) << 16 | 0x330E);
    }

    /// Returns a number in `0.0..1.0`.
    fn next(&self) -> f64 {
        self.0.set(self.0.get().wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & Lrand48::MASK);
        f64::from((self.0.get() >> 17) as i32 % i32::MAX) / f64::from(i32::MAX)
    }

    fn draw(&self, lua: &Lua, args: &[Value]) -> Result<f64> {
        let fraction = self.next();
        let (low, high) = match args.len() {
            0 => return Ok(fraction),
            1 => (1, int_argument(lua, args, 1)?),
            2 => (int_argument(lua, args, 1)?, int_argument(lua, args, 2)?),
            _ => return Err(error_at_caller(lua, "wrong number of arguments")),
        };
        if low > high {
            return Err(bad_argument(lua, args.len(), "interval is empty"));
        }
        Ok((fraction * (f64::from(high) - f64::from(low) + 1.0)).floor() + f64::from(low))
    }
}

/// Returns the functions that `prelude.lua` installs, by name.
pub(super) fn functions(lua: &Lua, random: &Rc<Lrand48>) -> Result<Table> {
    let (functions, drawn, seeded) = (lua.create_table()?, Rc::clone(random), Rc::clone(random));
    let randomseed = move |lua: &Lua, args: Variadic<Value>| int_argument(lua, &args, 1).map(|seed| seeded.seed(seed));
    functions.set("random", lua.create_function(move |lua, args: Variadic<Value>| drawn.draw(lua, &args))?)?;
    functions.set("randomseed", lua.create_function(randomseed)?)?;
    functions.set("error_reply", lua.create_function(error_reply)?)?;
    functions.set("status_reply", lua.create_function(status_reply)?)?;
    functions.set("caught", lua.create_function(caught)?)?;
    Ok(functions)
}

/// `redis.error_reply`. The first word is the error code; a text of one word gets the code `ERR`.
fn error_reply(lua: &Lua, text: Value) -> Result<Value> {
    let Value::String(text) = text else { return reply_table(lua, "err", WRONG_ARGUMENTS) };
    let text = text.as_bytes();
    let text = text.strip_prefix(b"-").unwrap_or(&text);
    let (code, message) = text.iter().position(|byte| *byte == b' ').map_or((&b"ERR"[..], text), |at| (&text[..at], &text[at + 1..]));
    let is_text = |byte: &u8| !matches!(byte, b'\r' | b'\n');
    let trimmed = message.iter().position(is_text).zip(message.iter().rposition(is_text));
    reply_table(lua, "err", &[code, b" ", trimmed.map_or(&[], |(first, last)| &message[first..=last])].concat())
}

/// `redis.status_reply`.
fn status_reply(lua: &Lua, text: Value) -> Result<Value> {
    match text {
        Value::String(text) => reply_table(lua, "ok", &text.as_bytes()),
        _ => reply_table(lua, "err", WRONG_ARGUMENTS),
    }
}

/// Builds the table for a status (`ok`) or an error (`err`).
pub(super) fn reply_table(lua: &Lua, field: &str, text: &[u8]) -> Result<Value> {
    let table = lua.create_table()?;
    table.raw_set(field, lua.create_string(text)?)?;
    Ok(Value::Table(table))
}

/// Parses the argument of `redis.setresp`.
pub(super) fn resp_version(lua: &Lua, args: &[Value]) -> Result<i32> {
    let version = args.first().ok_or_else(|| reply_error("ERR redis.setresp() requires one argument."))?;
    let version = lua.coerce_number(version.clone())?.map(|version| version as i32);
    version.filter(|version| matches!(version, 2 | 3)).ok_or_else(|| reply_error("ERR RESP version must be 2 or 3."))
}

/// Returns the text that `redis.sha1hex` hashes, or `None` (treated as empty) for values other than strings and numbers.
pub(super) fn hashed_text(lua: &Lua, args: &[Value]) -> Result<Option<LuaString>> {
    lua.coerce_string(args.first().ok_or_else(|| reply_error("ERR wrong number of arguments"))?.clone())
}

/// An error that Redis raises as the table `{err = text}`. The text begins with an error code.
pub(super) fn reply_error(text: impl Into<String>) -> Error {
    Error::external(text.into())
}

/// Converts an error from Rust to the value that Redis would raise: a table for a [`reply_error`], otherwise a string.
pub(super) fn caught(lua: &Lua, error: Value) -> Result<Value> {
    let Value::Error(error) = error else { return Ok(error) };
    match cause(&error) {
        Error::ExternalError(text) => reply_table(lua, "err", text.to_string().as_bytes()),
        other => lua.create_string(message(other)).map(Value::String),
    }
}

/// Returns the text of an error without the context that `mlua` adds.
pub(super) fn message(error: &Error) -> String {
    match cause(error) {
        Error::SyntaxError { message, .. } | Error::RuntimeError(message) | Error::MemoryError(message) => message.clone(),
        other => other.to_string(),
    }
}

fn cause(error: &Error) -> &Error {
    if let Error::CallbackError { cause: inner, .. } = error { cause(inner) } else { error }
}

/// Returns the current line at this stack level: `Some(None)` if the function there is not part of the script, `None` if there is no such
/// level.
pub(super) fn script_line(lua: &Lua, level: usize) -> Option<Option<usize>> {
    lua.inspect_stack(level, |debug| {
        let of_script = debug.source().source.is_some_and(|source| source.strip_prefix('@') == Some(SCRIPT_NAME));
        debug.current_line().filter(|_| of_script)
    })
}

/// Returns the argument at `position` (from 1), truncated to 32 bits as by Lua's `luaL_checkint`.
fn int_argument(lua: &Lua, args: &[Value], position: usize) -> Result<i32> {
    let argument = args.get(position - 1);
    let number = argument.map(|argument| lua.coerce_number(argument.clone())).transpose()?.flatten();
    let wrong_type = || format!("number expected, got {}", argument.map_or("no value", Value::type_name));
    number.map(|number| number as i64 as i32).ok_or_else(|| bad_argument(lua, position, &wrong_type()))
}

/// As Lua's `luaL_argerror`.
fn bad_argument(lua: &Lua, position: usize, reason: &str) -> Error {
    let name = lua.inspect_stack(0, |debug| debug.names().name.map(|name| name.into_owned())).flatten();
    error_at_caller(lua, &format!("bad argument #{position} to '{}' ({reason})", name.as_deref().unwrap_or("?")))
}

/// As Lua's `luaL_error`.
fn error_at_caller(lua: &Lua, text: &str) -> Error {
    Error::runtime(script_line(lua, 1).flatten().map_or_else(|| text.to_owned(), |line| format!("{SCRIPT_NAME}:{line}: {text}")))
}
