//! Invariants of the feature level: it never falls, it rises only when every member supports it, and nothing uses it
//! before.

use std::collections::{BTreeMap, BTreeSet};

use apexkv::storage::files::membership::Membership;
use apexkv::storage::files::record::{self, Change, Kind};
use apexkv::storage::files::reserved::{DATABASES, ELEMENTS, LEASED, LEASES, SESSIONS, SETTINGS};

use crate::simulation::oracles::Oracle;
use crate::simulation::oracles::model::operations;
use crate::simulation::plan::Time;
use crate::simulation::world::node::position_of;

/// What the oracle knows about the feature level.
#[derive(Debug, Default)]
pub(crate) struct Levels {
    /// The nodes that have started with a release that supports the newest level.
    pub(crate) supported: BTreeSet<usize>,
    /// The index of the first committed membership above level 1.
    pub(crate) raised_at: Option<u64>,
    /// Whether a command was committed before it.
    pub(crate) has_old_commands: bool,
    /// The level of each committed membership, by index.
    committed: BTreeMap<u64, u32>,
    /// Until this time the cluster is new, and must upgrade itself before it commits a command.
    pub(crate) new_until: Time,
}

impl Levels {
    fn at(&self, index: u64) -> u32 {
        self.committed.range(..=index).next_back().map_or(1, |(_, level)| *level)
    }
}

impl Oracle {
    /// Checks the record of the entry at `index`, which is being committed.
    pub(super) fn check_level(&mut self, index: u64, record: &[u8]) {
        let (view, levels) = (record::view(record).0, &mut self.levels);
        if view.kind == Kind::Config {
            let membership = Membership::decode(view.payload)
                .unwrap_or_else(|error| panic!("entry {index} is malformed: {error:?}"));
            assert!(membership.level >= levels.at(index), "entry {index} goes back to level {}", membership.level);
            if membership.level > levels.at(index) {
                let old =
                    membership.members.iter().find(|member| !levels.supported.contains(&position_of(member.number)));
                assert!(old.is_none(), "entry {index} raises the level, which {old:?} does not support");
                levels.raised_at.get_or_insert(index);
            }
            levels.committed.insert(index, membership.level);
        } else if view.kind == Kind::Command && levels.raised_at.is_none() {
            assert!(self.now >= levels.new_until, "a new cluster commits the command {index} at level 1");
            levels.has_old_commands = true;
            for operation in operations(record) {
                let is_leased = matches!(operation.change(), Some(Change::Stored { life: LEASED.., .. }));
                let is_new = is_leased
                    || [LEASES, SESSIONS, ELEMENTS, DATABASES, SETTINGS]
                        .iter()
                        .any(|kind| operation.key().starts_with(kind));
                assert!(!is_new, "entry {index} has {operation:?} at level 1");
            }
        }
    }

    /// Checks the level that a node publishes with this commit index.
    pub(crate) fn observe_level(&self, node: usize, commit: u64, level: u32) {
        let expected = self.levels.at(commit);
        assert!(level == expected, "{node} is at level {level} with commit {commit}, and the log says {expected}");
    }
}
