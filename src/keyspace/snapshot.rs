//! The view for reads: the applied state, read on the client's thread. It looks up locations under a short lock, and
//! the encoder copies the values later.

use crate::keyspace::cells::Key;
use crate::keyspace::database::{copy_keys, count_after, key_count};
use crate::keyspace::elements::delta::Delta;
use crate::keyspace::elements::{Elements, Origin};
use crate::keyspace::entry::Form;
use crate::keyspace::meter::{DirectLimits, DirectMeter};
use crate::keyspace::session::SessionWrite;
use crate::keyspace::txn::{EntryValue, KeyEntry, KeyspaceView, Stop};
use crate::replica::event::TransactionReads;
use crate::replica::outcome::{Outcome, Transacted};
use crate::replica::time::ClockSample;
use crate::service::limits::{NAMES_BYTES_MAX, READ_KEYS_MAX};
use crate::service::pubsub::ChannelMessage;
use crate::service::replies::format::unreadable;
use crate::service::replies::reply::StoredValue;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::Operation;
use crate::storage::files::value_type::ValueType;
use smallvec::SmallVec;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The applied state, for one command.
pub(crate) struct SnapshotView<'a> {
    values: &'a Values,
    /// The term in which this node leads.
    term: u64,
    /// What the Raft thread found at the command's position in the log.
    supplied: Option<Outcome>,
    has_looked_up: bool,
    level: u32,
    /// At most the usual limits. Beyond them, the read ends with [`Stop::NeedsExecutor`].
    pub(crate) limits: &'static DirectLimits,
    /// `None` until the command opens a collection.
    opened: Option<Box<Opened>>,
}

/// A key that a command has looked up as a head.
struct OpenHead {
    key: Key,
    entry: Option<KeyEntry>,
    /// Always empty, apart from its cache.
    delta: Delta,
}

impl OpenHead {
    fn id(&self) -> u64 {
        self.entry.as_ref().map_or(0, |entry| entry.kind.collection)
    }

    fn version(&self) -> u64 {
        self.entry.as_ref().map_or(0, |entry| entry.version)
    }
}

/// The collections that a command has opened.
#[derive(Default)]
struct Opened {
    heads: SmallVec<OpenHead, 1>,
    /// The positions of all heads but the first. Most commands have no others, and so allocate no map.
    by_key: BTreeMap<Key, usize>,
    by_id: BTreeMap<u64, usize>,
    meter: DirectMeter,
}

impl Opened {
    fn find(&self, key: &[u8]) -> Option<usize> {
        if *self.heads.first()?.key == *key { Some(0) } else { self.by_key.get(key).copied() }
    }

    fn with_id(&self, id: u64) -> &OpenHead {
        &self.heads[if self.heads[0].id() == id { 0 } else { self.by_id[&id] }]
    }

    fn add(&mut self, head: OpenHead) -> &OpenHead {
        let position = self.heads.len();
        if position > 0 {
            self.by_key.insert(Arc::clone(&head.key), position);
            self.by_id.entry(head.id()).or_insert(position);
        }
        self.heads.push(head);
        &self.heads[position]
    }
}

impl<'a> SnapshotView<'a> {
    pub(crate) fn new(values: &'a Values, term: u64, level: u32, supplied: Option<Outcome>) -> SnapshotView<'a> {
        SnapshotView { values, term, supplied, has_looked_up: false, level, limits: &DirectLimits::USUAL, opened: None }
    }

    pub(crate) fn has_opened_collections(&self) -> bool {
        self.opened.is_some()
    }

    /// Whether the command has seen one state. If it has opened several keys, that holds only if none of them has
    /// changed since.
    pub(crate) fn is_consistent(&self) -> bool {
        let Some(Opened { heads, .. }) = self.opened.as_deref().filter(|opened| opened.heads.len() > 1) else {
            return true;
        };
        let versions: Vec<_> = heads.iter().map(|head| (&*head.key, head.version())).collect();
        self.values.store.is_unchanged(&versions, None)
    }

    fn open(&mut self, key: &[u8]) -> Result<&OpenHead, Stop> {
        let opened = self.opened.get_or_insert_default();
        if let Some(position) = opened.find(key) {
            return Ok(&opened.heads[position]);
        }
        // An earlier `get` may have seen another state.
        if self.has_looked_up && opened.heads.is_empty() {
            return Err(Stop::NeedsExecutor);
        }
        self.has_looked_up = true;
        let mut entry = self.values.store.lookup(key).map(KeyEntry::from);
        if let Some(head) = &mut entry {
            load_inline(key, head, |stored| load(self.values, stored))?;
        }
        let head_bytes = entry.as_ref().filter(|head| head.kind.is_collection()).map_or(0, |head| head.value.len());
        opened.meter.charge(1, size_of::<OpenHead>() + head_bytes)?;
        Ok(opened.add(OpenHead { key: key.into(), entry, delta: Delta::default() }))
    }

    /// Allows only one lookup per command, because a second one could see a later state.
    fn look_up_once(&mut self) -> Result<(), Stop> {
        if self.has_looked_up {
            return Err(Stop::NeedsExecutor);
        }
        self.has_looked_up = true;
        Ok(())
    }
}

impl KeyspaceView for SnapshotView<'_> {
    fn now(&mut self) -> ClockSample {
        self.values.time.sample()
    }

    fn level_for(&self, _: Feature) -> Result<u32, Stop> {
        Ok(self.level)
    }

    fn head(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.open(key)?.entry.clone())
    }

    fn form(&mut self, key: &[u8], value_type: ValueType) -> Result<Form, Stop> {
        Ok(Form::of_loaded(self.open(key)?.entry.as_ref(), value_type))
    }

    fn elements(&self, id: u64) -> Result<Elements<'_>, Stop> {
        let head = self.opened.as_ref().expect("the id came from a head").with_id(id);
        let origin = Origin { store: &self.values.store, key: &head.key, version: head.version() };
        Ok(Elements { id, origin: Some(origin), delta: &head.delta })
    }

    fn has_field_timers(&self) -> bool {
        self.values.store.has_field_timers()
    }

    fn field_expiry_time(&mut self, _: &[u8]) -> Result<u64, Stop> {
        let now = self.now();
        if self.term > 0 && self.term == now.leader.term {
            Ok(now.expiry_time(0).real)
        } else {
            Err(Stop::NeedsExecutor)
        }
    }

    fn charge(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        let meter = &mut self.opened.get_or_insert_default().meter;
        meter.charge(elements, bytes)?;
        if meter.kept_bytes() > self.limits.bytes { Err(Stop::NeedsExecutor) } else { Ok(()) }
    }

    fn count_visits(&mut self, count: usize) -> Result<(), Stop> {
        self.opened.get_or_insert_default().meter.count_visits(count, self.limits.time)
    }

    fn kept_bytes(&self) -> usize {
        self.opened.as_ref().map_or(0, |opened| opened.meter.kept_bytes())
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        if self.opened.is_some() {
            return self.head(key);
        }
        self.look_up_once()?;
        Ok(match self.supplied.take() {
            None => self.values.store.lookup(key).map(KeyEntry::from),
            Some(Outcome::Found(located)) => Some(located.into()),
            Some(_) => None,
        })
    }

    fn peek(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.values.store.lookup(key).map(Into::into))
    }

    fn get_all(&mut self, keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        if keys.len() > READ_KEYS_MAX {
            // The executor takes the index lock for one key at a time.
            return Err(Stop::NeedsExecutor);
        }
        self.look_up_once()?;
        let (index, found) = self.values.store.lookup_all(keys);
        Ok((index, found.into_iter().map(|located| located.map(KeyEntry::from)).collect()))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        load(self.values, stored)
    }

    fn write_and_read(
        &mut self,
        _: &[Operation<'_>],
        _: Option<SessionWrite>,
        _: TransactionReads,
    ) -> Result<Transacted, Stop> {
        if let Some(Outcome::Transacted(done)) = self.supplied.take() { Ok(*done) } else { Err(Stop::NeedsExecutor) }
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize, copy: &mut dyn FnMut(&[u8])) -> Result<bool, Stop> {
        Ok(copy_keys(&self.values.store, prefix, after, limit, NAMES_BYTES_MAX, copy))
    }

    fn count_after(&self, prefix: &[u8], after: &[u8]) -> Result<u64, Stop> {
        Ok(count_after(&self.values.store, prefix, after))
    }

    fn count(&mut self, database: u8) -> Result<u64, Stop> {
        Ok(key_count(&self.values.store, database))
    }

    fn publish(&mut self, message: ChannelMessage<'_>, shared: &SharedState) -> Result<usize, Stop> {
        Ok(shared.channels.publish(self.term, message))
    }

    fn store(&self) -> Result<&Values, Stop> {
        Ok(self.values)
    }
}

/// Brings the value of an inline collection into memory. Does nothing for other keys.
pub(super) fn load_inline(
    key: &[u8],
    entry: &mut KeyEntry,
    load: impl FnOnce(&StoredValue<'_>) -> Result<Vec<u8>, Stop>,
) -> Result<(), Stop> {
    let is_inline = entry.kind.is_collection() && entry.kind.collection == 0;
    if is_inline && let EntryValue::Stored(located) = &entry.value {
        let bytes = load(&StoredValue { key: key.into(), located: located.clone(), range: 0..0 })?;
        entry.value = EntryValue::InMemory(Arc::new(bytes));
    }
    Ok(())
}

/// Copies a stored value, or the whole value of a head. Corruption aborts the whole transaction.
pub(crate) fn load(values: &Values, StoredValue { key, located, range }: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
    let mut value = Vec::new();
    let read = if located.kind().is_collection() {
        values.read_head(key, located, &mut value)
    } else {
        values.read(key, located, range.clone(), &mut value)
    };
    read.map_err(|error| Stop::Abort(unreadable(&error)))?;
    Ok(value)
}
