//! The CPU time limit of a transaction or script. It is needed because no other one runs meanwhile.

use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};

/// A budget ends after this many times its length on the wall clock.
pub(crate) const WALL_CLOCK_FACTOR: u32 = 10;

/// A budget of CPU time for the current thread. It measures CPU time because a wall-clock limit would abort harmless
/// work on a busy machine. A wall-clock limit of ten times the budget stops work that mostly waits for the disk.
#[derive(Clone, Copy, Debug)]
pub struct CpuBudget {
    /// The budget cannot be used up before this time of the coarse clock, which is cheap to check.
    earliest: Duration,
    cpu_deadline: Duration,
    latest: Instant,
}

impl CpuBudget {
    /// Starts a budget of `limit`.
    pub fn new(limit: Duration) -> CpuBudget {
        CpuBudget {
            earliest: time_of(ClockId::MonotonicCoarse) + limit,
            cpu_deadline: thread_cpu_time() + limit,
            latest: Instant::now() + WALL_CLOCK_FACTOR * limit,
        }
    }

    /// Whether the work must stop.
    pub fn is_used_up(&self) -> bool {
        time_of(ClockId::MonotonicCoarse) >= self.earliest
            && (Instant::now() >= self.latest || thread_cpu_time() >= self.cpu_deadline)
    }
}

/// Returns the CPU time that this thread has used.
pub(crate) fn thread_cpu_time() -> Duration {
    time_of(ClockId::ThreadCPUTime)
}

fn time_of(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[cfg(test)]
mod tests;
