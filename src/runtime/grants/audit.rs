//! Finds work that forgets its grant, without a crowd. In a debug build with `APEXKV_AUDIT_MEMORY` set, each thread
//! that serves clients compares the peak of its allocations with its grants.

use crate::runtime::allocator::{take_thread_peak, thread_bytes};
use std::cell::Cell;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The capacity of a connection's buffers for replies. They need no grant, because they shrink in a shortage.
const REPLY_BUFFER_BYTES: isize = 384 << 10;

static IS_REQUESTED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("APEXKV_AUDIT_MEMORY").is_some());
static OVERDRAFTS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The highest [`thread_bytes`] that the grants allow, if this thread is audited.
    static CEILING: Cell<Option<isize>> = const { Cell::new(None) };
}

/// Returns how often a thread has allocated beyond its grants, if the audit runs.
pub(crate) fn overdrafts() -> Option<u64> {
    (cfg!(debug_build) && *IS_REQUESTED).then(|| OVERDRAFTS.load(Relaxed))
}

/// Audits the current thread from now on.
pub(crate) fn enrol() {
    if overdrafts().is_some() {
        take_thread_peak();
        CEILING.set(Some(thread_bytes() + REPLY_BUFFER_BYTES));
    }
}

/// Checks the peak so far, and allows `bytes` more. A reservation in a share counts like a grant: it precedes the use
/// too, and fails in a shortage.
#[inline]
pub(crate) fn extend(bytes: usize) {
    if let Some(ceiling) = check() {
        CEILING.set(Some(ceiling.saturating_add_unsigned(bytes)));
    }
}

/// Checks the peak so far, and forgets the thread's grants.
#[inline]
pub(super) fn restart() {
    if check().is_some() {
        enrol();
    }
}

/// Reports an overdraft. Returns the ceiling of an audited thread, which then includes the overdraft.
#[inline]
fn check() -> Option<isize> {
    let ceiling = if cfg!(debug_build) { CEILING.get()? } else { return None };
    let peak = take_thread_peak();
    if peak > ceiling {
        log::warn!(target: "memory_overdraft", "overdraft of {} bytes before this point: {}", peak - ceiling, std::backtrace::Backtrace::capture());
        OVERDRAFTS.fetch_add(1, Relaxed);
    }
    Some(ceiling.max(peak))
}
