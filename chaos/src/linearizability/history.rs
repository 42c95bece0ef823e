//! The types of a recorded history: calls with their times and responses.

use std::fmt;

/// A request to the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Call {
    /// Store a value.
    Put {
        /// The value.
        value: Vec<u8>,
    },
    /// Read the value.
    Get,
    /// Remove the key.
    Delete,
    /// Store a value if the key has this version.
    CompareAndSet {
        /// The version that the key must have; 0: the key must be absent.
        expected: u64,
        /// The value.
        value: Vec<u8>,
    },
}

/// The response to a call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The put or compare-and-set took effect and created this version.
    Written {
        /// The new version.
        version: u64,
    },
    /// The get found a value.
    Found {
        /// Its version, if the response includes it.
        version: Option<u64>,
        /// The value.
        value: Vec<u8>,
    },
    /// The get or delete found no value.
    Absent,
    /// The delete removed the value.
    Deleted {
        /// The version of the deletion.
        version: u64,
    },
    /// The compare-and-set found a different version and had no effect.
    Conflict {
        /// The key's version; 0: the key was absent.
        current: u64,
    },
    /// The operation had no effect, and the response does not depend on the state.
    Refused,
}

/// The completion of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Returned {
    /// When the response arrived.
    pub at: u64,
    /// The response.
    pub answer: Answer,
}

/// One operation. All times of a history come from one clock, in any unit. An operation precedes another one only if
/// its return time is smaller than the call time of the other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The client, for display only; the check uses the times.
    pub process: u32,
    /// The key.
    pub key: Vec<u8>,
    /// When it was called.
    pub invoked: u64,
    /// The request.
    pub call: Call,
    /// Its completion, or `None` if the outcome is unknown: it may take effect at any time after its call, or never.
    pub returned: Option<Returned>,
}

/// Operations in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    operations: Vec<Operation>,
}

impl History {
    /// Adds an operation.
    pub fn push(&mut self, operation: Operation) {
        self.operations.push(operation);
    }

    /// Adds all operations of another history that used the same clock.
    pub fn append(&mut self, mut other: History) {
        self.operations.append(&mut other.operations);
    }

    /// Returns all operations, in the order in which they were added.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }
}

impl FromIterator<Operation> for History {
    fn from_iter<T: IntoIterator<Item = Operation>>(operations: T) -> History {
        History { operations: operations.into_iter().collect() }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::Put { value } => write!(f, "SET {}", value.escape_ascii()),
            Call::Get => f.write_str("GET"),
            Call::Delete => f.write_str("DEL"),
            Call::CompareAndSet { expected, value } => {
                write!(f, "CAS from version {expected} to {}", value.escape_ascii())
            }
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Written { version } => write!(f, "written as version {version}"),
            Answer::Found { version: Some(version), value } => write!(f, "version {version}, {}", value.escape_ascii()),
            Answer::Found { version: None, value } => write!(f, "{}", value.escape_ascii()),
            Answer::Absent => f.write_str("absent"),
            Answer::Deleted { version } => write!(f, "deleted as version {version}"),
            Answer::Conflict { current: 0 } => f.write_str("conflict: absent"),
            Answer::Conflict { current } => write!(f, "conflict: version {current}"),
            Answer::Refused => f.write_str("refused"),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operation { process, invoked, call, .. } = self;
        match &self.returned {
            Some(Returned { at, answer }) => write!(f, "process {process}, {invoked} to {at}: {call} -> {answer}"),
            None => write!(f, "process {process}, from {invoked} on: {call} -> outcome unknown"),
        }
    }
}
