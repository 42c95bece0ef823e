//! Read leases (Ongaro's thesis, section 6.4.1): while the leader knows that no other node can be elected, it answers
//! reads without a ReadIndex round. A sole voter always knows that. Other clusters need the setting [`READ_LEASES`],
//! which holds the *promise time*.
//!
//! 1. The leader reads its clock, and sends that *stamp* to the voters in an ask.
//! 2. A voter that follows it promises not to vote or campaign for the promise time, from the arrival of the ask. It
//!    replies with a grant.
//! 3. A grant counts from its stamp, for 90 % of the promise time. So the rates of two clocks may differ by 10 %.
//! 4. The leader holds the lease while the grants of a majority count, its own included. Every election needs one of
//!    these voters, so a new leader does not have to wait.
//!
//! The leader's own vote is safe, because the host withdraws the lease before it sends any message of a step-down. The
//! same holds for a membership change, and for the `TimeoutNow` of a leadership transfer, which frees the voters.
//!
//! | file | what |
//! |---|---|
//! | `grants.rs` | the leader's side |
//! | `promise.rs` | a voter's side |
//! | `shared.rs` | what other threads read and deliver |
//!
//! [`READ_LEASES`]: crate::storage::files::reserved::READ_LEASES

pub(super) mod grants;
pub(super) mod promise;
pub(crate) mod shared;

use crate::raft::NodeId;
use crate::replica::read_lease::grants::Grants;
use crate::replica::read_lease::promise::Promise;
use crate::replica::read_lease::shared::ReadLeaseMessage;
use std::ops::RangeInclusive;

/// The valid promise times, in milliseconds. A shorter lease would lapse whenever a thread is late. A longer promise
/// would add too much to the outage after a crash.
pub(super) const PROMISE_MS: RangeInclusive<u32> = 30..=10_000;

/// A replica's state for read leases.
#[derive(Debug, Default)]
pub(crate) struct ReadLeases {
    /// Whether the host carries the messages and sets the clock.
    pub(super) is_supported: bool,
    /// The machine's clock in milliseconds, as the host last read it.
    pub(super) clock: u64,
    /// The setting in the applied state; 0 if read leases are off.
    pub(crate) promise_ms: u32,
    /// The applied index at which the setting was looked up.
    pub(super) looked_up_at: u64,
    /// The index of this leader's latest entry that changes the setting.
    pub(super) proposed: u64,
    /// The latest term in which this node sent `TimeoutNow`. That order may arrive at any later time, so the term gets
    /// no further lease.
    pub(crate) given_up_term: u64,
    pub(super) grants: Grants,
    pub(super) promise: Promise,
    pub(super) outbox: Vec<(NodeId, ReadLeaseMessage)>,
}
