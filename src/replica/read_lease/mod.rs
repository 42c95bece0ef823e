//! Read leases: while the leader knows that no other node can be elected, it answers reads without a ReadIndex round.

pub(crate) mod shared;
