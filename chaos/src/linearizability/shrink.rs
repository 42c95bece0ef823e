//! Shrinks a non-linearizable history to the few responses that show the violation. A response is removed by treating
//! its outcome as unknown: a read then says nothing, and a write may or may not have taken effect. The remaining
//! responses therefore contradict each other whatever the other operations did.
//!
//! For the same reason, a contradiction among neighbouring operations proves the whole history wrong. It is also found
//! much faster, because a search of the whole history must try every possible effect of every earlier write of unknown
//! outcome.

use super::history::{Answer, Call, Operation};
use super::model::compile;
use super::search::{SearchOutcome, search};
use std::collections::HashSet;

/// Maximum number of searches, so that a long history is reported quickly, if with more responses than necessary.
const SEARCHES_MAX: u32 = 2_000;
/// Step limit of one search. If a search is undecided, the responses in question are kept.
const STEPS_MAX: u64 = 5_000;
/// The size of the first neighbourhood, in operations.
const NEIGHBOURS_MIN: usize = 16;

/// Looks for a contradiction among the operations just before index `end`, where a search got stuck. Returns which
/// responses the contradiction uses. `operations` belong to one key and are in call order.
pub(super) fn contradiction_before(operations: &[&Operation], end: usize) -> Option<Vec<bool>> {
    let mut width = NEIGHBOURS_MIN;
    loop {
        let from = end.saturating_sub(width);
        let trusted: Vec<bool> = (0..operations.len()).map(|at| at >= from && at < end).collect();
        if is_contradictory(operations, &trusted, 20 * width as u64 + STEPS_MAX) {
            return Some(trusted);
        }
        if from == 0 {
            return None;
        }
        width *= 2;
    }
}

/// Shrinks `trusted`, whose responses contradict each other, to a small contradiction. Returns its operations and the
/// writes that they refer to.
pub(super) fn smallest<'a>(operations: &[&'a Operation], trusted: Vec<bool>) -> Vec<&'a Operation> {
    let mut shrinker = Shrinker { operations, trusted, searches: SEARCHES_MAX };
    shrinker.drop_responses();
    shrinker.counterexample()
}

struct Shrinker<'a, 'b> {
    operations: &'b [&'a Operation],
    /// For each operation, whether its response is still part of the counterexample.
    trusted: Vec<bool>,
    searches: u32,
}

/// Returns whether the trusted responses contradict each other.
fn is_contradictory(operations: &[&Operation], trusted: &[bool], steps: u64) -> bool {
    let answers = operations
        .iter()
        .zip(trusted)
        .filter(|(_, trusted)| **trusted)
        .filter_map(|(operation, _)| operation.returned.as_ref());
    let end = answers.map(|returned| returned.at).max().unwrap_or(0);
    // An operation called after the last trusted response cannot explain it.
    let called = operations.partition_point(|operation| operation.invoked <= end);
    let compiled = compile(&operations[..called], |at| trusted[at]);
    let (outcome, _) = search(&compiled, steps);
    outcome == SearchOutcome::Violation
}

impl<'a> Shrinker<'a, '_> {
    /// Removes responses, many at a time at first, as long as the rest is still a contradiction.
    fn drop_responses(&mut self) {
        let mut chunk = self.trusted.len().div_ceil(2).max(1);
        loop {
            let counted: Vec<usize> = (0..self.trusted.len()).filter(|at| self.trusted[*at]).collect();
            chunk = chunk.min(counted.len().div_ceil(2)).max(1);
            let mut dropped = false;
            for group in counted.chunks(chunk) {
                if self.drop_group(group) {
                    dropped = true;
                }
            }
            if (chunk == 1 && !dropped) || self.searches == 0 {
                return;
            }
            if !dropped {
                chunk = chunk.div_ceil(2);
            }
        }
    }

    fn drop_group(&mut self, group: &[usize]) -> bool {
        if self.searches == 0 {
            return false;
        }
        self.searches -= 1;
        let mut trusted = self.trusted.clone();
        for at in group {
            trusted[*at] = false;
        }
        if !is_contradictory(self.operations, &trusted, STEPS_MAX) {
            return false;
        }
        self.trusted = trusted;
        true
    }

    /// Returns the trusted operations, plus the writes whose values or versions they mention.
    fn counterexample(&self) -> Vec<&'a Operation> {
        let counted = || {
            self.operations.iter().zip(&self.trusted).filter(|(_, trusted)| **trusted).map(|(operation, _)| *operation)
        };
        let mut values: HashSet<&[u8]> = HashSet::new();
        let mut versions: HashSet<u64> = HashSet::new();
        for operation in counted() {
            if let Call::CompareAndSet { expected, .. } = &operation.call {
                versions.insert(*expected);
            }
            match operation.returned.as_ref().map(|returned| &returned.answer) {
                Some(Answer::Found { version, value }) => {
                    values.insert(value);
                    versions.extend(version);
                }
                Some(Answer::Conflict { current }) => {
                    versions.insert(*current);
                }
                _ => {}
            }
        }
        let names = |operation: &Operation| match (
            &operation.call,
            operation.returned.as_ref().map(|returned| &returned.answer),
        ) {
            (_, Some(Answer::Refused)) | (Call::Get, _) => false,
            (_, Some(Answer::Written { version } | Answer::Deleted { version })) if versions.contains(version) => true,
            (Call::Put { value } | Call::CompareAndSet { value, .. }, _) => values.contains(value.as_slice()),
            _ => false,
        };
        let chosen =
            self.operations.iter().zip(&self.trusted).filter(|(operation, trusted)| **trusted || names(operation));
        chosen.map(|(operation, _)| *operation).collect()
    }
}
