//! The limits of a running script that Lua does not enforce: its CPU time, and the memory that library functions hold
//! outside Lua's heap.

use crate::keyspace::cpu_budget::CpuBudget;
use crate::service::limits::SCRIPT_MEMORY_MAX;
use mlua::debug::Debug;
use mlua::{Error, HookTriggers, Lua, LuaString, Result, VmState};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// The time limit is checked after this many instructions.
const INSTRUCTIONS: u32 = 10;
/// Above this memory usage, the time is checked after every instruction, since a single one may compare strings of many
/// MiB.
const LARGE_HEAP_BYTES: usize = 8 << 20;
/// Lua's out-of-memory error.
pub(super) const NO_MEMORY: &str = "not enough memory";

/// Stops a script that exceeds its time limit.
#[derive(Debug)]
pub(super) struct Watchdog {
    budget: Cell<CpuBudget>,
    has_fired: Cell<bool>,
    /// The memory of the compiled scripts, which does not count as the script's.
    compiled_bytes: Cell<usize>,
    /// The memory usage above which garbage is collected.
    collect_above: Cell<usize>,
    /// The bytes in all [`Buffer`]s. There are several if `string.gsub` calls back into the script.
    buffered: Cell<usize>,
}

impl Watchdog {
    pub(super) fn new() -> Watchdog {
        Watchdog {
            budget: Cell::new(CpuBudget::new(Duration::ZERO)),
            has_fired: Cell::new(false),
            compiled_bytes: Cell::new(0),
            collect_above: Cell::new(0),
            buffered: Cell::new(0),
        }
    }

    pub(super) fn start(self: &Rc<Self>, lua: &Lua, limit: Duration, compiled_bytes: usize) -> Result<()> {
        self.budget.set(CpuBudget::new(limit));
        self.has_fired.set(false);
        self.compiled_bytes.set(compiled_bytes);
        self.collect_above.set(SCRIPT_MEMORY_MAX / 2);
        self.check_every(INSTRUCTIONS, lua)
    }

    fn check_every(self: &Rc<Self>, instructions: u32, lua: &Lua) -> Result<()> {
        let watchdog = Rc::clone(self);
        let hook = move |lua: &Lua, _: &Debug| {
            watchdog.check(lua)?;
            let used = watchdog.used_memory(lua);
            if used > watchdog.collect_above.get() {
                watchdog.collect_garbage(lua)?;
            }
            if instructions > 1 && used > LARGE_HEAP_BYTES {
                watchdog.check_every(1, lua)?;
            }
            Ok(VmState::Continue)
        };
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(instructions), hook)
    }

    fn used_memory(&self, lua: &Lua) -> usize {
        lua.used_memory().saturating_sub(self.compiled_bytes.get())
    }

    /// Runs each time that half of the free memory is gone. Lua 5.1 does not collect when an allocation fails, and its
    /// collector advances by the number of allocations, so the garbage of a few large strings would otherwise end the
    /// script.
    fn collect_garbage(&self, lua: &Lua) -> Result<()> {
        lua.gc_collect()?;
        self.collect_above.set(self.used_memory(lua).midpoint(SCRIPT_MEMORY_MAX));
        Ok(())
    }

    /// Stops the script if its time is up.
    pub(super) fn check(&self, lua: &Lua) -> Result<()> {
        if !self.budget.get().is_used_up() {
            return Ok(());
        }
        self.stop(lua)?;
        Err(Error::runtime("the script was stopped"))
    }

    /// Raises an error at every instruction from now on. If only some instructions failed, a script that catches errors
    /// could run forever.
    pub(super) fn stop(&self, lua: &Lua) -> Result<()> {
        self.has_fired.set(true);
        // Another kind of hook needs space on the C stack, which a script may have used up.
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(1), |_, _| {
            Err(Error::runtime("the script was stopped"))
        })
    }

    pub(super) fn has_fired(&self) -> bool {
        self.has_fired.get()
    }

    pub(super) fn buffer(&self) -> Buffer<'_> {
        Buffer { bytes: Vec::new(), total: &self.buffered }
    }
}

/// A string that a library function is building. It fails as Lua does once it could no longer fit into the script's
/// memory.
pub(super) struct Buffer<'a> {
    bytes: Vec<u8>,
    total: &'a Cell<usize>,
}

impl Buffer<'_> {
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<()> {
        let total = self.total.get() + bytes.len();
        if total > SCRIPT_MEMORY_MAX {
            return Err(no_memory());
        }
        self.total.set(total);
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn finish(self, lua: &Lua) -> Result<LuaString> {
        lua.create_string(&self.bytes)
    }
}

impl Drop for Buffer<'_> {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.bytes.len());
    }
}

/// The error that ends a script for lack of memory. No script can catch it.
pub(super) fn no_memory() -> Error {
    Error::MemoryError(NO_MEMORY.to_owned())
}
