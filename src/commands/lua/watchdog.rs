//! Holds a running script to its time and its memory, and ends it when another thread asks for that.

use crate::commands::lua::host::ScriptHost;
use crate::commands::lua::memory::{self, collect_garbage, no_memory};
use crate::keyspace::cpu_budget::CpuBudget;
use mlua::{Error, Lua, LuaString, Result, Value};
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// The limits are checked after this many instructions, and sooner if they work on long strings; see `c/strings.c`.
const INSTRUCTIONS: i32 = 256;
/// Between two full garbage collections, a script may allocate at least this part of its memory.
const UNCOLLECTED_PART: usize = 16;
/// Lua counts each tail call as a level of the stack, and `mlua` overflows if an error has 2^30 levels. So a script
/// with this many counts as out of time. Finding that out takes a walk over the stack, so only some checks do it.
const STACK_LEVELS_MAX: usize = if cfg!(test) { 1 << 22 } else { 1 << 29 };
const CHECKS_PER_STACK_WALK: u64 = 4_096;
pub(super) const STOPPED: &str = "the script was stopped";

/// When the hook runs. Only tests depart from the default.
#[derive(Clone, Copy, Debug)]
pub(super) struct HookSchedule {
    /// The instructions between two calls of the hook.
    pub(super) instructions: i32,
    /// So many calls at the start of each script collect garbage, even if no collection is due.
    pub(super) forced_collections: u32,
}

impl Default for HookSchedule {
    fn default() -> HookSchedule {
        if cfg!(debug_build) && std::env::var_os("APEXKV_TEST_LUA_STRESS").is_some() {
            return HookSchedule { instructions: 7, forced_collections: 100 };
        }
        HookSchedule { instructions: INSTRUCTIONS, forced_collections: 0 }
    }
}

/// Stops a script that exceeds its limits.
#[derive(Debug)]
pub(super) struct Watchdog {
    pub(super) schedule: HookSchedule,
    forced_collections_left: Cell<u32>,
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
    pub(super) fn new(schedule: HookSchedule) -> Watchdog {
        Watchdog {
            schedule,
            forced_collections_left: Cell::new(0),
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

    pub(super) fn start(&self, budget: CpuBudget, must_stop: &Arc<AtomicBool>, compiled_bytes: usize) {
        self.budget.set(budget);
        self.must_stop.replace(Arc::clone(must_stop));
        self.has_fired.set(false);
        self.compiled_bytes.set(compiled_bytes);
        self.live_bytes.set(0);
        self.peak_bytes.set(0);
        self.forced_collections_left.set(self.schedule.forced_collections);
    }

    /// Asks the host for the current memory limit, and collects garbage if that is due.
    pub(super) fn renew_memory_limit(&self, lua: &Lua, host: &mut dyn ScriptHost) {
        self.memory_limit.set(host.memory_limit(self.used_memory(lua)));
        let heap = self.heap_bytes(lua);
        self.note_usage(heap);
        self.live_bytes.update(|live| live.min(heap));
        if self.is_collection_due(heap) {
            self.forced_collections_left.update(|left| left.saturating_sub(1));
            collect_garbage(lua);
            self.live_bytes.set(self.heap_bytes(lua));
            self.memory_limit.set(host.memory_limit(self.used_memory(lua)));
        }
        // A limit of 0 would be none.
        let limit = self.memory_limit.get().saturating_add(self.compiled_bytes.get()).max(1);
        lua.set_memory_limit(limit).expect("the interpreter has the allocator of mlua");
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

    /// A collection is due each time that half of the free memory is gone. Lua 5.1 does not collect when an allocation
    /// fails, and its collector advances by the number of allocations, so the garbage of a few large strings would
    /// otherwise end the script.
    fn is_collection_due(&self, heap: usize) -> bool {
        let limit = self.memory_limit.get();
        let live = self.live_bytes.get();
        heap > live.midpoint(limit).max(live + limit / UNCOLLECTED_PART) || self.forced_collections_left.get() > 0
    }

    /// Notes a caught error. `mlua` keeps its traceback outside Lua's heap, where the collector does not count it.
    pub(super) fn note_caught(&self, lua: &Lua, error: &Value) {
        let Some(Error::CallbackError { traceback, .. }) = error.as_error() else { return };
        self.traceback_bytes.update(|bytes| bytes + traceback.len());
        if self.traceback_bytes.get() > self.memory_limit.get() / UNCOLLECTED_PART {
            self.traceback_bytes.set(0);
            collect_garbage(lua);
        }
    }

    fn is_stack_endless(&self, lua: &Lua) -> bool {
        self.checks.update(|checks| checks + 1);
        self.checks.get().is_multiple_of(CHECKS_PER_STACK_WALK) && lua.inspect_stack(STACK_LEVELS_MAX, |_| ()).is_some()
    }

    /// Fails if an allocation was refused, the script's time is up, or the script was asked to stop. After one failure,
    /// all checks of the run fail.
    pub(super) fn check(&self, lua: &Lua) -> Result<()> {
        if memory::has_refused() {
            return Err(no_memory());
        }
        if self.must_stop.borrow().load(Relaxed) || self.budget.get().is_used_up() || self.is_stack_endless(lua) {
            self.stop();
        }
        if self.has_fired() { Err(Error::runtime(STOPPED)) } else { Ok(()) }
    }

    /// Makes all further checks of the run fail.
    pub(super) fn stop(&self) {
        self.has_fired.set(true);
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
        memory::reserve(&mut self.bytes, bytes.len())?;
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
