//! The read lease that the Raft thread publishes, and the messages and commands that concern it.

use crate::runtime::metrics::Counter;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// The end of a sole voter's read lease. No other node can be elected, so it needs no clock.
pub(crate) const ENDLESS: u64 = u64::MAX;

/// The leader's request for a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ask {
    pub(crate) term: u64,
    /// The leader's clock before it sent the ask, in milliseconds. It has a meaning only for the leader.
    pub(crate) stamp: u64,
    pub(crate) promise_ms: u32,
}

/// A message between replicas. Release 0.1.0 knows neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadLeaseMessage {
    Ask(Ask),
    /// The sender has made the promise that this ask requested.
    Grant(Ask),
}

/// The setting that an operator wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadLeaseCommand {
    Off,
    /// On, with this promise time in milliseconds, or else with the leader's election timeout.
    On(Option<u32>),
}

/// The published read lease.
#[derive(Debug, Default)]
pub(crate) struct SharedReadLease {
    /// When the lease ends, in milliseconds of the machine's clock; 0 if there is none.
    end: AtomicU64,
    /// The reads that needed no ReadIndex round.
    pub(crate) reads: Counter,
}

impl SharedReadLease {
    /// Publishes the end of the lease, before any message of the same flush is sent. Only the thread that calls
    /// `set_serving` on the ReadIndex queue may call this, after that call.
    pub(crate) fn set_end(&self, end: u64) {
        // Skip the store if nothing changed, so that readers keep the cache line.
        if self.end.load(SeqCst) != end {
            self.end.store(end, SeqCst);
        }
    }

    /// Whether the lease is valid now. `clock` must read the machine's clock: an earlier time would miss a pause of
    /// this process.
    pub(crate) fn is_held(&self, clock: impl FnOnce() -> u64) -> bool {
        match self.end.load(SeqCst) {
            0 => false,
            ENDLESS => true,
            end => clock() < end,
        }
    }
}
