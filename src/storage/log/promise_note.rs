//! The promise note: the longest time for which this node may have promised a leader to elect no other one. It is
//! stored with term and vote, so that a restart cannot end a promise early.
//!
//! The public [`Job`] cannot get a variant, so a hard state job carries the note in its ticket. The core's tickets
//! count up from 1, and never reach these.

use crate::raft::HardState;
use crate::storage::log::jobs::Job;

/// The upper half of a ticket whose lower half is a note.
const TAG: u64 = 0x7072_6f6d;

/// Returns the job that stores a note of `promise_ms`, 0 for none. `state` must be the latest term and vote.
pub(crate) fn job(state: HardState, promise_ms: u32) -> Job {
    Job::HardState { ticket: TAG << 32 | u64::from(promise_ms), state }
}

/// Returns the note in the ticket of a job or a completion, if it has one.
pub(crate) fn of_ticket(ticket: u64) -> Option<u32> {
    (ticket >> 32 == TAG).then_some(ticket as u32)
}
