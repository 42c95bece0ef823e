//! A monotonic clock that keeps running while the machine is suspended. Leases and sessions expire on the cluster's
//! clock, so a client that wakes up must know how much time has really passed.

use std::time::Duration;

/// Returns the time since an arbitrary fixed point.
#[cfg(unix)]
pub(crate) fn now() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let time = clock_gettime(ClockId::Boottime);
    // On macOS this clock includes sleep, unlike the one behind `Instant`.
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    let time = clock_gettime(ClockId::Monotonic);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Returns the time since an arbitrary fixed point.
#[cfg(not(unix))]
pub(crate) fn now() -> Duration {
    static START: std::sync::LazyLock<std::time::Instant> = std::sync::LazyLock::new(std::time::Instant::now);
    START.elapsed()
}
