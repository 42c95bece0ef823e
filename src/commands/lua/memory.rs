//! Turns a script's failed allocations into the memory error, with `c/memory.c`, runs Lua's collector, and counts
//! the heaps of all interpreters.

#![allow(unsafe_code)]

use mlua::{Error, Lua, Result, ffi};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Lua's out-of-memory error.
pub(super) const NO_MEMORY: &str = "not enough memory";

// SAFETY: these functions use only thread-local variables and a mapping of their own.
unsafe extern "C" {
    safe fn apexkv_lua_admit(bytes: usize) -> bool;
    safe fn apexkv_lua_has_refused() -> bool;
    safe fn apexkv_lua_forget_allocations();
}

static HEAP_BYTES: AtomicUsize = AtomicUsize::new(0);

/// Returns the memory that the interpreters of this process held after their last runs.
pub(crate) fn heap_bytes() -> usize {
    HEAP_BYTES.load(Relaxed)
}

/// One interpreter's part of [`heap_bytes`].
#[derive(Default)]
pub(super) struct HeapShare(usize);

impl HeapShare {
    pub(super) fn set(&mut self, bytes: usize) {
        HEAP_BYTES.fetch_add(bytes.wrapping_sub(self.0), Relaxed);
        self.0 = bytes;
    }
}

impl Drop for HeapShare {
    fn drop(&mut self) {
        self.set(0);
    }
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
