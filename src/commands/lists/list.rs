//! A list as a collection: each item is an element whose key is its [`Position`], so its index is its rank.

use crate::commands::arguments::End;
use crate::commands::lists::position::Position;
use crate::keyspace::collection::{Collection, Element, Visit};
use crate::keyspace::txn::{Stop, Txn};
use crate::storage::files::value_type::ValueType;
use std::ops::Range;

pub(crate) struct List<'a>(pub(in crate::commands) Collection<'a>);

impl<'a> List<'a> {
    pub(crate) fn open(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<List<'a>, Stop> {
        txn.open(key, ValueType::List).map(List)
    }

    /// Adds items at one end, one after the other, and returns the new length.
    pub(crate) fn push(
        &self,
        txn: &mut Txn<'_>,
        end: End,
        items: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<u64, Stop> {
        let mut len = self.0.len(txn)?;
        let outermost_rank = if end == End::First { 0 } else { len.saturating_sub(1) };
        let outermost = if len == 0 { None } else { self.0.select(txn, outermost_rank)? };
        let mut position = match outermost {
            Some(item) => Position::from_key(item.key()).beyond(end),
            None => Position::first(),
        };
        for item in items {
            self.0.put(txn, &position.key(), item)?;
            position = position.beyond(end);
            len += 1;
        }
        Ok(len)
    }

    pub(crate) fn notify_push(&self, txn: &mut Txn<'_>, end: End) {
        self.0.notify(txn, if end == End::First { "lpush" } else { "rpush" });
    }

    pub(super) fn notify_pop(&self, txn: &mut Txn<'_>, end: End) -> Result<(), Stop> {
        self.0.notify_removal(txn, if end == End::First { "lpop" } else { "rpop" })
    }

    /// Returns the item at one end.
    pub(crate) fn outermost(&self, txn: &mut Txn<'_>, end: End) -> Result<Option<Element>, Stop> {
        let rank = if end == End::First { 0 } else { self.0.len(txn)?.saturating_sub(1) };
        self.0.select(txn, rank)
    }

    pub(crate) fn pop(&self, txn: &mut Txn<'_>, end: End) -> Result<Option<Element>, Stop> {
        let Some(item) = self.outermost(txn, end)? else { return Ok(None) };
        self.0.remove(txn, item.key())?;
        self.notify_pop(txn, end)?;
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
        if count > 0 {
            self.notify_pop(txn, end)?;
        }
        Ok(Some(end.order(items)))
    }

    /// Returns the item with an index. A negative one counts from the end.
    pub(super) fn at(&self, txn: &mut Txn<'_>, index: i64) -> Result<Option<Element>, Stop> {
        let rank = if index < 0 { self.0.len(txn)?.checked_add_signed(index) } else { Some(index.unsigned_abs()) };
        let Some(rank) = rank else { return Ok(None) };
        self.0.select(txn, rank)
    }

    /// Returns the ranks of the first `count` items among `ranks` that equal `wanted`, in the order in which they are
    /// met from one end.
    pub(super) fn find(
        &self,
        txn: &mut Txn<'_>,
        wanted: &[u8],
        ranks: Range<u64>,
        from: End,
        count: u64,
    ) -> Result<Vec<u64>, Stop> {
        let mut found = Vec::new();
        let mut visited = 0;
        self.0.visit(txn, Visit::search(ranks.clone()).reversed_if(from == End::Last), |txn, mut item| {
            if item.len() == wanted.len() && *item.value(txn)? == *wanted {
                txn.charge(1, size_of::<u64>() + size_of::<Range<u64>>())?;
                found.push(from.slice(ranks.clone(), visited..visited + 1).start);
            }
            visited += 1;
            Ok((found.len() as u64) < count)
        })?;
        Ok(found)
    }

    /// Inserts an item so that it has this rank.
    pub(super) fn insert(&self, txn: &mut Txn<'_>, rank: u64, item: Vec<u8>) -> Result<(), Stop> {
        let neighbours = self.0.range(txn, rank.saturating_sub(1)..rank + 1)?;
        let [previous, next] = &neighbours[..] else {
            let end = if rank == 0 { End::First } else { End::Last };
            self.push(txn, end, [item])?;
            return Ok(());
        };
        if let Some(position) = Position::from_key(previous.key()).before(&Position::from_key(next.key())) {
            self.0.put(txn, &position.key(), item)?;
            return Ok(());
        }
        // Renumber the list.
        let elements = self.0.range(txn, 0..u64::MAX)?;
        let mut items = elements.into_iter().map(|element| element.value(txn)).collect::<Result<Vec<_>, _>>()?;
        items.insert(rank as usize, item);
        self.0.clear(txn)?;
        self.push(txn, End::Last, items)?;
        Ok(())
    }
}
