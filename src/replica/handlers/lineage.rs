//! The replica's part of `peers/succession`: it stays out of elections when it is told to, and the first leader of a
//! restored cluster records the source, so that later members know it too.

use crate::replica::Replica;
use crate::replica::surroundings::Participation;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{Operation, encode_operation};

impl<C: Clone> Replica<C> {
    /// Whether this node stays out of elections, at this time on the machine's clock.
    pub(super) fn abstains_at(&self, now: u64) -> bool {
        match self.surroundings.participation {
            Participation::Full => false,
            Participation::AsksUntil(end) => now < end && self.to_apply.is_none() && self.node.leader().is_none(),
            Participation::Waits => true,
        }
    }

    /// Whether this node shows no client its state, because another cluster has taken the place of its own.
    pub(crate) fn waits_for_other_cluster(&self) -> bool {
        self.surroundings.participation == Participation::Waits && !self.node.is_leader()
    }

    /// Proposes the link to the source of the restore, directly after a new leader's no-op.
    pub(crate) fn record_lineage(&mut self) {
        let Some((key, proposed_term)) = &self.unrecorded_link else { return };
        if self.applier.version(key) > 0 {
            self.unrecorded_link = None;
            return;
        }
        let term = self.node.term();
        if *proposed_term == term || self.refusal().is_some() || !Feature::Settings.is_available_at(self.level()) {
            return;
        }
        let mut record = Vec::new();
        encode_operation(&mut record, &Operation::Set { key, value: &[] });
        if self.propose_own(record, 1).is_ok()
            && let Some((_, proposed_term)) = &mut self.unrecorded_link
        {
            *proposed_term = term;
        }
    }
}
