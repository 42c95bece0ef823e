//! Turns the groups of a batch into records.

use crate::keyspace::cells::{Cell, Encoding, Key};
use crate::keyspace::elements::delta::Delta;
use crate::keyspace::overlay::{OwnedMessage, message_op};
use crate::keyspace::solo_entry::SoloEntry;
use crate::keyspace::typed_puts;
use crate::replica::event::{ClientBatch, Request, Slot};
use crate::replica::permissions::Permissions;
use crate::replica::reads::EarlyRead;
use crate::service::limits::entry_bytes_max;
use crate::service::pubsub::keyspace::EventSettings;
use crate::storage::files::event_list::{EventClass, KeyEvent};
use crate::storage::files::feature::Feature;
use crate::storage::files::origin::OriginReplies;
use crate::storage::files::record::{
    self, MAX_OPERATIONS, Op, Operation, RecordLimits, append_op, bind_index, bind_term, encode_ops_if_valid,
};
use crate::storage::files::reserved::{LISTED, NEVER};
use crate::storage::files::summary;
use crate::storage::index::prefixes::Prefixes;
use crate::storage::index::store::Store;
use std::collections::{BTreeMap, BTreeSet};

/// The entries and reads that a batch submits to the Raft thread.
#[derive(Debug, Default)]
pub(crate) struct BatchEntries {
    /// The term to which the entries are bound, or 0.
    pub(crate) term: u64,
    /// One write for each record.
    pub(crate) requests: Vec<Request>,
    pub(crate) records: Vec<u8>,
    /// The client of each command in the entries.
    pub(crate) writers: Vec<u64>,
    /// The groups that wrote nothing, and wait for ReadIndex.
    pub(crate) confirmations: Vec<Slot>,
    /// See [`ClientBatch::timed`].
    pub(crate) timed: u64,
    /// Milliseconds until the last deadline of a command.
    pub(crate) timeout_ms: u32,
    /// `Open` if a command relies on there being no users, otherwise `Root`. Permissions of users are checked by
    /// conditions in the entries.
    pub(crate) permissions: Permissions,
}

impl BatchEntries {
    /// Returns the writes and the reads for the Raft thread, which sends their outcomes to `client`.
    pub(crate) fn into_requests<C: Clone>(self, client: C) -> (Option<ClientBatch<C>>, Vec<EarlyRead<C>>) {
        let BatchEntries { term, requests, mut records, timed, timeout_ms: deadline_ms, permissions: rights, .. } =
            self;
        let read = |slot| EarlyRead { client: client.clone(), slot, term, deadline_ms };
        let reads = self.confirmations.into_iter().map(read).collect();
        if requests.is_empty() {
            return (None, reads);
        }
        bind_term(&mut records, term);
        (Some(ClientBatch { client, requests, records, barrier: None, deadline_ms, timed, rights }), reads)
    }
}

pub(super) fn warn_of_lost_events() {
    log::warn!(
        target: "notifications_lost",
        "keyspace notifications are lost: a transaction has too many, or the disk is full"
    );
}

/// The read set and write set of one group.
#[derive(Debug, Default)]
pub(super) struct Footprint<'a> {
    pub(super) cells: Vec<&'a Cell>,
    /// The changes to its large collections, by id.
    pub(super) deltas: Vec<(u64, &'a Delta)>,
    /// If the group is a solo job that writes: its entry. The cells then only hold the keys that it changes.
    pub(super) solo: Option<&'a SoloEntry>,
    /// A [`LISTED`] key for each prefix that it has listed.
    listed: Vec<Vec<u8>>,
    /// The versions of the user records that authorized its commands.
    users: BTreeMap<Box<[u8]>, u64>,
    pub(super) is_open: bool,
    pub(super) messages: Vec<OwnedMessage>,
    pub(super) events: Vec<u8>,
    /// Whether the entry lists `events`. Even an empty list keeps the leader from deriving other events.
    lists_events: bool,
    /// The replies to its forwarded requests.
    pub(super) origins: Vec<OriginReplies>,
}

impl Footprint<'_> {
    /// Records that a command of the group ran with these permissions.
    pub(super) fn rely_on(&mut self, permissions: &Permissions) {
        match permissions {
            // Keep the oldest version: if the record has changed since, the first commands ran with outdated
            // permissions.
            Permissions::User(record) if !self.users.contains_key(&record.key) => {
                self.users.insert(record.key.clone(), record.version);
            }
            Permissions::Open => self.is_open = true,
            _ => {}
        }
    }

    pub(super) fn set_listed(&mut self, prefixes: &Prefixes) {
        self.listed = prefixes.iter().map(|prefix| [LISTED, prefix].concat()).collect();
    }

    /// Has the entry list the events of its commands, after those of the overdue keys that the commands have met.
    pub(super) fn list_events(&mut self, settings: EventSettings) {
        self.lists_events = self.solo.is_none();
        if settings.has(EventClass::Expired as u8) {
            let mut expired = Vec::new();
            for cell in self.cells.iter().filter(|cell| cell.is_expired && cell.writes()) {
                KeyEvent::new(EventClass::Expired, "expired", &cell.key).append_to(&mut expired);
            }
            self.events.splice(..0, expired);
        }
    }

    /// Whether it writes a key whose lease is gone. It then fails until that key has expired.
    pub(super) fn awaits_expiry(&self, store: &Store) -> bool {
        let is_gone = |lease: &[u8]| store.lookup(lease).is_none();
        self.cells.iter().filter_map(|cell| cell.state.lease).any(|lease| is_gone(&lease))
            || self.solo.is_some_and(|solo| solo.leases.iter().any(|lease| is_gone(lease)))
    }

    pub(super) fn writes(&self) -> bool {
        self.solo.is_some()
            || !self.messages.is_empty()
            || !self.events.is_empty()
            || self.cells.iter().any(|cell| cell.writes())
    }

    pub(super) fn is_timed(&self) -> bool {
        self.cells.iter().any(|cell| cell.state.is_timed)
    }

    pub(super) fn watches_absent_key(&self) -> bool {
        self.cells.iter().any(|cell| cell.state.is_watched_absent)
    }

    fn is_bound(&self) -> bool {
        self.watches_absent_key() || !self.listed.is_empty()
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.cells.iter().filter(|cell| !cell.key.is_empty()).map(|cell| cell.key.clone()).collect()
    }

    /// Returns the versions that a group without writes has read.
    pub(super) fn versions(&self) -> Vec<(&[u8], u64)> {
        let read = self.cells.iter().filter(|cell| cell.state.is_read).map(|cell| (&*cell.key, cell.version));
        self.user_versions().chain(read).collect()
    }

    pub(super) fn user_versions(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.users.iter().map(|(key, version)| (&**key, *version))
    }

    /// Appends the group's record. Returns false if the record format cannot hold it.
    ///
    /// `applied` is an index at which its reads were valid. An absent key that is set and removed again is back at
    /// version 0, so if such a key is watched, the replica also checks for removals after that index. For
    /// listed prefixes, it checks for any change.
    pub(super) fn encode(&self, records: &mut Vec<u8>, applied: u64, level: u32) -> bool {
        let start = records.len();
        let mut fits = self.encode_changes(records, applied, level);
        for message in &self.messages {
            fits = fits && append_op(records, start, &message_op(message));
        }
        if self.lists_events {
            fits = fits && self.append_events(records, start);
        }
        for origin in &self.origins {
            fits = fits && origin.append_to(records, start);
        }
        if fits {
            summary::write(&mut records[start..]);
        } else {
            records.truncate(start);
        }
        if fits && self.solo.is_none() {
            let space_use = self.cells.iter().map(|cell| cell.state.space_use).max().unwrap_or_default();
            space_use.note_in(&mut records[start..]);
        }
        fits
    }

    /// Events must not count against the limits of a command.
    fn append_events(&self, records: &mut Vec<u8>, start: usize) -> bool {
        let fits = self.events.is_empty() || records.len() - start + self.events.len() <= entry_bytes_max();
        if !fits {
            warn_of_lost_events();
        }
        append_op(records, start, &Op::Events(if fits { &self.events } else { &[] }))
    }

    fn encode_changes(&self, records: &mut Vec<u8>, applied: u64, level: u32) -> bool {
        if let Some(solo) = self.solo
            && self.listed.is_empty()
        {
            records.extend_from_slice(&solo.record);
            return true;
        }
        let has_bulk_records = Feature::BulkRecords.is_available_at(level);
        let states = || self.cells.iter().map(|cell| &cell.state);
        let shrinks =
            has_bulk_records && states().any(|state| state.has_shrunk) && !states().any(|state| state.has_grown);
        let mut ops = self.ops(Encoding { is_typed: shrinks, shrinks });
        let origin_bytes: usize = self.origins.iter().map(OriginReplies::bytes).sum();
        let message_bytes: usize = self.messages.iter().map(|message| message_op(message).bytes()).sum();
        let appended_bytes = message_bytes + self.events.len() + origin_bytes;
        if typed_puts::are_due(ops.iter().copied(), appended_bytes, level) {
            drop(ops);
            ops = self.ops(Encoding { is_typed: true, shrinks });
        }
        if ops.is_empty() {
            ops.push(Operation::Check { key: NEVER, version: 0 }.into());
        }
        let start = records.len();
        let is_valid = encode_ops_if_valid(records, &ops, RecordLimits::at(level));
        if is_valid && self.is_bound() {
            bind_index(&mut records[start..], applied);
        }
        is_valid
    }

    fn ops(&self, encoding: Encoding) -> Vec<Op<'_>> {
        let listed = self.listed.iter().map(|key| Op::from(Operation::Check { key, version: 0 }));
        let users = self.users.iter().map(|(key, version)| Op::from(Operation::Check { key, version: *version }));
        let mut ops: Vec<Op<'_>> = listed.chain(users).collect();
        if let Some(solo) = self.solo {
            ops.push(Operation::Check { key: NEVER, version: 0 }.into());
            ops.extend(record::ops(record::view(&solo.record).0.payload).flatten());
            return ops;
        }
        // The Raft thread validates only the operations before a check of `NEVER`.
        let has_separator = (self.cells.len() > MAX_OPERATIONS || !self.deltas.is_empty()) && self.is_bound();
        let ops_of_cells = |are_first: bool| {
            let is_first = move |cell: &Cell| has_separator && cell.state.is_watched_absent;
            self.cells.iter().filter(move |cell| is_first(cell) == are_first).flat_map(move |cell| cell.ops(encoding))
        };
        if has_separator {
            ops.extend(ops_of_cells(true));
            ops.push(Operation::Check { key: NEVER, version: 0 }.into());
        }
        ops.extend(ops_of_cells(false));
        if self.deltas.is_empty() {
            return ops;
        }
        let heads = self.cells.iter().filter_map(|cell| cell.state.entry.as_ref());
        let ids: BTreeSet<u64> = heads.map(|head| head.kind.collection).collect();
        for (id, delta) in &self.deltas {
            // The values of a collection that has lost its head would only be garbage.
            let has_head = ids.contains(id);
            ops.extend(
                delta
                    .iter()
                    .filter(|change| has_head || change.value.is_none())
                    .map(|change| change.op(encoding.shrinks)),
            );
        }
        ops
    }
}
