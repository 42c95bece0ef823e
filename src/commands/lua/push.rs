//! Replies and arguments to Lua values, as Redis converts them.
//!
//! It uses Lua's C API. Under a memory limit, `mlua` guards each new string and each assignment with a protected call,
//! which costs more than the work itself. Here a Lua error jumps over the functions in Rust, so **none of them may own
//! a value that must be dropped while it calls Lua.** Whatever they build is stored in the reply, which they borrow.

#![allow(unsafe_code)]

use crate::commands::errors::error_line;
use crate::commands::lua::memory::NO_MEMORY;
use crate::commands::lua::watchdog::{STOPPED, Watchdog};
use crate::commands::numbers::double_text;
use crate::service::replies::reply::Reply;
use mlua::{Lua, Table, ffi};
use std::ffi::{CStr, c_int};

/// The slots that one level of a reply takes: a table, its field's table, a key and a value.
const SLOTS: c_int = 4;

/// Builds the table `KEYS` or `ARGV`.
pub(super) fn string_list(lua: &Lua, watchdog: &Watchdog, strings: &[&[u8]]) -> mlua::Result<Table> {
    // SAFETY: the closure runs in a protected call, and owns nothing.
    unsafe {
        lua.exec_raw((), |state| {
            let stack = Stack::new(state, lua, watchdog);
            stack.push_list(strings.len(), |at| stack.push_string(strings[at]));
        })
    }
}

/// The stack of a C function that Lua has called. Each `push_` method adds one value, or raises a Lua error.
#[derive(Clone, Copy)]
pub(super) struct Stack<'a> {
    state: *mut ffi::lua_State,
    lua: &'a Lua,
    watchdog: &'a Watchdog,
}

impl<'a> Stack<'a> {
    /// # Safety
    /// `state` must be that of a running C function or hook of `lua`, with a free slot. No function between that one
    /// and a use of the result may own a value that must be dropped.
    pub(super) unsafe fn new(state: *mut ffi::lua_State, lua: &'a Lua, watchdog: &'a Watchdog) -> Stack<'a> {
        Stack { state, lua, watchdog }
    }

    pub(super) fn raise(self, text: &str) -> ! {
        self.push_string(text.as_bytes());
        // SAFETY: the error is on the stack.
        unsafe { ffi::lua_error(self.state) }
    }

    /// Converts a reply, and frees it as it goes.
    pub(super) fn push_reply(self, reply: &mut Reply<'_>, resp3: bool) {
        // SAFETY: the caller, or the table that this value belongs to, has made sure of a free slot.
        unsafe {
            match reply {
                Reply::Nil | Reply::NilArray | Reply::Silent if resp3 => ffi::lua_pushnil(self.state),
                Reply::Nil | Reply::NilArray | Reply::Silent => ffi::lua_pushboolean(self.state, 0),
                Reply::Bool(truth) => ffi::lua_pushboolean(self.state, c_int::from(*truth)),
                Reply::Int(number) => ffi::lua_pushnumber(self.state, *number as f64),
                Reply::LuaNumber(number) => ffi::lua_pushnumber(self.state, *number),
                Reply::Double(number) if resp3 => {
                    self.push_field(c"double", || ffi::lua_pushnumber(self.state, *number))
                }
                Reply::Double(number) => {
                    *reply = Reply::Bytes(double_text(*number).into_bytes().into());
                    self.push_reply(reply, resp3);
                }
                Reply::Simple(text) => self.push_field(c"ok", || self.push_string(text.as_bytes())),
                Reply::Version(_) => self.push_field(c"ok", || self.push_string(b"OK")),
                Reply::Error(fault) => {
                    *reply = Reply::bytes(error_line(fault).as_bytes());
                    self.push_field(c"err", || self.push_reply(reply, resp3));
                }
                Reply::Bytes(bytes) => self.push_string(bytes),
                Reply::Encoded(bytes) => self.push_string(bytes),
                Reply::Verbatim(text) => self.push_string(text.as_bytes()),
                Reply::Set(items) if resp3 => self.push_keyed(c"set", items.len(), |at| {
                    self.push_reply(&mut items[at], resp3);
                    ffi::lua_pushboolean(self.state, 1);
                }),
                Reply::Map(pairs) | Reply::Keyed(pairs) if resp3 => self.push_keyed(c"map", pairs.len(), |at| {
                    self.push_reply(&mut pairs[at].0, resp3);
                    self.push_reply(&mut pairs[at].1, resp3);
                }),
                Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Tagged(_, items) => {
                    self.push_list(items.len(), |at| self.push_reply(&mut items[at], resp3));
                }
                Reply::Map(pairs) | Reply::Pairs(pairs) if !resp3 => self.push_flat(pairs, resp3),
                Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
                    self.push_list(pairs.len(), |at| self.push_flat(&mut pairs[at..=at], resp3));
                }
                Reply::Packed(_) => unreachable!("a script gets unpacked replies"),
                Reply::Stored(_) | Reply::StoredFields(_) | Reply::Pinned(_) | Reply::PinnedFields(_) => {
                    unreachable!("a script gets detached replies")
                }
            }
        }
        *reply = Reply::Nil;
    }

    fn push_string(self, bytes: &[u8]) {
        // SAFETY: as in `push_reply`.
        unsafe { ffi::lua_pushlstring(self.state, bytes.as_ptr().cast(), bytes.len()) };
    }

    /// A list in which names and values alternate.
    fn push_flat<'r>(self, pairs: &mut [(Reply<'r>, Reply<'r>)], resp3: bool) {
        self.push_list(2 * pairs.len(), |at| {
            let (name, value) = &mut pairs[at / 2];
            self.push_reply(if at % 2 == 0 { name } else { value }, resp3);
        });
    }

    fn push_table(self, items: usize, fields: c_int) {
        let Ok(items) = c_int::try_from(items) else { self.raise(NO_MEMORY) };
        // SAFETY: the first call makes room for the second.
        unsafe {
            ffi::luaL_checkstack(self.state, SLOTS, c"reply".as_ptr());
            ffi::lua_createtable(self.state, items, fields);
        }
    }

    fn push_list(self, length: usize, mut push_item: impl FnMut(usize)) {
        self.push_table(length, 0);
        for at in 0..length {
            self.check_time();
            push_item(at);
            // SAFETY: the table is below the item.
            unsafe { ffi::lua_rawseti(self.state, -2, at as ffi::lua_Integer + 1) };
        }
    }

    /// A table with one field.
    fn push_field(self, name: &CStr, push_value: impl FnOnce()) {
        self.push_table(0, 1);
        push_value();
        // SAFETY: the table is below the value.
        unsafe { ffi::lua_setfield(self.state, -2, name.as_ptr()) };
    }

    /// A RESP3 map or set: a table whose only field, `kind`, holds the pairs.
    fn push_keyed(self, kind: &CStr, length: usize, mut push_pair: impl FnMut(usize)) {
        self.push_field(kind, || {
            // No capacity: the order of the keys depends on how a table has grown.
            self.push_table(0, 0);
            for at in 0..length {
                self.check_time();
                push_pair(at);
                // SAFETY: the table is below the key and the value.
                unsafe { ffi::lua_rawset(self.state, -3) };
            }
        });
    }

    /// Strings that were made to have equal hashes take quadratic time.
    fn check_time(self) {
        let is_stopped = self.watchdog.check(self.lua).is_err();
        if is_stopped {
            self.raise(STOPPED);
        }
    }
}
