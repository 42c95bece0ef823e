//! Gathers the elements of a collection into records that each fill one transaction.

use super::record::{Contents, Element, Kind, Record};

/// One transaction ends with the element that reaches one of these. It holds up the other transactions of the cluster
/// only briefly.
const PART_ELEMENTS: usize = 1_000;
const PART_BYTES: usize = 1 << 20;

pub(super) struct Parts<'a> {
    database: u8,
    key: &'a [u8],
    kind: Kind,
    is_first: bool,
    elements: Vec<Element>,
    bytes: usize,
}

impl<'a> Parts<'a> {
    /// `is_first` tells whether the first record replaces the key.
    pub(super) fn new(database: u8, key: &'a [u8], kind: Kind, is_first: bool) -> Parts<'a> {
        Parts { database, key, kind, is_first, elements: Vec::new(), bytes: 0 }
    }

    /// Adds an element. Returns the earlier ones if they fill a record.
    pub(super) fn push(&mut self, element: Element) -> Option<Record> {
        let is_full = self.elements.len() == PART_ELEMENTS || self.bytes >= PART_BYTES;
        let record = if is_full { Some(self.take()) } else { None };
        // Each of these elements is a command, which repeats the key.
        let overhead =
            if self.kind == Kind::Stream || matches!(element, Element::FieldTtl(..)) { self.key.len() } else { 0 };
        self.bytes += overhead + element.bytes();
        self.elements.push(element);
        record
    }

    /// Returns the elements so far, as a part that is not the last.
    pub(super) fn take(&mut self) -> Record {
        self.bytes = 0;
        Record {
            database: self.database,
            key: self.key.to_vec(),
            ttl_ms: None,
            is_first: std::mem::take(&mut self.is_first),
            is_last: false,
            contents: Contents::Collection(self.kind, std::mem::take(&mut self.elements)),
        }
    }
}
