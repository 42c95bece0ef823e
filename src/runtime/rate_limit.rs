//! Rate-limits background work, so that disk and network bandwidth stay available for clients.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::runtime::metrics::Metrics;

/// Bytes between two checks of the rate.
const STEP_BYTES: u64 = 1 << 20;
/// Clients count as writing if the log wrote more batches than this since the last check.
const BUSY_BATCHES: u64 = 2;

/// Above its limits, work with a deadline rests at least so many times as long as it has worked.
const DEADLINE_REST_FACTOR: u32 = 9;

/// When a task may exceed its limits.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Haste {
    Never,
    /// After this time, the task is behind, and rests at most as long as it has worked.
    After(Duration),
    /// The task needs so many bytes per second to meet its deadline.
    UpToRate(u64),
}

/// The work since the last check.
#[derive(Clone, Copy, Debug)]
struct Step {
    bytes: u64,
    worked: Duration,
    /// The time since the task began.
    age: Duration,
}

impl Step {
    fn rest(self, rate: u64, haste: Haste) -> Duration {
        let rest_at =
            |rate: u64| Duration::from_micros(self.bytes * 1_000_000 / rate.max(1)).saturating_sub(self.worked);
        let longest = match haste {
            Haste::After(delay) if self.age >= delay => self.worked,
            Haste::UpToRate(needed) => rest_at(needed).max(DEADLINE_REST_FACTOR * self.worked),
            Haste::After(_) | Haste::Never => Duration::MAX,
        };
        rest_at(rate).min(longest)
    }
}

/// Limits in bytes per second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RateLimits {
    /// While clients write.
    pub(crate) busy: u64,
    /// While no client writes.
    pub(crate) idle: u64,
}

/// Keeps one background task within its rate limit.
pub(crate) struct RateLimiter {
    metrics: Arc<Metrics>,
    rates: RateLimits,
    haste: Haste,
    created: Instant,
    /// Bytes since the last check.
    bytes: u64,
    begun: Instant,
    batches: u64,
}

impl RateLimiter {
    pub(crate) fn new(metrics: &Arc<Metrics>, rates: RateLimits, haste: Haste) -> RateLimiter {
        RateLimiter {
            metrics: Arc::clone(metrics),
            rates,
            haste,
            created: Instant::now(),
            bytes: 0,
            begun: Instant::now(),
            batches: metrics.log_batches.get(),
        }
    }

    /// Accounts for `bytes` read or written, and sleeps if the task is over its limit.
    pub(crate) fn consume(&mut self, bytes: u64) {
        self.bytes += bytes;
        if self.bytes < STEP_BYTES {
            return;
        }
        let batches = self.metrics.log_batches.get();
        let rate = if batches - self.batches > BUSY_BATCHES { self.rates.busy } else { self.rates.idle };
        let step = Step { bytes: self.bytes, worked: self.begun.elapsed(), age: self.created.elapsed() };
        std::thread::sleep(step.rest(rate, self.haste));
        self.bytes = 0;
        self.begun = Instant::now();
        self.batches = batches;
    }
}

#[cfg(test)]
mod tests;
