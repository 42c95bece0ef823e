//! The schedule of the open loop: when each request is due, regardless of earlier responses. Latency is measured from
//! these times, so it includes the time a request spends queued behind a slow one. Reads no clock.

use std::time::{Duration, Instant};

/// The measurement period.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) begin: Instant,
    pub(crate) end: Instant,
}

/// One connection's share of a fixed rate. The connections take turns.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Schedule {
    start: Instant,
    /// Requests per second of all connections together.
    rate: f64,
    connections: u64,
    /// The next request's position in the combined schedule of all connections.
    next: u64,
}

impl Schedule {
    /// Returns the schedule of connection `number`. The first request of connection 0 is due at `start`.
    pub(crate) fn new(start: Instant, rate: f64, connections: u32, number: u32) -> Schedule {
        assert!(rate > 0.0 && number < connections, "connection {number} of {connections} at {rate} requests a second");
        Schedule { start, rate, connections: u64::from(connections), next: u64::from(number) }
    }

    /// When the next request is due.
    pub(crate) fn due(&self) -> Instant {
        self.due_at(self.next)
    }

    /// Records that the next request was sent.
    pub(crate) fn advance(&mut self) {
        self.next += self.connections;
    }

    /// How many requests of this connection were due within the window and not sent.
    pub(crate) fn unsent(&self, window: &Window) -> u64 {
        // Estimate the number by division, then correct the rounding.
        let Some(span) = window.end.checked_duration_since(self.due()) else { return 0 };
        let mut turns = (span.as_secs_f64() * self.rate / self.connections as f64) as u64 + 2;
        while turns > 0 && self.due_at(self.next + (turns - 1) * self.connections) >= window.end {
            turns -= 1;
        }
        let before =
            (0..turns).take_while(|turn| self.due_at(self.next + turn * self.connections) < window.begin).count();
        turns - before as u64
    }

    fn due_at(&self, number: u64) -> Instant {
        self.start + Duration::from_secs_f64(number as f64 / self.rate)
    }
}

#[cfg(test)]
mod tests;
