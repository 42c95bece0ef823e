//! The CPU time limit of a transaction or script. It is needed because no other one runs meanwhile.

use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};

/// A budget ends after this many times its length on the wall clock.
pub(crate) const WALL_CLOCK_FACTOR: u32 = 10;

/// A budget of CPU time for the current thread. It measures CPU time because a wall-clock limit would abort harmless
/// work on a busy machine. A wall-clock limit of ten times the budget stops work that mostly waits for the disk.
#[derive(Clone, Copy, Debug)]
pub struct CpuBudget {
    /// The budget cannot be used up before this instant, which is cheap to check.
    earliest: Instant,
    cpu_deadline: Duration,
    latest: Instant,
}

impl CpuBudget {
    /// Starts a budget of `limit`.
    pub fn new(limit: Duration) -> CpuBudget {
        let now = Instant::now();
        CpuBudget {
            earliest: now + limit,
            cpu_deadline: thread_cpu_time() + limit,
            latest: now + WALL_CLOCK_FACTOR * limit,
        }
    }

    /// Whether the work must stop.
    pub fn is_used_up(&self) -> bool {
        let now = Instant::now();
        now >= self.earliest && (now >= self.latest || thread_cpu_time() >= self.cpu_deadline)
    }
}

/// Returns the CPU time that this thread has used.
fn thread_cpu_time() -> Duration {
    let used = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(used.tv_sec as u64, used.tv_nsec as u32)
}

#[cfg(test)]
mod tests;
