//! The clients' operations and their outcomes. Each value encodes the number of the operation that wrote it.

use apexkv::raft::EntryId;
use apexkv::storage::files::record;

/// A client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientAction {
    Set,
    Delete,
    CompareAndSet {
        expected: u64,
    },
    Get,
    Transaction(TwoKeyTransaction),
    /// Sets a value with a TTL in milliseconds. `deadline` is the expiry time that the server's connection computed.
    SetWithTtl {
        ttl: u64,
        deadline: u64,
    },
}

/// A transaction on two keys: the operation's own and another one. Both get the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TwoKeyTransaction {
    pub(crate) other: u64,
    /// The version that the operation's own key must have.
    pub(crate) expected: Option<u64>,
    /// Whether it removes the other key instead of setting it.
    pub(crate) removes: bool,
    /// Whether the reply includes the states of the keys.
    pub(crate) returns_states: bool,
}

/// What a client learned from a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Learned {
    Written(u64),
    /// A transaction took effect. `other` says whether the other key existed before.
    Both {
        version: u64,
        other: bool,
    },
    Deleted(u64),
    Absent,
    Conflict(u64),
    /// The write certainly had no effect.
    Refused,
    /// A version, and the writing operation once the value has been read.
    Found {
        version: u64,
        writer: Option<u64>,
    },
}

/// One request.
#[derive(Clone, Debug)]
pub(crate) struct ClientOperation {
    /// When the client sent it, on a logical clock that advances with every call and every reply.
    pub(crate) invoked: u64,
    /// The time of the reply on the same clock, and its content; `None` if the outcome is unknown.
    pub(crate) learned: Option<(u64, Learned)>,
    pub(crate) key: u64,
    pub(crate) action: ClientAction,
    pub(crate) value_bytes: u64,
    /// The index up to which it must see the log, because earlier replies relied on that.
    pub(crate) min_index: u64,
    /// The entry that a leader assigned to it.
    pub(crate) entry: Option<EntryId>,
    pub(crate) committed: bool,
    /// Whether the reply said that it had no effect.
    pub(crate) refused: bool,
}

/// The maximum number of keys in a plan, because each name ends with a single digit.
pub(crate) const KEYS_MAX: u64 = 10;

/// Returns the bytes of a key.
pub(crate) fn key_bytes(key: u64) -> [u8; 2] {
    assert!(key < KEYS_MAX, "key {key} has more than one digit");
    [b'k', b'0' + key as u8]
}

/// Returns the number of the operation that wrote a value, as encoded in the value.
pub(crate) fn writer_of(value: &[u8]) -> u64 {
    let mut number = [0; 8];
    let length = value.len().min(8);
    number[..length].copy_from_slice(&value[..length]);
    u64::from_le_bytes(number)
}

impl ClientOperation {
    /// Returns the value that this operation writes.
    pub(crate) fn value(&self, number: usize) -> Vec<u8> {
        let mut value = vec![number as u8; self.value_bytes as usize];
        let front = (number as u64).to_le_bytes();
        let length = value.len().min(8);
        value[..length].copy_from_slice(&front[..length]);
        value
    }

    /// Appends this operation's unsealed record to `out`.
    pub(crate) fn encode(&self, number: usize, out: &mut Vec<u8>) {
        let (key, value) = (key_bytes(self.key), self.value(number));
        if let ClientAction::Transaction(pair) = self.action {
            let other = key_bytes(pair.other);
            let check = pair.expected.map(|version| record::Operation::Check { key: &key, version });
            let second = match pair.removes {
                true => record::Operation::Remove { key: &other },
                false => record::Operation::Set { key: &other, value: &value },
            };
            let writes = [record::Operation::Set { key: &key, value: &value }, second];
            return record::encode_operations(out, &check.into_iter().chain(writes).collect::<Vec<_>>());
        }
        let operation = match self.action {
            ClientAction::Set => record::Operation::Set { key: &key, value: &value },
            ClientAction::SetWithTtl { deadline, .. } => {
                record::Operation::SetWithLife { key: &key, value: &value, life: deadline }
            }
            ClientAction::Delete => record::Operation::Delete { key: &key },
            ClientAction::CompareAndSet { expected } => {
                record::Operation::CompareAndSet { key: &key, expected, value: &value }
            }
            ClientAction::Get | ClientAction::Transaction(_) => panic!("{self:?} has no record of one operation"),
        };
        record::encode_operation(out, &operation);
    }
}
