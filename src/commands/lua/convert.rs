//! Lua values to arguments and replies, and replies to Lua values, as Redis converts them.

use crate::commands::errors::error_line;
use crate::commands::lua::library::reply_table;
use crate::commands::lua::watchdog::Watchdog;
use crate::commands::numbers::double_text;
use crate::keyspace::cpu_budget::CpuBudget;
use crate::service::fault::Fault;
use crate::service::limits::{REPLY_BYTES_MAX, SCRIPT_DEPTH_MAX, SCRIPT_VALUES_MAX};
use crate::service::reply::Reply;
use mlua::{Lua, Table, Value as LuaValue};
use std::time::Duration;

/// Reading a result may take this many times the script's own time limit, which is about what the largest honest one
/// needs.
const RESULT_TIME_FACTOR: u32 = 3;

/// Converts the arguments of `redis.call` to bytes.
pub(super) fn arguments(values: &[LuaValue]) -> Result<Vec<Vec<u8>>, &'static str> {
    if values.is_empty() {
        return Err("ERR Please specify at least one argument for this redis lib call");
    }
    // Check before copying: every argument may refer to the same long string.
    let length = |value: &LuaValue| if let LuaValue::String(text) = value { text.as_bytes().len() } else { 0 };
    if values.iter().map(length).sum::<usize>() > REPLY_BYTES_MAX {
        return Err("ERR the arguments of this redis lib call are too long");
    }
    let word = |word: &LuaValue| match word {
        LuaValue::String(text) => Some(text.as_bytes().to_vec()),
        LuaValue::Integer(number) => Some(number.to_string().into_bytes()),
        LuaValue::Number(number) => Some(decimal(*number).into_bytes()),
        _ => None,
    };
    values
        .iter()
        .map(word)
        .collect::<Option<_>>()
        .ok_or("ERR Lua redis lib command arguments must be strings or integers")
}

/// Formats a number like C's `%.17g`, except that whole numbers have no exponent.
fn decimal(number: f64) -> String {
    if number == number.trunc() && number.abs() < 1e18 { format!("{number:.0}") } else { double_text(number) }
}

/// Converts the reply of a command to a Lua value.
pub(super) fn to_lua(lua: &Lua, watchdog: &Watchdog, reply: Reply<'_>, resp3: bool) -> mlua::Result<LuaValue> {
    // Lua hashes only some bytes of a long string, so creating many similar ones can take quadratic time.
    watchdog.check(lua)?;
    match reply {
        Reply::Nil | Reply::NilArray | Reply::Silent => {
            Ok(if resp3 { LuaValue::Nil } else { LuaValue::Boolean(false) })
        }
        Reply::Bool(truth) => Ok(LuaValue::Boolean(truth)),
        Reply::Simple(text) => reply_table(lua, "ok", text.as_bytes()),
        Reply::Version(_) => reply_table(lua, "ok", b"OK"),
        Reply::Error(fault) => reply_table(lua, "err", error_line(&fault).as_bytes()),
        Reply::Int(number) => Ok(LuaValue::Integer(number)),
        Reply::LuaNumber(number) => Ok(LuaValue::Number(number)),
        Reply::Double(number) if resp3 => Ok(LuaValue::Table(lua.create_table_from([("double", number)])?)),
        Reply::Double(number) => Ok(LuaValue::String(lua.create_string(double_text(number))?)),
        Reply::Set(items) if resp3 => {
            keyed_table(lua, watchdog, "set", items.into_iter().map(|item| (item, Reply::Bool(true))))
        }
        Reply::Map(pairs) | Reply::Keyed(pairs) if resp3 => keyed_table(lua, watchdog, "map", pairs.into_iter()),
        Reply::Bytes(bytes) => Ok(LuaValue::String(lua.create_string(bytes)?)),
        Reply::Encoded(bytes) => Ok(LuaValue::String(lua.create_string(bytes)?)),
        Reply::Verbatim(text) => Ok(LuaValue::String(lua.create_string(text)?)),
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Tagged(_, items) => {
            let list = lua.create_table_with_capacity(items.len(), 0)?;
            for (number, item) in (1..).zip(items) {
                list.raw_set(number, to_lua(lua, watchdog, item, resp3)?)?;
            }
            Ok(LuaValue::Table(list))
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) if !resp3 => {
            let items = pairs.into_iter().flat_map(|(name, value)| [name, value]);
            to_lua(lua, watchdog, Reply::Array(items.collect()), resp3)
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
            let items = pairs.into_iter().map(|(name, value)| Reply::Array(vec![name, value]));
            to_lua(lua, watchdog, Reply::Array(items.collect()), resp3)
        }
        Reply::Stored(stored) => unreachable!("a script gets detached replies, not {stored:?}"),
    }
}

/// Converts a RESP3 map or set to a table whose only field, `kind`, holds the pairs.
fn keyed_table<'a>(
    lua: &Lua,
    watchdog: &Watchdog,
    kind: &str,
    pairs: impl Iterator<Item = (Reply<'a>, Reply<'a>)>,
) -> mlua::Result<LuaValue> {
    let table = lua.create_table()?;
    for (name, value) in pairs {
        table.raw_set(to_lua(lua, watchdog, name, true)?, to_lua(lua, watchdog, value, true)?)?;
    }
    Ok(LuaValue::Table(lua.create_table_from([(kind, table)])?))
}

/// Converts the result of a script to a reply, within the limits on its size.
pub(super) struct ResultReader {
    /// The limits on size do not bound the time: a table without entries may still have a million slots.
    budget: CpuBudget,
    resp3: bool,
    values: usize,
    bytes: usize,
}

impl ResultReader {
    pub(super) fn read(value: &LuaValue, resp3: bool, limit: Duration) -> Reply<'static> {
        let mut reader =
            ResultReader { budget: CpuBudget::new(RESULT_TIME_FACTOR * limit), resp3, values: 0, bytes: 0 };
        let reply = reader.value(value, 0);
        if reader.is_full() { Fault::from("the result of the script is too large").into() } else { reply }
    }

    /// Whether a limit is reached.
    fn is_full(&self) -> bool {
        self.values > SCRIPT_VALUES_MAX || self.bytes > REPLY_BYTES_MAX
    }

    /// Makes the result count as too large, which ends the reading at every level.
    fn give_up(&mut self) {
        self.values = SCRIPT_VALUES_MAX + 1;
    }

    fn value(&mut self, value: &LuaValue, depth: usize) -> Reply<'static> {
        self.values += 1;
        // Depth has a limit, too, because a table may contain itself.
        if depth > SCRIPT_DEPTH_MAX {
            self.give_up();
        }
        if self.is_full() {
            return Reply::Nil;
        }
        match value {
            LuaValue::Integer(number) => Reply::Int(*number),
            LuaValue::Number(number) => Reply::Int(*number as i64),
            LuaValue::String(text) => self.text(text),
            LuaValue::Boolean(truth) if self.resp3 => Reply::Bool(*truth),
            LuaValue::Boolean(true) => Reply::Int(1),
            LuaValue::Table(_) if self.budget.is_used_up() => {
                self.give_up();
                Reply::Nil
            }
            LuaValue::Table(table) => self.table(table, depth),
            _ => Reply::Nil,
        }
    }

    fn text(&mut self, text: &mlua::LuaString) -> Reply<'static> {
        self.bytes += text.as_bytes().len();
        Reply::bytes(&*text.as_bytes())
    }

    /// Converts the text of a status or an error to a single line.
    fn line(&mut self, text: &mlua::LuaString) -> Vec<u8> {
        self.bytes += text.as_bytes().len();
        let mut line = text.as_bytes().to_vec();
        if line.contains(&b'\r') || line.contains(&b'\n') {
            for byte in &mut line {
                if matches!(byte, b'\r' | b'\n') {
                    *byte = b' ';
                }
            }
        }
        line
    }

    /// Calls `read` for each entry of a table. A table may contain itself, so every level stops once the limit is
    /// reached.
    fn entries<T>(&mut self, table: &Table, mut read: impl FnMut(&mut Self, &LuaValue, &LuaValue) -> T) -> Vec<T> {
        let mut entries = Vec::new();
        for (key, value) in table.pairs::<LuaValue, LuaValue>().filter_map(Result::ok) {
            if self.values > SCRIPT_VALUES_MAX {
                break;
            }
            entries.push(read(self, &key, &value));
        }
        entries
    }

    /// Converts a table. Sets, big numbers and verbatim strings get their RESP2 form even in RESP3, because a relaying
    /// node of release 0.1.0 would miscount the replies after a set.
    fn table(&mut self, table: &Table, depth: usize) -> Reply<'static> {
        let field_of = |table: &Table, name: &str| table.raw_get::<LuaValue>(name).unwrap_or(LuaValue::Nil);
        let field = |name: &str| field_of(table, name);
        if let LuaValue::String(text) = field("err") {
            self.bytes += text.as_bytes().len();
            return Fault::coded(one_line(&text.to_string_lossy())).into();
        }
        if let LuaValue::String(text) = field("ok") {
            return match String::from_utf8(self.line(&text)) {
                Ok(text) => Reply::Simple(text.into()),
                Err(binary) => Reply::Encoded([b"+", binary.as_bytes(), b"\r\n"].concat()),
            };
        }
        match field("double") {
            LuaValue::Number(number) => return Reply::Double(number),
            LuaValue::Integer(number) => return Reply::Double(number as f64),
            _ => {}
        }
        if let LuaValue::String(digits) = field("big_number") {
            return Reply::Bytes(self.line(&digits).into());
        }
        if let LuaValue::Table(verbatim) = field("verbatim_string")
            && let LuaValue::String(_) = field_of(&verbatim, "format")
            && let LuaValue::String(text) = field_of(&verbatim, "string")
        {
            return self.text(&text);
        }
        if let LuaValue::Table(map) = field("map") {
            return Reply::Map(
                self.entries(&map, |reader, key, value| (reader.value(key, depth + 1), reader.value(value, depth + 1))),
            );
        }
        if let LuaValue::Table(set) = field("set") {
            return Reply::Array(self.entries(&set, |reader, member, _| reader.value(member, depth + 1)));
        }
        let mut list = Vec::new();
        while let Ok(value) = table.raw_get::<LuaValue>(list.len() + 1)
            && value != LuaValue::Nil
            && self.values <= SCRIPT_VALUES_MAX
        {
            list.push(self.value(&value, depth + 1));
        }
        Reply::Array(list)
    }
}

/// Converts the text of an error to a single line.
#[expect(
    clippy::collapsible_str_replace,
    reason = "a search for one character is far faster, and the text may have many MiB"
)]
fn one_line(text: &str) -> String {
    text.trim_end_matches(['\r', '\n']).replace('\r', " ").replace('\n', " ")
}
