//! Lua values to arguments and replies, and replies to Lua values, as Redis converts them.

use crate::commands::errors::error_line;
use crate::commands::lua::library::reply_table;
use crate::commands::lua::lists::{STRINGS_PER_CALL, set_strings};
use crate::commands::lua::watchdog::{Watchdog, no_memory};
use crate::commands::numbers::double_text;
use crate::service::fault::Fault;
use crate::service::limits::SCRIPT_DEPTH_MAX;
use crate::service::reply::Reply;
use mlua::{Lua, Table, Value as LuaValue};
use smallvec::SmallVec;

/// The memory of a value in a reply, besides its bytes.
const VALUE_OVERHEAD: usize = size_of::<Reply<'_>>() + 16;
/// The unused capacity of a list counts up to this size. The pages of a larger one are never touched.
const SPARE_BYTES_MAX: usize = 128 << 10;

/// Returns the length of the strings among the arguments of `redis.call`. All of them may be the same long one.
pub(super) fn string_bytes(values: &[LuaValue]) -> usize {
    values.iter().filter_map(LuaValue::as_string).map(|text| text.as_bytes().len()).sum()
}

/// Converts the arguments of `redis.call` to bytes.
pub(super) fn arguments(values: &[LuaValue]) -> Result<Vec<Vec<u8>>, &'static str> {
    if values.is_empty() {
        return Err("ERR Please specify at least one argument for this redis lib call");
    }
    let word = |word: &LuaValue| match word {
        LuaValue::String(text) => Some(text.as_bytes().to_vec()),
        LuaValue::Integer(number) => Some(number.to_string().into_bytes()),
        // Adding 0 turns -0 into 0.
        LuaValue::Number(number) => Some(double_text(*number + 0.0).into_bytes()),
        _ => None,
    };
    values
        .iter()
        .map(word)
        .collect::<Option<_>>()
        .ok_or("ERR Lua redis lib command arguments must be strings or integers")
}

/// Converts the reply of a command to a Lua value.
pub(super) fn to_lua(lua: &Lua, watchdog: &Watchdog, reply: Reply<'_>, resp3: bool) -> mlua::Result<LuaValue> {
    // Strings that were made to have equal hashes take quadratic time.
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
            list_table(lua, watchdog, items, resp3).map(LuaValue::Table)
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) if !resp3 => {
            let items = pairs.into_iter().flat_map(|(name, value)| [name, value]);
            to_lua(lua, watchdog, Reply::Array(items.collect()), resp3)
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
            let items = pairs.into_iter().map(|(name, value)| Reply::Array(vec![name, value]));
            to_lua(lua, watchdog, Reply::Array(items.collect()), resp3)
        }
        Reply::Stored(_) | Reply::StoredFields(_) | Reply::Pinned(_) | Reply::PinnedFields(_) => {
            unreachable!("a script gets detached replies")
        }
    }
}

/// Converts the items of a reply, and frees them as it goes.
fn list_table(lua: &Lua, watchdog: &Watchdog, items: Vec<Reply<'_>>, resp3: bool) -> mlua::Result<Table> {
    let list = lua.create_table_with_capacity(items.len(), 0)?;
    let mut rest = items.into_iter();
    let mut converted = 0;
    loop {
        let strings = leading_strings(rest.as_slice());
        let count = strings.len();
        set_strings(lua, watchdog, &list, converted, &strings)?;
        drop(strings);
        if count > 0 {
            rest.nth(count - 1);
            converted += count;
            continue;
        }
        let Some(item) = rest.next() else { return Ok(list) };
        converted += 1;
        list.raw_set(converted, to_lua(lua, watchdog, item, resp3)?)?;
    }
}

fn leading_strings<'a>(items: &'a [Reply<'_>]) -> SmallVec<[&'a [u8]; STRINGS_PER_CALL]> {
    let bytes = |item: &'a Reply<'_>| if let Reply::Bytes(bytes) = item { Some(&**bytes) } else { None };
    items.iter().take(STRINGS_PER_CALL).map_while(bytes).collect()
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
    /// The reply is incomplete if the watchdog has fired.
    pub(super) fn read(lua: &Lua, watchdog: &Watchdog, value: &LuaValue, resp3: bool) -> mlua::Result<Reply<'static>> {
        if watchdog.used_memory(lua) > watchdog.memory_left(lua) / 4 {
            lua.gc_collect()?;
        }
        let bytes_max = watchdog.memory_left(lua);
        let mut reader = ResultReader { lua, watchdog, resp3, bytes: 0, bytes_max, is_too_deep: false };
        let reply = reader.value(value, 0);
        watchdog.note_usage(watchdog.used_memory(lua) + reader.bytes);
        if reader.bytes > bytes_max {
            return Err(no_memory());
        }
        Ok(if reader.is_too_deep { Fault::from("the result of the script is too large").into() } else { reply })
    }

    /// Whether a limit is reached, which ends the reading at every level.
    fn is_full(&self) -> bool {
        self.is_too_deep || self.bytes > self.bytes_max || self.watchdog.has_fired()
    }

    fn value(&mut self, value: &LuaValue, depth: usize) -> Reply<'static> {
        self.bytes += VALUE_OVERHEAD;
        // A table may contain itself.
        self.is_too_deep |= depth > SCRIPT_DEPTH_MAX;
        if self.is_full() {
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
            if self.is_full() {
                break;
            }
            entries.push(read(self, &key, &value));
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
            && !self.is_full()
        {
            list.push(self.value(&value, depth + 1));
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
