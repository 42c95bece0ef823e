//! Fences against forwarded requests. When a forwarding link breaks, its requests may still be anywhere in the leader.
//! Their node then has a fence appended, after which the leader proposes none of them. So the log up to the fence shows
//! all their outcomes.

use crate::replica::event::ClientBatch;
use crate::replica::outcome::{Outcome, Reply};
use crate::storage::files::origin::RequestId;
use crate::storage::files::record;
use crate::storage::files::summary::origins_of;
use std::collections::BTreeMap;

/// For each source that has set a fence, the lowest request number that may still run.
#[derive(Debug, Default)]
pub(crate) struct Fences(BTreeMap<u64, u64>);

impl Fences {
    pub(crate) fn raise(&mut self, fence: RequestId) {
        let lowest = self.0.entry(fence.source).or_default();
        *lowest = fence.number.max(*lowest);
    }

    /// Drops the fences of proxied connections. Such a fence follows all batches that it excludes, so it matters only
    /// while batches are held.
    pub(super) fn drop_proxied(&mut self) {
        self.0.retain(|&source, &mut number| !RequestId { source, number }.is_proxied());
    }

    pub(crate) fn exclude(&self, id: RequestId) -> bool {
        self.0.get(&id.source).is_some_and(|lowest| id.number < *lowest)
    }

    /// Answers the writes that hold an excluded request as not executed, and removes them from the batch.
    pub(super) fn refuse<C: Clone>(&self, batch: &mut ClientBatch<C>, replies: &mut Vec<Reply<C>>) {
        let is_fenced = |record: &[u8]| origins_of(record).any(|id| self.exclude(id));
        if self.0.is_empty() || !record::split(&batch.records).any(is_fenced) {
            return;
        }
        let refusal = |record| is_fenced(record).then_some(Outcome::NotLeader { leader: None });
        let refusals: Vec<_> = record::split(&batch.records).map(refusal).collect();
        batch.remove_refused(refusals, replies);
    }
}
