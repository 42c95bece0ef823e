//! The recorded operations of the mixed clients, grouped by key set. No I/O.

use apexkv_chaos::linearizability::{Answer, History, Operation};
use std::collections::BTreeMap;

/// Number of keys in a set. One set is in use at a time.
pub(super) const KEYS: u64 = 4;
/// Maximum number of key sets whose operations are kept. Older sets are checked and dropped, so a long run stays below
/// about 200 MiB.
pub(super) const SETS_MAX: usize = 125;

/// The operations of all clients.
#[derive(Default)]
pub(super) struct OperationLog {
    /// The histories, by key set number.
    pub(super) sets: BTreeMap<u64, History>,
    /// Operations of older sets that were not linearizable or were undecided, kept for the report.
    pub(super) suspicious: History,
    counts: MixedCounts,
}

/// Totals for a whole run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MixedCounts {
    pub(crate) operations: u64,
    /// The number of operations that the cluster answered and did not refuse.
    pub(crate) answered: u64,
    pub(crate) unknown: u64,
    /// Number of keys used. They are numbered from 0.
    pub(crate) keys: u64,
}

impl OperationLog {
    /// Adds an operation on a set of keys.
    pub(super) fn push(&mut self, set: u64, operation: Operation) {
        let counts = &mut self.counts;
        counts.operations += 1;
        counts.keys = counts.keys.max((set + 1) * KEYS);
        match &operation.returned {
            None => counts.unknown += 1,
            Some(returned) if returned.answer == Answer::Refused => {}
            Some(_) => counts.answered += 1,
        }
        self.sets.entry(set).or_default().push(operation);
    }

    /// Removes and returns the oldest set if there are too many. All clients stopped using it long ago.
    pub(super) fn take_oldest(&mut self) -> Option<History> {
        if self.sets.len() <= SETS_MAX {
            return None;
        }
        self.sets.pop_first().map(|(_, history)| history)
    }

    /// Returns the operations that remain to be checked, and the totals.
    pub(super) fn finish(self) -> (History, MixedCounts) {
        let mut history = self.suspicious;
        for set in self.sets.into_values() {
            history.append(set);
        }
        (history, self.counts)
    }
}
