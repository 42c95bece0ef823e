//! The read points that a follower has not applied yet.

use crate::runtime::latch::Latch;
use std::sync::Weak;

/// An index that the leader of `term` has applied.
#[derive(Debug)]
pub(crate) struct AwaitedIndex {
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// Opened when this node has applied it. It is gone once its reads have given up.
    pub(crate) latch: Weak<Latch>,
}

/// Opens the latches up to `applied`, and keeps those that reads still wait for.
pub(super) fn release(awaited: &mut Vec<AwaitedIndex>, applied: u64) {
    for AwaitedIndex { latch, .. } in awaited.extract_if(.., |awaited| awaited.index <= applied) {
        if let Some(latch) = latch.upgrade() {
            latch.open();
        }
    }
    awaited.retain(|awaited| awaited.latch.strong_count() > 0);
}
