//! The type of a value. A collection is stored as a *head* under its name. A small one has its elements inline, in the head's value; a
//! large one has an id, and a reserved key for each element.

/// What a key holds. The numbers are part of the file formats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub(crate) enum ValueType {
    /// Also the type of the elements of collections.
    #[default]
    String = 0,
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
            2 => Some(ValueType::Hash),
            3 => Some(ValueType::List),
            4 => Some(ValueType::Set),
            5 => Some(ValueType::SortedSet),
            6 => Some(ValueType::Stream),
            _ => None,
        }
    }

    /// The name that Redis has for it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ValueType::String => "string",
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
        self.value_type != ValueType::String
    }
}
