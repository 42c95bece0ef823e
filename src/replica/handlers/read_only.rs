//! The cluster setting `read-only`, which fences a cluster whose data moves to another server. From the entry that
//! turns the setting on, the leader proposes no change of a client to keys, leases or functions.

use crate::replica::Replica;
use crate::replica::hold::{Obstacle, RefusalReason, WriteRefusal};
use crate::replica::outcome::Busy;
use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::reserved::{LEASES, LIBRARIES, split_database};
use crate::storage::files::space_use::is_upkeep;

impl<C: Clone> Replica<C> {
    /// Refuses all of these unsealed records if the cluster is read-only and one of them changes data.
    pub(super) fn check_read_only(&mut self, records: &[u8]) -> Result<(), WriteRefusal> {
        if !self.applier.is_read_only() {
            return Ok(());
        }
        let of_clients = record::split(records).filter(|record| !is_upkeep(record));
        let mut ops = of_clients.flat_map(|record| record::ops(record::view(record).0.payload)).flatten();
        if ops.any(|op| self.changes_data(&op)) {
            return Err(WriteRefusal::new(RefusalReason::Persistent(Obstacle::ReadOnly), Busy::read_only()));
        }
        Ok(())
    }

    /// Elements need no check, because every change of a collection rewrites its head.
    fn changes_data(&self, op: &Op<'_>) -> bool {
        let key = op.key();
        let is_data = split_database(key).is_some() || key.starts_with(LEASES) || key.starts_with(LIBRARIES);
        match *op {
            Op::Plain(Operation::End { version, .. }) => {
                is_data && !self.applier.is_expired_or_gone(key, version, self.clock.expiry_time())
            }
            _ => is_data && op.effect().is_some(),
        }
    }
}
