//! Measures peak memory usage. It counts the whole process, so only one measurement may run at a time.

use peak_alloc::PeakAlloc;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// Runs `work`, and panics if its peak allocation exceeds the previous usage by more than `limit` bytes.
pub(crate) fn bounded<T>(limit: usize, work: impl FnOnce() -> T) -> T {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    let done = work();
    let used = ALLOCATOR.peak_usage().saturating_sub(before);
    assert!(used <= limit, "{used} bytes were allocated at the peak; the limit is {limit}");
    done
}
