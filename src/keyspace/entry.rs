//! Keys and values, as commands read and write them.

use crate::keyspace::stop::Stop;
use crate::service::fault::Fault;
use crate::service::replies::reply::PENDING_VERSION;
use crate::storage::files::value_type::{ValueKind, ValueType};
use crate::storage::index::state::Located;
use std::sync::Arc;

/// The error for a command on a key of another type, with its code.
pub(crate) const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";

pub(crate) type Key = Arc<[u8]>;

/// Key names in byte order, and whether more may follow.
pub(crate) type Names = (Vec<Box<[u8]>>, bool);

/// An existing key. Its value is read only on demand.
#[derive(Clone, Debug)]
pub(crate) struct KeyEntry {
    /// [`PENDING_VERSION`] if it is not applied yet.
    pub(crate) version: u64,
    /// The expiry field: 0 without a TTL, a deadline, or a lease. Pass it on to keep it; for arithmetic use
    /// `Txn::deadline`.
    pub(crate) expires_at: u64,
    pub(crate) kind: ValueKind,
    /// The database in which it was found, to get from its name to its stored key.
    pub(crate) database: u8,
    pub(crate) value: EntryValue,
}

#[derive(Clone, Debug)]
pub(crate) enum EntryValue {
    Stored(Located),
    InMemory(Arc<Vec<u8>>),
}

impl EntryValue {
    pub(crate) fn len(&self) -> usize {
        match self {
            EntryValue::Stored(located) => located.value_bytes as usize,
            EntryValue::InMemory(bytes) => bytes.len(),
        }
    }
}

impl From<Located> for KeyEntry {
    fn from(located: Located) -> KeyEntry {
        KeyEntry {
            version: located.version,
            expires_at: located.life,
            kind: located.kind(),
            database: 0,
            value: EntryValue::Stored(located),
        }
    }
}

impl KeyEntry {
    /// Fails with WRONGTYPE unless it is a string.
    pub(crate) fn string(self) -> Result<KeyEntry, Stop> {
        if self.kind.is_collection() { Err(Fault::coded(WRONG_TYPE).into()) } else { Ok(self) }
    }

    /// Returns the length of the value. A collection counts as an empty value.
    pub(crate) fn len(&self) -> usize {
        if self.kind.is_head() { self.kind.length as usize } else { self.value.len() }
    }

    /// Whether it is a string in pieces whose head the executor's batch has written. Its `value` is then empty.
    pub(super) fn has_pending_pieces(&self) -> bool {
        self.kind.is_pieced() && self.version == PENDING_VERSION
    }
}

/// How a collection is stored at the moment.
pub(crate) enum Form {
    /// Also for a collection that does not exist.
    Inline(Arc<Vec<u8>>),
    Large(u64),
}

impl Form {
    /// Returns `None` for an inline head whose value is not in memory.
    pub(super) fn of(head: Option<&KeyEntry>, value_type: ValueType) -> Option<Form> {
        match head.filter(|head| head.kind.value_type == value_type) {
            Some(KeyEntry { kind: ValueKind { collection: id @ 1.., .. }, .. }) => Some(Form::Large(*id)),
            Some(KeyEntry { value: EntryValue::InMemory(bytes), .. }) => Some(Form::Inline(Arc::clone(bytes))),
            Some(_) => None,
            None => Some(Form::Inline(Arc::default())),
        }
    }

    pub(super) fn of_loaded(head: Option<&KeyEntry>, value_type: ValueType) -> Form {
        Form::of(head, value_type).expect("a view loads the value of an inline head")
    }
}

/// What a write does to the amount of stored data. A full disk accepts an entry that shrinks something and grows
/// nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Growth {
    Shrinks,
    Unchanged,
    Grows,
}

/// What a key is set to.
#[derive(Clone, Debug)]
pub(crate) struct NewValue {
    pub(crate) bytes: Vec<u8>,
    pub(crate) expires_at: u64,
    pub(crate) kind: ValueKind,
    pub(crate) growth: Growth,
}

impl NewValue {
    pub(crate) fn string(bytes: Vec<u8>, expires_at: u64) -> NewValue {
        NewValue { bytes, expires_at, kind: ValueKind::default(), growth: Growth::Grows }
    }
}
