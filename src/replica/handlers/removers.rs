//! Decides when a remover may propose its next group, and proposes that group.

use crate::replica::Replica;
use crate::replica::outcome::Busy;
use crate::replica::removers::Removal;

impl<C: Clone> Replica<C> {
    pub(super) fn may_remove(&self, removal: Removal) -> bool {
        let remover = &self.removers[removal];
        let must_wait = remover.is_in_flight(self.applier.applied())
            || remover.is_paused(self.now)
            || (remover.rules.takes_turns && !self.held.may_overtake())
            || (remover.rules.pauses_while_quiescing && self.is_quiescing());
        !must_wait
    }

    /// Proposes `count` records of a group.
    pub(super) fn propose_removal(&mut self, removal: Removal, records: Vec<u8>, count: u64) -> Result<(), Busy> {
        let first = self.propose_own(records, count)?;
        let remover = &mut self.removers[removal];
        remover.last_entry = first.index + count - 1;
        if remover.rules.takes_turns {
            self.held.note_overtaken();
        }
        Ok(())
    }
}
