//! When a request runs out of time. A deadline has up to two parts, and the earlier part counts:
//!
//! * The server's **timeout** restarts at each progress, and is extended by the *grace* for long work.
//! * The client's own deadline is **fixed**.

use std::ops::{Add, Sub};
use std::time::{Duration, Instant};

/// A deadline reads no clock. `T` is a point in time: an `Instant`, or the `Duration` since some start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadline<T = Instant> {
    /// The last progress, and the length of the timeout.
    timeout: Option<(T, Duration)>,
    pub(crate) fixed: Option<T>,
}

impl<T: Copy + Ord + Add<Duration, Output = T> + Sub<Output = Duration>> Deadline<T> {
    pub(crate) fn timeout(start: T, length: Duration) -> Self {
        Deadline { timeout: Some((start, length)), fixed: None }
    }

    pub(crate) fn timeout_ms(start: T, length: u32) -> Self {
        Deadline::timeout(start, Duration::from_millis(length.into()))
    }

    pub(crate) fn fixed(end: T) -> Self {
        Deadline { timeout: None, fixed: Some(end) }
    }

    pub(crate) fn with_fixed(self, fixed: Option<T>) -> Self {
        Deadline { fixed: fixed.or(self.fixed), ..self }
    }

    /// Restarts the timeout at `time`, unless the last progress is later.
    pub(crate) fn after_progress(self, time: T) -> Self {
        Deadline { timeout: self.timeout.map(|(start, length)| (start.max(time), length)), ..self }
    }

    /// Returns the deadline for a client that has hung up, and may have sent its request again. Such a client gets no
    /// grace, and a timeout of at most `wait`.
    pub(crate) fn after_hang_up(self, wait: Option<Duration>) -> Self {
        let timeout = self.timeout.map(|(start, length)| (start, wait.map_or(length, |wait| wait.min(length))));
        Deadline { timeout, ..self }.frozen()
    }

    /// Returns the same deadline, but neither progress nor grace will move it.
    pub(crate) fn frozen(self) -> Self {
        Deadline::fixed(self.end(Duration::ZERO))
    }

    pub(crate) fn end(self, grace: Duration) -> T {
        let timeout_end = self.timeout.map(|(start, length)| start + (length + grace));
        timeout_end.into_iter().chain(self.fixed).min().expect("a deadline has at least one part")
    }

    pub(crate) fn has_passed(self, now: T, grace: Duration) -> bool {
        self.end(grace) <= now
    }

    /// Returns the time left, but at most a whole timeout: a thread or node that gets this time adds the grace again.
    pub(crate) fn left(self, now: T, grace: Duration) -> Duration {
        let left = self.end(grace).max(now) - now;
        self.timeout.map_or(left, |(_, length)| left.min(length))
    }

    /// Returns for how long the timeout has been running.
    pub(crate) fn waited(self, now: T) -> Duration {
        self.timeout.map_or(Duration::ZERO, |(start, _)| now.max(start) - start)
    }
}

#[cfg(test)]
mod tests;
