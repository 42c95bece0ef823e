//! The simulator's access to the replica between two turns.

use super::*;

impl<C> ReplicaDriver<C> {
    pub(crate) fn replica(&self) -> &Replica<C> {
        &self.replica
    }

    pub(crate) fn replica_mut(&mut self) -> &mut Replica<C> {
        &mut self.replica
    }

    pub(crate) fn last_tick_ms(&self) -> u64 {
        self.last_tick.as_millis() as u64
    }
}
