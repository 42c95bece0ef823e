//! The keyspace events of an entry, as the value of its operation 13.
//!
//! An event is the letter of its class (1 byte), the length of its name (1), the name, the length of its stored key (4),
//! and the key. An event with an empty key stands for one event for each key that the entry changes.

use crate::storage::files::fields::{Fields, Put};
use crate::storage::files::value_type::ValueType;

/// Each is its letter in `notify-keyspace-events`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum EventClass {
    Generic = b'g',
    String = b'$',
    List = b'l',
    Set = b's',
    Hash = b'h',
    SortedSet = b'z',
    Stream = b't',
    Expired = b'x',
    Evicted = b'e',
}

impl EventClass {
    pub(crate) fn of(value_type: ValueType) -> EventClass {
        match value_type {
            ValueType::String | ValueType::EtcdString | ValueType::PiecedString => EventClass::String,
            ValueType::List => EventClass::List,
            ValueType::Set => EventClass::Set,
            ValueType::Hash => EventClass::Hash,
            ValueType::SortedSet => EventClass::SortedSet,
            ValueType::Stream => EventClass::Stream,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyEvent<'a> {
    pub(crate) class: u8,
    pub(crate) name: &'a [u8],
    pub(crate) key: &'a [u8],
}

impl<'a> KeyEvent<'a> {
    pub(crate) fn new(class: EventClass, name: &'static str, stored_key: &'a [u8]) -> KeyEvent<'a> {
        KeyEvent { class: class as u8, name: name.as_bytes(), key: stored_key }
    }

    /// Its size in a list.
    pub(crate) fn bytes(&self) -> usize {
        6 + self.name.len() + self.key.len()
    }

    pub(crate) fn append_to(&self, list: &mut Vec<u8>) {
        list.extend([self.class, self.name.len() as u8]);
        list.extend_from_slice(self.name);
        list.put_u32(self.key.len() as u32);
        list.extend_from_slice(self.key);
    }
}

/// Returns the events of a list, as far as they are whole.
pub(crate) fn events_in(list: &[u8]) -> impl Iterator<Item = KeyEvent<'_>> {
    let mut fields = Fields::new(list);
    std::iter::from_fn(move || {
        let class = fields.u8().ok()?;
        let name_length = fields.u8().ok()?;
        let name = fields.bytes(name_length.into()).ok()?;
        let key_length = fields.u32().ok()?;
        let key = fields.bytes(key_length as usize).ok()?;
        Some(KeyEvent { class, name, key })
    })
}
