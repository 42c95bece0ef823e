//! Puts many strings into a Lua table.
//!
//! Under a memory limit, `mlua` guards each new string and each assignment with a protected call, which costs more than
//! the work itself and leaves garbage behind. Here many strings share one such call.

#![allow(unsafe_code)]

use crate::commands::lua::watchdog::{Watchdog, no_memory};
use mlua::{Lua, Table, ffi};
use std::ffi::c_int;

/// The watchdog runs once for so many strings. Those that were made to have equal hashes take quadratic time.
pub(super) const STRINGS_PER_CALL: usize = 64;

/// Stores `strings` in `list`, after its first `skipped` items.
pub(super) fn set_strings(
    lua: &Lua,
    watchdog: &Watchdog,
    list: &Table,
    skipped: usize,
    strings: &[&[u8]],
) -> mlua::Result<()> {
    c_int::try_from(skipped + strings.len()).map_err(|_| no_memory())?;
    let mut position = skipped as c_int;
    for part in strings.chunks(STRINGS_PER_CALL) {
        watchdog.check(lua)?;
        // SAFETY: the table is the only argument, and Lua gives each call 20 free slots, of which this uses one. An
        // error jumps over the closure, which owns nothing that must be dropped. `position` has been checked above.
        unsafe {
            lua.exec_raw::<()>(list, |state| {
                for string in part {
                    position += 1;
                    ffi::lua_pushlstring(state, string.as_ptr().cast(), string.len());
                    ffi::lua_rawseti(state, 1, position as ffi::lua_Integer);
                }
            })?;
        }
    }
    Ok(())
}
