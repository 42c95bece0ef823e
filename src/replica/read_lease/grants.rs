//! The leader's side of read leases: when to ask the voters, and until when their grants count.

use crate::raft::{NodeId, quorum};
use std::collections::BTreeMap;

/// The leader asks this many times per promise time, so that the lease survives one lost ask.
const ASKS_PER_PROMISE: u32 = 3;
/// The share of the promise time for which a grant counts, in percent. The rest allows for clocks that run at different
/// rates.
const COUNTED_PERCENT: u64 = 90;
/// Allows for clocks that are rounded down to milliseconds.
const ROUNDING_MS: u64 = 2;

/// The grants of one term.
#[derive(Debug, Default)]
pub(in crate::replica) struct Grants {
    /// Until when each node's latest grant counts, by the leader's clock.
    ends: BTreeMap<NodeId, u64>,
    /// When the next ask is due, in milliseconds since startup.
    ask_at: u64,
}

impl Grants {
    /// Whether an ask is due. If so, the caller must send it.
    pub(in crate::replica) fn take_ask(&mut self, now: u64, promise_ms: u32) -> bool {
        let is_due = now >= self.ask_at;
        if is_due {
            self.ask_at = now + u64::from(promise_ms / ASKS_PER_PROMISE);
        }
        is_due
    }

    pub(in crate::replica) fn ms_to_ask(&self, now: u64) -> u64 {
        self.ask_at.saturating_sub(now)
    }

    /// Records a grant. It counts from the stamp of its ask, because it may have been delayed for any time.
    pub(in crate::replica) fn record(&mut self, from: NodeId, stamp: u64, promise_ms: u32) {
        let end = (stamp + u64::from(promise_ms) * COUNTED_PERCENT / 100).saturating_sub(ROUNDING_MS);
        let latest = self.ends.entry(from).or_default();
        *latest = end.max(*latest);
    }

    /// Returns until when the grants of a majority of `voters` count, or 0. The leader's own grant has no end.
    pub(in crate::replica) fn end(&self, voters: &[NodeId], leader: NodeId) -> u64 {
        quorum::agreed(
            voters,
            |voter| if voter == leader { u64::MAX } else { self.ends.get(&voter).copied().unwrap_or(0) },
        )
    }
}
