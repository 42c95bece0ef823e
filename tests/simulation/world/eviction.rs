//! An operator who keeps changing which keys may be evicted, and hosts that read that setting late. Unless the disks are
//! measured, they have no room, so the leader evicts all that it may.

use std::sync::Arc;

use apexkv::replica::eviction::EvictionRules;
use apexkv::storage::files::feature::Feature;
use apexkv::storage::files::record::{Operation, encode_operation};

use crate::simulation::oracles::time::EVICTED_PREFIX;
use crate::simulation::world::World;
use crate::simulation::world::operations::key_bytes;

impl World {
    /// Takes a step of the operator, or of a node's host.
    pub(super) fn change_eviction(&mut self, node: usize) {
        let process = self.members[node].running_mut();
        if !Feature::Eviction.is_available_at(process.read_queue.level()) || process.store.is_partial() {
            return;
        }
        if self.random.per_mille(700) {
            return self.publish_eviction_rules(node);
        }
        let one_key = key_bytes(self.random.below(self.plan.keys));
        let prefix = *self.random.pick(&[&b""[..], b"none", &one_key]);
        self.set_evicted_prefix(node, prefix);
    }

    /// Takes a step towards a leader that evicts the keys under `prefix`.
    pub(super) fn keep_evicting(&mut self, leader: usize, prefix: &[u8]) {
        self.publish_eviction_rules(leader);
        let rules = self.members[leader].running().shared.surroundings.latest().eviction_rules.clone();
        if rules.is_none_or(|rules| rules.prefixes[0][..] != *prefix) {
            self.set_evicted_prefix(leader, prefix);
        }
    }

    fn publish_eviction_rules(&self, node: usize) {
        let process = self.members[node].running();
        let Some(setting) = process.store.lookup(EVICTED_PREFIX) else { return };
        let (prefix, _) = self.oracle.model.value(EVICTED_PREFIX, setting.version);
        let settings = vec![(EVICTED_PREFIX.into(), setting.version)];
        process.shared.surroundings.update(|surroundings| {
            surroundings.eviction_rules = Some(Arc::new(EvictionRules { settings, prefixes: vec![prefix.into()] }));
            if self.plan.scarcity.is_none() {
                surroundings.disk_room = Some(0);
            }
        });
    }

    fn set_evicted_prefix(&mut self, node: usize, prefix: &[u8]) {
        let mut record = Vec::new();
        encode_operation(&mut record, &Operation::Set { key: EVICTED_PREFIX, value: prefix });
        self.dispatch(node, record, 1, 0);
    }
}
