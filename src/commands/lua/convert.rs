//! The result of a script to a reply, as Redis converts it.

use crate::commands::lua::library::error_text;
use crate::commands::lua::memory::{self, collect_garbage, no_memory};
use crate::commands::lua::watchdog::Watchdog;
use crate::service::fault::Fault;
use crate::service::limits::SCRIPT_DEPTH_MAX;
use crate::service::replies::reply::Reply;
use mlua::{Lua, Table, Value as LuaValue};

/// The memory of a value in a reply, besides its bytes.
const VALUE_OVERHEAD: usize = size_of::<Reply<'_>>() + 16;
/// The unused capacity of a list counts up to this size. The pages of a larger one are never touched.
const SPARE_BYTES_MAX: usize = 128 << 10;

/// Converts the result of a script to a reply, within the script's limits.
pub(super) struct ResultReader<'a> {
    lua: &'a Lua,
    watchdog: &'a Watchdog,
    resp3: bool,
    bytes: usize,
    bytes_max: usize,
    is_too_deep: bool,
}

impl ResultReader<'_> {
    /// The reply is incomplete if the watchdog has fired, or an allocation was refused.
    pub(super) fn read(lua: &Lua, watchdog: &Watchdog, value: &LuaValue, resp3: bool) -> mlua::Result<Reply<'static>> {
        if watchdog.used_memory(lua) > watchdog.memory_left(lua) / 4 {
            collect_garbage(lua);
        }
        let bytes_max = watchdog.memory_left(lua);
        let mut reader = ResultReader { lua, watchdog, resp3, bytes: 0, bytes_max, is_too_deep: false };
        let reply = reader.value(value, 0);
        watchdog.note_usage(watchdog.used_memory(lua) + reader.bytes);
        if reader.bytes > reader.bytes_max {
            return Err(no_memory());
        }
        Ok(if reader.is_too_deep { Fault::from("the result of the script is too large").into() } else { reply })
    }

    /// Whether a limit is reached, which ends the reading at every level.
    fn is_full(&self) -> bool {
        self.is_too_deep || self.bytes > self.bytes_max || self.watchdog.has_fired() || memory::has_refused()
    }

    /// Counts bytes that the reply is about to take. Returns whether they may be allocated.
    fn admit(&mut self, bytes: usize) -> bool {
        self.bytes += bytes;
        !self.is_full() && memory::admit(bytes).is_ok()
    }

    fn append<T>(&mut self, list: &mut Vec<T>, item: T) {
        match memory::reserve(list, 1) {
            Ok(()) => list.push(item),
            Err(_) => self.bytes_max = 0,
        }
    }

    fn value(&mut self, value: &LuaValue, depth: usize) -> Reply<'static> {
        // A table may contain itself.
        self.is_too_deep |= depth > SCRIPT_DEPTH_MAX;
        if !self.admit(VALUE_OVERHEAD) {
            return Reply::Nil;
        }
        match value {
            LuaValue::Integer(number) => Reply::Int(*number),
            LuaValue::Number(number) => Reply::Int(*number as i64),
            LuaValue::String(text) => self.text(text),
            LuaValue::Boolean(truth) if self.resp3 => Reply::Bool(*truth),
            LuaValue::Boolean(true) => Reply::Int(1),
            // Memory does not bound the time: a table without entries may still have a million slots.
            LuaValue::Table(_) if self.watchdog.check(self.lua).is_err() => Reply::Nil,
            LuaValue::Table(table) => self.table(table, depth),
            _ => Reply::Nil,
        }
    }

    fn text(&mut self, text: &mlua::LuaString) -> Reply<'static> {
        let text = text.as_bytes();
        if self.admit(text.len()) { Reply::bytes(&*text) } else { Reply::Nil }
    }

    /// Converts the text of a status or an error to a single line.
    fn line(&mut self, text: &mlua::LuaString) -> Vec<u8> {
        if !self.admit(text.as_bytes().len()) {
            return Vec::new();
        }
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
            if self.is_full() {
                break;
            }
            let entry = read(self, &key, &value);
            self.append(&mut entries, entry);
        }
        self.count_spare::<T>(entries.capacity() - entries.len());
        entries
    }

    /// Counts the unused slots of a list. A short one may have more of them than values.
    fn count_spare<T>(&mut self, slots: usize) {
        self.bytes += SPARE_BYTES_MAX.min(slots * size_of::<T>());
    }

    /// Converts a table. Sets, big numbers and verbatim strings get their RESP2 form even in RESP3, because a relaying
    /// node of release 0.1.0 would miscount the replies after a set.
    fn table(&mut self, table: &Table, depth: usize) -> Reply<'static> {
        let field_of = |table: &Table, name: &str| table.raw_get::<LuaValue>(name).unwrap_or(LuaValue::Nil);
        let field = |name: &str| field_of(table, name);
        if let LuaValue::String(text) = field("err") {
            let text = error_text(&text);
            if !self.admit(text.len()) {
                return Reply::Nil;
            }
            return Fault::coded(one_line(&text)).into();
        }
        if let LuaValue::String(text) = field("ok") {
            return match String::from_utf8(self.line(&text)) {
                Ok(text) => Reply::Simple(text.into()),
                Err(binary) if memory::admit(binary.as_bytes().len()).is_err() => Reply::Nil,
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
            && !self.is_full()
        {
            let item = self.value(&value, depth + 1);
            self.append(&mut list, item);
        }
        self.count_spare::<Reply<'static>>(list.capacity() - list.len());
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
