//! A list as a collection: each item is an element whose key is its [`Position`], so its index is its rank.

use crate::commands::arguments::End;
use crate::commands::lists::position::Position;
use crate::keyspace::collection::{Collection, Element};
use crate::keyspace::txn::{Stop, Txn};
use crate::storage::files::value_type::ValueType;
use std::ops::Range;

pub(crate) struct List<'a>(pub(in crate::commands) Collection<'a>);

impl<'a> List<'a> {
    pub(crate) fn open(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<List<'a>, Stop> {
        txn.open(key, ValueType::List).map(List)
    }

    /// Adds items at one end, one after the other, and returns the new length.
    pub(crate) fn push(&self, txn: &mut Txn<'_>, end: End, items: impl IntoIterator<Item = Vec<u8>>) -> Result<u64, Stop> {
        let mut len = self.0.len(txn)?;
        let outermost = if len == 0 { None } else { self.0.select(txn, if end == End::First { 0 } else { len - 1 })? };
        let mut position = outermost.map_or_else(Position::first, |item| Position::from_key(item.key()).beyond(end));
        for item in items {
            self.0.put(txn, &position.key(), item)?;
            (position, len) = (position.beyond(end), len + 1);
        }
        Ok(len)
    }

    /// Returns the item at one end.
    pub(crate) fn outermost(&self, txn: &mut Txn<'_>, end: End) -> Result<Option<Element>, Stop> {
        let rank = if end == End::First { 0 } else { self.0.len(txn)?.saturating_sub(1) };
        self.0.select(txn, rank)
    }

    pub(crate) fn pop(&self, txn: &mut Txn<'_>, end: End) -> Result<Option<Element>, Stop> {
        let Some(item) = self.outermost(txn, end)? else { return Ok(None) };
        self.0.remove(txn, item.key())?;
        Ok(Some(item))
    }

    /// Pops up to `count` items. Returns `None` if the list does not exist.
    pub(super) fn pop_many(&self, txn: &mut Txn<'_>, end: End, count: u64) -> Result<Option<Vec<Element>>, Stop> {
        let len = self.0.len(txn)?;
        if len == 0 {
            return Ok(None);
        }
        let ranks = end.slice(0..len, 0..count);
        let items = self.0.range(txn, ranks.clone())?;
        self.0.remove_ranges(txn, &[ranks])?;
        Ok(Some(end.order(items)))
    }

    /// Returns the item with an index. A negative one counts from the end.
    pub(super) fn at(&self, txn: &mut Txn<'_>, index: i64) -> Result<Option<Element>, Stop> {
        let rank = if index < 0 { self.0.len(txn)?.checked_add_signed(index) } else { Some(index.unsigned_abs()) };
        rank.map_or(Ok(None), |rank| self.0.select(txn, rank))
    }

    /// Returns the ranks of the first `count` items among `ranks` that equal `wanted`, in the order in which they are met from one end.
    pub(super) fn find(&self, txn: &mut Txn<'_>, wanted: &[u8], ranks: Range<u64>, from: End, count: u64) -> Result<Vec<u64>, Stop> {
        let (mut cursor, mut found) = (self.0.cursor(ranks.clone(), from == End::Last), Vec::new());
        let mut visited = 0;
        while (found.len() as u64) < count
            && let Some(item) = cursor.next(txn)?
        {
            if item.len() == wanted.len() && item.value(txn)? == wanted {
                found.push(from.slice(ranks.clone(), visited..visited + 1).start);
            }
            visited += 1;
        }
        Ok(found)
    }

    /// Inserts an item so that it has this rank.
    pub(super) fn insert(&self, txn: &mut Txn<'_>, rank: u64, item: Vec<u8>) -> Result<(), Stop> {
        let [previous, next] = &self.0.range(txn, rank.saturating_sub(1)..rank + 1)?[..] else {
            return self.push(txn, if rank == 0 { End::First } else { End::Last }, [item]).map(drop);
        };
        if let Some(position) = Position::from_key(previous.key()).before(&Position::from_key(next.key())) {
            return self.0.put(txn, &position.key(), item).map(drop);
        }
        // Renumber the list.
        let mut items = self.0.range(txn, 0..u64::MAX)?.iter().map(|item| item.value(txn)).collect::<Result<Vec<_>, _>>()?;
        items.insert(rank as usize, item);
        self.0.clear(txn)?;
        self.push(txn, End::Last, items).map(drop)
    }
}
