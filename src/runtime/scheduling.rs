//! The scheduling policy of the threads that serve clients.

#![allow(unsafe_code)]

/// Stops the calling thread from preempting another when it wakes up (`SCHED_BATCH`). Its share of the CPU stays the
/// same, and it still starts at once on an idle CPU. A policy that the operator has chosen stays.
///
/// Otherwise the thread that sends a batch of replies is preempted after nearly each one, by the thread of the client
/// that has answered.
pub(crate) fn set_batch_policy() {
    // SAFETY: all zeros are valid parameters, whichever fields the C library gives them. The call only reads them, and
    // 0 names the calling thread. The policy is only an optimization, so errors are ignored.
    unsafe {
        if libc::sched_getscheduler(0) == libc::SCHED_OTHER {
            libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
        }
    }
}
