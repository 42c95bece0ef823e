//! The executor's view: the store, overlaid with the changes that the commands of the batch have made so far. It uses
//! optimistic concurrency: a group's entry takes effect only if every key that was read from the store still has the
//! same version, and no key has changed under a prefix that a transaction has listed.

use crate::keyspace::balance::{Balance, UsedKey};
use crate::keyspace::blind::WriteSize;
use crate::keyspace::cells::{Cell, CellState, Cells, Key, OpenCollection};
use crate::keyspace::cold_reads::ColdReads;
use crate::keyspace::database::{count_after, key_count, last_key};
use crate::keyspace::element_changes::ElementChanges;
use crate::keyspace::elements::delta::Delta;
use crate::keyspace::elements::{Elements, Origin};
use crate::keyspace::entry::Form;
use crate::keyspace::meter::Meter;
use crate::keyspace::past_state::ReadChecks;
use crate::keyspace::presence::{DatabasePresence, Presence};
use crate::keyspace::snapshot::load_inline;
use crate::keyspace::solo_entry::{SoloEntry, changed_keys, used_keys};
use crate::keyspace::txn::AuditedAct;
use crate::keyspace::txn::{
    AtomicWrite, CommandResult, EntryValue, ExpiryWork, Growth, KeyEntry, KeyspaceView, NewValue, Reason, StepPosition,
    Stop,
};
use crate::replica::time::ClockSample;
use crate::service::budgets::senders::{ConnectionId, Senders};
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::{NAMES_BYTES_MAX, OPERATIONS_MAX, READ_KEYS_MAX, WRITE_BYTES_MAX, entry_bytes_max};
use crate::service::pubsub::keyspace::EventSettings;
use crate::service::pubsub::{ChannelMessage, MessagePath};
use crate::service::replies::reply::{PENDING_VERSION, StoredValue, WriteResult};
use crate::service::replies::values::Values;
use crate::service::session::{CollectionIds, SharedState};
use crate::storage::files::event_list::{EventClass, KeyEvent};
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::feature::Feature;
use crate::storage::files::put_chain::ChainLink;
use crate::storage::files::record::{Change, Op, Operation};
use crate::storage::files::reserved::{FIELD_TIMERS, RECEIPTS, SESSIONS, lease_in, lease_key, split_database};
use crate::storage::files::summary;
use crate::storage::files::value_type::ValueType;
use crate::storage::index::prefixes::Prefixes;
use crate::storage::index::state::Located;
use crate::storage::index::store::Store;
use crate::storage::index::value_pages::ValuePages;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use crate::keyspace::key_source::KeySource;

/// The memory of a key that a run uses, besides its bytes: its cell, its state before the run, and its operations.
const KEY_OVERHEAD: usize = 448;
/// The memory of a message besides its bytes, and of its place in the queue of one subscriber.
const MESSAGE_OVERHEAD: usize = 112;
const DELIVERY_OVERHEAD: usize = 16;
/// Stored strings are cached in at most this part of the memory that a run has left.
const CACHE_PART: usize = 8;
/// The events of a run take at most this part of an entry.
const EVENTS_PART: usize = 4;

type SharedBytes = Arc<Vec<u8>>;
/// How many overdue keys, and bytes of them, a transaction looks at before it lists. It may list the others.
const OVERDUE_KEYS_MAX: (usize, usize) = (1_000, 256 << 10);

/// What the commands of a batch run against.
pub(crate) struct Base<'a> {
    pub(crate) source: &'a mut dyn KeySource,
    /// Returns the key if an entry in flight uses it.
    pub(crate) busy: &'a dyn Fn(&[u8]) -> Option<Key>,
    pub(crate) now: ClockSample,
    /// Keys whose expiry time is at or before this time are expired.
    pub(crate) expired_at: ExpiryTime,
    /// Whether ReadIndex is available, so that a group without writes needs no entry.
    pub(crate) can_confirm: bool,
    /// `None` if the run must not end early.
    pub(crate) read_checks: Option<ReadChecks>,
}

/// A channel, and a message for it.
pub(crate) type OwnedMessage = (Vec<u8>, Vec<u8>);

pub(crate) fn message_op((channel, payload): &OwnedMessage) -> Op<'_> {
    Op::Message { channel, payload }
}

/// The effects of a run, besides its result.
#[derive(Debug, Default)]
pub(crate) struct RunEffects {
    /// A cell of its group. Without one, the result depends on no state and needs no confirmation.
    pub(crate) cell: Option<usize>,
    /// Whether its entry changes a key, or holds a message or an event.
    pub(crate) changes: bool,
    pub(crate) runs_again: bool,
    /// Where the next run goes on, if this run has moved that position.
    pub(crate) step_position: Option<Box<StepPosition>>,
    /// See [`KeyspaceView::begin_optional_write`].
    pub(crate) has_optional_write: bool,
    /// The messages for the feed, and those for its entry. One of the two is empty.
    pub(crate) messages: Vec<OwnedMessage>,
    pub(crate) logged_messages: Vec<OwnedMessage>,
    /// The list of its keyspace events, and whether the later events are missing from the list.
    pub(crate) events: Vec<u8>,
    pub(crate) has_lost_events: bool,
    acts: Vec<AuditedAct>,
}

impl RunEffects {
    /// Called when the run has taken effect.
    pub(crate) fn log_acts(&mut self) {
        for act in self.acts.drain(..) {
            act.log();
        }
    }

    /// Whether the run changes a key or publishes, so that it must not take effect twice.
    pub(crate) fn are_visible(&self) -> bool {
        self.changes || !self.messages.is_empty()
    }
}

/// How a run has ended. A run with [`RunEffects`] stays in its batch; any other run is undone.
pub(crate) enum RunEnd<T> {
    Replied(Result<T, Fault>, RunEffects),
    /// A sweep of due fields has replaced the run. The command runs again after the sweep's entry.
    Swept(RunEffects),
    /// The run has torn reads. It keeps its read set and its group, and that group must fail with a conflict.
    Torn(RunEffects),
    /// The command runs again once these values are loaded.
    Cold(ColdReads),
    /// See [`Reason::Listing`].
    NeedsOwnBatch,
    /// See [`Reason::Overtaken`].
    Overtaken,
    /// See [`Reason::Memory`].
    LacksMemory,
    /// The command runs again once no other group uses the key.
    KeyBusy {
        key: Key,
        has_listed: bool,
    },
}

/// The due fields that a run has removed from large stored hashes.
#[derive(Default)]
struct FieldExpiry {
    hashes: Vec<Key>,
    bytes: usize,
}

/// One run of a command, transaction or script.
pub(crate) struct Overlay<'a, 'b> {
    cells: &'a mut Cells,
    base: &'a mut Base<'b>,
    /// A cell of the same client's earlier commands.
    earlier: Option<usize>,
    /// The cells that this run has used, with their states before it.
    touched: Vec<(usize, CellState)>,
    /// The number of solo entries of the batch before this run.
    earlier_solo_entries: usize,
    elements: ElementChanges,
    /// `None` until the run lists or counts keys.
    presence: Option<Presence>,
    pub(crate) meter: Meter,
    anchor: Option<usize>,
    /// Bytes of the messages for its entry.
    logged_bytes: usize,
    /// The stored strings and pieces that it keeps in memory, by key and version, and their bytes.
    cached: BTreeMap<(Box<[u8]>, u64), SharedBytes>,
    cached_bytes: usize,
    has_listed: bool,
    field_expiry: FieldExpiry,
    /// Why this view has ended the run. The job's result may not say so: some callers go on after the error, to collect
    /// all cold values.
    rerun: OnceCell<Reason>,
    /// Whether the run reads the applied state itself, where an overdue key still exists.
    is_solo: bool,
    pub(crate) allows_optional_writes: bool,
    pub(crate) step_position: Option<Box<StepPosition>>,
    pub(crate) cold_reads: RefCell<ColdReads>,
    effects: RunEffects,
    /// Only while space is short.
    balance: Option<Balance>,
}

impl<'a, 'b> Overlay<'a, 'b> {
    pub(crate) fn new(
        cells: &'a mut Cells,
        base: &'a mut Base<'b>,
        earlier: Option<usize>,
        shared: &SharedState,
    ) -> Overlay<'a, 'b> {
        cells.runs += 1;
        Overlay {
            earlier_solo_entries: cells.solo_entries.len(),
            cells,
            base,
            earlier,
            touched: Vec::new(),
            elements: ElementChanges::default(),
            presence: None,
            meter: Meter::new(shared),
            anchor: None,
            logged_bytes: 0,
            cached: BTreeMap::new(),
            cached_bytes: 0,
            has_listed: false,
            field_expiry: FieldExpiry::default(),
            rerun: OnceCell::new(),
            is_solo: false,
            allows_optional_writes: true,
            step_position: None,
            cold_reads: RefCell::default(),
            effects: RunEffects::default(),
            balance: None,
        }
    }

    /// Enables space accounting for this run.
    pub(crate) fn open_balance(&mut self) {
        self.balance = Some(Balance::default());
    }

    /// Notes in the changed cells what the run needs space for.
    pub(crate) fn close_balance(&mut self, senders: &Senders, connection: ConnectionId) -> Result<(), Stop> {
        let Some(mut balance) = self.balance.take().filter(|_| self.effects.changes) else { return Ok(()) };
        let keys = self.touched.iter().map(|(number, before)| {
            let cell = &self.cells.all[*number];
            UsedKey { key: &cell.key, before: before.entry.as_ref(), after: cell.state.entry.as_ref() }
        });
        let orphaned_elements = self.base.source.store().map_or(0, Store::orphaned_elements);
        balance.count_keys(keys, orphaned_elements, |id| self.elements(id))?;
        let sender = balance.count_sender(senders, connection);
        for (number, before) in &self.touched {
            let state = &mut self.cells.all[*number].state;
            if state.is_changed {
                balance.note_in(state, before, sender);
            }
        }
        Ok(())
    }

    /// The effects of the run so far.
    pub(crate) fn effects(&self) -> &RunEffects {
        &self.effects
    }

    /// Returns why this view has ended the run, if it has.
    pub(crate) fn rerun_reason(&self) -> Option<Reason> {
        self.rerun.get().copied()
    }

    /// Returns the error that ends the run. The first reason of a run counts.
    fn end_run(&self, reason: Reason) -> Stop {
        Stop::Rerun(*self.rerun.get_or_init(|| reason))
    }

    /// Whether it is a transaction that has listed keys, or has stopped because that needs a batch of its own.
    pub(crate) fn has_listed(&self) -> bool {
        self.has_listed
    }

    /// If the run changes keys: returns one of `busy` that it has listed, whose entry would invalidate it.
    pub(crate) fn listed_among<'k>(&self, busy: impl Iterator<Item = &'k Key>) -> Option<&'k Key> {
        if !self.has_listed || !self.effects.changes {
            return None;
        }
        // The order of a hash table would make the simulator's runs differ.
        busy.filter(|key| self.cells.listed.covers(key)).min()
    }

    /// Undoes the run with its reads, for a result that depends on none of them. That result is still confirmed.
    pub(crate) fn discard(&mut self) {
        self.undo();
        self.anchor();
    }

    /// If due fields have ended the run: begins a new run in its place, and returns the stored keys of their hashes.
    pub(crate) fn restart_for_sweep(&mut self) -> Option<Vec<Key>> {
        if self.rerun_reason() != Some(Reason::DueFields) {
            return None;
        }
        self.rerun.take();
        self.undo();
        self.cells.runs += 1;
        self.effects.runs_again = true;
        Some(std::mem::take(&mut self.field_expiry).hashes)
    }

    /// Finishes the run. Its changes are kept if the command produced a reply, and rolled back otherwise.
    pub(crate) fn finish<T>(mut self, mut result: Result<T, Stop>) -> RunEnd<T> {
        self.elements.drop_headless(self.cells);
        if self.rerun_reason() == Some(Reason::ColdValue) {
            result = Err(Stop::Rerun(Reason::ColdValue));
        }
        let has_listed = self.has_listed;
        let end = match result {
            Err(Stop::KeyBusy(key)) => RunEnd::KeyBusy { key, has_listed },
            Err(Stop::Rerun(Reason::ColdValue)) => RunEnd::Cold(self.cold_reads.take()),
            Err(Stop::Rerun(Reason::Listing)) => RunEnd::NeedsOwnBatch,
            Err(Stop::Rerun(Reason::Overtaken)) => RunEnd::Overtaken,
            Err(Stop::Rerun(Reason::Memory)) => RunEnd::LacksMemory,
            _ => {
                self.keep_or_roll_back(&mut result);
                match self.join_group() {
                    Ok(()) => return self.end_in_batch(result),
                    Err(key) => RunEnd::KeyBusy { key, has_listed },
                }
            }
        };
        self.undo();
        end
    }

    /// Rolls back the changes of an aborted run. Also aborts a run whose changes do not fit into an entry.
    fn keep_or_roll_back<T>(&mut self, result: &mut Result<T, Stop>) {
        // A refusal for the feature level reads no key, but the level lags until a leader has applied all earlier
        // entries. Only then does it have the time of its term.
        if matches!(result, Err(Stop::Error(fault)) if matches!(fault.kind, FaultKind::Failed)) {
            self.anchor().is_timed = true;
        }
        let keeps_changes = matches!(result, Ok(_) | Err(Stop::Error(_) | Stop::Rerun(Reason::DueFields)));
        if keeps_changes && let Err(too_large) = self.check_size() {
            let runs_again = self.remove_expired_first();
            if !runs_again {
                *result = Err(too_large);
            }
        }
        match result {
            Ok(_) | Err(Stop::Error(_) | Stop::Rerun(Reason::DueFields)) => {}
            Err(Stop::Abort(fault)) if fault.lacks_leader() => self.undo(),
            Err(stop) => {
                self.abort();
                // Even without a read, these errors depend on this node's state, which may be stale.
                if matches!(
                    stop,
                    Stop::Abort(fault) if matches!(fault.kind, FaultKind::Forbidden { .. } | FaultKind::Failed)
                ) {
                    self.anchor();
                }
            }
        }
    }

    /// Merges the groups of the run's cells. Fails with a shared key if the merged group would be too large.
    fn join_group(&mut self) -> Result<(), Key> {
        self.admit_expired_events();
        let mut size = self.elements.size;
        size.bytes += (self.logged_bytes + self.effects.events.len()) as isize;
        self.effects.cell = self.touched.first().map(|(cell, _)| *cell);
        if self.effects.cell.is_some()
            && let Err(shared) = self.cells.join(&self.touched, size, self.earlier)
        {
            return Err(Arc::clone(&self.cells.all[shared].key));
        }
        Ok(())
    }

    fn end_in_batch<T>(&mut self, result: Result<T, Stop>) -> RunEnd<T> {
        let effects = std::mem::take(&mut self.effects);
        // A torn run lacks a cell only if its command goes back to the client's node.
        if self.rerun_reason() == Some(Reason::TornReads) && effects.cell.is_some() {
            return RunEnd::Torn(effects);
        }
        match result {
            Ok(output) => RunEnd::Replied(Ok(output), effects),
            Err(Stop::Error(fault) | Stop::Abort(fault)) => RunEnd::Replied(Err(fault), effects),
            Err(Stop::Rerun(Reason::DueFields)) => RunEnd::Swept(effects),
            Err(other) => unreachable!("no run stays in its batch after {other:?}"),
        }
    }

    /// The entry will announce the overdue keys that the run has met. Those events too must yield on a full disk.
    fn admit_expired_events(&mut self) {
        let are_wanted = self.cells.events.is_some_and(|settings| settings.has(EventClass::Expired as u8));
        let has_any = are_wanted && self.touched.iter().any(|(cell, _)| self.cells.all[*cell].is_expired);
        if has_any && !self.begin_optional_write() {
            // Such a run is alone in its batch.
            self.cells.events = Some(EventSettings::default());
            self.effects.has_lost_events = true;
        }
    }

    /// Handles a read-only run that has read more keys than fit into an entry, but needs an entry to remove expired
    /// keys. Keeps only some of these removals, and has the command run again after them. Returns false for any other
    /// run.
    fn remove_expired_first(&mut self) -> bool {
        if self.effects.changes {
            return false;
        }
        let keys = self.first_expired_keys();
        if keys.is_empty() {
            return false;
        }
        self.undo();
        // Start a new run, so that the cells are recorded as touched again.
        self.cells.runs += 1;
        for key in &keys {
            if self.read(key).is_err() {
                return false;
            }
        }
        self.effects.runs_again = true;
        true
    }

    /// Returns as many of the expired keys that this run has read as one entry can remove.
    fn first_expired_keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        let mut bytes = 0;
        for (number, _) in &self.touched {
            if bytes >= WRITE_BYTES_MAX / 4 || keys.len() == OPERATIONS_MAX {
                break;
            }
            let cell = &self.cells.all[*number];
            if cell.is_expired && cell.writes() && !cell.state.is_changed {
                bytes += cell.key.len();
                keys.push(Arc::clone(&cell.key));
            }
        }
        keys
    }

    /// Undoes the changes of the run, and keeps its reads. They may have caused the abort, and may not be of one state.
    fn abort(&mut self) {
        if self.base.source.store().is_none() {
            return self.undo();
        }
        for (number, before) in std::mem::take(&mut self.touched) {
            let state = &mut self.cells.all[number].state;
            let CellState { is_read, is_watched_absent, is_timed, .. } = std::mem::replace(state, before.clone());
            if is_read || before.is_changed || self.anchor == Some(number) {
                state.is_read = is_read;
                state.is_watched_absent = is_watched_absent;
                state.is_timed = is_timed;
                self.touched.push((number, before));
            }
        }
        self.undo_effects();
        if self.check_size().is_err() {
            let runs_again = self.remove_expired_first();
            // Without ReadIndex, nothing can validate more reads than fit into an entry. With it, they have met the
            // changes of another group, which is too large to join, so the command waits for that.
            if !runs_again && !self.base.can_confirm {
                self.undo();
            }
        }
    }

    fn undo(&mut self) {
        for (cell, before) in self.touched.drain(..) {
            self.cells.all[cell].state = before;
        }
        self.cells.listed = Prefixes::default();
        self.anchor = None;
        self.meter.restart();
        self.undo_effects();
    }

    /// Undoes all that the run has done outside its cells.
    fn undo_effects(&mut self) {
        self.elements.undo(self.cells);
        self.cells.truncate_solo_entries(self.earlier_solo_entries);
        self.presence = None;
        self.logged_bytes = 0;
        self.effects = RunEffects::default();
    }

    fn applied(&self) -> &Store {
        self.base.source.store().expect("a source for feature level 2 has a store")
    }

    fn note_read_without_cell(&mut self) {
        self.cells.seen_until = self.base.source.store().map_or(0, Store::newest_seen);
    }

    /// Whether the messages of this batch go into its entries.
    fn logs_messages(&mut self) -> bool {
        let level = self.cells.level;
        let look_up = || self.base.source.values().is_some_and(|values| MessagePath::at_level(values, level).is_logged);
        *self.cells.logs_messages.get_or_insert_with(look_up)
    }

    /// Returns the size of the changes of elements, and of the messages.
    fn size_without_keys(&self) -> WriteSize {
        let operations = self.elements.size.operations.max(0) as usize;
        let bytes = self.elements.size.bytes.max(0) as usize;
        let mut size = WriteSize::default();
        size.add(operations, bytes, (bytes > 0).then_some(self.elements.longest.min(bytes)));
        size.add(self.effects.logged_messages.len(), self.logged_bytes, None);
        size
    }

    fn check_size(&self) -> Result<(), Stop> {
        let cells = || self.touched.iter().map(|(cell, _)| &self.cells.all[*cell]);
        if self.base.can_confirm && !self.effects.changes && !cells().any(Cell::writes) {
            return Ok(());
        }
        let mut size = self.size_without_keys();
        let encoding = self.cells.encoding();
        for cell in cells() {
            // A session does not make a write one of several keys, which has a lower limit.
            let is_changed = cell.state.is_changed && !cell.key.starts_with(SESSIONS);
            let changed = is_changed.then(|| {
                cell.key.len()
                    + cell.state.entry.as_ref().filter(|entry| !entry.kind.is_head()).map_or(0, KeyEntry::len)
            });
            size.add(cell.ops(encoding).len(), cell.bytes_in(&cell.state, encoding), changed);
        }
        size.check_at_level(self.cells.level)
    }

    fn touch(&mut self, key: &[u8]) -> Result<&mut Cell, Stop> {
        let number = match self.cells.find(key) {
            Some(number) if self.cells.all[number].is_claimed => return Err(Stop::KeyBusy(key.into())),
            Some(number) => number,
            None => self.add_cell(key)?,
        };
        if self.cells.all[number].run != self.cells.runs {
            self.touch_first(number)?;
        }
        Ok(&mut self.cells.all[number])
    }

    /// Adds a cell to those that this run has used.
    fn touch_first(&mut self, number: usize) -> Result<(), Stop> {
        let cell = &mut self.cells.all[number];
        cell.run = self.cells.runs;
        self.touched.push((number, cell.state.clone()));
        if cell.is_used {
            // It may bring the other keys of its group along.
            self.presence = None;
            self.cold_reads.get_mut().note_dependence();
        } else if let Some(presence) = &mut self.presence {
            presence.note(cell);
        }
        self.meter.hold(KEY_OVERHEAD + cell.key.len())?;
        if self.touched.len() > READ_KEYS_MAX && !self.cells.has_bulk_records() {
            return Err(Stop::beyond_limit(format_args!(
                "too many keys for one transaction: at feature level 1 it may read {READ_KEYS_MAX}, or use \
                 {OPERATIONS_MAX} if it writes; split it"
            )));
        }
        self.meter.charge(1, 0)
    }

    /// Looks up a key that the batch has not met yet, and returns the index of its new cell.
    fn add_cell(&mut self, key: &[u8]) -> Result<usize, Stop> {
        if let Some(key) = (self.base.busy)(key) {
            return Err(Stop::KeyBusy(key));
        }
        let stored = self.base.source.lookup(key)?;
        // A RENAME was applied during this batch, which has already met the collection under its old name.
        if stored.as_ref().is_some_and(|entry| self.cells.collections.contains_key(&entry.kind.collection)) {
            return Err(Stop::KeyBusy(key.into()));
        }
        let is_timer = key.starts_with(FIELD_TIMERS);
        self.cells.has_field_timers |= is_timer;
        let is_expired =
            !is_timer && stored.as_ref().is_some_and(|entry| self.base.expired_at.has_passed(entry.expires_at));
        Ok(self.cells.add(key, stored, is_expired))
    }

    fn read(&mut self, key: &[u8]) -> Result<&mut Cell, Stop> {
        let cell = self.touch(key)?;
        cell.state.is_read |= !cell.state.is_changed;
        cell.state.is_timed |= cell.is_expired || cell.state.entry.as_ref().is_some_and(|entry| entry.expires_at > 0);
        Ok(cell)
    }

    /// Gives the run a cell, so that its result is confirmed although it may use no key.
    fn anchor(&mut self) -> &mut CellState {
        let cell = match self.anchor {
            Some(cell) => cell,
            None => {
                let cell = self.cells.add(&[], None, false);
                self.touched.push((cell, CellState::default()));
                self.anchor = Some(cell);
                cell
            }
        };
        &mut self.cells.all[cell].state
    }

    /// Returns the keys of a database in the groups that this run has joined so far, and the store that they correct.
    /// Changes by other groups are ignored, because their entries may still fail.
    fn presence(&mut self, database: u8) -> (&mut DatabasePresence, &mut dyn KeySource) {
        let presence = self.presence.get_or_insert_with(|| {
            let mut presence = Presence::default();
            for cell in self.cells.in_groups_of(&self.touched, self.earlier) {
                presence.note(cell);
            }
            presence
        });
        (presence.of(database), &mut *self.base.source)
    }
}

impl KeyspaceView for Overlay<'_, '_> {
    fn now(&mut self) -> ClockSample {
        self.base.now
    }

    fn level_for(&self, _: Feature) -> Result<u32, Stop> {
        Ok(self.cells.level)
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.read(key)?.state.entry.clone())
    }

    fn peek(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        match self.cells.find(key).map(|number| &self.cells.all[number]).filter(|cell| cell.state.is_changed) {
            Some(cell) => Ok(cell.state.entry.clone()),
            None => {
                let found = self.base.source.lookup(key);
                self.note_read_without_cell();
                found
            }
        }
    }

    fn head(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        let mut head = self.get(key)?;
        if let Some(entry @ KeyEntry { value: EntryValue::Stored(_), .. }) = &mut head {
            load_inline(key, entry, |stored| self.load(stored))?;
            if let EntryValue::InMemory(bytes) = &entry.value {
                self.meter.hold(bytes.len())?;
                self.touch(key)?.state.entry = Some(entry.clone());
            }
        }
        Ok(head)
    }

    fn form(&mut self, key: &[u8], value_type: ValueType) -> Result<Form, Stop> {
        if let Some(form) = Form::of(self.read(key)?.state.entry.as_ref(), value_type) {
            return Ok(form);
        }
        Ok(Form::of_loaded(self.head(key)?.as_ref(), value_type))
    }

    fn elements(&self, id: u64) -> Result<Elements<'_>, Stop> {
        let OpenCollection { cell, is_stored, delta } = &self.cells.collections[&id];
        let Cell { key, version, .. } = &self.cells.all[*cell];
        Ok(Elements { id, origin: is_stored.then(|| Origin { store: self.applied(), key, version: *version }), delta })
    }

    fn create_elements(&mut self, key: &[u8], ids: &CollectionIds) -> Result<u64, Stop> {
        let is_unused = |id: u64| {
            id > 0 && !self.cells.collections.contains_key(&id) && self.applied().index().element_count(id) == 0
        };
        let mut id = ids.next();
        while !is_unused(id) {
            id = ids.next();
        }
        self.meter.hold(KEY_OVERHEAD)?;
        let cell = self.cells.find(key).expect("the command has read the head");
        self.cells.collections.insert(id, OpenCollection { cell, is_stored: false, delta: Delta::default() });
        Ok(id)
    }

    fn put_element(&mut self, id: u64, key: &[u8], value: Option<Vec<u8>>) -> Result<Option<usize>, Stop> {
        let (change, length_before) = self.elements(id)?.prepare(key, value, self.cells.runs)?;
        if let Some(balance) = &mut self.balance {
            balance.count_element(id, key, length_before, change.value.as_ref().map(|value| value.len()));
        }
        if change.value.is_none() && length_before.is_none() {
            return Ok(None);
        }
        self.meter.release(self.elements.memory());
        self.elements.drop_headless(self.cells);
        self.elements.apply(self.cells, id, change);
        self.size_without_keys().check_so_far(self.cells.level)?;
        self.meter.hold(self.elements.memory())?;
        Ok(length_before)
    }

    fn has_field_timers(&self) -> bool {
        self.cells.has_field_timers || self.applied().has_field_timers()
    }

    fn field_expiry_time(&mut self, key: &[u8]) -> Result<u64, Stop> {
        self.touch(key)?.state.is_timed = true;
        Ok(self.base.expired_at.real)
    }

    fn expire(&mut self, work: ExpiryWork<'_>) -> Result<(), Stop> {
        let changes = self.effects.changes;
        let result = work(self);
        self.effects.changes = changes;
        result
    }

    fn count_expiry(&mut self, key: &[u8], bytes: usize, bytes_max: usize) -> Result<(), Stop> {
        let id = self.get(key)?.map_or(0, |head| head.kind.collection);
        let Some(open) = self.cells.collections.get(&id).filter(|open| open.is_stored) else { return Ok(()) };
        // The run may have renamed the hash.
        let stored_key = &self.cells.all[open.cell].key;
        let expiry = &mut self.field_expiry;
        expiry.hashes.push(Arc::clone(stored_key));
        expiry.bytes += bytes;
        if expiry.bytes >= bytes_max { Err(self.end_run(Reason::DueFields)) } else { Ok(()) }
    }

    fn charge(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        self.cold_reads.get_mut().note_elements(elements);
        self.meter.charge(elements, bytes)
    }

    fn kept_bytes(&self) -> usize {
        self.meter.kept_bytes()
    }

    fn check_reads(&mut self) -> Result<(), Stop> {
        let source = &*self.base.source;
        let run_time = source.run_time();
        let checks = self.base.read_checks.as_mut().filter(|checks| run_time >= checks.due);
        let Some((checks, store)) = checks.zip(source.store()) else { return Ok(()) };
        let used: Vec<&Cell> = self.cells.in_groups_of(&self.touched, self.earlier).collect();
        if !checks.find_torn_reads(&used, self.cells, store, run_time) {
            return Ok(());
        }
        // Without a cell, the run would have no group to conflict.
        self.anchor();
        Err(self.end_run(Reason::TornReads))
    }

    fn meter(&mut self) -> Result<&mut Meter, Stop> {
        Ok(&mut self.meter)
    }

    fn get_all(&mut self, keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        Ok((PENDING_VERSION, keys.iter().map(|key| self.get(key)).collect::<Result<_, _>>()?))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        self.admit_read(stored)?;
        self.base.source.load(stored)
    }

    fn admit_read(&self, StoredValue { key, located, range }: &StoredValue<'_>) -> Result<(), Stop> {
        let mut cold_reads = self.cold_reads.borrow_mut();
        let mut is_admitted = true;
        if located.is_pieced() {
            for piece in self.applied().pieces(located, range.clone()) {
                is_admitted &= cold_reads.admit(ValuePages::of(&piece.key, &piece.located), self.base.source);
            }
        } else {
            is_admitted = cold_reads.admit(ValuePages::of(key, located), self.base.source);
        }
        if is_admitted { Ok(()) } else { Err(self.end_run(Reason::ColdValue)) }
    }

    fn admit_pages(&self, pages: &dyn Fn() -> ValuePages) -> Result<(), Stop> {
        let is_admitted = self.cold_reads.borrow_mut().admit(pages(), self.base.source);
        if is_admitted { Ok(()) } else { Err(self.end_run(Reason::ColdValue)) }
    }

    fn put(&mut self, key: &[u8], value: Option<NewValue>) -> Result<(), Stop> {
        // A removal is conditional on the stored version. Removing an absent key changes nothing.
        let state = if value.is_some() { &mut self.touch(key)?.state } else { &mut self.read(key)?.state };
        if value.is_none() && state.entry.is_none() {
            return Ok(());
        }
        let replaced = match &state.entry {
            Some(KeyEntry { value: EntryValue::InMemory(bytes), .. }) => bytes.len(),
            _ => 0,
        };
        let old_id = state.entry.as_ref().map_or(0, |entry| entry.kind.collection);
        let new_id = value.as_ref().map_or(0, |value| value.kind.collection);
        let added = value.as_ref().map_or(0, |value| value.bytes.len());
        let growth = value.as_ref().map_or(Growth::Shrinks, |value| value.growth);
        let was_changed = std::mem::replace(&mut state.is_changed, true);
        // A receipt replaces the item that was popped.
        state.has_grown |= growth == Growth::Grows && !key.starts_with(RECEIPTS);
        state.has_shrunk |= growth == Growth::Shrinks;
        // Each change of an element writes the same head.
        if was_changed
            && new_id > 0
            && let (Some(old), Some(new)) = (&state.entry, &value)
            && (old.kind, old.expires_at) == (new.kind, new.expires_at)
        {
            self.effects.changes = true;
            return Ok(());
        }
        state.is_timed |= value.as_ref().is_some_and(|value| value.expires_at > 0);
        state.lease = value.as_ref().and_then(|value| lease_in(value.expires_at)).map(lease_key);
        state.entry = value.map(|NewValue { bytes, expires_at, kind, .. }| KeyEntry {
            version: PENDING_VERSION,
            expires_at,
            kind,
            database: 0,
            value: EntryValue::InMemory(Arc::new(bytes)),
        });
        self.effects.changes = true;
        self.elements.note_head(old_id, new_id);
        if let Some(presence) = &mut self.presence {
            presence.note(&self.cells.all[self.cells.find(key).expect("it has been touched")]);
        }
        self.meter.release(replaced);
        self.meter.hold(added)
    }

    fn cached(&mut self, key: &[u8], located: &Located) -> Result<Option<Arc<Vec<u8>>>, Stop> {
        let id = (Box::from(key), located.version);
        if let Some(value) = self.cached.get(&id) {
            return Ok(Some(Arc::clone(value)));
        }
        let bytes = located.value_bytes as usize;
        if self.cached_bytes + bytes > self.meter.memory_left() / CACHE_PART {
            return Ok(None);
        }
        self.cached_bytes += bytes;
        self.meter.hold(bytes)?;
        let value =
            self.load(&StoredValue { key: key.into(), range: 0..located.value_bytes, located: located.clone() })?;
        Ok(Some(Arc::clone(self.cached.entry(id).or_insert(Arc::new(value)))))
    }

    fn take_written(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Stop> {
        let state = &mut self.touch(key)?.state;
        // The value of an earlier run is shared with the state for a rollback.
        let taken = match &mut state.entry {
            Some(KeyEntry { value: EntryValue::InMemory(bytes), .. }) => Arc::get_mut(bytes).map(std::mem::take),
            _ => None,
        };
        self.meter.release(taken.as_ref().map_or(0, Vec::len));
        Ok(taken)
    }

    fn write(
        &mut self,
        AtomicWrite { operations, session, counts, reply, .. }: AtomicWrite<'_>,
    ) -> CommandResult<'static> {
        assert!(session.is_none(), "blind writes in a session take the direct path");
        let mut existed = 0;
        for (number, operation) in operations.iter().enumerate() {
            let expected = match *operation {
                Operation::Set { .. } | Operation::SetWithLife { .. } | Operation::Remove { .. } if !counts => continue,
                Operation::CompareAndSet { expected: version, .. }
                | Operation::Check { version, .. }
                | Operation::End { version, .. } => Some(version),
                _ => None,
            };
            let current = self.read(operation.key())?.state.entry.as_ref().map_or(0, |entry| entry.version);
            let must_exist = matches!(operation, Operation::Delete { .. } | Operation::Present { .. });
            if expected.is_some_and(|expected| expected != current) || (must_exist && current == 0) {
                return Ok(reply(WriteResult::Refused {
                    operation: u16::try_from(number).unwrap_or(u16::MAX),
                    current,
                }));
            }
            if current > 0 {
                existed += 1;
            }
        }
        for operation in operations {
            let key = operation.key();
            match operation.change() {
                Some(Change::Stored { value, life }) => {
                    self.put(key, Some(NewValue::string(value.to_vec(), life)))?;
                    self.notify(KeyEvent::new(EventClass::String, "set", key));
                    if life > 0 && lease_in(life).is_none() {
                        self.notify(KeyEvent::new(EventClass::Generic, "expire", key));
                    }
                }
                Some(Change::Removed) => {
                    if self.lists_events() && self.get(key)?.is_some() {
                        self.notify(KeyEvent::new(EventClass::Generic, "del", key));
                    }
                    self.put(key, None)?;
                }
                None => {}
            }
        }
        Ok(reply(WriteResult::Written { version: PENDING_VERSION, existed }))
    }

    fn depend_on_prefix(&mut self, prefix: &[u8]) -> Result<(), Stop> {
        let Some(store) = self.base.source.store() else { return Ok(()) };
        self.has_listed = true;
        // The run would not see the keys that other groups of the batch have added.
        if self.cells.runs > 1 {
            return Err(self.end_run(Reason::Listing));
        }
        if self.cells.listed.covers(prefix) {
            return Ok(());
        }
        if self.cells.listed.is_empty() {
            self.cells.listed_from = store.applied();
        }
        self.cells.listed.add(prefix);
        if self.is_solo {
            return Ok(());
        }
        let overdue = store.expired(self.base.expired_at, OVERDUE_KEYS_MAX);
        self.anchor();
        // Reading removes them. Otherwise the transaction would list keys that it then finds absent.
        for (key, _) in overdue {
            if self.cells.listed.covers(&key) {
                self.read(&key)?;
            }
        }
        Ok(())
    }

    fn depend_on_lease(&mut self, key: &[u8]) -> Result<(), Stop> {
        let cell = self.touch(key)?;
        // A read would remove an overdue lease, which is left to the Raft thread.
        cell.state.is_read |= !cell.is_expired;
        Ok(())
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize, copy: &mut dyn FnMut(&[u8])) -> Result<bool, Stop> {
        self.anchor().is_timed = true;
        let database = split_database(prefix).map_or(0, |(database, _)| database);
        let (presence, source) = self.presence(database);
        let stored = |after: &[u8], limit| source.names(prefix, after, limit);
        let (names, more) = presence.names(prefix, after, limit, NAMES_BYTES_MAX, stored);
        self.note_read_without_cell();
        self.meter.charge(names.len(), 0)?;
        for name in names {
            copy(&name);
        }
        Ok(more)
    }

    fn count_after(&self, prefix: &[u8], after: &[u8]) -> Result<u64, Stop> {
        Ok(self.base.source.store().map_or(0, |store| count_after(store, prefix, after)))
    }

    fn last_key(&self, prefix: &[u8]) -> Result<Option<Box<[u8]>>, Stop> {
        let database_of = |key: &[u8]| split_database(key).map(|(database, _)| database);
        let database = database_of(prefix).unwrap_or(0);
        let in_batch = self.cells.all.iter().filter(|cell| cell.state.entry.is_some()).map(|cell| &*cell.key);
        let last_in_batch = in_batch.filter(|key| database_of(key) == Some(database)).max().map(Box::from);
        Ok(self.base.source.store().and_then(|store| last_key(store, prefix)).max(last_in_batch))
    }

    fn count(&mut self, database: u8) -> Result<u64, Stop> {
        self.anchor().is_timed = true;
        let stored = if database == 0 { self.base.source.count() } else { key_count(self.applied(), database) };
        self.note_read_without_cell();
        let (presence, _) = self.presence(database);
        Ok(stored.saturating_add_signed(presence.added))
    }

    fn publish(
        &mut self,
        ChannelMessage { channel, payload }: ChannelMessage<'_>,
        shared: &SharedState,
    ) -> Result<usize, Stop> {
        self.anchor();
        let receivers = shared.channels.receivers(channel);
        self.meter.hold(MESSAGE_OVERHEAD + channel.len() + payload.len() + receivers * DELIVERY_OVERHEAD)?;
        let message = (channel.to_vec(), payload.to_vec());
        if self.logs_messages() {
            self.logged_bytes += message_op(&message).bytes();
            self.effects.changes = true;
            self.effects.logged_messages.push(message);
            self.size_without_keys().check_so_far(self.cells.level)?;
        } else {
            self.effects.messages.push(message);
        }
        Ok(receivers)
    }

    fn audit(&mut self, act: AuditedAct) {
        // More would exceed the audit log's limit anyway.
        const ACTS_MAX: usize = 256;
        let acts = &mut self.effects.acts;
        if acts.len() < ACTS_MAX && acts.iter().all(|earlier| earlier.what != act.what) {
            acts.push(act);
        }
    }

    fn lists_events(&self) -> bool {
        self.cells.events.is_some()
    }

    fn notify(&mut self, event: KeyEvent<'_>) {
        let is_wanted = self.cells.events.is_some_and(|settings| settings.has(event.class));
        if !is_wanted || self.effects.has_lost_events || split_database(event.key).is_none() {
            return;
        }
        // Events must not make a command fail.
        let bytes_max = (entry_bytes_max() / EVENTS_PART).min(self.meter.memory_left());
        if self.begin_optional_write() && self.effects.events.len() + event.bytes() <= bytes_max {
            event.append_to(&mut self.effects.events);
            self.effects.changes = true;
        } else {
            self.effects.has_lost_events = true;
        }
    }

    fn was_changed_in_batch(&self, key: &[u8]) -> bool {
        let number = self.cells.find(key);
        self.touched.iter().any(|(cell, before)| Some(*cell) == number && before.is_changed)
    }

    fn is_unchanged(&mut self, key: &[u8], since: u64) -> Result<bool, Stop> {
        let cell = self.read(key)?;
        if cell.state.is_changed || cell.is_expired || cell.version > since {
            return Ok(false);
        }
        cell.state.is_watched_absent = cell.version == 0;
        Ok(cell.version > 0 || !self.base.source.removed_after(key, since))
    }

    fn note_delivery(&mut self) {
        if let Some(balance) = &mut self.balance {
            balance.note_delivery();
        }
    }

    fn begin_optional_write(&mut self) -> bool {
        self.effects.has_optional_write = self.allows_optional_writes;
        self.allows_optional_writes
    }

    fn run_again(&mut self, position: Option<StepPosition>) -> Result<(), Stop> {
        self.effects.runs_again = true;
        self.effects.step_position = position.map(Box::new);
        Ok(())
    }

    fn step_position(&self) -> Option<&StepPosition> {
        self.step_position.as_deref()
    }

    fn has_effects(&self) -> bool {
        self.effects.are_visible()
    }

    fn values(&self) -> Option<&Values> {
        self.base.source.values()
    }

    fn applied_state(&mut self) -> Result<&Values, Stop> {
        self.is_solo = true;
        self.anchor();
        Ok(self.base.source.values().expect("a source for solo jobs has values"))
    }

    fn write_alone(&mut self, ops: &[Op<'_>]) -> Result<(), Stop> {
        let in_use = |key: &[u8]| (self.base.busy)(key).or_else(|| self.cells.find(key).map(|_| key.into()));
        if let Some(key) = used_keys(ops).find_map(in_use) {
            return Err(Stop::KeyBusy(key));
        }
        let mut entry = SoloEntry::new(ops, self.cells.level)?;
        self.meter.hold(entry.record.len() + used_keys(ops).count() * KEY_OVERHEAD)?;
        self.anchor();
        for key in changed_keys(ops) {
            if self.cells.find(key).is_none() {
                let cell = self.cells.add(key, None, false);
                self.cells.all[cell].is_claimed = true;
                self.touched.push((cell, CellState::default()));
            }
        }
        entry.compared = used_keys(ops).filter(|key| self.cells.find(key).is_none()).map(Key::from).collect();
        self.cells.bytes += entry.record.len();
        let (first_cell, _) = self.touched[0];
        self.cells.solo_entries.push((first_cell, entry));
        self.effects.changes = true;
        Ok(())
    }

    fn chain_end(&self, key: &[u8]) -> Option<ChainLink> {
        self.cells.chain_end(key)
    }

    fn write_link(&mut self, ops: &[Op<'_>], key: &[u8], link: ChainLink) -> Result<(), Stop> {
        if link.position > 0 {
            self.cells.release_chain_end(key);
        }
        self.write_alone(ops)?;
        let entry = self.cells.solo_entries.len() - 1;
        if link.position > 0 {
            summary::mark_chained(&mut self.cells.solo_entries[entry].1.record);
        }
        let cell = self.cells.find(key).expect("the put has claimed its key");
        self.cells.chains.insert(cell, (link, entry));
        Ok(())
    }
}
