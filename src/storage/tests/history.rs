//! Tests of the history against a model that keeps every state of a small store, across merges, restarts and tiny
//! memory limits.

use super::merges::{ModeledEngine, SMALL};
use super::*;
use crate::runtime::fixture::{rounds, seed};
use crate::storage::disk::simulated::CrashPolicy;
use crate::storage::files::reserved::{is_reserved, user_key};
use crate::storage::index::history::{Compacted, HISTORY_BYTES};
use crate::storage::index::history_range::{KeyRange, RangeAt};
use crate::storage::index::state::Located;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// A version and a value, as in [`Contents`].
type Stored = (u64, Vec<u8>);
/// A revision, a key, and what it held before and after.
type ModelChange = (u64, Vec<u8>, Option<Stored>, Option<Stored>);

/// A read of a range whose pages are taken while writes go on.
struct OpenRead {
    range: KeyRange,
    at: RangeAt,
    found: Vec<(Vec<u8>, Stored)>,
}

struct Run {
    device: Arc<SimulatedDisk>,
    engine: Engine,
    random: ChaCha8Rng,
    /// The clients' keys at each revision.
    states: Vec<Contents>,
    model: Contents,
    reads: Vec<OpenRead>,
    limit: u64,
    completed_reads: u64,
}

impl Run {
    fn key(&mut self) -> Vec<u8> {
        let group = self.random.random_range(0..3);
        let number = self.random.random_range(0..12);
        if self.random.random_bool(0.05) { user_key(b"user").into() } else { format!("{group}/{number}").into_bytes() }
    }

    /// Applies a few entries in one slice. Some have several keys, and some are rejected.
    fn write(&mut self) {
        for _ in 0..self.random.random_range(1..4) {
            let keys: BTreeSet<Vec<u8>> = (0..self.random.random_range(1..4)).map(|_| self.key()).collect();
            let value = &vec![self.random.next_u32() as u8; self.random.random_range(0..300)];
            let mut operation = |key| {
                let version = self.model.get::<[u8]>(key).map_or(0, |(version, _)| *version);
                match self.random.random_range(0..12) {
                    0 => Operation::Delete { key },
                    1 => Operation::Remove { key },
                    2 => Operation::End { key, version },
                    3 => Operation::Check { key, version },
                    4 => Operation::CompareAndSet { key, expected: version + 1, value },
                    5 | 6 => Operation::SetWithLife { key, value, life: self.random.random_range(1..1000) },
                    _ => Operation::Set { key, value },
                }
            };
            let operations: Vec<_> = keys.iter().map(|key| operation(key)).collect();
            let mut bytes = Vec::new();
            record::encode_operations(&mut bytes, &operations);
            record::seal(&mut bytes, EntryId { term: self.engine.hard_state.term, index: self.states.len() as u64 });
            self.engine.stage(&bytes).expect("staged");
            apply_to_model(&mut self.model, &record::parse(&bytes).expect("just sealed").0);
            self.states.push(self.model.clone().into_iter().filter(|(key, _)| !is_reserved(key)).collect());
        }
        self.engine.flush().expect("written");
        self.engine.apply();
    }

    /// Merges as a replica with enough disk space does: the history keeps the inputs that it points into.
    fn merge(&mut self) {
        while self.engine.hint().expect("hinted") {}
        while self.engine.retire(SMALL * self.random.random_range(1..4)).expect("retired") {}
        if let Some(job) = self.engine.log.next_merge(false) {
            let merged = self.engine.merger.merge(&job, &mut |_| {}).expect("merged");
            self.engine.log.completed(&self.engine.writer.run(Job::Merge(merged)).expect("listed"));
        }
        let removed = self.engine.merger.discard(self.engine.log.take_unpinned()).expect("removed");
        self.engine.writer.run(Job::Forget(removed)).expect("forgotten");
    }

    fn restart(mut self) -> Run {
        drop(self.engine);
        self.device.crash(&CrashPolicy::LoseAll);
        self.engine = ModeledEngine::open(&self.device, Contents::new()).engine;
        assert_eq!(
            self.engine.store.history().oldest(),
            self.engine.log.hinted() + 1,
            "replayed entries are in the history"
        );
        self.engine.store.history().set_limit(self.limit);
        // Reads end with their process.
        self.reads.clear();
        self
    }

    fn stored(&self, key: &[u8], located: &Located) -> Stored {
        assert!(
            self.device.list().expect("listed").contains(&located.file_and_offset().0),
            "the file of {located:?} was removed"
        );
        let mut value = Vec::new();
        self.engine.store.read(key, located, &mut value).expect("the value is intact");
        (located.version, with_expiry(&value, located.life))
    }

    /// Picks a revision that is usually in the history.
    fn revision(&mut self) -> u64 {
        self.random.random_range(self.engine.store.history().oldest().saturating_sub(3)..self.states.len() as u64)
    }

    fn check_changes(&mut self) {
        let first = self.revision().max(1);
        let last = self.random.random_range(first..self.states.len() as u64);
        let history = self.engine.store.history();
        let mut found: Vec<ModelChange> = Vec::new();
        let read = history.read(first, last, |change| {
            let [before, after] =
                [change.before(), change.after()].map(|side| side.map(|located| self.stored(change.key(), &located)));
            found.push((change.revision(), change.key().to_vec(), before, after));
            ControlFlow::Continue(())
        });
        if first < history.oldest() {
            assert_eq!(read, Err(Compacted));
            return;
        }
        let mut expected: Vec<ModelChange> = Vec::new();
        for revision in first..=last {
            let before = &self.states[revision as usize - 1];
            let after = &self.states[revision as usize];
            let keys: BTreeSet<_> =
                before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key)).collect();
            expected.extend(
                keys.into_iter().map(|key| (revision, key.clone(), before.get(key).cloned(), after.get(key).cloned())),
            );
        }
        assert_eq!((read, found), (Ok(()), expected), "the changes of {first}..={last}");
    }

    fn open_read(&mut self) {
        let key = format!("{}/{}", self.random.random_range(0..3), self.random.random_range(0..12)).into_bytes();
        let range = match self.random.random_range(0..5) {
            4 => KeyRange::Key(key.into()),
            length => KeyRange::Prefix(key[..length].into()),
        };
        let at = RangeAt::new(self.revision());
        self.reads.push(OpenRead { range, at, found: Vec::new() });
    }

    fn continue_reads(&mut self) {
        for mut read in std::mem::take(&mut self.reads) {
            let keys = self.random.random_range(1..6);
            let bytes = self.random.random_range(1..2000);
            let revision = read.at.revision();
            let Ok(page) = read.at.page(&self.engine.store, &read.range, keys, bytes, false) else {
                assert!(revision + 1 < self.engine.store.history().oldest(), "revision {revision} is not compacted");
                continue;
            };
            assert!(page.entries.len() <= keys);
            read.found.extend(page.entries.iter().map(|(key, located)| (key.to_vec(), self.stored(key, located))));
            if page.more {
                self.reads.push(read);
            } else {
                let expected: Vec<_> = self.states[revision as usize]
                    .clone()
                    .into_iter()
                    .filter(|(key, _)| read.range.contains(key))
                    .collect();
                assert_eq!(read.found, expected, "{:?} at {revision}", read.range);
                self.completed_reads += 1;
            }
        }
    }
}

#[test]
fn ranges_and_changes_equal_the_model_at_every_revision() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    for round in 0..rounds(6, 200) {
        let device = SimulatedDisk::new(round);
        let limit = [HISTORY_BYTES, 8 << 10, 1 << 10][round as usize % 3];
        let engine = ModeledEngine::open(&device, Contents::new()).engine;
        engine.store.history().set_limit(limit);
        let mut run = Run {
            device,
            engine,
            random: ChaCha8Rng::seed_from_u64(random.next_u64()),
            states: vec![Contents::new()],
            model: Contents::new(),
            reads: Vec::new(),
            limit,
            completed_reads: 0,
        };
        for _ in 0..300 {
            run.write();
            match run.random.random_range(0..100) {
                0 => run = run.restart(),
                1 => run.engine.discard().expect("as on a full disk"),
                2..12 => run.merge(),
                12..30 => run.check_changes(),
                30..50 => run.open_read(),
                _ => {}
            }
            run.continue_reads();
            let history = run.engine.store.history();
            assert!(!history.trim() && history.bytes() <= limit.max(2 << 10));
            let retired = run.engine.log.first() - 1;
            if history.oldest() <= retired {
                history.read(history.oldest(), retired, |change| panic!("{change:?} is retired")).expect("it is kept");
            }
        }
        assert!(run.completed_reads > 0 || limit < HISTORY_BYTES);
    }
}

#[test]
fn the_newest_entry_stays_even_if_it_exceeds_the_limit() {
    let mut node = ModeledEngine::open(&SimulatedDisk::new(1), Contents::new());
    let store = Arc::clone(&node.engine.store);
    store.history().set_limit(0);
    for revision in 1..4 {
        node.write(&[Operation::Set { key: b"a", value: b"1" }, Operation::Set { key: b"b", value: b"2" }])
            .expect("written");
        assert_eq!((store.history().trim(), store.history().oldest()), (false, revision));
    }
}
