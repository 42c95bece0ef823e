//! Rate-limits background work, so that disk and network bandwidth stay available for clients.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::runtime::metrics::Metrics;

/// Bytes between two checks of the rate.
const STEP_BYTES: u64 = 1 << 20;
/// Clients count as writing if the log wrote more batches than this since the last check.
const BUSY_BATCHES: u64 = 2;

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
    /// Bytes since the last check.
    bytes: u64,
    begun: Instant,
    batches: u64,
}

impl RateLimiter {
    pub(crate) fn new(metrics: &Arc<Metrics>, rates: RateLimits) -> RateLimiter {
        RateLimiter {
            metrics: Arc::clone(metrics),
            rates,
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
        let due = Duration::from_micros(self.bytes * 1_000_000 / rate);
        std::thread::sleep(due.saturating_sub(self.begun.elapsed()));
        self.bytes = 0;
        self.begun = Instant::now();
        self.batches = batches;
    }
}
