//! The time limit of an incomplete request. It counts from the first byte, so a client gains nothing by trickling bytes.
//! The limit protects memory, so time in which the client may pause is excused.
//!
//! A Redis client may pause for ten minutes, within a request or with unread replies.
//! The node closes a client after 10 s instead if:
//!
//! * the client is a native or etcd client, or has yet to log in;
//! * memory is short, or the client holds part of a memory budget that is over half used;
//! * disk space is short, and the client has not read a large reply;
//! * over three quarters of `--max-connections` are in use.
//!
//! When the memory for replies is exhausted, the clients with the most unread replies are closed within 2 s. A stopping
//! node waits only `--request-timeout` for its replies to be read. The node may also cut off a large reply that a
//! follower is relaying. Items that were popped for an unread reply are then lost.
//!
//! While paused requests hold all receive memory, other requests above 64 KiB wait, and may be refused after 10 s.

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
