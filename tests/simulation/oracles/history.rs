//! Builds the clients' history for the linearizability checker.
//!
//! The oracle checks replies with inside knowledge of the nodes. The checker sees only calls, replies and their order,
//! so it also tests the oracle.

use apexkv_chaos::linearizability::{Answer, Call, History, Operation as Recorded, Returned, Verdict, check_within};
use std::assert_matches;

use crate::simulation::world::World;
use crate::simulation::world::operations::{ClientAction, ClientOperation, Learned, TwoKeyTransaction, key_bytes};

/// The checker's step limit per key. A history of a few thousand operations takes about one step per operation; a
/// hundred times that allows for writes with an unknown outcome.
const STEPS_MAX: u64 = 200_000;

/// Represents a value by the number of the operation that wrote it. The oracle has already compared the bytes.
fn name_of_value(number: u64) -> Vec<u8> {
    number.to_le_bytes().to_vec()
}

/// Converts an operation for the checker. A transaction becomes one operation on each of its keys.
fn recorded(number: usize, operation: &ClientOperation) -> Vec<Recorded> {
    let value = name_of_value(number as u64);
    let of_pair = |pair: TwoKeyTransaction| {
        let own = pair.expected.map_or(ClientAction::Set, |expected| ClientAction::CompareAndSet { expected });
        let other = if pair.removes { ClientAction::Delete } else { ClientAction::Set };
        let learned = |own: bool| match operation.learned {
            Some((at, Learned::Both { version, .. })) if own || !pair.removes => Some((at, Learned::Written(version))),
            Some((at, Learned::Both { version, .. })) => Some((at, Learned::Deleted(version))),
            learned => learned,
        };
        let own = ClientOperation { action: own, learned: learned(true), ..operation.clone() };
        let other = ClientOperation { key: pair.other, action: other, learned: learned(false), ..operation.clone() };
        let without_effect = match operation.learned {
            Some((_, Learned::Both { other, .. })) => pair.removes && !other,
            answered => answered.is_some(),
        };
        let mut both = recorded(number, &own);
        both.extend(if without_effect { Vec::new() } else { recorded(number, &other) });
        both
    };
    let call = match operation.action {
        ClientAction::Transaction(pair) => return of_pair(pair),
        ClientAction::Set | ClientAction::SetWithTtl { .. } => Call::Put { value },
        ClientAction::Delete => Call::Delete,
        ClientAction::CompareAndSet { expected } => Call::CompareAndSet { expected, value },
        ClientAction::Get => Call::Get,
    };
    let returned = operation.learned.and_then(|(at, learned)| {
        let answer = match learned {
            Learned::Written(version) | Learned::Both { version, .. } => Answer::Written { version },
            Learned::Deleted(version) => Answer::Deleted { version },
            Learned::Absent => Answer::Absent,
            Learned::Conflict(current) => Answer::Conflict { current },
            Learned::Refused => Answer::Refused,
            Learned::Found { version, writer } => {
                Answer::Found { version: Some(version), value: name_of_value(writer?) }
            }
        };
        Some(Returned { at, answer })
    });
    vec![Recorded {
        process: number as u32,
        key: key_bytes(operation.key).to_vec(),
        invoked: operation.invoked,
        call,
        returned,
    }]
}

/// Returns the history of these operations. Omits refused operations, and reads without a reply.
pub(crate) fn history(operations: &[ClientOperation]) -> History {
    let numbered = operations.iter().enumerate();
    let relevant = numbered.filter(|(_, operation)| match operation.learned {
        None => operation.action != ClientAction::Get,
        Some((_, Learned::Refused | Learned::Found { writer: None, .. })) => false,
        Some(_) => true,
    });
    relevant.flat_map(|(number, operation)| recorded(number, operation)).collect()
}

impl World {
    /// Reads every key from an idle node that is up to date.
    pub(crate) fn read_back(&mut self, node: usize) {
        for key in 0..self.plan.keys {
            let read = self.oracle.invoke(key, ClientAction::Get, 0);
            self.look_up(node, read);
        }
    }

    /// Checks the whole history. Undecided histories are counted.
    pub(crate) fn check_history(&mut self) {
        let mut history = history(&self.oracle.operations);
        // To the checker, an expiry is a delete that got no reply.
        for (key, writer) in &self.oracle.expired {
            let invoked = self.oracle.operations[*writer].invoked;
            history.push(Recorded { process: u32::MAX, key: key.clone(), invoked, call: Call::Delete, returned: None });
        }
        self.counts.checked += history.operations().len() as u64;
        match check_within(&history, STEPS_MAX) {
            Verdict::Linearizable => {}
            Verdict::Undecided { .. } => self.counts.undecided += 1,
            Verdict::Violation { key, piece: counterexample } => {
                let counterexample: Vec<String> =
                    counterexample.iter().map(|operation| format!("  {operation}")).collect();
                panic!("the history of {} is not linearizable:\n{}", key.escape_ascii(), counterexample.join("\n"));
            }
        }
    }
}

/// The checker must notice a history in which one read is stale.
#[test]
fn a_history_with_one_stale_read_is_rejected() {
    let operation = |invoked, action, learned| ClientOperation {
        invoked,
        learned: Some((invoked + 1, learned)),
        key: 0,
        action,
        value_bytes: 8,
        min_index: 0,
        entry: None,
        committed: true,
        refused: false,
    };
    let read = |version, writer| Learned::Found { version, writer: Some(writer) };
    let writes =
        [operation(1, ClientAction::Set, Learned::Written(2)), operation(3, ClientAction::Set, Learned::Written(3))];
    let good = [&writes[..], &[operation(5, ClientAction::Get, read(3, 1))]].concat();
    assert_eq!(check_within(&history(&good), STEPS_MAX), Verdict::Linearizable);
    let stale = [&writes[..], &[operation(5, ClientAction::Get, read(2, 0))]].concat();
    assert_matches!(check_within(&history(&stale), STEPS_MAX), Verdict::Violation { .. });
    let mixed_up = [&writes[..], &[operation(5, ClientAction::Get, read(3, 0))]].concat();
    assert_matches!(check_within(&history(&mixed_up), STEPS_MAX), Verdict::Violation { .. });
}
