//! Holds one run of a command, transaction or script to `--command-time` and `--command-memory`, and to the node's
//! free memory.

use crate::keyspace::cpu_budget::CpuBudget;
use crate::keyspace::stop::Stop;
use crate::runtime::grants::run::{self, COMMAND_BYTES_MIN, RunMemory};
use crate::service::limits::{DIRECT_READ_BYTES_MAX, DIRECT_READ_ELEMENTS_MAX, DIRECT_READ_TIME_MAX};
use crate::service::session::SharedState;
use std::cell::Cell;
use std::time::Duration;

/// The clock is read once for this many steps. A step is a visit of a key or an element, or a copy of some bytes.
const STEPS_PER_CHECK: usize = 1_024;
const BYTES_PER_STEP: usize = 1 << 10;

const IN_STEPS: &str = "or work in steps: use smaller ranges, or SCAN, HSCAN, SSCAN and ZSCAN";

/// What a read on a client's thread may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DirectLimits {
    pub(crate) bytes: usize,
    /// Counts from the end of the first [`DIRECT_READ_ELEMENTS_MAX`] visits.
    pub(crate) time: Duration,
}

impl DirectLimits {
    pub(crate) const USUAL: DirectLimits = DirectLimits { bytes: DIRECT_READ_BYTES_MAX, time: DIRECT_READ_TIME_MAX };
}

/// Counts the work of a read on a client's thread. Large reads move to the executor, which runs one at a time and so
/// bounds their memory.
#[derive(Debug, Default)]
pub(crate) struct DirectMeter {
    /// The elements that the read may have kept.
    elements: usize,
    bytes: usize,
    visits: usize,
    /// Starts after many visits, so that short reads read no clock.
    budget: Option<CpuBudget>,
}

impl DirectMeter {
    /// Counts elements that take time, but no memory.
    pub(crate) fn count_visits(&mut self, count: usize, time_max: Duration) -> Result<(), Stop> {
        self.visits = self.visits.saturating_add(count);
        let is_long = self.visits > DIRECT_READ_ELEMENTS_MAX
            && self.budget.get_or_insert_with(|| CpuBudget::new(time_max)).is_used_up();
        if is_long { Err(Stop::NeedsExecutor) } else { Ok(()) }
    }

    pub(crate) fn kept_bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn charge(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        self.elements = self.elements.saturating_add(elements);
        self.bytes = self.bytes.saturating_add(bytes);
        let is_large = self.elements > DIRECT_READ_ELEMENTS_MAX || self.bytes > DIRECT_READ_BYTES_MAX;
        if is_large { Err(Stop::NeedsExecutor) } else { Ok(()) }
    }
}

/// Counts the time and the memory of a run in the executor.
#[derive(Debug)]
pub(crate) struct Meter {
    time_limit: Duration,
    /// Starts when it is first needed, so that short commands read no clock.
    budget: Option<CpuBudget>,
    /// Steps since the clock was read.
    steps: usize,
    memory_limit: usize,
    memory: RunMemory,
    /// Set if the node's memory, and not `memory_limit`, has last bounded the run: the run's [`RunMemory::reach`].
    reach: Cell<Option<usize>>,
    has_run_out: Cell<bool>,
    /// The part of `held` that is the heap of a script. No entry or reply copies it.
    heap: usize,
    /// Bytes that outlast a command: keys, changes, messages, the replies of a MULTI, and the heap of a script.
    held: usize,
    /// Bytes that the current command works with.
    working: usize,
}

impl Meter {
    pub(crate) fn new(shared: &SharedState) -> Meter {
        Meter {
            time_limit: shared.limits.command_time,
            budget: None,
            steps: 0,
            memory_limit: shared.limits.command_memory.get(),
            memory: RunMemory::begin(),
            reach: Cell::new(None),
            has_run_out: Cell::new(false),
            heap: 0,
            held: 0,
            working: 0,
        }
    }

    /// Forgets the time and the memory of a run that has been undone.
    pub(crate) fn restart(&mut self) {
        *self = Meter {
            budget: None,
            steps: 0,
            held: 0,
            working: 0,
            heap: 0,
            reach: Cell::new(None),
            has_run_out: Cell::new(false),
            ..*self
        };
    }

    /// Counts visits, and bytes that are in use until the current command ends.
    pub(crate) fn charge(&mut self, visits: usize, bytes: usize) -> Result<(), Stop> {
        self.check_room(bytes)?;
        self.working += bytes;
        self.steps = self.steps.saturating_add(visits).saturating_add(bytes / BYTES_PER_STEP);
        if self.steps >= STEPS_PER_CHECK { self.check_time() } else { Ok(()) }
    }

    /// Returns the bytes that have been charged, for [`Meter::rewind`].
    pub(crate) fn working(&self) -> usize {
        self.working
    }

    /// Returns the memory of the run, apart from the heap of a script.
    pub(crate) fn kept_bytes(&self) -> usize {
        self.held - self.heap + self.working
    }

    /// Notes that all has been freed that was charged since [`Meter::working`] returned this number.
    pub(crate) fn rewind(&mut self, working: usize) {
        self.working = working;
    }

    /// Counts bytes that are in use until they are released, or the run ends. If it fails, they are not counted.
    pub(crate) fn hold(&mut self, bytes: usize) -> Result<(), Stop> {
        self.check_room(bytes)?;
        self.held += bytes;
        Ok(())
    }

    pub(crate) fn release(&mut self, bytes: usize) {
        self.held = self.held.saturating_sub(bytes).max(self.heap);
    }

    /// Sets the size of the script's heap. Returns the size up to which the heap may grow.
    pub(crate) fn resize_heap(&mut self, bytes: usize) -> usize {
        let others = self.held - self.heap + self.working;
        if bytes <= self.heap || self.fits(others + bytes, others) {
            self.held = self.held - self.heap + bytes;
            self.heap = bytes;
        }
        self.heap.saturating_add(self.memory_left())
    }

    pub(crate) fn release_heap(&mut self) {
        self.held -= std::mem::take(&mut self.heap);
    }

    /// Fails unless the node also has room for `bytes` that `--command-memory` does not count.
    pub(crate) fn expect(&self, bytes: usize) -> Result<(), Stop> {
        let total = self.held + self.working;
        let copied = total - self.heap + bytes;
        if bytes <= COMMAND_BYTES_MIN || self.fits(total, copied) { Ok(()) } else { Err(self.out_of_memory()) }
    }

    /// Whether the run may take `bytes` more without waiting.
    pub(crate) fn can_afford(&self, bytes: usize) -> bool {
        let total = bytes.saturating_add(self.held + self.working);
        self.fits(total, total - self.heap)
    }

    /// Returns how much the run may allocate before it asks again.
    pub(crate) fn memory_left(&self) -> usize {
        let total = self.held + self.working;
        // The allocator's overhead shows only in the next measurement.
        let free = run::available().saturating_sub(run::room_beside(total, total - self.heap)) / 4 * 3;
        let affordable = (total + free).max(COMMAND_BYTES_MIN);
        self.reach.set((affordable < self.memory_limit).then(|| self.memory.reach()));
        affordable.min(self.memory_limit).saturating_sub(total)
    }

    fn check_room(&self, bytes: usize) -> Result<(), Stop> {
        if self.can_afford(bytes) { Ok(()) } else { Err(self.out_of_memory()) }
    }

    /// See [`RunMemory::cover`].
    fn fits(&self, total: usize, copied: usize) -> bool {
        if total > self.memory_limit {
            self.reach.set(None);
            return false;
        }
        let fits = self.memory.cover(total, copied).is_ok();
        if !fits {
            self.reach.set(Some(self.memory.reach()));
        }
        fits
    }

    /// If the node's memory has ended the run, returns how many bytes were too few.
    pub(crate) fn insufficient_bytes(&self) -> Option<usize> {
        self.reach.get().filter(|_| self.has_run_out.get())
    }

    /// Returns the error that ends a run that needs more than [`Meter::memory_left`].
    pub(crate) fn out_of_memory(&self) -> Stop {
        if self.reach.get().is_some() {
            self.has_run_out.set(true);
            return Stop::beyond_limit(format_args!(
                "the command needs more memory than the node has free; give the nodes more memory, {IN_STEPS}"
            ));
        }
        let limit = self.memory_limit >> 20;
        Stop::beyond_limit(format_args!("the command needs more than {limit} MiB; raise --command-memory, {IN_STEPS}"))
    }

    /// Returns the CPU budget of the whole run, which starts at the first call.
    pub(crate) fn budget(&mut self) -> &CpuBudget {
        self.budget.get_or_insert_with(|| CpuBudget::new(self.time_limit))
    }

    /// Reads the clock, and fails if the time is used up.
    pub(crate) fn check_time(&mut self) -> Result<(), Stop> {
        self.steps = 0;
        if !self.budget().is_used_up() {
            return Ok(());
        }
        let limit = self.time_limit;
        Err(Stop::beyond_limit(format_args!("the command takes more than {limit:?}; raise --command-time, {IN_STEPS}")))
    }
}
