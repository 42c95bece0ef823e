//! Turns a script's failed allocations into the memory error, with `c/memory.c`, and runs Lua's collector.

#![allow(unsafe_code)]

use mlua::{Error, Lua, Result, ffi};

/// Lua's out-of-memory error.
pub(super) const NO_MEMORY: &str = "not enough memory";

// SAFETY: these functions use only thread-local variables and a mapping of their own.
unsafe extern "C" {
    safe fn apexkv_lua_admit(bytes: usize) -> bool;
    safe fn apexkv_lua_has_refused() -> bool;
    safe fn apexkv_lua_forget_allocations();
}

/// The error that ends a script for lack of memory. No script can catch it.
pub(super) fn no_memory() -> Error {
    Error::MemoryError(NO_MEMORY.to_owned())
}

/// Fails unless the system has room for `bytes`. Precedes each allocation in Rust whose size a script decides.
pub(super) fn admit(bytes: usize) -> Result<()> {
    if apexkv_lua_admit(bytes) { Ok(()) } else { Err(no_memory()) }
}

/// Makes room for `additional` items, or fails with the memory error.
pub(super) fn reserve<T>(list: &mut Vec<T>, additional: usize) -> Result<()> {
    if additional <= list.capacity() - list.len() {
        return Ok(());
    }
    let capacity = list.len().saturating_add(additional).max(2 * list.capacity());
    admit(capacity.saturating_mul(size_of::<T>()))?;
    list.try_reserve(additional).map_err(|_| no_memory())
}

/// Whether the system or Lua's memory limit has refused an allocation since [`forget_allocations`]. The script must then
/// end: Lua and `mlua` report some refusals as a stack overflow, which a script could catch.
pub(super) fn has_refused() -> bool {
    apexkv_lua_has_refused()
}

/// Resets [`has_refused`]. The next MiB of this thread is admitted without asking the system.
pub(super) fn forget_allocations() {
    apexkv_lua_forget_allocations();
}

/// Runs a full garbage collection. Unlike [`Lua::gc_collect`], it needs no memory and no room on any stack.
pub(super) fn collect_garbage(lua: &Lua) {
    // SAFETY: the collector raises no error; see `c/collector.c`.
    lua.exec_raw_lua(|raw| unsafe { ffi::lua_gc(raw.state(), ffi::LUA_GCCOLLECT, 0) });
}
