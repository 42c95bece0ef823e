//! Bounds the work that one command, transaction or script spends on the elements of collections.

use crate::keyspace::cpu_budget::CpuBudget;
use crate::keyspace::txn::Stop;
use crate::service::limits::{
    CPU_TIME_MAX, DIRECT_READ_BYTES_MAX, DIRECT_READ_ELEMENTS_MAX, ELEMENT_ACCESSES_MAX, WORKING_BYTES_MAX,
};

/// The clock is read once for this many elements.
const ELEMENTS_PER_CHECK: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Meter {
    elements: usize,
    bytes: usize,
    /// Starts at the first check, so that short commands read no clock.
    budget: Option<CpuBudget>,
}

impl Meter {
    fn add(&mut self, elements: usize, bytes: usize) {
        self.elements = self.elements.saturating_add(elements);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Counts work on a client's thread. Large reads move to the executor, which runs one at a time and so bounds their
    /// memory.
    pub(crate) fn charge_direct(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        self.add(elements, bytes);
        if self.elements > DIRECT_READ_ELEMENTS_MAX || self.bytes > DIRECT_READ_BYTES_MAX {
            Err(Stop::NeedsExecutor)
        } else {
            Ok(())
        }
    }

    /// Counts work in the executor.
    pub(crate) fn charge(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        let checks = self.elements / ELEMENTS_PER_CHECK;
        self.add(elements, bytes);
        let is_due = self.elements / ELEMENTS_PER_CHECK > checks;
        let exceeded = if self.elements > ELEMENT_ACCESSES_MAX {
            format!("visits more than {ELEMENT_ACCESSES_MAX} elements")
        } else if self.bytes > WORKING_BYTES_MAX {
            format!("reads more than {} MiB", WORKING_BYTES_MAX >> 20)
        } else if is_due && self.budget().is_used_up() {
            format!("takes more than {} ms", CPU_TIME_MAX.as_millis())
        } else {
            return Ok(());
        };
        Err(Stop::beyond_limit(format_args!("the command {exceeded}; use smaller ranges, or HSCAN, SSCAN and ZSCAN")))
    }

    /// Returns the CPU budget, which starts at the first call.
    fn budget(&mut self) -> &CpuBudget {
        self.budget.get_or_insert_with(|| CpuBudget::new(CPU_TIME_MAX))
    }
}
