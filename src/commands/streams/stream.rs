//! A stream's entries and counters, and what they tell about the progress of a group.

use crate::commands::errors::NO_SUCH_KEY;
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{COUNTERS, Counters, ENTRIES, Position, id_in, id_key};
use crate::keyspace::collection::{Collection, Element, Visit};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::packed::ListShape;
use crate::service::replies::reply::{PackedList, Reply};
use crate::storage::files::value_type::ValueType;
use std::ops::{Range, RangeInclusive};

/// A count that sets no limit.
pub(super) const UNLIMITED: u64 = u64::MAX;

pub(super) struct Stream<'a> {
    pub(super) key: &'a [u8],
    pub(super) collection: Collection<'a>,
    /// A copy; see [`Stream::save`].
    pub(super) counters: Counters,
    /// Whether it existed when it was opened.
    pub(super) exists: bool,
}

impl<'a> Stream<'a> {
    /// Opens a stream. One that does not exist is empty.
    pub(super) fn open(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<Stream<'a>, Stop> {
        let collection = txn.open(key, ValueType::Stream)?;
        let Some(element) = collection.get(txn, COUNTERS)? else {
            return Ok(Stream { key, collection, counters: Counters::default(), exists: false });
        };
        let counters = Counters::decode(&element.value(txn)?)?;
        Ok(Stream { key, collection, counters, exists: true })
    }

    /// Opens a stream that must exist.
    pub(super) fn existing(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<Stream<'a>, Stop> {
        let stream = Stream::open(txn, key)?;
        if !stream.exists {
            return Err(NO_SUCH_KEY.into());
        }
        Ok(stream)
    }

    /// Stores the counters, which creates the stream if necessary.
    pub(super) fn save(&self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        self.collection.put(txn, COUNTERS, self.counters.encode())?;
        Ok(())
    }

    /// Returns the ranks of the elements whose keys are `prefix` and one of these ids.
    pub(super) fn ranks(
        &self,
        txn: &mut Txn<'_>,
        prefix: &[u8],
        ids: RangeInclusive<StreamId>,
    ) -> Result<Range<u64>, Stop> {
        let mut after_last = id_key(prefix, *ids.end());
        after_last.push(0);
        let start = self.collection.rank(txn, &id_key(prefix, *ids.start()))?;
        Ok(start..self.collection.rank(txn, &after_last)?.max(start))
    }

    pub(super) fn entry(&self, txn: &mut Txn<'_>, id: StreamId) -> Result<Option<Entry>, Stop> {
        Ok(self.collection.get(txn, &id_key(ENTRIES, id))?.map(|element| Entry { id, element }))
    }

    /// Returns the first `count` entries with these ids, or the last ones in descending order.
    pub(super) fn entries(
        &self,
        txn: &mut Txn<'_>,
        ids: RangeInclusive<StreamId>,
        count: u64,
        is_reversed: bool,
    ) -> Result<Vec<Entry>, Stop> {
        let ranks = self.entry_ranks(txn, ids, count, is_reversed)?;
        let mut elements = self.collection.range(txn, ranks)?;
        if is_reversed {
            elements.reverse();
        }
        elements.into_iter().map(|element| Ok(Entry { id: id_in(element.key())?, element })).collect()
    }

    fn entry_ranks(
        &self,
        txn: &mut Txn<'_>,
        ids: RangeInclusive<StreamId>,
        count: u64,
        is_reversed: bool,
    ) -> Result<Range<u64>, Stop> {
        let Range { start, end } = self.ranks(txn, ENTRIES, ids)?;
        let count = count.min(end - start);
        Ok(if is_reversed { end - count..end } else { start..start + count })
    }

    /// Like [`Stream::entries`], for a reply.
    pub(super) fn list(
        &self,
        txn: &mut Txn<'_>,
        ids: RangeInclusive<StreamId>,
        count: u64,
        is_reversed: bool,
    ) -> Result<PackedList, Stop> {
        let visit = Visit::all(self.entry_ranks(txn, ids, count, is_reversed)?).reversed_if(is_reversed);
        self.collection.list(txn, visit, ListShape::Entries, |list, txn, mut element| {
            let id = id_in(element.key)?;
            list.items.push(&id.text());
            if list.try_push_fields(txn, &mut element)? {
                return Ok(());
            }
            let fields = Entry { id, element: element.to_element() }.fields_reply(txn)?;
            list.push_reply(txn, fields)
        })
    }

    /// Returns the first `count` entries with greater ids.
    pub(super) fn entries_after(&self, txn: &mut Txn<'_>, id: StreamId, count: u64) -> Result<Vec<Entry>, Stop> {
        match id.next().filter(|next| *next <= self.counters.last_id) {
            Some(next) => self.entries(txn, next..=StreamId::MAX, count, false),
            None => Ok(Vec::new()),
        }
    }

    pub(super) fn first(&self, txn: &mut Txn<'_>) -> Result<Option<Entry>, Stop> {
        Ok(self.entries(txn, StreamId::ALL, 1, false)?.pop())
    }

    pub(super) fn last(&self, txn: &mut Txn<'_>) -> Result<Option<Entry>, Stop> {
        Ok(self.entries(txn, StreamId::ALL, 1, true)?.pop())
    }

    pub(super) fn extent(&self, txn: &mut Txn<'_>) -> Result<Extent, Stop> {
        Ok(Extent { counters: self.counters, first_id: self.first(txn)?.map_or(StreamId::ZERO, |entry| entry.id) })
    }
}

/// An entry. Its fields are read only on demand.
pub(super) struct Entry {
    pub(super) id: StreamId,
    element: Element,
}

impl Entry {
    /// Returns its id and its fields.
    pub(super) fn reply(&self, txn: &mut Txn<'_>) -> CommandResult<'static> {
        Ok(Reply::Array(vec![self.id.reply(), self.fields_reply(txn)?]))
    }

    pub(super) fn fields_reply(&self, txn: &mut Txn<'_>) -> CommandResult<'static> {
        let fields = if let Reply::Stored(stored) = self.element.clone().reply() {
            // It is decoded later, and alone.
            txn.briefly(|txn| txn.charge(0, self.bytes()))?;
            Reply::StoredFields(stored)
        } else {
            let value = self.element.value(txn)?;
            txn.fields_reply(&value)?
        };
        txn.charge_items(1, size_of::<Reply<'_>>())?;
        Ok(fields)
    }

    /// Returns the stored size of its fields.
    pub(super) fn bytes(&self) -> usize {
        self.element.len()
    }
}

pub(super) fn entries_reply(txn: &mut Txn<'_>, entries: &[Entry]) -> CommandResult<'static> {
    entries.iter().map(|entry| entry.reply(txn)).collect::<Result<_, _>>().map(Reply::Array)
}

/// What is needed to count how many entries a group has read. Ranks could give an exact lag, but clients expect Redis's
/// numbers, which are unknown where XDEL has left a gap.
pub(super) struct Extent {
    counters: Counters,
    /// Zero if the stream is empty.
    pub(super) first_id: StreamId,
}

impl Extent {
    /// Whether XDEL may have left a gap among the entries from `id` on.
    fn has_gap_from(&self, id: StreamId) -> bool {
        self.counters.length > 0 && self.counters.max_deleted_id >= self.first_id.max(id)
    }

    /// Returns how many entries were ever added up to `id`, if the counters tell.
    fn added_up_to(&self, id: StreamId) -> Option<i64> {
        let Counters { last_id, entries_added, length, .. } = self.counters;
        if entries_added == 0 || id == last_id || (length == 0 && id < last_id) {
            return Some(entries_added);
        }
        let is_known = id < last_id && id <= self.first_id && !self.has_gap_from(StreamId::ZERO);
        if !is_known {
            return None;
        }
        let before_first = entries_added.wrapping_sub(length as i64);
        Some(if id == self.first_id { before_first.wrapping_add(1) } else { before_first })
    }

    /// Returns the position of a group after it has got its next entry, `id`.
    pub(super) fn advance(&self, position: Position, id: StreamId) -> Position {
        let entries_read = match position.entries_read {
            Some(count) if position.last_delivered >= self.first_id && !self.has_gap_from(position.last_delivered) => {
                Some(count.wrapping_add(1))
            }
            _ => self.added_up_to(id),
        };
        Position { last_delivered: id, entries_read }
    }

    /// Returns how many entries a group has yet to get, if that is known.
    pub(super) fn lag(&self, Position { last_delivered, entries_read }: Position) -> Option<i64> {
        let entries_added = self.counters.entries_added;
        let length = self.counters.length;
        // Entries that were trimmed before the group got them do not count.
        if length == 0 || (last_delivered < self.first_id && !self.has_gap_from(StreamId::ZERO)) {
            return Some(length as i64);
        }
        let read = match entries_read {
            Some(count) if !self.has_gap_from(last_delivered) => count,
            _ => self.added_up_to(last_delivered)?,
        };
        Some(entries_added.wrapping_sub(read))
    }
}
