//! The functions of `redis` and `math` that are written in Rust and use no keys, and the errors that functions in Rust
//! raise.
//!
//! Rust can raise only an opaque value in Lua. `pcall` and `xpcall` of `prelude.lua` convert it with [`caught`], so no
//! script sees one.

use crate::commands::lua::frame::{Frame, Library};
use crate::commands::lua::memory;
use crate::service::scripts::script_cache::sha1hex;
use mlua::{Error, Lua, LuaString, Result, Value};
use std::cell::Cell;
use std::fmt;
use std::rc::Rc;

/// The name of the registry slot that holds the value of an error while it passes through Rust, and the text of that
/// error.
const THROWN: &str = "thrown value";
const WRONG_ARGUMENTS: &[u8] = b"ERR wrong number or type of arguments";
/// This many moves within a list are quick enough even if each rebuilds the table.
const FEW_MOVES: usize = 4;
const ERROR_BYTES_MAX: usize = 1 << 20;

/// The error that stands for the value in the registry slot [`THROWN`].
#[derive(Debug)]
struct Thrown;

impl fmt::Display for Thrown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(THROWN)
    }
}

impl std::error::Error for Thrown {}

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

    fn draw(&self, frame: &Frame<'_>) -> Result<f64> {
        let fraction = self.next();
        let (low, high) = match frame.args.len() {
            0 => return Ok(fraction),
            1 => (1, frame.int(1)?),
            2 => (frame.int(1)?, frame.int(2)?),
            _ => return Err(frame.error("wrong number of arguments")),
        };
        if low > high {
            return Err(frame.bad_argument(frame.args.len(), "interval is empty"));
        }
        Ok((fraction * (f64::from(high) - f64::from(low) + 1.0)).floor() + f64::from(low))
    }
}

/// Defines the functions that `prelude.lua` installs or uses.
pub(super) fn define(library: &Library<'_>, random: &Rc<Lrand48>, resp3: &Rc<Cell<bool>>) -> Result<()> {
    let resp3 = Rc::clone(resp3);
    library.define("setresp", move |frame| {
        resp3.set(resp_version(frame.lua, frame.args)? == 3);
        frame.results(())
    })?;
    library.define("sha1hex", |frame| {
        frame.check_time()?;
        frame.results(match hashed_text(frame.lua, frame.args)? {
            Some(text) => sha1hex(&text.as_bytes()),
            None => sha1hex(b""),
        })
    })?;
    let generator = Rc::clone(random);
    library.define("random", move |frame| frame.results(generator.draw(frame)?))?;
    let generator = Rc::clone(random);
    library.define("randomseed", move |frame| {
        generator.seed(frame.int(1)?);
        frame.results(())
    })?;
    library.define("position_among_holes", |frame| frame.results(position_among_holes(frame)?))?;
    library.define("register", |frame| {
        let name = frame.string(1)?;
        frame.lua.set_named_registry_value(&name.to_str()?, frame.optional(2).cloned())?;
        frame.results(())
    })?;
    define_unary(library, "error_reply", error_reply)?;
    define_unary(library, "status_reply", status_reply)?;
    library.define("check_time", |frame| {
        frame.check_time()?;
        frame.results(())
    })?;
    library.define("caught", |frame| {
        let error = frame.optional(1).cloned().unwrap_or_default();
        frame.watchdog.note_caught(frame.lua, &error);
        frame.results(caught(frame.lua, error)?)
    })
}

/// Defines a function of one argument, which is nil if it is missing.
fn define_unary(library: &Library<'_>, name: &str, body: fn(&Lua, Value) -> Result<Value>) -> Result<()> {
    library.define(name, move |frame| {
        let argument = frame.optional(1).cloned().unwrap_or_default();
        frame.results(body(frame.lua, argument)?)
    })
}

/// Takes the list and the position of a `table.insert` or `table.remove`. Returns that position as Lua reads it, if the
/// call has many elements to move and the list has holes.
fn position_among_holes(frame: &Frame<'_>) -> Result<Option<usize>> {
    let Ok(Ok(position @ 1..)) = frame.int(2).map(usize::try_from) else { return Ok(None) };
    let Some(Value::Table(list)) = frame.optional(1) else { return Ok(None) };
    let length = list.raw_len();
    if length < position + FEW_MOVES {
        return Ok(None);
    }
    frame.check_time()?;
    let mut before_hole = 0;
    list.for_each_value(|_: bool| {
        before_hole += 1;
        Ok(())
    })?;
    Ok((before_hole < length).then_some(position))
}

/// `redis.error_reply`. The first word is the error code; a text of one word gets the code `ERR`.
fn error_reply(lua: &Lua, text: Value) -> Result<Value> {
    let Value::String(text) = text else { return reply_table(lua, "err", WRONG_ARGUMENTS) };
    let text = text.as_bytes();
    let text = text.trim_prefix(b"-");
    let (code, message) = match memchr::memchr(b' ', text) {
        Some(space) => (&text[..space], &text[space + 1..]),
        None => (&b"ERR"[..], text),
    };
    let is_text = |byte: &u8| !matches!(byte, b'\r' | b'\n');
    let start = message.iter().position(is_text).unwrap_or(0);
    let end = message.iter().rposition(is_text).map_or(0, |last| last + 1);
    memory::admit(text.len())?;
    reply_table(lua, "err", &[code, b" ", &message[start..end]].concat())
}

/// `redis.status_reply`.
fn status_reply(lua: &Lua, text: Value) -> Result<Value> {
    match text {
        Value::String(text) => reply_table(lua, "ok", &text.as_bytes()),
        _ => reply_table(lua, "err", WRONG_ARGUMENTS),
    }
}

/// Builds the table for a status (`ok`) or an error (`err`).
fn reply_table(lua: &Lua, field: &str, text: &[u8]) -> Result<Value> {
    let table = lua.create_table()?;
    table.raw_set(field, lua.create_string(text)?)?;
    Ok(Value::Table(table))
}

/// Parses the argument of `redis.setresp`.
fn resp_version(lua: &Lua, args: &[Value]) -> Result<i32> {
    let version = args.first().ok_or_else(|| reply_error("ERR redis.setresp() requires one argument."))?;
    let version = lua.coerce_number(version.clone())?.map(|version| version as i32);
    version.filter(|version| matches!(version, 2 | 3)).ok_or_else(|| reply_error("ERR RESP version must be 2 or 3."))
}

/// Returns the text that `redis.sha1hex` hashes, or `None` (treated as empty) for values other than strings and
/// numbers.
fn hashed_text(lua: &Lua, args: &[Value]) -> Result<Option<LuaString>> {
    let value = args.first().ok_or_else(|| reply_error("ERR wrong number of arguments"))?;
    lua.coerce_string(value.clone())
}

/// An error that Redis raises as the table `{err = text}`. The text begins with an error code.
fn reply_error(text: impl Into<String>) -> Error {
    Error::external(text.into())
}

/// Raises a value that a function in Rust has caught from the script. It may be a table, which no error of `mlua` can
/// hold.
pub(super) fn rethrow(lua: &Lua, error: Value) -> Error {
    if let Value::Error(error) = error {
        return cause(&error).clone();
    }
    match lua.set_named_registry_value(THROWN, error) {
        Ok(()) => Error::external(Thrown),
        Err(failure) => failure,
    }
}

/// Releases the value of the last [`rethrow`]. The slot stays, so that this needs no memory.
pub(super) fn forget_thrown(lua: &Lua) -> Result<()> {
    lua.set_named_registry_value(THROWN, false)
}

/// Converts an error from Rust to the value that Redis would raise: a table for a [`reply_error`], otherwise a string.
pub(super) fn caught(lua: &Lua, error: Value) -> Result<Value> {
    let Value::Error(error) = error else { return Ok(error) };
    match cause(&error) {
        Error::ExternalError(error) if error.is::<Thrown>() => lua.named_registry_value(THROWN),
        Error::ExternalError(text) => reply_table(lua, "err", text.to_string().as_bytes()),
        other => lua.create_string(message(other)).map(Value::String),
    }
}

/// Returns the start of an error's text. Each invalid byte triples, which the script's memory does not cover.
pub(super) fn error_text(text: &LuaString) -> String {
    let bytes = text.as_bytes();
    String::from_utf8_lossy(&bytes[..bytes.len().min(ERROR_BYTES_MAX)]).into_owned()
}

/// Returns the text of an error without the context that `mlua` adds.
pub(super) fn message(error: &Error) -> String {
    match cause(error) {
        Error::SyntaxError { message, .. } | Error::RuntimeError(message) | Error::MemoryError(message) => {
            message.clone()
        }
        other => other.to_string(),
    }
}

fn cause(error: &Error) -> &Error {
    if let Error::CallbackError { cause: inner, .. } = error { cause(inner) } else { error }
}
