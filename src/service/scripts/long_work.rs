//! Waiting for work that advances is not a timeout. The executor reports its runs and its large entries here, and all
//! who keep a deadline add the [`Grace`] that follows from them.
//!
//! The grace grows with the clock during long work, so timeouts stand still. Afterwards it shrinks at the same rate,
//! so a request keeps half of the time that it had left, and needs no state of its own.

use crate::replica::grace::Grace;
use crate::runtime::deadline::Deadline;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Work is long from this duration on.
pub(crate) const LONG_WORK: Duration = Duration::from_millis(50);
/// The grace is at most this many times `--command-time`.
const GRACE_RUNS: u32 = 3;

/// A node has two executor threads, so that etcd's writes wait only for a script that has reserved their keys.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum ExecutorKind {
    #[default]
    Commands,
    Solo,
}

impl ExecutorKind {
    pub(crate) fn other(self) -> ExecutorKind {
        match self {
            ExecutorKind::Commands => ExecutorKind::Solo,
            ExecutorKind::Solo => ExecutorKind::Commands,
        }
    }
}

/// The work of each [`ExecutorKind`].
#[derive(Debug, Default)]
pub(crate) struct LongWork(Mutex<[Option<WorkSpan>; 2]>);

/// The current piece of work, or the last one.
#[derive(Clone, Copy, Debug)]
struct WorkSpan {
    began: Instant,
    /// When the work has ended, or counts as stuck.
    until: Instant,
    /// The grace when the work began.
    inherited: Grace,
    grace_max: Duration,
}

impl WorkSpan {
    fn grace(&self, now: Instant) -> Grace {
        let elapsed = now.saturating_duration_since(self.began);
        let worked = elapsed.min(self.until.saturating_duration_since(self.began));
        if worked < LONG_WORK {
            return self.inherited.after(elapsed);
        }
        let at_end = Grace {
            timeouts: (self.inherited.timeouts + worked).min(self.grace_max),
            // Renewals get through between two pieces of work, so these do not add up.
            leases: self.inherited.after(worked).leases.max(worked).min(self.grace_max),
        };
        at_end.after(elapsed - worked)
    }
}

impl LongWork {
    /// Notes that work goes on from `now` to `until` at most. It is a new piece if the last one has ended.
    pub(crate) fn proceed(&self, executor: ExecutorKind, now: Instant, until: Instant, command_time: Duration) {
        let last = &mut self.0.lock()[executor as usize];
        if let Some(span) = last.as_mut().filter(|span| span.until > now) {
            span.until = until;
            return;
        }
        let inherited = last.map_or(Grace::default(), |span| span.grace(now));
        *last = Some(WorkSpan { began: now, until, inherited, grace_max: GRACE_RUNS * command_time });
    }

    pub(crate) fn end(&self, executor: ExecutorKind, now: Instant) {
        if let Some(span) = &mut self.0.lock()[executor as usize] {
            span.until = span.until.min(now);
        }
    }

    /// Returns the grace for a deadline. A request that has hardly waited gets none, and so takes no lock.
    pub(crate) fn grace_for(&self, deadline: Deadline, now: Instant) -> Duration {
        if deadline.waited(now) < LONG_WORK { Duration::ZERO } else { self.grace(now).timeouts }
    }

    pub(crate) fn time_left(&self, deadline: Deadline, now: Instant) -> Duration {
        deadline.left(now, self.grace_for(deadline, now))
    }

    pub(crate) fn grace(&self, now: Instant) -> Grace {
        let spans = *self.0.lock();
        let [one, other] = spans.map(|last| last.map_or(Grace::default(), |span| span.grace(now)));
        Grace { timeouts: one.timeouts.max(other.timeouts), leases: one.leases.max(other.leases) }
    }
}

#[cfg(test)]
mod tests;
