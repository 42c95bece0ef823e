//! The executor's view: the store, overlaid with the changes that the commands of the batch have made so far. It uses optimistic
//! concurrency: a group's entry takes effect only if every key that was read from the store still has the same version.

use crate::keyspace::blind::{WriteSize, too_many_keys};
use crate::keyspace::cells::{Cell, CellState, Cells, Key};
use crate::keyspace::txn::{AtomicWrite, CommandResult, EntryValue, KeyEntry, KeyspaceView, Names, Stop};
use crate::replica::time::LeaderTimeSample;
use crate::service::fault::FaultKind;
use crate::service::limits::{
    DELIVERIES_MAX, MESSAGES_BYTES_MAX, MESSAGES_MAX, NAMES_BYTES_MAX, OPERATIONS_MAX, READ_KEYS_MAX, WORKING_BYTES_MAX, WRITE_BYTES_MAX,
};
use crate::service::pubsub::ChannelMessage;
use crate::service::reply::{PENDING_VERSION, StoredValue, WriteResult};
use crate::service::session::SharedState;
use crate::storage::files::record::{Change, Operation};
use crate::storage::files::reserved::{SESSIONS, lease_in, lease_key};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The applied state, as one batch reads it.
pub(crate) trait KeySource {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop>;

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop>;

    /// Returns the first client keys after `after` that start with `prefix`: at most `limit`, and at least one if any exists.
    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>>;

    /// Returns the number of client keys.
    fn count(&mut self) -> u64;

    /// Whether an entry after `index` may have removed the key.
    fn removed_after(&self, key: &[u8], index: u64) -> bool;
}

/// What the commands of a batch run against.
pub(crate) struct Base<'a> {
    pub(crate) source: &'a mut dyn KeySource,
    /// Returns the key if an entry in flight uses it.
    pub(crate) busy: &'a dyn Fn(&[u8]) -> Option<Key>,
    pub(crate) now: LeaderTimeSample,
    /// Keys whose expiry time is at or before this leader time are expired.
    pub(crate) expired_at: u64,
    /// Whether ReadIndex is available, so that a group without writes needs no entry.
    pub(crate) can_confirm: bool,
}

/// A channel, and a message for it.
pub(crate) type OwnedMessage = (Vec<u8>, Vec<u8>);

/// The effects of a run, besides its result.
#[derive(Debug, Default)]
pub(crate) struct RunEffects {
    /// A cell of its group. Without one, the result depends on no state and needs no confirmation.
    pub(crate) cell: Option<usize>,
    pub(crate) changes: bool,
    pub(crate) runs_again: bool,
    pub(crate) messages: Vec<OwnedMessage>,
}

/// One run of a command, transaction or script.
pub(crate) struct Overlay<'a, 'b> {
    cells: &'a mut Cells,
    base: &'a mut Base<'b>,
    /// A cell of the same client's earlier commands.
    earlier: Option<usize>,
    /// The cells that this run has used, with their states before it.
    touched: Vec<(usize, CellState)>,
    anchor: Option<usize>,
    /// Bytes of the values that it has written and not overwritten.
    value_bytes: usize,
    message_bytes: usize,
    deliveries: usize,
    effects: RunEffects,
}

impl<'a, 'b> Overlay<'a, 'b> {
    pub(crate) fn new(cells: &'a mut Cells, base: &'a mut Base<'b>, earlier: Option<usize>) -> Overlay<'a, 'b> {
        cells.runs += 1;
        let (touched, effects) = Default::default();
        Overlay { cells, base, earlier, touched, anchor: None, value_bytes: 0, message_bytes: 0, deliveries: 0, effects }
    }

    /// Finishes the run. Its changes are kept if the command produced a reply, and rolled back otherwise. Fails with the key to wait for if
    /// the command must run again later.
    pub(crate) fn finish<T>(mut self, result: Result<T, Stop>) -> Result<(Result<T, Stop>, RunEffects), Key> {
        let result = match result {
            Ok(_) | Err(Stop::Error(_)) => self.check_size().or_else(|stop| self.remove_expired_first().ok_or(stop)).and(result),
            stopped => stopped,
        };
        match &result {
            Ok(_) | Err(Stop::Error(_)) => {}
            Err(Stop::KeyBusy(key)) => {
                self.undo();
                return Err(Arc::clone(key));
            }
            Err(stop) => {
                self.undo();
                // These errors depend on this node's state, which may be stale, so they need confirmation. An exceeded limit does not.
                if matches!(stop, Stop::Abort(fault) if matches!(fault.kind, FaultKind::Forbidden | FaultKind::Failed)) {
                    self.anchor();
                }
            }
        }
        self.effects.cell = self.touched.first().map(|(cell, _)| *cell);
        if self.effects.cell.is_some()
            && let Err(shared) = self.cells.join(&self.touched, self.earlier)
        {
            self.undo();
            return Err(Arc::clone(&self.cells.all[shared].key));
        }
        Ok((result, self.effects))
    }

    /// Handles a read-only run that has read more keys than fit into an entry, but needs an entry to remove expired keys. Keeps only some
    /// of these removals, and has the command run again after them.
    fn remove_expired_first(&mut self) -> Option<()> {
        let cells = self.touched.iter().map(|(number, _)| (*number, &self.cells.all[*number]));
        let expired = cells.filter(|(_, cell)| !self.effects.changes && cell.is_expired && cell.writes() && !cell.state.is_changed);
        let mut bytes = 0;
        let fits = |(_, cell): &(usize, &Cell)| {
            bytes += cell.key.len();
            bytes - cell.key.len() < WRITE_BYTES_MAX / 4
        };
        let keys: Vec<Key> = expired.take_while(fits).take(OPERATIONS_MAX).map(|(_, cell)| Arc::clone(&cell.key)).collect();
        keys.first()?;
        self.undo();
        // Start a new run, so that the cells are recorded as touched again.
        self.cells.runs += 1;
        keys.iter().try_for_each(|key| self.read(key).map(drop)).ok()?;
        self.effects.runs_again = true;
        Some(())
    }

    fn undo(&mut self) {
        self.touched.drain(..).for_each(|(cell, before)| self.cells.all[cell].state = before);
        (self.anchor, self.effects) = (None, RunEffects::default());
    }

    fn check_size(&self) -> Result<(), Stop> {
        let cells = || self.touched.iter().map(|(cell, _)| &self.cells.all[*cell]);
        if self.base.can_confirm && !cells().any(Cell::writes) {
            return Ok(());
        }
        let mut size = WriteSize::default();
        for cell in cells() {
            // A session does not make a write one of several keys, which has a lower limit.
            let is_changed = cell.state.is_changed && !cell.key.starts_with(SESSIONS);
            let changed = is_changed.then(|| cell.key.len() + cell.state.entry.as_ref().map_or(0, KeyEntry::len));
            size.add(cell.operations().len(), cell.bytes_in(&cell.state), changed);
        }
        size.check_in_group()
    }

    fn touch(&mut self, key: &[u8]) -> Result<&mut Cell, Stop> {
        let number = match self.cells.find(key) {
            Some(number) => number,
            None => {
                if let Some(key) = (self.base.busy)(key) {
                    return Err(Stop::KeyBusy(key));
                }
                let stored = self.base.source.lookup(key)?;
                let is_expired = stored.as_ref().is_some_and(|entry| (1..=self.base.expired_at).contains(&entry.expires_at));
                self.cells.add(key, stored, is_expired)
            }
        };
        let cell = &mut self.cells.all[number];
        if std::mem::replace(&mut cell.run, self.cells.runs) != self.cells.runs {
            self.touched.push((number, cell.state.clone()));
        }
        if self.touched.len() > READ_KEYS_MAX { Err(too_many_keys()) } else { Ok(cell) }
    }

    fn read(&mut self, key: &[u8]) -> Result<&mut Cell, Stop> {
        let cell = self.touch(key)?;
        cell.state.is_read |= !cell.state.is_changed;
        cell.state.is_timed |= cell.is_expired || cell.state.entry.as_ref().is_some_and(|entry| entry.expires_at > 0);
        Ok(cell)
    }

    /// Gives the run a cell, so that its result is confirmed although it may use no key.
    fn anchor(&mut self) -> &mut CellState {
        let cell = *self.anchor.get_or_insert_with(|| {
            let cell = self.cells.add(&[], None, false);
            self.touched.push((cell, CellState::default()));
            cell
        });
        &mut self.cells.all[cell].state
    }

    /// Returns the cells of the groups that this run has joined so far, and whether each key exists now. Changes by other groups are
    /// ignored, because their entries may still fail.
    fn presence(&self) -> impl Iterator<Item = (&Cell, bool)> {
        let cells = self.touched.iter().map(|(cell, _)| *cell).chain(self.earlier);
        let groups: BTreeSet<usize> = cells.map(|cell| self.cells.group(cell)).collect();
        let own = self
            .cells
            .all
            .iter()
            .enumerate()
            .filter(move |(number, cell)| !cell.key.is_empty() && groups.contains(&self.cells.group(*number)));
        own.map(|(_, cell)| (cell, cell.state.entry.is_some()))
    }
}

impl KeyspaceView for Overlay<'_, '_> {
    fn now(&mut self) -> LeaderTimeSample {
        self.base.now
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.read(key)?.state.entry.clone())
    }

    fn peek(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        self.base.source.lookup(key)
    }

    fn get_all(&mut self, keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        Ok((PENDING_VERSION, keys.iter().map(|key| self.get(key)).collect::<Result<_, _>>()?))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        self.base.source.load(stored)
    }

    fn put(&mut self, key: &[u8], value: Option<(Vec<u8>, u64)>) -> Result<(), Stop> {
        // A removal is conditional on the stored version. Removing an absent key changes nothing.
        let state = if value.is_some() { &mut self.touch(key)?.state } else { &mut self.read(key)?.state };
        if value.is_none() && state.entry.is_none() {
            return Ok(());
        }
        let replaced = state.entry.as_ref().filter(|_| state.is_changed).map_or(0, KeyEntry::len);
        let added = value.as_ref().map_or(0, |(value, _)| value.len());
        state.is_changed = true;
        state.is_timed |= value.as_ref().is_some_and(|(_, expires_at)| *expires_at > 0);
        state.lease = value.as_ref().and_then(|(_, expires_at)| lease_in(*expires_at)).map(lease_key);
        state.entry = value.map(|(value, expires_at)| KeyEntry {
            version: PENDING_VERSION,
            expires_at,
            value: EntryValue::InMemory(Arc::new(value)),
        });
        self.effects.changes = true;
        self.value_bytes = self.value_bytes.saturating_sub(replaced) + added;
        if self.value_bytes > WORKING_BYTES_MAX { Err(Stop::beyond_limit("too many bytes for one transaction; split it")) } else { Ok(()) }
    }

    fn write(&mut self, AtomicWrite { operations, session, counts, reply }: AtomicWrite<'_>) -> CommandResult<'static> {
        assert!(session.is_none(), "blind writes in a session take the direct path");
        let mut existed = 0;
        for (number, operation) in operations.iter().enumerate() {
            let expected = match *operation {
                Operation::Set { .. } | Operation::SetWithLife { .. } | Operation::Remove { .. } if !counts => continue,
                Operation::CompareAndSet { expected: version, .. } | Operation::Check { version, .. } | Operation::End { version, .. } => {
                    Some(version)
                }
                _ => None,
            };
            let current = self.read(operation.key())?.state.entry.as_ref().map_or(0, |entry| entry.version);
            let must_exist = matches!(operation, Operation::Delete { .. } | Operation::Present { .. });
            if expected.is_some_and(|expected| expected != current) || must_exist && current == 0 {
                return Ok(reply(WriteResult::Refused { operation: number as u16, current }));
            }
            existed += usize::from(current > 0);
        }
        for operation in operations {
            match operation.change() {
                Some(Change::Stored { value, life: expires_at }) => self.put(operation.key(), Some((value.to_vec(), expires_at)))?,
                Some(Change::Removed) => self.put(operation.key(), None)?,
                None => {}
            }
        }
        Ok(reply(WriteResult::Written { version: PENDING_VERSION, existed }))
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Names, Stop> {
        self.anchor().is_timed = true;
        let (mut names, mut last, mut more) = (BTreeSet::<Box<[u8]>>::new(), Box::from(after), true);
        while more && names.len() <= limit && names.iter().map(|name| name.len()).sum::<usize>() < NAMES_BYTES_MAX {
            let page = self.base.source.names(prefix, &last, limit.saturating_add(1));
            more = !page.is_empty();
            last = page.last().cloned().unwrap_or(last);
            names.extend(page);
            self.presence().filter(|(_, exists)| !exists).for_each(|(cell, _)| _ = names.remove(&*cell.key));
        }
        let is_next = |key: &[u8]| key.starts_with(prefix) && *key > *after && (!more || *key <= *last);
        names.extend(self.presence().filter(|(cell, exists)| *exists && is_next(&cell.key)).map(|(cell, _)| Box::from(&*cell.key)));
        let more = more || names.len() > limit;
        Ok((names.into_iter().take(limit).collect(), more))
    }

    fn count(&mut self) -> Result<u64, Stop> {
        self.anchor().is_timed = true;
        let stored = self.base.source.count();
        Ok(stored.saturating_add_signed(self.presence().map(|(cell, exists)| i64::from(exists) - i64::from(cell.version > 0)).sum()))
    }

    fn publish(&mut self, ChannelMessage { channel, payload }: ChannelMessage<'_>, shared: &SharedState) -> Result<usize, Stop> {
        self.anchor();
        let receivers = shared.channels.receivers(channel);
        self.deliveries += receivers;
        self.message_bytes += channel.len() + payload.len();
        self.effects.messages.push((channel.to_vec(), payload.to_vec()));
        let count = self.effects.messages.len();
        if count > MESSAGES_MAX || self.message_bytes > MESSAGES_BYTES_MAX || count > 1 && self.deliveries > DELIVERIES_MAX {
            return Err(Stop::beyond_limit("too many messages or subscribers for one transaction; publish them outside it"));
        }
        Ok(receivers)
    }

    fn is_unchanged(&mut self, key: &[u8], since: u64) -> Result<bool, Stop> {
        let cell = self.read(key)?;
        if cell.state.is_changed || cell.is_expired || cell.version > since {
            return Ok(false);
        }
        cell.state.is_watched_absent = cell.version == 0;
        Ok(cell.version > 0 || !self.base.source.removed_after(key, since))
    }

    fn run_again(&mut self) -> Result<(), Stop> {
        self.effects.runs_again = true;
        Ok(())
    }
}
