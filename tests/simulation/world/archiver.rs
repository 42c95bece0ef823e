//! An archiver that takes bases and changes from whichever node serves, and crashes in the middle of its writes.

use std::collections::{BTreeMap, BTreeSet};

use apexkv::raft::EntryId;
use apexkv::storage::compaction::backup::{NoChanges, StateReader};
use apexkv::storage::files::data_file::only_op;
use apexkv::storage::files::record::{self, Change};
use apexkv::storage::files::reserved::split_element;
use apexkv_client::archive::{ChangeReader, Frame, file_header};

use crate::simulation::oracles::model::{Model, ops};
use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::world::World;
use crate::simulation::world::process::is_shortage;

const CLUSTER: u128 = 1;
/// The pause after a failed base doubles between these, as in the client's archiver.
const BASE_PAUSE_MIN: Time = 250 * MILLISECOND;
const BASE_PAUSE_MAX: Time = 300 * SECOND;

pub(crate) struct Archiver {
    /// Of its own, so that the rest of a run does not depend on the checks.
    random: Random,
    /// The last synced entry, and the last index that the nodes have been told.
    position: Option<EntryId>,
    reported: u64,
    /// All frames since the last gap.
    changes: Vec<u8>,
    /// The index and the records of the last complete base since then.
    base: Option<(u64, Vec<u8>)>,
    running: Option<RunningBase>,
    /// When the next base may begin, and the pause if that base fails.
    next_base: Time,
    base_pause: Time,
    /// Whether any node has been allowed to give up entries.
    pub(super) may_have_gap: bool,
}

struct RunningBase {
    node: usize,
    incarnation: u64,
    index: u64,
    reader: StateReader,
    records: Vec<u8>,
}

impl Archiver {
    pub(crate) fn new(seed: u64) -> Archiver {
        let random = Random::new(seed, 33);
        Archiver {
            random,
            position: None,
            reported: 0,
            changes: file_header(CLUSTER),
            base: None,
            running: None,
            next_base: 0,
            base_pause: BASE_PAUSE_MIN,
            may_have_gap: false,
        }
    }

    /// A base keeps the leader's files from being merged. Without pauses, failing bases would do so for ever.
    fn postpone_base(&mut self, now: Time) {
        self.next_base = now + self.base_pause;
        self.base_pause = (2 * self.base_pause).min(BASE_PAUSE_MAX);
    }

    fn forget_archive(&mut self) {
        let Archiver { next_base, base_pause, .. } = *self;
        *self = Archiver { next_base, base_pause, may_have_gap: true, ..Archiver::new(self.random.number()) };
    }

    fn append(&mut self, frame: &Frame, records: &[u8]) {
        let synced = self.changes.len() as u64;
        self.changes.extend(frame.header(records));
        self.changes.extend(records);
        if !self.random.per_mille(20) {
            self.position = Some(EntryId { term: frame.term, index: frame.last });
            return;
        }
        self.changes.truncate(self.random.between((synced, self.changes.len() as u64 - 1)) as usize);
        let mut reader = ChangeReader::new(&self.changes[..], CLUSTER);
        while let Ok(Some(_)) = reader.next_frame() {}
        assert_eq!(reader.offset(), synced, "a restart cuts only the torn frame");
        self.changes.truncate(synced as usize);
        self.running = None;
    }

    /// Restores a random revision, and compares it with the model. Returns whether there was one.
    fn check_restore(&mut self, model: &Model) -> bool {
        let (Some((base, records)), Some(position)) = (&self.base, self.position) else { return false };
        let revision = self.random.between((*base, position.index));
        let mut state = BTreeMap::new();
        let mut restore = |records: &[u8], after: u64| {
            let records = record::split(records).map(|bytes| record::view(bytes).0);
            for record in records.filter(|record| (after + 1..=revision).contains(&record.id.index)) {
                let op = only_op(&record).expect("a record of a backup has one effect");
                assert!(ops(model.record(record.id.index)).any(|logged| logged.effect() == Some(op)));
                if op.untyped().change() == Some(Change::Removed) {
                    state.remove(op.key());
                } else {
                    state.insert(op.key().to_vec(), record.id.index);
                }
            }
        };
        restore(records, 0);
        let mut reader = ChangeReader::new(&self.changes[..], CLUSTER);
        while let Some((_, records)) = reader.next_frame().expect("the file is intact") {
            restore(records, *base);
        }
        let expected = live_keys(model, revision);
        state.retain(|key, version| expected.contains_key(key) || model.version_at(key, revision) != *version);
        assert_eq!(state, expected, "the restore of {revision} from the base {base}");
        true
    }
}

/// The versions of the keys after an entry, without the elements of deleted collections.
fn live_keys(model: &Model, index: u64) -> BTreeMap<Vec<u8>, u64> {
    let named: BTreeSet<u64> =
        model.state(b"", index).map(|(key, version)| model.kind(key, version).collection).collect();
    let live = model.state(b"", index).filter(|(key, _)| split_element(key).is_none_or(|(id, _)| named.contains(&id)));
    live.map(|(key, version)| (key.to_vec(), version)).collect()
}

impl World {
    /// Publishes the archiver's position, as the thread `vitals` does.
    pub(super) fn publish_archived(&mut self, node: usize) {
        let now = self.instant(node);
        let Some(process) = self.members[node].process.as_mut().filter(|_| self.plan.has_archiver) else { return };
        let connected = process.vitals.archivers.slowest_connected([(1, self.archiver.reported)].into_iter(), now);
        process.shared.surroundings.update(|surroundings| {
            surroundings.archived = Some(self.archiver.reported);
            surroundings.connected_archiver = connected;
        });
    }

    /// Lets the archiver take a step after a flush of this node.
    pub(super) fn archive(&mut self, node: usize) {
        if !self.plan.has_archiver {
            return;
        }
        self.continue_base();
        let Some(process) = self.members[node].process.as_ref().filter(|_| self.is_readable(node)) else { return };
        let replica = process.replica();
        let archiver = &mut self.archiver;
        // ReadIndex would fail at a leader that is behind the archiver.
        let is_current = archiver.position.is_none_or(|position| position.index <= process.store.applied());
        if replica.serving() == 0 || !is_current || replica.applier.is_within_entry() || !archiver.random.per_mille(100)
        {
            return;
        }
        let may_begin_base = archiver.running.is_none() && self.now >= archiver.next_base;
        if may_begin_base && (archiver.base.is_none() || archiver.random.per_mille(20)) {
            let state = replica.log.state_at(&replica.applier);
            archiver.position.get_or_insert(state.last);
            let index = state.last.index;
            let reader = process.snapshots.read_state(state);
            archiver.running =
                Some(RunningBase { node, incarnation: process.incarnation, index, reader, records: Vec::new() });
        }
        let Some(position) = archiver.position else { return };
        let changes = match replica.log.changes_after(&replica.applier, position, archiver.random.spread((1, 1 << 22)))
        {
            Ok(changes) => changes,
            Err(reason) => {
                assert!(reason == NoChanges::Gap && archiver.may_have_gap, "{reason:?} at {node} after {position}");
                archiver.forget_archive();
                return;
            }
        };
        let mut frame = Frame::default();
        frame.previous = position.index;
        frame.last = changes.last.index;
        frame.term = changes.last.term;
        [frame.previous_hash, frame.hash] = changes.hashes;
        let mut reader = process.snapshots.read_state(changes);
        let mut records = Vec::new();
        while reader.read(archiver.random.spread((1, 1 << 20)) as usize, &mut records).expect("the disk works") > 0 {}
        archiver.append(&frame, &records);
        if archiver.random.per_mille(200) {
            archiver.reported = position.index;
        }
        if archiver.random.per_mille(20) && archiver.check_restore(&self.oracle.model) {
            self.counts.restores += 1;
        }
    }

    fn is_readable(&self, node: usize) -> bool {
        let member = &self.members[node];
        !member.is_corrupt() && member.rolled_back.is_none() && !self.failing.contains(&node)
    }

    /// Reads a part of the base, while its node applies further entries and merges its files.
    fn continue_base(&mut self) {
        let Some(mut base) = self.archiver.running.take() else { return };
        if !self.alive(base.node, base.incarnation) || !self.is_readable(base.node) {
            return;
        }
        let budget = self.archiver.random.spread((1, 10_000)) as usize;
        let read = self.archiver.random.per_mille(100).then(|| base.reader.read(budget, &mut base.records));
        if matches!(&read, Some(Err(error)) if is_shortage(error)) {
            self.counts.pins_revoked += 1;
            self.archiver.postpone_base(self.now);
            return;
        }
        if read.is_none_or(|read| read.expect("the disk works") > 0) {
            self.archiver.running = Some(base);
            return;
        }
        let live = live_keys(&self.oracle.model, base.index);
        for (record, _) in record::split(&base.records).map(record::view) {
            let key = only_op(&record).expect("a record of a backup has one effect").key();
            assert_eq!(live.get(key), Some(&record.id.index), "the base {} holds a dead record", base.index);
        }
        self.archiver.base = Some((base.index, base.records));
        self.archiver.base_pause = BASE_PAUSE_MIN;
    }
}
