//! The keys at the target that this run has written or saved. The run changes no other key.
//!
//! | the key at the target | a batch stores it | a batch deletes it |
//! |---|---|---|
//! | is as the ledger says, or absent from both | go on | go on |
//! | was written by this run, and changed or deleted since | conflict | conflict |
//! | any other | conflict | keep it |
//!
//! The ledger holds hashes of the names, and takes about 35 bytes a key.

use crate::cli::transfer::record::{Contents, Element, Record, quote};
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

/// The status of the error for a key that both sides have written.
pub(super) const CONFLICT: &str = "CONFLICT";

/// Shows whether a key has changed.
#[derive(Clone, Copy, Debug, Default)]
#[repr(Rust, packed)]
pub(super) struct Stamp {
    /// At least the key's version or `mod_revision`; 0 in a Redis, which has neither.
    pub(super) version: u64,
    /// The hash of a string, or of a collection's type and length; 0 in etcd's protocol.
    pub(super) digest: u32,
}

/// What may happen to a key without any client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Expiry {
    #[default]
    Never,
    /// The key has a TTL or a lease, and may vanish.
    Key,
    /// Fields of the hash have TTLs, so the key may also change.
    Fields,
}

impl Expiry {
    pub(super) fn of(record: &Record) -> Expiry {
        let is_ttl = |element: &Element| matches!(element, Element::FieldTtl(..));
        match &record.contents {
            Contents::Collection(_, elements) if elements.iter().any(is_ttl) => Expiry::Fields,
            _ if record.ttl_ms.is_some() => Expiry::Key,
            _ => Expiry::Never,
        }
    }
}

/// Why a key is in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Written,
    /// The key is in the undo file, or the user was told that it is not.
    Saved,
    /// The key belongs to another client, and is only counted.
    Kept,
}

/// What a batch does to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    Store,
    Delete,
}

#[derive(Clone, Copy)]
struct Entry {
    claim: Claim,
    stamp: Stamp,
    expiry: Expiry,
}

impl Entry {
    fn matches(self, found: Option<Stamp>) -> bool {
        match found {
            _ if self.claim == Claim::Kept => found.is_none(),
            _ if self.expiry == Expiry::Fields => true,
            Some(found) => found.version <= self.stamp.version && found.digest == self.stamp.digest,
            None => self.expiry == Expiry::Key,
        }
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    hasher: RandomState,
    /// A hash table would need three times its size while it grows.
    entries: BTreeMap<u64, Entry>,
    /// The number of entries for each [`Claim`].
    counts: [u64; 3],
    /// A quoted key that was deleted since a round has last looked. It could not expire, so a client has deleted it.
    pub(super) deleted: Option<String>,
}

impl Ledger {
    fn get(&self, database: u32, key: &[u8]) -> Option<Entry> {
        self.entries.get(&self.hasher.hash_one((database, key))).copied()
    }

    pub(super) fn enter(&mut self, database: u32, key: &[u8], claim: Claim, stamp: Stamp, expiry: Expiry) {
        self.counts[claim as usize] += 1;
        if let Some(old) = self.entries.insert(self.hasher.hash_one((database, key)), Entry { claim, stamp, expiry }) {
            self.counts[old.claim as usize] -= 1;
        }
    }

    pub(super) fn forget(&mut self, database: u32, key: &[u8]) {
        if let Some(old) = self.entries.remove(&self.hasher.hash_one((database, key))) {
            self.counts[old.claim as usize] -= 1;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn count(&self, claim: Claim) -> u64 {
        self.counts[claim as usize]
    }

    pub(super) fn contains(&self, database: u32, key: &[u8]) -> bool {
        self.get(database, key).is_some()
    }

    pub(super) fn expiry(&self, database: u32, key: &[u8]) -> Expiry {
        self.get(database, key).map_or(Expiry::Never, |entry| entry.expiry)
    }

    /// Whether no other client has touched a key, which has the stamp `found` or is absent.
    pub(super) fn is_untouched(&self, database: u32, key: &[u8], found: Option<Stamp>) -> bool {
        self.get(database, key).map_or(found.is_none(), |entry| entry.matches(found))
    }

    /// Returns whether a write stays in its batch. Fails on a conflict.
    pub(super) fn admit(
        &mut self,
        database: u32,
        key: &[u8],
        found: Option<Stamp>,
        intent: Intent,
    ) -> Result<bool, Stop> {
        let is_untouched = self.is_untouched(database, key, found);
        let is_written = || self.get(database, key).is_some_and(|entry| entry.claim == Claim::Written);
        if !is_untouched && (intent == Intent::Store || is_written()) {
            return Err(conflict(&quote(database, key)));
        }
        if intent == Intent::Delete && is_written() && self.expiry(database, key) == Expiry::Never {
            self.deleted.get_or_insert_with(|| quote(database, key));
        }
        match (intent, found) {
            (Intent::Delete, None) => self.forget(database, key),
            (Intent::Delete, Some(stamp)) if !is_untouched => {
                self.enter(database, key, Claim::Kept, stamp, Expiry::Never)
            }
            _ => return Ok(true),
        }
        Ok(false)
    }
}

/// `subject` names a key or a library.
pub(super) fn conflict(subject: &str) -> Stop {
    let message = format!(
        "a client uses the target too early: it has changed the {subject}, and the move would undo that. Stop that \
         client until the move is done"
    );
    Stop { status: CONFLICT, ..Stop::failed(message) }
}

#[cfg(test)]
mod tests;
