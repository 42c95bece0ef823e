//! The time limit of an incomplete request. It counts from the first byte, so a client gains nothing by trickling bytes.
//! The limit protects memory, so time in which the client may pause is excused.

use crate::service::limits::Limits;
use std::time::{Duration, Instant};

pub(super) struct FrameClock {
    began: Instant,
    checked: Instant,
    excused: Duration,
}

impl FrameClock {
    pub(super) fn start(now: Instant) -> FrameClock {
        FrameClock { began: now, checked: now, excused: Duration::ZERO }
    }

    /// Returns the time from which the limit counts. A client that may no longer pause is charged with its current
    /// silence: others should not wait for it.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        may_pause: bool,
        silent_since: Option<Instant>,
        limits: &Limits,
    ) -> Instant {
        if may_pause {
            self.excused = limits.pause_time.min(self.excused + (now - self.checked));
        }
        self.checked = now;
        let start = self.began + self.excused;
        silent_since.filter(|_| !may_pause).map_or(start, |since| since.min(start))
    }
}

#[cfg(test)]
mod tests;
