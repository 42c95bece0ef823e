//! Keeps the pause of writes within `--max-pause`. The last round may be stuck in a socket, so another thread lifts the
//! fence. A run must not lift a fence on which a later run relies.

use super::fence::Fence;
use super::marker;
use crate::cli::transfer::stop::Stop;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A thread that wakes later than this was suspended, with its process or its machine.
const LATENESS_MAX: Duration = Duration::from_secs(1);
/// A fence that must go waits this long for a target that does not answer.
const MARKER_WAIT: Duration = Duration::from_millis(500);

/// How guarded work has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Guarded {
    InTime,
    /// The time was over, or the user has interrupted. The fence may be lifted.
    Lifted,
    /// Another run may own the fence by now, so the guard has left it alone.
    Suspended,
}

/// The fence of the source.
pub(super) struct GuardedFence {
    pub(super) fence: Box<dyn Fence>,
    /// Whether this move may have raised the fence, and must lift it unless the move finishes.
    pub(super) is_owed: bool,
    was_suspended: bool,
}

impl GuardedFence {
    pub(super) fn new(fence: Box<dyn Fence>) -> GuardedFence {
        GuardedFence { fence, is_owed: false, was_suspended: false }
    }

    /// Runs `work`, and lifts the fence if that lasts beyond `deadline`.
    pub(super) fn guard<T>(
        &mut self,
        deadline: Instant,
        is_interrupted: impl Fn() -> bool + Send,
        work: impl FnOnce() -> Result<T, Stop>,
    ) -> Result<(T, Guarded), Stop> {
        let fence = &mut *self.fence;
        thread::scope(|scope| {
            let (working, is_working) = channel();
            let spawned = thread::Builder::new()
                .name("pause".to_owned())
                .spawn_scoped(scope, move || watch(deadline, fence, is_interrupted, &is_working));
            let thread = spawned.map_err(|error| Stop::failed(format!("cannot start a thread: {error}")))?;
            let result = work();
            drop(working);
            let guarded = thread.join().unwrap_or(Guarded::Lifted);
            self.was_suspended |= guarded == Guarded::Suspended;
            Ok((result?, guarded))
        })
    }

    /// Lifts the fence that this move owes, unless `write_marker` shows that another run has taken over.
    pub(super) fn release(&mut self, write_marker: impl FnOnce() -> Result<(), Stop>) -> Result<(), Stop> {
        let written = if self.was_suspended {
            write_marker()
        } else {
            self.guard(Instant::now() + MARKER_WAIT, || false, write_marker).map(drop)
        };
        if written.as_ref().is_err_and(|stop| stop.status == marker::LOST || self.was_suspended) {
            return written;
        }
        self.fence.lift()?;
        self.is_owed = false;
        self.was_suspended = false;
        written
    }
}

/// Waits until the channel closes.
fn watch(
    deadline: Instant,
    fence: &mut dyn Fence,
    is_interrupted: impl Fn() -> bool,
    is_working: &Receiver<()>,
) -> Guarded {
    // Unlike `Instant`, this clock runs while the machine sleeps.
    let mut awake_at = SystemTime::now();
    loop {
        let is_done = is_working.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected);
        if awake_at.elapsed().unwrap_or_default().max(deadline.elapsed()) > LATENESS_MAX {
            return Guarded::Suspended;
        }
        if is_done {
            return Guarded::InTime;
        }
        awake_at = SystemTime::now();
        if Instant::now() >= deadline || is_interrupted() {
            // Ignore errors: `release` lifts the fence again.
            let _ = fence.lift();
            return Guarded::Lifted;
        }
    }
}
