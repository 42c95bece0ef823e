//! Checks whether a recorded history is linearizable: whether each operation can be assigned an instant between its
//! call and its response such that executing them in that order produces the recorded responses.
//!
//! * **Per key.** Linearizability is local (Herlihy and Wing, 1990): a history is linearizable if the history of each
//!   key is.
//! * **Search** (`search.rs`): the algorithm of Wing and Gong (1993) with Lowe's memoisation (2017). It applies any
//!   operation that may come next to the model and continues from there. It backtracks when no operation fits, and
//!   never continues twice from the same state with the same set of applied operations.
//! * **Model** (`model.rs`): a register whose version grows with every write. A write of unknown outcome may take
//!   effect at any time after its call, or never. Its version is known only if a response includes it.
//! * **Shrinking** (`shrink.rs`): a violation is reported as a few responses that contradict each other, whatever the
//!   other operations did.
//!
//! The number of steps is limited; a history that needs more is reported as undecided. Multi-key operations, such as
//! scans, are not checked.
//!
//! ```
//! use apexkv_chaos::linearizability::{Answer, Call, History, Operation, Returned, Verdict, check};
//!
//! let mut history = History::default();
//! let key = b"k".to_vec();
//! let put = Call::Put { value: b"new".to_vec() };
//! let returned = Some(Returned { at: 20, answer: Answer::Written { version: 7 } });
//! history.push(Operation { process: 1, key: key.clone(), invoked: 10, call: put, returned });
//! let returned = Some(Returned { at: 40, answer: Answer::Absent });
//! history.push(Operation { process: 2, key, invoked: 30, call: Call::Get, returned });
//! assert!(matches!(check(&history), Verdict::Violation { .. }), "the read began after the write was acknowledged");
//! ```

mod history;
mod model;
mod search;
mod shrink;

pub use history::{Answer, Call, History, Operation, Returned};

use search::SearchOutcome;
use std::collections::BTreeMap;

/// Step limit per key in [`check`]. Histories of tens of thousands of operations by tens of processes need about one
/// step per operation.
pub const STEPS_MAX: u64 = 2_000_000;

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every key's history is linearizable.
    Linearizable,
    /// This key's history is not linearizable.
    Violation {
        /// The first such key, in byte order.
        key: Vec<u8>,
        /// The counterexample: a few operations, in call order, whose responses contradict each other whatever the
        /// others did.
        piece: Vec<Operation>,
    },
    /// This key's history was not decided within the step limit, and no key has a known violation.
    Undecided {
        /// The first such key, in byte order.
        key: Vec<u8>,
        /// The steps spent on it.
        steps: u64,
    },
}

/// Checks a history, with up to [`STEPS_MAX`] steps for each key.
pub fn check(history: &History) -> Verdict {
    check_within(history, STEPS_MAX)
}

/// Checks a history, with up to `steps` steps for each key.
pub fn check_within(history: &History, steps: u64) -> Verdict {
    let mut by_key: BTreeMap<&[u8], Vec<&Operation>> = BTreeMap::new();
    for operation in history.operations() {
        by_key.entry(&operation.key).or_default().push(operation);
    }
    let mut undecided = None;
    for (key, mut operations) in by_key {
        operations.sort_by_key(|operation| operation.invoked);
        match check_key(&operations, steps) {
            (SearchOutcome::Linearizable, _) => {}
            (SearchOutcome::Violation, counterexample) => {
                return Verdict::Violation { key: key.to_vec(), piece: counterexample };
            }
            (SearchOutcome::Undecided, _) => {
                undecided.get_or_insert(Verdict::Undecided { key: key.to_vec(), steps });
            }
        }
    }
    undecided.unwrap_or(Verdict::Linearizable)
}

/// Checks one key's `operations`, which are in call order. For a violation, also returns the shrunk counterexample.
fn check_key(operations: &[&Operation], steps: u64) -> (SearchOutcome, Vec<Operation>) {
    let compiled = model::compile(operations, |_| true);
    let shown = |trusted| shrink::smallest(operations, trusted).into_iter().cloned().collect();
    // A linearizable history rarely needs more steps than this. If the search gets stuck, the contradiction is usually
    // near that point.
    let usual_steps = 4 * operations.len() as u64 + 1_000;
    let (mut outcome, stuck) = search::search(&compiled, steps.min(usual_steps));
    if outcome != SearchOutcome::Linearizable {
        let end = operations.partition_point(|operation| operation.invoked <= stuck);
        if let Some(trusted) = shrink::contradiction_before(operations, end) {
            return (SearchOutcome::Violation, shown(trusted));
        }
    }
    if outcome == SearchOutcome::Undecided {
        outcome = search::search(&compiled, steps).0;
    }
    let counterexample =
        if outcome == SearchOutcome::Violation { shown(vec![true; operations.len()]) } else { Vec::new() };
    (outcome, counterexample)
}

#[cfg(test)]
mod tests;
