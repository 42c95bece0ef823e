//! Lets a unit test set the free memory for its own thread.

use super::Claim;
use std::cell::Cell;

thread_local! {
    static UNUSED_BYTES: Cell<Option<i64>> = const { Cell::new(None) };
}

pub(in crate::runtime) fn simulated_unused_bytes() -> Option<i64> {
    UNUSED_BYTES.get()
}

/// Replaces the measurement of the memory on the current thread, until this guard is dropped.
#[must_use]
pub(crate) struct FreeMemory {
    before: Option<i64>,
}

impl FreeMemory {
    /// Leaves `bytes` free for `claim`, however much the test allocates.
    pub(crate) fn set(claim: Claim, bytes: i64) -> FreeMemory {
        FreeMemory { before: UNUSED_BYTES.replace(Some(claim.kept_bytes() + bytes)) }
    }
}

impl Drop for FreeMemory {
    fn drop(&mut self) {
        UNUSED_BYTES.set(self.before);
    }
}
