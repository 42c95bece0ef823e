//! What a run adds and frees. While space is short, that tells the workers of a queue from its producers.

use crate::keyspace::cells::CellState;
use crate::keyspace::elements::Elements;
use crate::keyspace::entry::KeyEntry;
use crate::keyspace::stop::Stop;
use crate::service::budgets::senders::{CommandGrowth, ConnectionId, QueueRole, Senders};
use crate::storage::files::space_use::SpaceUse;
use crate::storage::files::value_type::ValueType;
use std::collections::{BTreeMap, BTreeSet};

/// About what a stored key takes beyond its name and its value.
const OVERHEAD_BYTES: usize = 64;
/// The size of a deleted collection is estimated from this many elements.
const SAMPLE_ELEMENTS: u64 = 512;
/// A shorter list is no backlog. Workers push replies and log lines to such lists.
const BACKLOG_ITEMS_MIN: u64 = 32;
/// The elements of a deleted collection keep their space until the leader collects them. While more than these wait, a
/// deleted collection pays for no large additions, or commands that replace collections could outrun the collector.
const ORPHANED_ELEMENTS_MAX: u64 = 10_000;
/// A run that adds no more keys and elements may be a worker's, which orphans must not hold up.
const WORKER_KEYS_MAX: i64 = 16;

/// A change in the number and the size of the stored keys, including those of elements.
#[derive(Clone, Copy, Debug, Default)]
struct NetGrowth {
    keys: i64,
    bytes: i64,
}

impl NetGrowth {
    /// `before` and `after` are the lengths of the key's value, if it has one.
    fn of_key(key: &[u8], before: Option<usize>, after: Option<usize>) -> NetGrowth {
        let bytes = |value: Option<usize>| value.map_or(0, |value| OVERHEAD_BYTES + key.len() + value) as i64;
        NetGrowth {
            keys: i64::from(after.is_some()) - i64::from(before.is_some()),
            bytes: bytes(after) - bytes(before),
        }
    }

    fn of_deleting(elements: &Elements<'_>) -> Result<NetGrowth, Stop> {
        let len = elements.len()?;
        let sample = elements.range(0, len.min(SAMPLE_ELEMENTS) as usize)?;
        let bytes: i64 = sample.iter().map(|it| NetGrowth::of_key(it.key(), Some(it.len()), None).bytes).sum();
        let average = bytes / sample.len().max(1) as i64;
        Ok(NetGrowth { keys: -(len as i64), bytes: average * len as i64 })
    }

    fn add(&mut self, other: NetGrowth) {
        self.keys += other.keys;
        self.bytes += other.bytes;
    }
}

/// A key that a run has used.
pub(super) struct UsedKey<'a> {
    pub(super) key: &'a [u8],
    pub(super) before: Option<&'a KeyEntry>,
    pub(super) after: Option<&'a KeyEntry>,
}

#[derive(Debug, Default)]
pub(super) struct Balance {
    /// By the id of the collection.
    elements: BTreeMap<u64, NetGrowth>,
    total: NetGrowth,
    /// It pops, deletes a key or shortens a set. Trimming a stream does not count, because producers do that.
    takes: bool,
    lengthens_backlog: bool,
    command: CommandGrowth,
}

impl Balance {
    /// The run acts for a consumer group.
    pub(super) fn note_delivery(&mut self) {
        self.takes = true;
        self.command.pops = true;
    }

    /// `before` and `after` are the lengths of the element's value, if it has one.
    pub(super) fn count_element(&mut self, id: u64, key: &[u8], before: Option<usize>, after: Option<usize>) {
        self.elements.entry(id).or_default().add(NetGrowth::of_key(key, before, after));
    }

    /// At the end of the run: counts its keys, with their elements.
    pub(super) fn count_keys<'a>(
        &mut self,
        keys: impl Iterator<Item = UsedKey<'a>> + Clone,
        orphaned_elements: u64,
        elements_of: impl Fn(u64) -> Result<Elements<'a>, Stop>,
    ) -> Result<(), Stop> {
        let id = |entry: Option<&KeyEntry>| entry.map_or(0, |entry| entry.kind.collection);
        let length =
            |entry: Option<&KeyEntry>| entry.map(|entry| if entry.kind.is_pieced() { 0 } else { entry.value.len() });
        let kept: BTreeSet<u64> = keys.clone().map(|used| id(used.after)).collect();
        let mut without_orphans = NetGrowth::default();
        for UsedKey { key, before, after } in keys {
            let mut growth = NetGrowth::of_key(key, length(before), length(after));
            growth.add(self.elements.remove(&id(after)).unwrap_or_default());
            without_orphans.add(growth);
            if id(before) > 0 && !kept.contains(&id(before)) {
                growth.add(self.elements.remove(&id(before)).unwrap_or_default());
                growth.add(NetGrowth::of_deleting(&elements_of(id(before))?)?);
            }
            let value_type = after.map(|entry| entry.kind.value_type);
            if matches!(value_type, None | Some(ValueType::List | ValueType::Set | ValueType::SortedSet)) {
                self.takes |= growth.bytes < 0;
            }
            if before.is_some_and(|entry| matches!(entry.kind.value_type, ValueType::List | ValueType::SortedSet)) {
                self.command.pops |= growth.bytes < 0;
            }
            if id(before) > 0 && growth.keys != 0 {
                self.command.collections.push(id(before));
            }
            if value_type == Some(ValueType::List) && id(after) > 0 && growth.keys > 0 {
                self.lengthens_backlog |= elements_of(id(after))?.len()? > BACKLOG_ITEMS_MIN;
            }
            self.total.add(growth);
        }
        self.command.bytes = self.total.bytes;
        if orphaned_elements > ORPHANED_ELEMENTS_MAX && without_orphans.keys > WORKER_KEYS_MAX {
            self.total = without_orphans;
        }
        Ok(())
    }

    /// Counts the finished run for its connection, and returns who has sent it.
    pub(super) fn count_sender(&self, senders: &Senders, connection: ConnectionId) -> QueueRole {
        senders.count(connection, &self.command)
    }

    /// Notes the result in a cell that the run has changed.
    pub(super) fn note_in(&self, state: &mut CellState, before: &CellState, role: QueueRole) {
        let grows = self.total.keys > 0 || self.total.bytes > 0;
        let removes = self.takes || self.total.keys < 0;
        if removes && !grows {
            state.has_grown = before.has_grown;
            state.has_shrunk = true;
        }
        if grows && !self.takes {
            let space_use = match role {
                QueueRole::Worker => SpaceUse::Bookkeeping,
                _ if self.lengthens_backlog => SpaceUse::Producing,
                QueueRole::Unknown => SpaceUse::Bookkeeping,
                QueueRole::Producer => SpaceUse::Accumulating,
            };
            state.space_use = state.space_use.max(space_use);
        }
    }
}
