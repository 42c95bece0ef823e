//! An operator who makes the cluster read-only for short times.

use apexkv::storage::files::feature::Feature;
use apexkv::storage::files::record::{Operation, encode_operation};
use apexkv::storage::files::reserved::READ_ONLY;

use crate::simulation::world::World;

impl World {
    /// Takes a step of the operator, who sends the change to this node.
    pub(super) fn switch_read_only(&mut self, node: usize) {
        let process = self.members[node].running();
        if !Feature::ReadOnly.is_available_at(process.read_queue.level()) || process.store.is_partial() {
            return;
        }
        let operation = if process.store.lookup(READ_ONLY).is_some() {
            self.counts.read_only_times += 1;
            Operation::Remove { key: READ_ONLY }
        } else if self.now < self.plan.time && self.random.per_mille(100) {
            Operation::Set { key: READ_ONLY, value: b"yes" }
        } else {
            return;
        };
        let mut record = Vec::new();
        encode_operation(&mut record, &operation);
        self.dispatch(node, record, 1, 0);
    }
}
