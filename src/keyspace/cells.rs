//! The keys of an execution batch. Each has a *cell* with its stored state and the changes made to it. Commands that share a key or a
//! client form a *group*, and each group becomes one log entry.

use crate::keyspace::txn::{EntryValue, KeyEntry};
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::IdKey;
use ahash::RandomState;
use smallvec::{SmallVec, smallvec};
use std::collections::HashMap;
use std::sync::Arc;

/// Maximum size of a record with more than one command. Reading a value verifies the CRC of its whole record.
pub(crate) const GROUP_BYTES_MAX: usize = 16 << 10;

pub(crate) type Key = Arc<[u8]>;

/// A key as the commands of a batch see it.
#[derive(Debug)]
pub(crate) struct Cell {
    /// Empty for an *anchor*: the cell of a command that used no key, but whose result needs confirmation.
    pub(crate) key: Key,
    /// The version in the store; 0 if the key is absent.
    pub(crate) version: u64,
    /// The stored value is past its TTL, and counts as absent.
    pub(crate) is_expired: bool,
    pub(crate) state: CellState,
    /// Whether a command that was not rolled back has used it.
    pub(crate) is_used: bool,
    /// The number of the last command execution that used it.
    pub(crate) run: u64,
    /// Union-find parent: another cell of its group, or its own index.
    group: usize,
    /// In the root cell of a group: the size of the group's record.
    group_bytes: usize,
}

/// What commands have done to a cell. Restored when a command is rolled back.
#[derive(Clone, Debug, Default)]
pub(crate) struct CellState {
    pub(crate) entry: Option<KeyEntry>,
    /// A result depends on the stored state, so the entry has a condition for it.
    pub(crate) is_read: bool,
    pub(crate) is_changed: bool,
    /// The key of the lease that the written value belongs to. It gets no cell, so renewals neither wait for the entry nor fail it.
    pub(crate) lease: Option<IdKey>,
    /// A WATCH relies on the key having been absent all the time.
    pub(crate) is_watched_absent: bool,
    /// A result depends on the leader time or on which keys exist. No condition can check that, so the result is valid only in its term.
    pub(crate) is_timed: bool,
}

impl Cell {
    /// Whether the entry changes the key. An expired key may be reported as absent only after its removal has committed.
    pub(crate) fn writes(&self) -> bool {
        self.state.is_changed || self.is_expired && self.state.is_read
    }

    pub(crate) fn operations(&self) -> SmallVec<[Operation<'_>; 2]> {
        self.operations_in(&self.state)
    }

    fn operations_in<'a>(&'a self, state: &'a CellState) -> SmallVec<[Operation<'a>; 2]> {
        let (key, version) = (&*self.key, self.version);
        let mut operations = match &state.entry {
            Some(KeyEntry { value: EntryValue::InMemory(value), expires_at, .. }) if state.is_changed => match (state.is_read, *expires_at)
            {
                (false, 0) => smallvec![Operation::Set { key, value }],
                (false, expires_at) => smallvec![Operation::SetWithLife { key, value, life: expires_at }],
                (true, 0) => smallvec![Operation::CompareAndSet { key, expected: version, value }],
                (true, expires_at) => smallvec![Operation::Check { key, version }, Operation::SetWithLife { key, value, life: expires_at }],
            },
            // With version 0 this removes nothing, but tells watchers that the key was set and removed again.
            None if state.is_changed || self.is_expired && state.is_read => smallvec![Operation::End { key, version }],
            _ if state.is_read => smallvec![Operation::Check { key, version }],
            _ => SmallVec::new(),
        };
        // If the lease is gone, the command runs again until the key is gone too. Otherwise a busy key could outlive its lease.
        operations.extend(state.lease.iter().map(|key| Operation::Present { key }));
        operations
    }

    /// Returns the bytes that the cell adds to a record in this state.
    pub(crate) fn bytes_in(&self, state: &CellState) -> usize {
        self.operations_in(state).iter().map(Operation::bytes).sum()
    }
}

/// The cells of a batch, and their groups.
#[derive(Debug, Default)]
pub(crate) struct Cells {
    pub(crate) all: Vec<Cell>,
    numbers: HashMap<Key, usize, RandomState>,
    /// Bytes of all records.
    pub(crate) bytes: usize,
    pub(crate) runs: u64,
}

impl Cells {
    pub(crate) fn find(&self, key: &[u8]) -> Option<usize> {
        self.numbers.get(key).copied()
    }

    /// Adds the cell of a key with its stored state, or an anchor if the key is empty. Returns its index.
    pub(crate) fn add(&mut self, key: &[u8], stored: Option<KeyEntry>, is_expired: bool) -> usize {
        let (key, number) = (Key::from(key), self.all.len());
        if !key.is_empty() {
            self.numbers.insert(Arc::clone(&key), number);
        }
        let version = stored.as_ref().map_or(0, |entry| entry.version);
        let state = CellState { entry: stored.filter(|_| !is_expired), ..CellState::default() };
        self.all.push(Cell { key, version, is_expired, state, is_used: false, run: 0, group: number, group_bytes: 0 });
        number
    }

    /// Returns the root cell of the group that contains `cell`.
    pub(crate) fn group(&self, mut cell: usize) -> usize {
        while self.all[cell].group != cell {
            cell = self.all[cell].group;
        }
        cell
    }

    /// Whether further commands fit into the record of a cell's group.
    pub(crate) fn has_capacity(&self, cell: usize) -> bool {
        self.all[self.group(cell)].group_bytes < GROUP_BYTES_MAX
    }

    /// Merges the groups of the cells that a command `touched` (given with their previous states) and the group of its client's `earlier`
    /// commands. Fails with a shared cell if the record would become too long. A command of any size fits into a group of its own.
    pub(crate) fn join(&mut self, touched: &[(usize, CellState)], earlier: Option<usize>) -> Result<(), usize> {
        let cells = || touched.iter().map(|(cell, _)| *cell).chain(earlier);
        let mut groups: SmallVec<[usize; 4]> = cells().map(|cell| self.group(cell)).collect();
        groups.sort_unstable();
        groups.dedup();
        let before: usize = groups.iter().map(|group| self.all[*group].group_bytes).sum();
        let (mut bytes, mut grows) = (before, groups.len() > 1);
        for (cell, old) in touched {
            let cell = &self.all[*cell];
            let (was, is) = (cell.bytes_in(old), cell.bytes_in(&cell.state));
            bytes = bytes + is - was;
            // A large group that only reads may have more keys than fit into an entry.
            grows |= is > was || cell.state.is_changed && !old.is_changed;
        }
        if let Some(shared) = cells().find(|cell| self.all[*cell].is_used).filter(|_| grows && bytes > GROUP_BYTES_MAX) {
            return Err(shared);
        }
        groups.iter().for_each(|group| self.all[*group].group = groups[0]);
        self.all[groups[0]].group_bytes = bytes;
        self.bytes = self.bytes + bytes - before;
        touched.iter().for_each(|(cell, _)| self.all[*cell].is_used = true);
        Ok(())
    }
}
