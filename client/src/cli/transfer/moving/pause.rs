//! Keeps the pause of writes within `--max-pause`. The last round may be stuck in a socket, so another thread lifts the
//! fence.

use super::fence::Fence;
use crate::cli::transfer::stop::Stop;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// A thread that wakes later than this was suspended with its process. Another run may own the fence by then.
const LATENESS_MAX: Duration = Duration::from_secs(1);

/// Runs `work` while the fence is raised. Also returns whether `work` has ended before `deadline`. If not, the fence may
/// be lifted.
pub(super) fn within<T>(deadline: Instant, fence: &mut dyn Fence, work: impl FnOnce() -> T) -> Result<(T, bool), Stop> {
    let (done, is_done) = channel::<()>();
    let guard = move || {
        let waited = is_done.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        if waited == Err(RecvTimeoutError::Disconnected) {
            return true;
        }
        if deadline.elapsed() < LATENESS_MAX {
            // Ignore errors: the caller lifts the fence again.
            let _ = fence.lift();
        }
        false
    };
    thread::scope(|scope| {
        let guard = thread::Builder::new().name("pause".to_owned()).spawn_scoped(scope, guard);
        let guard = guard.map_err(|error| Stop::failed(format!("cannot start a thread: {error}")))?;
        let result = work();
        drop(done);
        Ok((result, guard.join().unwrap_or(false)))
    })
}
