//! Turns the groups of a batch into records.

use crate::keyspace::cells::{Cell, Key};
use crate::replica::event::{Request, Slot};
use crate::replica::permissions::Permissions;
use crate::storage::files::record::{Operation, bind_index, encode_if_sound};
use crate::storage::files::reserved::NEVER;
use std::collections::BTreeMap;

/// What a batch submits to the Raft thread.
#[derive(Debug, Default)]
pub(crate) struct BatchEntries {
    /// One write for each record.
    pub(crate) requests: Vec<Request>,
    pub(crate) records: Vec<u8>,
    /// The groups that wrote nothing, and wait for ReadIndex.
    pub(crate) confirmations: Vec<Slot>,
    /// See [`ClientBatch::timed`](crate::replica::event::ClientBatch::timed).
    pub(crate) timed: u64,
    /// Milliseconds until the last deadline of a command.
    pub(crate) timeout_ms: u32,
    /// `Open` if a command relies on there being no users, otherwise `Root`. Permissions of users are checked by conditions in the entries.
    pub(crate) permissions: Permissions,
}

/// The read set and write set of one group.
#[derive(Debug, Default)]
pub(super) struct Footprint<'a> {
    pub(super) cells: Vec<&'a Cell>,
    /// The versions of the user records that authorized its commands.
    users: BTreeMap<Box<[u8]>, u64>,
    pub(super) is_open: bool,
}

impl Footprint<'_> {
    /// Records that a command of the group ran with these permissions.
    pub(super) fn rely_on(&mut self, permissions: &Permissions) {
        match permissions {
            // Keep the oldest version: if the record has changed since, the first commands ran with outdated permissions.
            Permissions::User(record) if !self.users.contains_key(&record.key) => _ = self.users.insert(record.key.clone(), record.version),
            Permissions::Open => self.is_open = true,
            _ => {}
        }
    }

    pub(super) fn writes(&self) -> bool {
        self.cells.iter().any(|cell| cell.writes())
    }

    pub(super) fn is_timed(&self) -> bool {
        self.cells.iter().any(|cell| cell.state.is_timed)
    }

    pub(super) fn watches_absent_key(&self) -> bool {
        self.cells.iter().any(|cell| cell.state.is_watched_absent)
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.cells.iter().filter(|cell| !cell.key.is_empty()).map(|cell| cell.key.clone()).collect()
    }

    /// Returns the versions that a group without writes has read.
    pub(super) fn versions(&self) -> Vec<(&[u8], u64)> {
        let read = self.cells.iter().filter(|cell| cell.state.is_read).map(|cell| (&*cell.key, cell.version));
        self.users.iter().map(|(key, version)| (&**key, *version)).chain(read).collect()
    }

    /// Appends the group's record. Returns false if the record format cannot hold it.
    ///
    /// `applied` is the applied index from before the batch. An absent key that is set and removed again is back at version 0, so if such a
    /// key is watched, the replica also checks for removals after that index.
    pub(super) fn encode(&self, records: &mut Vec<u8>, applied: u64) -> bool {
        let users = self.users.iter().map(|(key, version)| Operation::Check { key, version: *version });
        let mut operations: Vec<Operation<'_>> = users.chain(self.cells.iter().flat_map(|cell| cell.operations())).collect();
        if operations.is_empty() {
            operations.push(Operation::Check { key: NEVER, version: 0 });
        }
        let start = records.len();
        let is_valid = encode_if_sound(records, &operations);
        if is_valid && self.watches_absent_key() {
            bind_index(&mut records[start..], applied);
        }
        is_valid
    }
}
