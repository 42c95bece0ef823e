//! Polling for a condition.

use std::time::{Duration, Instant};

/// A generous timeout for anything that happens immediately on an idle machine.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The pause between two polls doubles up to this, so that a short wait ends quickly and a long one costs little CPU.
const PAUSE_MAX: Duration = Duration::from_millis(32);

/// Polls until `poll` returns a value. Panics after `timeout`.
#[track_caller]
pub fn wait_for<T>(what: &str, timeout: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + timeout;
    let mut pause = Duration::from_millis(1);
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(Instant::now() < deadline, "not within {timeout:?}: {what}");
        std::thread::sleep(pause);
        pause = PAUSE_MAX.min(2 * pause);
    }
}

/// Polls until `condition` holds. Panics after [`TIMEOUT`].
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(what, TIMEOUT, || condition().then_some(()));
}
