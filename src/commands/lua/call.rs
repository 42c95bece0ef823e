//! `redis.call`, `redis.pcall` and the watchdog's hook. They are C functions that all scripts share, and find the
//! current run through a thread-local pointer. `push.rs` says why they avoid `mlua`, and what that demands.

#![allow(unsafe_code)]

use crate::commands::lua::host::ScriptHost;
use crate::commands::lua::memory::{self, NO_MEMORY};
use crate::commands::lua::push::Stack;
use crate::commands::lua::watchdog::{STOPPED, Watchdog};
use crate::commands::numbers::double_text;
use crate::keyspace::args::{Args, Spans};
use crate::keyspace::txn::Stop;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use mlua::{Lua, Table, ffi};
use std::cell::Cell;
use std::ffi::c_int;
use std::ptr;

const NO_ARGUMENTS: &str = "ERR Please specify at least one argument for this redis lib call";
const WRONG_TYPE: &str = "ERR Lua redis lib command arguments must be strings or integers";
/// Enough for most numbers.
const NUMBER_BYTES: usize = 20;

thread_local! {
    /// The [`Commands`] of the script that is running, or null.
    static CURRENT: Cell<*mut ()> = const { Cell::new(ptr::null_mut()) };
}

/// The commands of one run.
pub(super) struct Commands<'a> {
    pub(super) lua: &'a Lua,
    pub(super) watchdog: &'a Watchdog,
    pub(super) resp3: &'a Cell<bool>,
    pub(super) host: &'a mut dyn ScriptHost,
    /// Why the host has ended the script.
    pub(super) halt: Option<Stop>,
    /// The reply that is being converted.
    pub(super) reply: Reply<'static>,
}

pub(super) fn define(lua: &Lua, table: &Table) -> mlua::Result<()> {
    // SAFETY: both follow the protocol of C functions.
    unsafe {
        table.raw_set("call", lua.create_c_function(call::<true>)?)?;
        table.raw_set("pcall", lua.create_c_function(call::<false>)?)
    }
}

unsafe extern "C-unwind" fn call<const RAISES: bool>(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: `Commands::serve` lends the value while a script runs. No code of the script runs within this function,
    // since it can set no finalizer, so the reference is the only one. This function owns nothing to drop.
    unsafe {
        let commands = CURRENT.get().cast::<Commands<'_>>().as_mut().expect("only a script calls commands");
        let stack = Stack::new(state, commands.lua, commands.watchdog);
        if let Err(reason) = commands.execute(Arguments(state)) {
            stack.raise(reason);
        }
        // The arguments may fill the stack.
        ffi::lua_settop(state, 0);
        let is_error = matches!(commands.reply, Reply::Error(_));
        stack.push_reply(&mut commands.reply, commands.resp3.get());
        if is_error && RAISES { ffi::lua_error(state) } else { 1 }
    }
}

/// Enforces the limits between two instructions. A hook of `mlua` would not do: it allocates, and stores its errors in
/// the registers of the running function, where closures of the script can see them.
unsafe extern "C-unwind" fn hook(state: *mut ffi::lua_State, _: *mut ffi::lua_Debug) {
    // SAFETY: as in `call`. Lua gives a hook free slots, and `c/hooks.c` lets a hook collect garbage.
    unsafe {
        let commands = CURRENT.get().cast::<Commands<'_>>().as_mut().expect("the hook is set only while a script runs");
        commands.poll_host();
        let must_end = commands.watchdog.check(commands.lua).is_err();
        if must_end {
            // If only some instructions failed, a script that catches errors could run forever.
            ffi::lua_sethook(state, Some(hook), ffi::LUA_MASKCOUNT, 1);
            Stack::new(state, commands.lua, commands.watchdog).raise(STOPPED);
        }
        commands.watchdog.renew_memory_limit(commands.lua, commands.host);
    }
}

impl Commands<'_> {
    /// Serves the calls of the script that `script` runs, and holds that script to its limits.
    pub(super) fn serve<T>(&mut self, script: impl FnOnce() -> T) -> T {
        self.watchdog.renew_memory_limit(self.lua, self.host);
        let state = self.lua.exec_raw_lua(|raw| raw.state());
        // SAFETY: the hook is removed before `CURRENT` is.
        unsafe { ffi::lua_sethook(state, Some(hook), ffi::LUA_MASKCOUNT, self.watchdog.schedule.instructions) };
        CURRENT.set(ptr::from_mut(self).cast());
        let result = script();
        // SAFETY: the interpreter outlives `self`.
        unsafe { ffi::lua_sethook(state, None, 0, 0) };
        CURRENT.set(ptr::null_mut());
        result
    }

    fn poll_host(&mut self) {
        if !self.watchdog.has_fired()
            && let Err(halt) = self.host.poll()
        {
            self.halt = Some(halt);
            self.watchdog.stop();
        }
    }

    /// Runs a command, and stores its reply. It raises no Lua error, but returns the text of one.
    fn execute(&mut self, arguments: Arguments) -> Result<(), &'static str> {
        let Commands { lua, watchdog, .. } = *self;
        if watchdog.check(lua).is_err() {
            return Err(STOPPED);
        }
        // The command shares its memory with the script.
        watchdog.renew_memory_limit(lua, self.host);
        // All arguments may be the same long string.
        let bytes = arguments.bytes();
        if watchdog.check_room(bytes).is_err() || i32::try_from(bytes).is_err() || memory::admit(bytes).is_err() {
            return Err(NO_MEMORY);
        }
        match arguments.copy(bytes).map(|args| self.host.command(args)) {
            Err(text) => self.reply = Fault::coded(text).into(),
            Ok(Ok(reply)) => {
                watchdog.renew_memory_limit(lua, self.host);
                self.reply = reply;
            }
            Ok(Err(halt)) => {
                self.halt = Some(halt);
                watchdog.stop();
                return Err(STOPPED);
            }
        }
        Ok(())
    }
}

/// The stack of [`call`]. Reading it allocates nothing in Lua, and so raises no error.
#[derive(Clone, Copy)]
struct Arguments(*mut ffi::lua_State);

enum Argument<'a> {
    String(&'a [u8]),
    Number(f64),
    Other,
}

impl Arguments {
    fn iter(&self) -> impl ExactSizeIterator<Item = Argument<'_>> {
        let state = self.0;
        // SAFETY: the positions exist, and a string stays valid while it is on the stack.
        unsafe {
            (1..ffi::lua_gettop(state) + 1).map(move |at| match ffi::lua_type(state, at) {
                ffi::LUA_TSTRING => {
                    let mut length = 0;
                    let start = ffi::lua_tolstring(state, at, &raw mut length);
                    Argument::String(std::slice::from_raw_parts(start.cast(), length))
                }
                ffi::LUA_TNUMBER => Argument::Number(ffi::lua_tonumber(state, at)),
                _ => Argument::Other,
            })
        }
    }

    fn bytes(self) -> usize {
        self.iter().map(|argument| if let Argument::String(text) = argument { text.len() } else { NUMBER_BYTES }).sum()
    }

    fn copy(self, capacity: usize) -> Result<Args<'static>, &'static str> {
        let mut bytes = Vec::with_capacity(capacity);
        let mut spans = Spans::with_capacity(self.iter().len());
        for argument in self.iter() {
            let start = bytes.len() as u32;
            match argument {
                Argument::String(text) => bytes.extend_from_slice(text),
                Argument::Number(number) if is_integer(number) => {
                    bytes.extend_from_slice(itoa::Buffer::new().format(number as i64).as_bytes());
                }
                Argument::Number(number) => bytes.extend_from_slice(double_text(number).as_bytes()),
                Argument::Other => return Err(WRONG_TYPE),
            }
            spans.push(start..bytes.len() as u32);
        }
        if spans.is_empty() { Err(NO_ARGUMENTS) } else { Ok(Args::new(bytes, spans)) }
    }
}

/// The cast saturates, and `i64::MAX` rounds to 2^63.
fn is_integer(number: f64) -> bool {
    number < i64::MAX as f64 && number as i64 as f64 == number
}
