//! The keys of an execution batch. Each has a *cell* with its stored state and the changes made to it. Commands that
//! share a key or a client form a *group*, and each group becomes one log entry.

use crate::keyspace::elements::delta::Delta;
use crate::keyspace::solo_entry::SoloEntry;
use crate::keyspace::txn::{EntryValue, KeyEntry};
use crate::service::pubsub::keyspace::EventSettings;
use crate::storage::files::feature::Feature;
use crate::storage::files::put_chain::ChainLink;
use crate::storage::files::record::{Op, Operation, TypedPut};
use crate::storage::files::reserved::IdKey;
use crate::storage::files::space_use::SpaceUse;
use crate::storage::files::summary;
use crate::storage::index::prefixes::Prefixes;
use ahash::RandomState;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub(crate) use crate::keyspace::entry::Key;

/// Maximum size of a record with more than one command at feature level 1, where reading a value verifies the CRC of
/// its whole record.
const PLAIN_RECORD_BYTES_MAX: usize = 16 << 10;
/// The maximum at level 2, where each value of a long record is a typed put with a CRC of its own.
/// A key gets one record per commit, so this bounds the throughput of a queue with large items.
pub(crate) const GROUP_BYTES_MAX: usize = 768 << 10;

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
    /// Whether it only holds its key for a solo entry. No other command may use it.
    pub(crate) is_claimed: bool,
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
    /// Whether a change has added data, and whether one has removed some; see [`Growth`](crate::keyspace::txn::Growth).
    pub(crate) has_grown: bool,
    pub(crate) has_shrunk: bool,
    /// The greatest among the commands that have changed it while space was short.
    pub(crate) space_use: SpaceUse,
    /// The key of the lease that the written value belongs to. It gets no cell, so renewals neither wait for the entry
    /// nor fail it.
    pub(crate) lease: Option<IdKey>,
    /// A WATCH relies on the key having been absent all the time.
    pub(crate) is_watched_absent: bool,
    /// A result depends on the leader time or on which keys exist. No condition can check that, so the result is valid
    /// only in its term.
    pub(crate) is_timed: bool,
}

impl Cell {
    /// Whether the entry changes the key. An expired key may be reported as absent only after its removal has
    /// committed.
    pub(crate) fn writes(&self) -> bool {
        self.state.is_changed || (self.is_expired && self.state.is_read)
    }

    pub(crate) fn ops(&self, encoding: Encoding) -> SmallVec<Op<'_>, 2> {
        self.ops_in(&self.state, encoding)
    }

    fn ops_in<'a>(&'a self, state: &'a CellState, Encoding { is_typed, shrinks }: Encoding) -> SmallVec<Op<'a>, 2> {
        let key = &*self.key;
        let version = self.version;
        let mut ops = SmallVec::new();
        let check = state.is_read.then_some(Op::from(Operation::Check { key, version }));
        match state.entry {
            Some(KeyEntry { value: EntryValue::InMemory(ref value), expires_at, kind, .. }) if state.is_changed => {
                if is_typed || kind.is_head() {
                    ops.extend(check);
                    ops.push(Op::Typed(TypedPut { key, value, expires_at, kind, shrinks }));
                } else if expires_at != 0 {
                    ops.extend(check);
                    ops.push(Operation::SetWithLife { key, value, life: expires_at }.into());
                } else if state.is_read {
                    ops.push(Operation::CompareAndSet { key, expected: version, value }.into());
                } else {
                    ops.push(Operation::Set { key, value }.into());
                }
            }
            // With version 0 this removes nothing, but tells watchers that the key was set and removed again.
            None if state.is_changed || (self.is_expired && state.is_read) => {
                ops.push(Operation::End { key, version }.into())
            }
            _ => ops.extend(check),
        }
        // If the lease is gone, the command runs again until the key is gone too. Otherwise a busy key could outlive
        // its lease.
        if let Some(lease) = &state.lease {
            ops.push(Operation::Present { key: lease }.into());
        }
        ops
    }

    /// Returns the bytes that the cell adds to a record in this state.
    pub(crate) fn bytes_in(&self, state: &CellState, encoding: Encoding) -> usize {
        self.ops_in(state, encoding).iter().map(Op::bytes).sum()
    }
}

/// How the values of a group are written.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Encoding {
    /// Whether strings are typed puts too, as heads always are.
    pub(crate) is_typed: bool,
    /// See [`TypedPut::shrinks`].
    pub(crate) shrinks: bool,
}

/// A large collection that the batch has met.
#[derive(Debug)]
pub(crate) struct OpenCollection {
    /// The cell of the head that first had the id. Its group writes the elements; RENAME brings the new head into that
    /// group.
    pub(crate) cell: usize,
    /// Whether the id came from the store.
    pub(crate) is_stored: bool,
    pub(crate) delta: Delta,
}

/// What the changes of elements add to a record. Negative if a command has undone those of an earlier one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ElementsSize {
    pub(crate) operations: isize,
    pub(crate) bytes: isize,
}

/// The cells of a batch, and their groups.
#[derive(Debug, Default)]
pub(crate) struct Cells {
    pub(crate) all: Vec<Cell>,
    numbers: HashMap<Key, usize, RandomState>,
    pub(crate) collections: BTreeMap<u64, OpenCollection>,
    /// Each with a cell of its group.
    pub(crate) solo_entries: Vec<(usize, SoloEntry)>,
    /// By the cell of its key: the last put of a chain, and its position in `solo_entries`.
    pub(crate) chains: HashMap<usize, (ChainLink, usize), RandomState>,
    /// What a transaction has listed or counted. It is then the only command of the batch.
    pub(crate) listed: Prefixes,
    /// The applied index before its first listing.
    pub(crate) listed_from: u64,
    /// The applied index after the last read that has no cell, such as a listing.
    pub(crate) seen_until: u64,
    /// Bytes of all records.
    pub(crate) bytes: usize,
    pub(crate) runs: u64,
    /// The cluster's feature level.
    pub(crate) level: u32,
    /// Whether messages go into the entries; `None` until a command publishes.
    pub(crate) logs_messages: Option<bool>,
    /// Whether a command has used the timer of a hash.
    pub(crate) has_field_timers: bool,
    /// `None` unless the entries list their keyspace events.
    pub(crate) events: Option<EventSettings>,
}

impl Cells {
    pub(crate) fn new(level: u32) -> Cells {
        Cells { level, ..Cells::default() }
    }

    pub(crate) fn has_bulk_records(&self) -> bool {
        Feature::BulkRecords.is_available_at(self.level)
    }

    /// The longest encoding that a group may get, by which its size is counted.
    pub(crate) fn encoding(&self) -> Encoding {
        Encoding { is_typed: self.has_bulk_records(), shrinks: false }
    }

    fn group_bytes_max(&self) -> usize {
        if self.has_bulk_records() { GROUP_BYTES_MAX } else { PLAIN_RECORD_BYTES_MAX }
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<usize> {
        self.numbers.get(key).copied()
    }

    /// Returns the key if a solo entry of the batch has claimed it.
    pub(crate) fn claimed(&self, key: &[u8]) -> Option<Key> {
        if self.solo_entries.is_empty() {
            return None;
        }
        let cell = &self.all[self.find(key)?];
        cell.is_claimed.then(|| Arc::clone(&cell.key))
    }

    /// Returns the put of this key that another may follow, if there is one.
    pub(crate) fn chain_end(&self, key: &[u8]) -> Option<ChainLink> {
        self.chains.get(&self.find(key)?).map(|(link, _)| *link)
    }

    /// Takes the key from the last put of its chain, for the next one. So it stays busy until that is answered.
    pub(crate) fn release_chain_end(&mut self, key: &[u8]) {
        let Some(cell) = self.numbers.remove(key) else { return };
        let (_, entry) = self.chains.remove(&cell).expect("only a put of a chain is followed");
        summary::mark_chained(&mut self.solo_entries[entry].1.record);
        self.all[cell].key = Key::default();
    }

    /// Drops all but the first solo entries. Their keys stay claimed until the next batch.
    pub(crate) fn truncate_solo_entries(&mut self, kept: usize) {
        for (_, entry) in self.solo_entries.drain(kept..) {
            self.bytes -= entry.record.len();
            self.chains.retain(|_, (_, entry)| *entry < kept);
        }
    }

    /// Adds the cell of a key with its stored state, or an anchor if the key is empty. Returns its index.
    pub(crate) fn add(&mut self, key: &[u8], stored: Option<KeyEntry>, is_expired: bool) -> usize {
        let key = Key::from(key);
        let number = self.all.len();
        if !key.is_empty() {
            self.numbers.insert(Arc::clone(&key), number);
        }
        let version = stored.as_ref().map_or(0, |entry| entry.version);
        let entry = if is_expired { None } else { stored };
        let state = CellState { entry, ..CellState::default() };
        if let Some(id @ 1..) = state.entry.as_ref().map(|entry| entry.kind.collection) {
            self.collections.insert(id, OpenCollection { cell: number, is_stored: true, delta: Delta::default() });
        }
        self.all.push(Cell {
            key,
            version,
            is_expired,
            state,
            is_used: false,
            is_claimed: false,
            run: 0,
            group: number,
            group_bytes: 0,
        });
        number
    }

    /// Returns the root cell of the group that contains `cell`.
    pub(crate) fn group(&self, mut cell: usize) -> usize {
        while self.all[cell].group != cell {
            cell = self.all[cell].group;
        }
        cell
    }

    /// Returns all cells of the groups that a run would [`Cells::join`], in the order of their lookups.
    pub(crate) fn in_groups_of(
        &self,
        touched: &[(usize, CellState)],
        earlier: Option<usize>,
    ) -> impl Iterator<Item = &Cell> {
        let groups: BTreeSet<_> =
            touched.iter().map(|(cell, _)| *cell).chain(earlier).map(|cell| self.group(cell)).collect();
        self.all.iter().filter(move |cell| groups.contains(&self.group(cell.group)))
    }

    /// Whether further commands fit into the record of a cell's group.
    pub(crate) fn has_capacity(&self, cell: usize) -> bool {
        self.all[self.group(cell)].group_bytes < self.group_bytes_max()
    }

    /// Merges the groups of the cells that a command `touched` (given with their previous states) and the group of its
    /// client's `earlier` commands. Fails with a shared cell if the record would become too long. A command of any size
    /// fits into a group of its own.
    pub(crate) fn join(
        &mut self,
        touched: &[(usize, CellState)],
        elements: ElementsSize,
        earlier: Option<usize>,
    ) -> Result<(), usize> {
        let cells = || touched.iter().map(|(cell, _)| *cell).chain(earlier);
        let mut groups: SmallVec<usize, 4> = cells().map(|cell| self.group(cell)).collect();
        groups.sort_unstable();
        groups.dedup();
        let before: usize = groups.iter().map(|group| self.all[*group].group_bytes).sum();
        let mut bytes = before.strict_add_signed(elements.bytes);
        let mut grows = groups.len() > 1 || elements.bytes > 0 || elements.operations > 0;
        for (cell, old) in touched {
            let cell = &self.all[*cell];
            let old_bytes = cell.bytes_in(old, self.encoding());
            let new_bytes = cell.bytes_in(&cell.state, self.encoding());
            bytes = bytes + new_bytes - old_bytes;
            // A large group that only reads may have more keys than fit into an entry.
            grows |= new_bytes > old_bytes || (cell.state.is_changed && !old.is_changed);
        }
        let is_too_long = grows && bytes > self.group_bytes_max();
        if is_too_long && let Some(shared) = cells().find(|cell| self.all[*cell].is_used) {
            return Err(shared);
        }
        let root = groups[0];
        for group in groups {
            self.all[group].group = root;
        }
        self.all[root].group_bytes = bytes;
        self.bytes = self.bytes + bytes - before;
        for (cell, _) in touched {
            self.all[*cell].is_used = true;
        }
        Ok(())
    }
}
