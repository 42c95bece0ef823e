//! Entries that are applied in parts. In some plans that is every entry with more than a few operations, so all faults
//! strike within entries. A thread that would wait for the end of an entry is blocked here; any other reader of a
//! partial state panics.

use std::collections::BTreeMap;

use apexkv::storage::compaction::backup::StateReader;
use apexkv::storage::files::data_file::only_op;
use apexkv::storage::files::record::{self, Change, Operation, encode_operations};

use crate::simulation::plan::{Death, Fault, MILLISECOND};
use crate::simulation::world::{ProcessEvent, SimEvent, World};

/// The most keys that a wide entry changes.
const WIDE_KEYS: u64 = 24;

impl World {
    /// Whether only some operations of an entry have taken effect on a node.
    pub(crate) fn is_partial(&self, node: usize) -> bool {
        self.members[node].process.as_ref().is_some_and(|process| process.store.is_partial())
    }

    /// Whether the thread that handles an event may read a partial state.
    pub(super) fn must_block(&self, event: &SimEvent) -> bool {
        use ProcessEvent::{Answer, Executor, FollowerRead, Pipeline, PollLeasedKeys, WatchRead};
        match event {
            // A client chooses its node in its turn.
            SimEvent::Client(_) => (0..self.members.len()).any(|node| self.is_partial(node)),
            SimEvent::Process {
                node,
                step: Answer(_) | PollLeasedKeys(..) | Pipeline(_) | Executor(_) | FollowerRead(_) | WatchRead(_),
                ..
            }
            | SimEvent::Request { node, .. } => self.is_partial(*node),
            SimEvent::Read { .. } => self.actor(event).is_some_and(|node| self.is_partial(node)),
            _ => false,
        }
    }

    /// Sets and removes many keys in one entry. Its last operation is a condition that may fail.
    pub(super) fn send_wide(&mut self, node: usize) {
        let count = self.random.between((2, WIDE_KEYS));
        let keys: Vec<_> = (0..count).map(|number| format!("wide{number}").into_bytes()).collect();
        let mut operations = Vec::new();
        for key in &keys {
            operations.push(*self.random.pick(&[Operation::Set { key, value: key }, Operation::Remove { key }]));
        }
        let version = self.members[node].running_mut().store.lookup(&keys[0]).map_or(0, |found| found.version);
        operations.push(Operation::Check { key: &keys[0], version });
        let mut record = Vec::new();
        encode_operations(&mut record, &operations);
        self.dispatch(node, record, 1, 0);
    }

    /// Few of the scheduled power cuts would strike in the short time that an entry takes.
    pub(super) fn maybe_cut_power_within_entry(&mut self, node: usize) {
        if self.is_partial(node) && self.now < self.plan.time && self.random.per_mille(3) {
            let death = *self.random.pick(&[Death::Tear, Death::LoseAll]);
            self.schedule(self.now, SimEvent::Fault(Fault::Die { node, death, down: 20 * MILLISECOND }));
        }
    }

    /// Checks the readers that do not wait for the end of an entry: the history, and now and then a backup, which
    /// begins with the node's snapshot.
    pub(super) fn check_partial(&mut self, node: usize) {
        self.counts.partial_rounds += 1;
        let member = &self.members[node];
        let Some(process) = &member.process else { return };
        let applied = process.store.applied();
        let history = process.store.history();
        let unpublished = history.read(applied + 1, u64::MAX, |change| panic!("{node} shows {change:?} at {applied}"));
        assert!(unpublished.is_ok(), "{node} has compacted an entry before its end");
        let replica = process.replica();
        let is_readable = !member.is_corrupt() && !self.failing.contains(&node) && !replica.snapshots.is_installing();
        if !is_readable || !self.random.per_mille(10) {
            return;
        }
        let reader = process.snapshots.read_state(replica.log.state_at(&replica.applier));
        let found = versions_in(reader, self.random.spread((1, 10_000)) as usize);
        let expected = self.oracle.model.state(b"", applied).map(|(key, version)| (key.to_vec(), version));
        assert_eq!(found, expected.collect(), "the backup of {node} at {applied}");
        self.counts.partial_backups += 1;
    }
}

/// Reads a backup in parts of `budget` bytes, and returns the versions of the keys that it restores.
fn versions_in(mut reader: StateReader, budget: usize) -> BTreeMap<Vec<u8>, u64> {
    let mut bytes = Vec::new();
    while reader.read(budget, &mut bytes).expect("the disk works") > 0 {}
    let mut records: Vec<_> = record::split(&bytes).map(|bytes| record::view(bytes).0).collect();
    records.sort_by_key(|record| record.id.index);
    let mut versions = BTreeMap::new();
    for record in &records {
        let op = only_op(record).expect("a record of a backup has one effect");
        if op.untyped().change() == Some(Change::Removed) {
            versions.remove(op.key());
        } else {
            versions.insert(op.key().to_vec(), record.id.index);
        }
    }
    versions
}
