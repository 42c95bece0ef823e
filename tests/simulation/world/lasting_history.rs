//! Nodes that withhold hints for the history, while its revisions are compacted now and then.

use apexkv::replica::Replica;
use apexkv::storage::files::reserved::is_reserved;
use apexkv::storage::index::history_range::{KeyRange, RangeAt};

use crate::simulation::random::Random;
use crate::simulation::world::World;

pub(crate) struct LastingHistory {
    /// Of its own, so that the rest of a run does not depend on the checks.
    random: Random,
    /// The highest compact revision that any node has been told.
    compact_revision: u64,
    /// Whether any node has been allowed to give up revisions. Its snapshots pass that on.
    was_shortened: bool,
}

impl LastingHistory {
    pub(crate) fn new(seed: u64) -> LastingHistory {
        LastingHistory { random: Random::new(seed, 31), compact_revision: 0, was_shortened: false }
    }
}

impl World {
    /// Publishes the compact revision, as the thread `vitals` does.
    pub(super) fn compact_history(&mut self, node: usize) {
        let (Some(plan), Some(process)) = (self.plan.lasting_history, &self.members[node].process) else { return };
        let revision = process.store.applied().saturating_sub(plan.kept) / plan.compact_every * plan.compact_every;
        process.shared.surroundings.update(|surroundings| surroundings.compact_revision = revision);
        self.lasting_history.compact_revision = self.lasting_history.compact_revision.max(revision);
    }

    /// Excuses the revisions that this replica may give up in its present state.
    pub(super) fn note_shortened_history(&mut self, replica: &Replica<u64>) {
        let has_readers = self.plan.lasting_history.is_some() || self.plan.has_archiver;
        if has_readers && replica.must_shorten_history() {
            self.lasting_history.was_shortened = true;
            self.archiver.may_have_gap = true;
        }
    }

    /// Checks that the history reaches back to the compact revision, and now and then reads one of its revisions.
    pub(super) fn check_lasting_history(&mut self, node: usize) {
        let member = &self.members[node];
        let Some(process) = member.process.as_ref().filter(|_| self.plan.lasting_history.is_some()) else { return };
        if member.is_corrupt() || member.rolled_back.is_some() || process.replica().is_without_state() {
            return;
        }
        let is_partial = self.is_partial(node);
        let LastingHistory { random, compact_revision, was_shortened } = &mut self.lasting_history;
        let (store, oldest) = (&process.store, process.store.history().oldest());
        assert!(
            *was_shortened || oldest <= (*compact_revision).max(1),
            "the history of {node} begins at {oldest}, after the compact revision {compact_revision}"
        );
        if is_partial || self.failing.contains(&node) || !random.per_mille(5) {
            return;
        }
        let revision = random.between((oldest - 1, store.applied()));
        let all = KeyRange::Prefix(Box::default());
        let page = RangeAt::new(revision).page(store, &all, 1 << 20, usize::MAX, true).expect("it is not compacted");
        let found: Vec<_> = page.entries.iter().map(|(key, located)| (&key[..], located.version)).collect();
        let expected: Vec<_> = self.oracle.model.state(b"", revision).filter(|(key, _)| !is_reserved(key)).collect();
        assert_eq!(found, expected, "the keys of {node} at {revision}");
        for (key, located) in page.entries.iter().filter(|(_, located)| !located.kind().is_collection()) {
            let mut value = Vec::new();
            store.read(key, located, &mut value).expect("its file is pinned");
            assert!(value == self.oracle.model.value(key, located.version).0, "a value of {node} at {revision}");
        }
        self.counts.past_reads += 1;
    }
}
