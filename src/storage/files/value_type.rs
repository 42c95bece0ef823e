//! The type of a value. A collection is stored as a *head* under its name. A small one has its elements inline, in the
//! head's value; a large one has an id, and a reserved key for each element.

/// What a key holds. The numbers are part of the file formats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub(crate) enum ValueType {
    /// Also the type of the elements of collections.
    #[default]
    String = 0,
    /// A string whose stored value begins with its [`Counters`]. Outside the storage it is a plain string.
    EtcdString = 1,
    Hash = 2,
    List = 3,
    Set = 4,
    SortedSet = 5,
    Stream = 6,
}

impl ValueType {
    /// The type with this number in the file formats, if this release knows it.
    pub(in crate::storage) fn from_number(number: u8) -> Option<ValueType> {
        match number {
            0 => Some(ValueType::String),
            1 => Some(ValueType::EtcdString),
            2 => Some(ValueType::Hash),
            3 => Some(ValueType::List),
            4 => Some(ValueType::Set),
            5 => Some(ValueType::SortedSet),
            6 => Some(ValueType::Stream),
            _ => None,
        }
    }

    /// Whether a value of this type is the head of a collection.
    pub(crate) fn is_head(self) -> bool {
        !matches!(self, ValueType::String | ValueType::EtcdString)
    }

    /// How many bytes of a stored value precede those that clients see.
    pub(in crate::storage) fn hidden_bytes(self) -> usize {
        if self == ValueType::EtcdString { Counters::BYTES } else { 0 }
    }

    /// The name that Redis has for it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ValueType::String | ValueType::EtcdString => "string",
            ValueType::Hash => "hash",
            ValueType::List => "list",
            ValueType::Set => "set",
            ValueType::SortedSet => "zset",
            ValueType::Stream => "stream",
        }
    }
}

/// The type of a value, with its metadata. The default is a string.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ValueKind {
    pub(crate) value_type: ValueType,
    /// The id in the keys of its elements; 0 for a string or an inline collection.
    pub(crate) collection: u64,
}

impl ValueKind {
    /// Whether the value is the head of a collection.
    pub(crate) fn is_head(self) -> bool {
        self.value_type.is_head()
    }
}

/// What etcd reports about the past of a key. Only an etcd put over an existing key stores them; any other write starts
/// them anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Counters {
    /// The revision that created the key: etcd's `create_revision`.
    pub(crate) created: u64,
    /// The number of writes since then, including the first: etcd's `version`.
    pub(crate) writes: u64,
}

impl Counters {
    pub(crate) const BYTES: usize = 16;

    /// The counters of a key that was written at `revision` without them.
    pub(crate) fn first(revision: u64) -> Counters {
        Counters { created: revision, writes: 1 }
    }

    /// Returns the stored value of an etcd string.
    pub(crate) fn before(self, value: &[u8]) -> Vec<u8> {
        [&self.created.to_le_bytes(), &self.writes.to_le_bytes(), value].concat()
    }

    /// Splits the stored value of an etcd string.
    pub(crate) fn split(stored: &[u8]) -> Option<(Counters, &[u8])> {
        let (created, rest) = stored.split_first_chunk()?;
        let (writes, value) = rest.split_first_chunk()?;
        Some((Counters { created: u64::from_le_bytes(*created), writes: u64::from_le_bytes(*writes) }, value))
    }
}
