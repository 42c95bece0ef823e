//! The records that a node's dispatcher creates itself: expiry on access, and WATCH transactions that are bound to an
//! index and a term. Also entries like those of etcd's writes, with range counts and etcd strings.

use std::collections::BTreeMap;

use apexkv::replica::event::{ClientBatch, Event, Slot};
use apexkv::replica::outcome::Outcome;
use apexkv::replica::permissions::Permissions;
use apexkv::storage::files::record::{Op, Operation, TypedPut, bind_index, bind_term, encode_operation, encode_ops};
use apexkv::storage::files::value_type::{Counters, ValueKind, ValueType};

use crate::simulation::world::World;
use crate::simulation::world::operations::key_bytes;

/// The client id of these records.
pub(crate) const DISPATCHER: u64 = u64::MAX - 1;
/// The watched key. No other client uses it.
const WATCHED: &[u8] = b"w";

/// What a pending write is bound to.
#[derive(Clone, Copy, Debug)]
struct Bound {
    /// The write requires that the watched key has been absent since this index.
    index: Option<u64>,
    term: Option<u64>,
}

/// The writes of all dispatchers.
#[derive(Debug, Default)]
pub(crate) struct Dispatch {
    pub(super) last: Slot,
    bound: BTreeMap<Slot, Bound>,
}

impl World {
    /// Proposes the removal of those `keys` that have expired, ahead of a request for them. A key stays visible until
    /// its record is applied, which the model checks for every read.
    pub(crate) fn expire_on_access(&mut self, node: usize, keys: impl Iterator<Item = u64>) {
        let Some(process) = &self.members[node].process else { return };
        let Some((term, time)) = process.read_queue.overdue() else { return };
        assert_eq!(Some((term, time)), process.replica().leader_time(), "{node} publishes a time that is not its own");
        let time = self.sample(node).expiry_time(time);
        let (mut records, mut count) = (Vec::new(), 0);
        for key in keys.map(key_bytes) {
            let Some(found) = process.store.lookup(&key).filter(|found| time.has_passed(found.life)) else {
                continue;
            };
            encode_operation(&mut records, &Operation::End { key: &key, version: found.version });
            count += 1;
        }
        self.counts.expired_on_access += count;
        self.dispatch(node, records, count, term);
    }

    /// Sets and deletes the watched key, and sends writes that require it to have been absent since a recent index.
    pub(crate) fn send_watched(&mut self, node: usize) {
        let Some(process) = &self.members[node].process else { return };
        let (applied, published) = (process.store.applied(), process.time.sample_at(0).leader.term);
        let term = Some(published.saturating_sub(self.random.below(6) / 5)).filter(|term| *term > 0);
        let (mut records, count) = (Vec::new(), self.random.between((1, 3)));
        for number in 1..=count {
            let (operation, binds) = *self.random.pick(&[
                (Operation::Set { key: WATCHED, value: b"1" }, false),
                (Operation::Delete { key: WATCHED }, false),
                (Operation::Delete { key: WATCHED }, false),
                (Operation::End { key: WATCHED, version: 0 }, true),
                (Operation::Check { key: WATCHED, version: 0 }, true),
                (Operation::CompareAndSet { key: WATCHED, expected: 0, value: b"2" }, true),
            ]);
            let (start, index) =
                (records.len(), binds.then(|| applied.saturating_sub(self.random.spread((1, 50)) - 1)));
            encode_operation(&mut records, &operation);
            if let Some(index) = index {
                bind_index(&mut records[start..], index);
            }
            self.dispatch.bound.insert(self.dispatch.last + number, Bound { index, term });
        }
        if let Some(term) = term {
            bind_term(&mut records, term);
        }
        self.dispatch(node, records, count, 0);
        self.send_counted(node);
        if self.plan.large_above.is_some() {
            self.send_wide(node);
        }
    }

    /// Stores or removes one of a few keys, provided that their number is still what this node sees.
    fn send_counted(&mut self, node: usize) {
        let Some(process) = self.members[node].process.as_ref().filter(|process| process.read_queue.level() >= 2)
        else {
            return;
        };
        let count = process.store.scan(b"e", b"", usize::MAX, usize::MAX, true).entries.len() as u64;
        let (key, mut records) = (&[b'e', self.random.below(3) as u8], Vec::new());
        let value = &Counters { created: process.store.applied(), writes: self.dispatch.last }.before(b"3");
        let kind = ValueKind::new(ValueType::EtcdString, 0);
        let put = Op::Typed(TypedPut { key, value, expires_at: 0, kind, shrinks: false });
        let change = if self.random.per_mille(600) { put } else { Operation::Remove { key }.into() };
        encode_ops(&mut records, &[Op::RangeCount { start: b"e", end: b"f", count }, change]);
        self.dispatch(node, records, 1, 0);
    }

    pub(super) fn dispatch(&mut self, node: usize, records: Vec<u8>, count: u64, timed: u64) {
        let slots = self.dispatch.last + 1..=self.dispatch.last + count;
        self.dispatch.last += count;
        let Some(process) = self.members[node].process.as_mut().filter(|_| count > 0) else { return };
        let Some(permit) = process.traffic.enter(true) else { return };
        process.traffic.hold(permit, DISPATCHER, slots.clone());
        let batch = ClientBatch::writes(DISPATCHER, slots, records, 1_000, Permissions::Root);
        self.post(node, Event::Client(ClientBatch { timed, ..batch }));
    }

    /// Checks a node's reply to a write of its dispatcher.
    pub(crate) fn answer_dispatcher(&mut self, slot: Slot, outcome: &Outcome) {
        let (Some(bound), &Outcome::Written { version }) = (self.dispatch.bound.remove(&slot), outcome) else { return };
        let term = self.oracle.term_of(version);
        assert!(
            bound.term.is_none_or(|bound| bound == term),
            "a write with {bound:?} has taken effect as {term}:{version}"
        );
        if let Some(index) = bound.index {
            let change = self.oracle.model.history(WATCHED).iter().find(|(at, _)| (index + 1..version).contains(at));
            assert!(
                change.is_none(),
                "a write with {bound:?} has taken effect as {version}, in spite of the change {change:?}"
            );
            self.counts.watched += 1;
        }
    }
}
