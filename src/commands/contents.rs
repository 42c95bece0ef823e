//! Reads a whole collection from a pinned index, item by item, for an export.

use crate::commands::members::split_member;
use crate::commands::streams::contents::{self as stream, StreamItem};
use crate::keyspace::collection::field_ttls::{DEADLINE_TAG, deadline_key};
use crate::keyspace::collection::inline_pairs;
use crate::replica::time::ClockSample;
use crate::runtime::grants::buffers;
use crate::service::fault::Fault;
use crate::service::replies::values::Values;
use crate::storage::files::expiry_field::REAL;
use crate::storage::files::reserved::element_prefix;
use crate::storage::files::value_type::{ValueKind, ValueType};
use crate::storage::index::pinned::{PinnedIndex, PinnedScan, TooManyChanges};
use crate::storage::index::state::Located;

/// A part of a collection, as clients see it.
pub(crate) enum ExportedItem {
    /// A field of a hash, with its value, and the milliseconds until it expires.
    Field(Vec<u8>, Vec<u8>, Option<u64>),
    /// An item of a list, or a member of a set.
    Plain(Vec<u8>),
    Scored(Vec<u8>, f64),
    Stream(StreamItem),
}

/// A pinned index, and its values.
pub(crate) struct PinnedData {
    pub(crate) index: PinnedIndex,
    pub(crate) values: Values,
}

impl PinnedData {
    /// Returns a string, or the inline elements of a collection.
    pub(crate) fn read(&self, key: &[u8], located: &Located) -> Result<Vec<u8>, Fault> {
        let mut value = Vec::new();
        make_room(&mut value, located.value_bytes as usize)?;
        let read = if located.kind().is_collection() {
            self.values.read_head(key, located, &mut value)
        } else if located.is_pieced() {
            let pieces = self.index.pieces(located).map_err(too_many_changes)?;
            self.values.read_pieces(&pieces, located.value_bytes as usize, &mut value)
        } else {
            self.values.read(key, located, 0..located.value_bytes, &mut value)
        };
        read.map_err(|error| {
            Fault::failed(format!("{error}; the node repairs its corrupt log automatically; try again"))
        })?;
        Ok(value)
    }
}

/// Reserves memory for a value or its text.
pub(crate) fn make_room(buffer: &mut Vec<u8>, bytes: usize) -> Result<(), Fault> {
    buffers::reserve(buffer, bytes).map_err(|_| {
        Fault::overload("the node has no memory to export a large value; run one export at a time, or export a backup")
    })
}

/// Fails unless the node has the memory for a copy that cannot be reserved.
pub(crate) fn check_room(bytes: usize) -> Result<(), Fault> {
    make_room(&mut Vec::new(), bytes)
}

pub(crate) fn too_many_changes(_: TooManyChanges) -> Fault {
    Fault::failed(
        "so many keys have changed during the export that the node cannot keep their old state; read faster, or write \
         less",
    )
}

fn malformed() -> Fault {
    Fault::failed("an element of a collection is malformed; remove the key, or restore a backup")
}

/// The items of one collection.
pub(crate) struct Contents {
    kind: ValueKind,
    /// All elements, if they are inline.
    inline: Vec<(Vec<u8>, Vec<u8>)>,
    /// The first bytes of the keys that are still to be read. Elements with other keys repeat what these say.
    tags: &'static [u8],
    /// The place among the elements with the first of these tags: in `inline`, or in the index.
    position: usize,
    scan: Option<PinnedScan>,
    has_field_ttls: bool,
}

impl Contents {
    pub(crate) fn open(data: &PinnedData, key: &[u8], head: &Located) -> Result<Contents, Fault> {
        let kind = head.kind();
        let head_value = data.read(key, head)?;
        let mut inline: Vec<_> = inline_pairs(&head_value).map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
        // Members stay in the order of their insertion, which clients see.
        if matches!(kind.value_type, ValueType::List | ValueType::Stream) {
            inline.sort_unstable();
        }
        let tags: &[u8] = match kind.value_type {
            ValueType::List => b"l",
            ValueType::Stream => stream::TAGS,
            _ => b"m",
        };
        let mut contents =
            Contents { kind, inline, tags: &[DEADLINE_TAG], position: 0, scan: None, has_field_ttls: false };
        let has_field_ttls = kind.value_type == ValueType::Hash && contents.next_element(data)?.is_some();
        Ok(Contents { tags, position: 0, scan: None, has_field_ttls, ..contents })
    }

    /// Returns the next item that has not expired, and about how many bytes it has.
    pub(crate) fn next(
        &mut self,
        data: &PinnedData,
        now: &ClockSample,
    ) -> Result<Option<(ExportedItem, usize)>, Fault> {
        let (key, value, ttl_ms) = loop {
            let Some((key, value)) = self.next_element(data)? else { return Ok(None) };
            let deadline = self.field_deadline(data, &key)?.map(|deadline| now.leader_deadline(REAL + deadline));
            if !deadline.is_some_and(|deadline| now.leader.is_over(deadline)) {
                break (key, value, deadline.map(|deadline| now.leader.left(deadline)));
            }
        };
        let bytes = key.len() + value.len();
        check_room(bytes)?;
        let item = match self.kind.value_type {
            ValueType::List => Some(ExportedItem::Plain(value)),
            ValueType::Stream => stream::decode(&key, &value, |key| self.get(data, key)?.ok_or_else(malformed))?
                .map(ExportedItem::Stream),
            value_type => split_member(&key, &value).and_then(|(name, payload)| match value_type {
                ValueType::Hash => Some(ExportedItem::Field(name.to_vec(), payload.to_vec(), ttl_ms)),
                ValueType::SortedSet => {
                    Some(ExportedItem::Scored(name.to_vec(), f64::from_le_bytes(payload.try_into().ok()?)))
                }
                _ => Some(ExportedItem::Plain(name.to_vec())),
            }),
        };
        let item = item.ok_or_else(malformed)?;
        // A long name is stored once, but each item repeats it.
        let name_bytes = match &item {
            ExportedItem::Stream(StreamItem::Pending { group, consumer, .. }) => group.len() + consumer.len(),
            ExportedItem::Stream(StreamItem::Consumer { group, .. }) => group.len(),
            _ => 0,
        };
        Ok(Some((item, bytes + name_bytes)))
    }

    #[expect(clippy::type_complexity, reason = "a key and its value")]
    fn next_element(&mut self, data: &PinnedData) -> Result<Option<(Vec<u8>, Vec<u8>)>, Fault> {
        let prefix = element_prefix(self.kind.collection);
        while let Some((tag, later)) = self.tags.split_first() {
            if self.kind.collection == 0 {
                if let Some(skipped) = self.inline[self.position..].iter().position(|(key, _)| key.first() == Some(tag))
                {
                    self.position += skipped + 1;
                    return Ok(Some(self.inline[self.position - 1].clone()));
                }
            } else {
                let scan = self.scan.get_or_insert_with(|| PinnedScan::with_prefix(&[&prefix[..], &[*tag]].concat()));
                if let Some((key, located)) = scan.next(&data.index).map_err(too_many_changes)? {
                    return Ok(Some((key[prefix.len()..].to_vec(), data.read(&key, &located)?)));
                }
            }
            self.tags = later;
            self.position = 0;
            self.scan = None;
        }
        Ok(None)
    }

    fn field_deadline(&self, data: &PinnedData, field_key: &[u8]) -> Result<Option<u64>, Fault> {
        let value = if self.has_field_ttls { self.get(data, &deadline_key(field_key))? } else { None };
        value.map(|value| value.try_into().map(u64::from_le_bytes).map_err(|_| malformed())).transpose()
    }

    /// Returns the value of an element.
    fn get(&self, data: &PinnedData, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        if self.kind.collection == 0 {
            return Ok(self.inline.iter().find(|(found, _)| found == key).map(|(_, value)| value.clone()));
        }
        let key = [&element_prefix(self.kind.collection)[..], key].concat();
        let located = data.index.lookup(&key).map_err(too_many_changes)?;
        located.map(|located| data.read(&key, &located)).transpose()
    }
}
