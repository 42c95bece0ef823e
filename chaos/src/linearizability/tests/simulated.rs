//! Generates histories from a real register. Operations of several processes overlap, and each takes effect at one
//! instant between its call and its response, so the histories are linearizable by construction.

use super::*;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The parameters of a simulated history.
#[derive(Clone, Copy)]
pub(super) struct HistoryShape {
    pub(super) operations: usize,
    pub(super) processes: u32,
    /// Number of different values; 0: every write has its own.
    pub(super) values: u32,
    /// One in this many outcomes is unknown.
    pub(super) unknown_every: u32,
    /// One in this many reads returns no version.
    pub(super) bare_every: u32,
}

struct ReferenceRegister {
    index: u64,
    current: Option<(u64, Vec<u8>)>,
}

impl ReferenceRegister {
    fn apply(&mut self, call: &Call, returns_version: bool) -> Answer {
        let current = self.current.as_ref().map_or(0, |(version, _)| *version);
        match call {
            Call::Get => match self.current.clone() {
                Some((version, value)) => Answer::Found { version: returns_version.then_some(version), value },
                None => Answer::Absent,
            },
            Call::Delete if self.current.is_none() => Answer::Absent,
            Call::Delete => {
                self.current = None;
                Answer::Deleted { version: self.index }
            }
            Call::CompareAndSet { expected, .. } if *expected != current => Answer::Conflict { current },
            Call::Put { value } | Call::CompareAndSet { value, .. } => {
                self.current = Some((self.index, value.clone()));
                Answer::Written { version: self.index }
            }
        }
    }
}

/// An operation in flight.
struct Pending {
    operation: Operation,
    answer: Option<Answer>,
}

/// A linearizable history.
pub(super) fn history(seed: u64, shape: HistoryShape) -> Vec<Operation> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |bound: u32| rng.next_u32() % bound.max(1);
    let mut register = ReferenceRegister { index: 0, current: None };
    let mut pending: Vec<Option<Pending>> = (0..shape.processes).map(|_| None).collect();
    // Operations that their process has abandoned but that may still take effect.
    let mut abandoned: Vec<Call> = Vec::new();
    let mut finished = Vec::new();
    let mut time = 0;
    let mut started = 0;
    while finished.len() < shape.operations {
        time += 1;
        register.index += u64::from(1 + below(3));
        if !abandoned.is_empty() && below(30) == 0 {
            let call = abandoned.swap_remove(below(abandoned.len() as u32) as usize);
            register.apply(&call, true);
            continue;
        }
        let process = below(shape.processes);
        let slot = &mut pending[process as usize];
        match slot.take() {
            None => {
                started += 1;
                let value = format!("v{}", if shape.values == 0 { started } else { below(shape.values) }).into_bytes();
                let expected =
                    if below(3) == 0 { 0 } else { register.current.as_ref().map_or(0, |(version, _)| *version) };
                let call = match below(10) {
                    0..=2 => Call::Put { value },
                    3..=5 => Call::CompareAndSet { expected, value },
                    6 => Call::Delete,
                    _ => Call::Get,
                };
                let operation = Operation { process, key: b"k".to_vec(), invoked: time, call, returned: None };
                *slot = Some(Pending { operation, answer: None });
            }
            Some(Pending { operation, answer: None }) if below(shape.unknown_every) == 0 => {
                if operation.call != Call::Get {
                    abandoned.push(operation.call.clone());
                }
                finished.push(operation);
            }
            Some(Pending { operation, answer: None }) => {
                let answer = register.apply(&operation.call, below(shape.bare_every) != 0);
                *slot = Some(Pending { operation, answer: Some(answer) });
            }
            Some(Pending { operation, answer: Some(_) }) if below(shape.unknown_every) == 0 => finished.push(operation),
            Some(Pending { mut operation, answer: Some(answer) }) => {
                operation.returned = Some(Returned { at: time, answer });
                finished.push(operation);
            }
        }
    }
    // Operations still in flight also belong to the history.
    finished.extend(pending.into_iter().flatten().map(|pending| pending.operation));
    finished
}
