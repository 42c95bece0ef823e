//! Holds a running script to its time and its memory, and ends it when another thread asks for that.

use crate::keyspace::cpu_budget::CpuBudget;
use mlua::debug::Debug;
use mlua::{Error, HookTriggers, Lua, LuaString, Result, Value, VmState};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// The limits are checked after this many instructions, and sooner if they work on long strings; see `strings.c`.
const INSTRUCTIONS: u32 = 256;
/// Between two full garbage collections, a script may allocate at least this part of its memory.
const UNCOLLECTED_PART: usize = 16;
/// Lua counts each tail call as a level of the stack, and `mlua` overflows if an error has 2^30 levels. So a script
/// with this many counts as out of time. Finding that out takes a walk over the stack, so only some checks do it.
const STACK_LEVELS_MAX: usize = if cfg!(test) { 1 << 22 } else { 1 << 29 };
const CHECKS_PER_STACK_WALK: u64 = 4_096;
/// Lua's out-of-memory error.
pub(super) const NO_MEMORY: &str = "not enough memory";
pub(super) const STOPPED: &str = "the script was stopped";

/// Stops a script that exceeds its limits.
#[derive(Debug)]
pub(super) struct Watchdog {
    budget: Cell<CpuBudget>,
    must_stop: RefCell<Arc<AtomicBool>>,
    has_fired: Cell<bool>,
    /// The memory of the compiled scripts, which does not count as the script's.
    compiled_bytes: Cell<usize>,
    memory_limit: Cell<usize>,
    /// The script's heap after the last full garbage collection.
    live_bytes: Cell<usize>,
    /// The most memory that the script was seen to use.
    peak_bytes: Cell<usize>,
    /// The bytes in all [`Buffer`]s. There are several if `string.gsub` calls back into the script.
    buffered: Cell<usize>,
    /// The tracebacks of the errors that were caught since the last full garbage collection.
    traceback_bytes: Cell<usize>,
    checks: Cell<u64>,
}

impl Watchdog {
    pub(super) fn new() -> Watchdog {
        Watchdog {
            budget: Cell::new(CpuBudget::new(Duration::ZERO)),
            must_stop: RefCell::default(),
            has_fired: Cell::new(false),
            compiled_bytes: Cell::new(0),
            memory_limit: Cell::new(0),
            live_bytes: Cell::new(0),
            peak_bytes: Cell::new(0),
            buffered: Cell::new(0),
            traceback_bytes: Cell::new(0),
            checks: Cell::new(0),
        }
    }

    pub(super) fn start(
        self: &Rc<Self>,
        lua: &Lua,
        budget: CpuBudget,
        must_stop: &Arc<AtomicBool>,
        compiled_bytes: usize,
    ) -> Result<()> {
        self.budget.set(budget);
        self.must_stop.replace(Arc::clone(must_stop));
        self.has_fired.set(false);
        self.compiled_bytes.set(compiled_bytes);
        self.live_bytes.set(0);
        self.peak_bytes.set(0);
        let watchdog = Rc::clone(self);
        let hook = move |lua: &Lua, _: &Debug| {
            watchdog.check(lua)?;
            watchdog.collect_garbage_if_due(lua)?;
            Ok(VmState::Continue)
        };
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(INSTRUCTIONS), hook)
    }

    /// Sets the memory that the script may use from now on.
    pub(super) fn limit_memory(&self, lua: &Lua, bytes: usize) -> Result<()> {
        self.memory_limit.set(bytes);
        // A limit of 0 would be none.
        lua.set_memory_limit(bytes.saturating_add(self.compiled_bytes.get()).max(1))?;
        Ok(())
    }

    fn heap_bytes(&self, lua: &Lua) -> usize {
        lua.used_memory().saturating_sub(self.compiled_bytes.get())
    }

    pub(super) fn used_memory(&self, lua: &Lua) -> usize {
        self.heap_bytes(lua) + self.buffered.get()
    }

    pub(super) fn memory_left(&self, lua: &Lua) -> usize {
        self.memory_limit.get().saturating_sub(self.used_memory(lua))
    }

    pub(super) fn note_usage(&self, bytes: usize) {
        self.peak_bytes.update(|peak| peak.max(bytes));
    }

    pub(super) fn peak_bytes(&self) -> usize {
        self.peak_bytes.get()
    }

    /// Fails unless the script has room for two copies of `bytes`: one that Rust builds, and one where it is passed.
    pub(super) fn check_room(&self, bytes: usize) -> Result<()> {
        let free = self.memory_limit.get().saturating_sub(self.live_bytes.get());
        if self.buffered.get().saturating_add(bytes) > free / 2 { Err(no_memory()) } else { Ok(()) }
    }

    /// Collects each time that half of the free memory is gone. Lua 5.1 does not collect when an allocation fails, and
    /// its collector advances by the number of allocations, so the garbage of a few large strings would otherwise end
    /// the script.
    fn collect_garbage_if_due(&self, lua: &Lua) -> Result<()> {
        let heap = self.heap_bytes(lua);
        self.note_usage(heap);
        let limit = self.memory_limit.get();
        let mut live = self.live_bytes.get().min(heap);
        if heap > live.midpoint(limit).max(live + limit / UNCOLLECTED_PART) {
            lua.gc_collect()?;
            live = self.heap_bytes(lua);
        }
        self.live_bytes.set(live);
        Ok(())
    }

    /// Notes a caught error. `mlua` keeps its traceback outside Lua's heap, where the collector does not count it.
    pub(super) fn note_caught(&self, lua: &Lua, error: &Value) -> Result<()> {
        let Some(Error::CallbackError { traceback, .. }) = error.as_error() else { return Ok(()) };
        self.traceback_bytes.update(|bytes| bytes + traceback.len());
        if self.traceback_bytes.get() > self.memory_limit.get() / UNCOLLECTED_PART {
            self.traceback_bytes.set(0);
            lua.gc_collect()?;
        }
        Ok(())
    }

    fn is_stack_endless(&self, lua: &Lua) -> bool {
        self.checks.update(|checks| checks + 1);
        self.checks.get().is_multiple_of(CHECKS_PER_STACK_WALK) && lua.inspect_stack(STACK_LEVELS_MAX, |_| ()).is_some()
    }

    /// Stops the script if its time is up, or if it was asked to.
    pub(super) fn check(&self, lua: &Lua) -> Result<()> {
        if !self.must_stop.borrow().load(Relaxed) && !self.budget.get().is_used_up() && !self.is_stack_endless(lua) {
            return Ok(());
        }
        self.stop(lua)?;
        Err(Error::runtime(STOPPED))
    }

    /// Raises an error at every instruction from now on. If only some instructions failed, a script that catches errors
    /// could run forever.
    pub(super) fn stop(&self, lua: &Lua) -> Result<()> {
        self.has_fired.set(true);
        // Another kind of hook needs space on the C stack, which a script may have used up.
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(1), |_, _| Err(Error::runtime(STOPPED)))
    }

    pub(super) fn has_fired(&self) -> bool {
        self.has_fired.get()
    }

    pub(super) fn buffer(&self) -> Buffer<'_> {
        Buffer { bytes: Vec::new(), watchdog: self }
    }
}

/// A string that a library function is building. It fails as Lua does once it could no longer fit into the script's
/// memory.
pub(super) struct Buffer<'a> {
    bytes: Vec<u8>,
    watchdog: &'a Watchdog,
}

impl Buffer<'_> {
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.watchdog.check_room(bytes.len())?;
        self.watchdog.buffered.update(|total| total + bytes.len());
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
        self.watchdog.buffered.update(|total| total - self.bytes.len());
    }
}

/// The error that ends a script for lack of memory. No script can catch it.
pub(super) fn no_memory() -> Error {
    Error::MemoryError(NO_MEMORY.to_owned())
}
