//! The model of a key: a register whose version grows with every write. Also compiles recorded operations into steps of
//! the model.
//!
//! A write of unknown outcome creates an unknown version. The register then stores the smallest possible version, until
//! a response reveals the real one. Versions are integers, so such writes need a gap between two known versions.

use super::history::{Answer, Call, Operation, Returned};
use std::collections::HashMap;

/// Identifies a value among the values of one key.
type Value = u32;

/// The state of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Register {
    value: Option<Value>,
    /// The version of the newest write or deletion; the smallest possible one if not `exact`.
    version: u64,
    exact: bool,
}

/// An operation together with its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    /// A write. The version is `None` if no response includes it.
    Put { value: Value, version: Option<u64> },
    /// Removes the value.
    Delete { version: Option<u64> },
    /// Replaces the value of the expected version (0: creates the key).
    CompareAndSet { expected: u64, value: Value, version: Option<u64> },
    /// Found a version other than the expected one.
    Conflict { expected: u64, current: u64 },
    /// Read a value.
    Found { value: Value, version: Option<u64> },
    /// Found no value.
    Absent,
    /// The response does not match the call.
    Impossible,
}

/// One operation, ready for the search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compiled {
    pub(super) invoked: u64,
    /// `None`: it may take effect at any time after its call, or never.
    pub(super) returned: Option<u64>,
    pub(super) step: Step,
}

impl Register {
    /// A key that was never written.
    pub(super) const EMPTY: Register = Register { value: None, version: 0, exact: true };

    fn written(value: Value, version: Option<u64>, above: u64) -> Option<Register> {
        match version {
            Some(version) if version <= above => None,
            Some(version) => Some(Register { value: Some(value), version, exact: true }),
            None => Some(Register { value: Some(value), version: above.saturating_add(1), exact: false }),
        }
    }

    /// Returns the state after a response has revealed its version as `version`, or `None` if that is impossible.
    fn seen_as(self, version: u64) -> Option<Register> {
        let version_fits = if self.exact { version == self.version } else { version >= self.version };
        (self.value.is_some() && version_fits).then_some(Register { version, exact: true, ..self })
    }

    /// Returns the state after a step, or `None` if the step's response is impossible in this state.
    pub(super) fn after(self, step: Step) -> Option<Register> {
        match step {
            Step::Put { value, version } => Register::written(value, version, self.version),
            Step::Delete { version } => {
                self.value?;
                let minimum = self.version.saturating_add(1);
                let version = version.unwrap_or(minimum);
                (version >= minimum).then_some(Register { value: None, version, exact: true })
            }
            Step::CompareAndSet { expected: 0, .. } if self.value.is_some() => None,
            Step::CompareAndSet { expected: 0, value, version } => Register::written(value, version, self.version),
            Step::CompareAndSet { expected, value, version } => {
                Register::written(value, version, self.seen_as(expected)?.version)
            }
            Step::Conflict { expected, current } if expected == current => None,
            Step::Conflict { current: 0, .. } => self.value.is_none().then_some(self),
            Step::Conflict { current, .. } => self.seen_as(current),
            Step::Found { value, .. } if self.value != Some(value) => None,
            Step::Found { version: Some(version), .. } => self.seen_as(version),
            Step::Found { version: None, .. } => Some(self),
            Step::Absent => self.value.is_none().then_some(self),
            Step::Impossible => None,
        }
    }

    /// Returns whether the step's response is impossible in this and every later state, because the register has moved
    /// past its version.
    pub(super) fn has_missed(self, step: Step) -> bool {
        let is_current = |version: u64| self.exact && version == self.version;
        let seen = |version: u64| version < self.version || (is_current(version) && self.value.is_none());
        match step {
            Step::Found { version: Some(version), value } => {
                seen(version) || (is_current(version) && self.value != Some(value))
            }
            Step::Conflict { current: version, .. } | Step::CompareAndSet { expected: version, .. } if version > 0 => {
                seen(version)
            }
            Step::Put { version: Some(version), .. } | Step::Delete { version: Some(version) } => {
                version <= self.version
            }
            Step::Impossible => true,
            _ => false,
        }
    }
}

impl Step {
    /// Returns whether the step is a blind write, whose response does not depend on the state.
    pub(super) fn is_blind(self) -> bool {
        matches!(self, Step::Put { .. })
    }

    /// Returns the version that the step created, if it is known.
    pub(super) fn created_version(self) -> Option<u64> {
        match self {
            Step::Put { version, .. } | Step::Delete { version } | Step::CompareAndSet { version, .. } => version,
            _ => None,
        }
    }
}

/// Compiles one key's operations, in call order, into steps. An operation whose index is not `trusted` is treated as
/// having an unknown outcome.
pub(super) fn compile(operations: &[&Operation], trusted: impl Fn(usize) -> bool) -> Vec<Compiled> {
    // The operations that were not refused, each with its response if that is trusted.
    let mut relevant = Vec::with_capacity(operations.len());
    for (position, &operation) in operations.iter().enumerate() {
        let returned = operation.returned.as_ref();
        let is_refused = returned.is_some_and(|returned| returned.answer == Answer::Refused);
        if !is_refused {
            relevant.push((operation, if trusted(position) { returned } else { None }));
        }
    }
    let values = Values::of(relevant.iter().copied());
    let mut compiled = Vec::with_capacity(relevant.len());
    for (operation, returned) in relevant {
        let invoked = operation.invoked;
        if let Some(Returned { at, answer }) = returned {
            compiled.push(Compiled { invoked, returned: Some(*at), step: answered(&operation.call, answer, &values) });
        } else if let Some((step, returned)) = unknown_outcome(&operation.call, &values) {
            compiled.push(Compiled { invoked, returned, step });
        }
    }
    compiled
}

/// The writers and readers of one value.
#[derive(Default)]
struct ValueUses {
    writers: u32,
    /// `None` if the value was never read.
    read: Option<ValueReads>,
}

/// What the reads of one value have shown.
#[derive(Clone, Copy)]
struct ValueReads {
    number: Value,
    /// The earliest return time of such a read.
    first_return: u64,
    /// The value's version, if a response includes it.
    version: Option<u64>,
}

/// All values of the key. Values that were never read share one number.
struct Values<'a>(HashMap<&'a [u8], ValueUses>);

/// The number of all values that were never read.
const NEVER_READ: Value = Value::MAX;

impl<'a> Values<'a> {
    fn of(operations: impl Iterator<Item = (&'a Operation, Option<&'a Returned>)>) -> Values<'a> {
        let mut values: HashMap<&[u8], ValueUses> = HashMap::new();
        let mut next = 0;
        for (operation, returned) in operations {
            if let Call::Put { value } | Call::CompareAndSet { value, .. } = &operation.call {
                values.entry(value).or_default().writers += 1;
            }
            if let Some(Returned { at, answer: Answer::Found { version, value } }) = returned {
                let known = values.entry(value).or_default();
                let read = known.read.get_or_insert(ValueReads { number: next, first_return: *at, version: None });
                if read.number == next {
                    next += 1;
                }
                read.first_return = read.first_return.min(*at);
                read.version = read.version.or(*version);
            }
        }
        Values(values)
    }

    fn number(&self, value: &[u8]) -> Value {
        self.0.get(value).and_then(|known| known.read).map_or(NEVER_READ, |read| read.number)
    }

    /// If the value was read and only one operation can have written it, returns the time by which it was written and
    /// its version, if known.
    fn witness(&self, value: &[u8]) -> Option<(u64, Option<u64>)> {
        let known = self.0.get(value).filter(|known| known.writers == 1)?;
        known.read.map(|read| (read.first_return, read.version))
    }

    fn was_written(&self, value: &[u8]) -> bool {
        self.0.get(value).is_some_and(|known| known.writers > 0)
    }
}

fn answered(call: &Call, answer: &Answer, values: &Values<'_>) -> Step {
    match (call, answer) {
        (Call::Put { value }, Answer::Written { version }) => {
            Step::Put { value: values.number(value), version: Some(*version) }
        }
        (Call::Get, Answer::Found { version, value }) if values.was_written(value) => {
            Step::Found { value: values.number(value), version: *version }
        }
        (Call::Get | Call::Delete, Answer::Absent) => Step::Absent,
        (Call::Delete, Answer::Deleted { version }) => Step::Delete { version: Some(*version) },
        (Call::CompareAndSet { expected, value }, Answer::Written { version }) => {
            Step::CompareAndSet { expected: *expected, value: values.number(value), version: Some(*version) }
        }
        (Call::CompareAndSet { expected, .. }, Answer::Conflict { current }) => {
            Step::Conflict { expected: *expected, current: *current }
        }
        _ => Step::Impossible,
    }
}

/// Returns the step for an operation of unknown outcome, or `None` if the operation changes nothing. If a read returned
/// a value that only this operation can have written, the operation must have taken effect, and the time of that read
/// is returned too.
fn unknown_outcome(call: &Call, values: &Values<'_>) -> Option<(Step, Option<u64>)> {
    let witness = |value: &[u8]| values.witness(value).map_or((None, None), |(by, version)| (Some(by), version));
    match call {
        Call::Put { value } => {
            let (by, version) = witness(value);
            Some((Step::Put { value: values.number(value), version }, by))
        }
        Call::Get => None,
        Call::Delete => Some((Step::Delete { version: None }, None)),
        Call::CompareAndSet { expected, value } => {
            let (by, version) = witness(value);
            Some((Step::CompareAndSet { expected: *expected, value: values.number(value), version }, by))
        }
    }
}
