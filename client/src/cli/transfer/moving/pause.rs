//! Keeps the pause of writes within `--max-pause`. The last round may be stuck in a socket, so another thread lifts the
//! fence.

use super::fence::Fence;
use crate::cli::transfer::stop::Stop;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A thread that wakes later than this was suspended with its process. Another run may own the fence by then.
const LATENESS_MAX: Duration = Duration::from_secs(1);

/// Runs `work` while the fence is raised. Also returns whether `work` has ended before `deadline` and before Ctrl-C. If
/// not, the fence may be lifted.
pub(super) fn within<T>(
    deadline: Instant,
    fence: &mut dyn Fence,
    is_interrupted: impl Fn() -> bool + Send,
    work: impl FnOnce() -> T,
) -> Result<(T, bool), Stop> {
    thread::scope(|scope| {
        let (working, is_working) = channel();
        let spawned = thread::Builder::new()
            .name("pause".to_owned())
            .spawn_scoped(scope, move || guard(deadline, fence, is_interrupted, &is_working));
        let thread = spawned.map_err(|error| Stop::failed(format!("cannot start a thread: {error}")))?;
        let result = work();
        drop(working);
        Ok((result, thread.join().unwrap_or(false)))
    })
}

/// Returns whether the channel has closed in time.
fn guard(
    deadline: Instant,
    fence: &mut dyn Fence,
    is_interrupted: impl Fn() -> bool,
    is_working: &Receiver<()>,
) -> bool {
    let mut awake_at = Instant::now();
    loop {
        if is_working.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
            return true;
        }
        if awake_at.elapsed() > LATENESS_MAX || deadline.elapsed() > LATENESS_MAX {
            return false;
        }
        awake_at = Instant::now();
        if awake_at >= deadline || is_interrupted() {
            // Ignore errors: the caller lifts the fence again.
            let _ = fence.lift();
            return false;
        }
    }
}
