//! Reserved keys: internal replicated state, stored among the clients' keys. Clients cannot access these keys, and SCAN
//! skips their range. The log, hints, merges, snapshots, backups and the state hash treat them like any other key.
//!
//! A reserved key is [`PREFIX`], a kind (1 byte), then an id. The kinds are 1 for leases, 2 for sessions, 3 for the
//! clock, 4 for users, 5 for the elements of collections, 6 for the keys of Redis databases other than 0, 7 for pop
//! receipts, 8 for scripts and functions, 9 for cluster settings, and 10 for the timers of hashes.

use std::borrow::Cow;

/// Reserved keys begin with these bytes.
pub const PREFIX: &[u8] = b"\xffapexkv\0";
/// An upper bound for all reserved keys.
pub const LAST: &[u8] = b"\xffapexkv\0\xff";
/// The key of the clock record. Its expiry field holds the leader time at which a leader wrote it, but it never
/// expires.
pub const CLOCK: &[u8] = b"\xffapexkv\0\x03\0\0\0\0\0\0\0\0";
/// From feature level 4 on, a clock record also writes these keys. Their expiry fields hold the real time minus the
/// leader time, and the Unix time minus the real time. [`EPOCH`] is absent while the Unix time is unknown.
pub(crate) const SKIPPED: &[u8] = b"\xffapexkv\0\x03\x01\0\0\0\0\0\0\0";
pub(crate) const EPOCH: &[u8] = b"\xffapexkv\0\x03\x02\0\0\0\0\0\0\0";
/// The prefix of all keys of the clock record.
pub(crate) const CLOCKS: &[u8] = b"\xffapexkv\0\x03";

/// The prefix of the keys of user records; the user's name follows. These records are updated but never removed.
pub const USERS: &[u8] = b"\xffapexkv\0\x04";

/// The prefixes of the keys of leases and of sessions; the id follows as 8 bytes.
pub(crate) const LEASES: &[u8] = b"\xffapexkv\0\x01";
pub(crate) const SESSIONS: &[u8] = b"\xffapexkv\0\x02";
/// The expiry field of a leased key is this plus the id of its lease. It is not a time, so resolve it before any
/// arithmetic.
pub(crate) const LEASED: u64 = 1 << 63;

/// The prefix of the keys of elements. The id of the collection follows as 8 bytes, then the element's key within it.
pub(crate) const ELEMENTS: &[u8] = b"\xffapexkv\0\x05";
/// The prefix of the keys of databases 1 to 15. The number of the database follows as 1 byte, then the name.
pub(crate) const DATABASES: &[u8] = b"\xffapexkv\0\x06";
/// The number of Redis databases.
pub(crate) const DATABASE_COUNT: u8 = 16;
/// The prefix of the keys of pop receipts. The number of the database follows as 1 byte, then a random id.
pub(crate) const RECEIPTS: &[u8] = b"\xffapexkv\0\x07";
/// The prefix of the keys of stored scripts. The SHA-1 follows, in lower-case hexadecimal digits.
const SCRIPTS: &[u8] = b"\xffapexkv\0\x08s";
/// The key of the header of the queue of stored scripts. In the key of an item, the position follows as 8 bytes.
pub(crate) const SCRIPT_QUEUE: &[u8] = b"\xffapexkv\0\x08q";
/// The prefix of the keys with the sources of libraries; the name follows.
pub(crate) const LIBRARIES: &[u8] = b"\xffapexkv\0\x08l";
/// The prefix of the keys of functions; the name follows, in lower case.
const FUNCTIONS: &[u8] = b"\xffapexkv\0\x08f";
/// The key that lists the libraries and their functions.
pub(crate) const LIBRARY_CATALOG: &[u8] = b"\xffapexkv\0\x08c";
/// The prefix of the keys of cluster settings; the name follows.
pub(crate) const SETTINGS: &[u8] = b"\xffapexkv\0\x09";
/// The prefix of the timers of hashes whose fields have TTLs. The number of the database follows as 1 byte, then the
/// name. A timer has a deadline, but never expires.
pub(crate) const FIELD_TIMERS: &[u8] = b"\xffapexkv\0\x0a";

/// The key of the setting for read leases, present while they are on. The Raft thread reads no values, so the expiry
/// field holds the promise time in milliseconds. It never expires.
pub(crate) const READ_LEASES: &[u8] = b"\xffapexkv\0\x09read-leases";

/// The keys of the settings for keyspace notifications.
pub(crate) const EVENT_CLASSES: &[u8] = b"\xffapexkv\0\x09notify-keyspace-events";
pub(crate) const EVENT_NAMES: &[u8] = b"\xffapexkv\0\x09keyspace-event-names";

/// The key of the setting `read-only`. The Raft thread reads no values, so the key exists only while the setting is on.
pub(crate) const READ_ONLY: &[u8] = b"\xffapexkv\0\x09read-only";

/// The key whose value is the Unix time in milliseconds (u64) at which the last stored backup began.
pub(crate) const LAST_BACKUP: &[u8] = b"\xffapexkv\0\x09last-backup";

/// The key of the time record of a backup.
pub(crate) const BACKUP_TIME: &[u8] = b"\xffapexkv\0\x09backup-time";
/// No etcd watch starts below this revision, because another cluster may have issued the earlier ones. The value is
/// decimal.
pub(crate) const WATCH_FLOOR: &[u8] = b"\xffapexkv\0\x09etcd-watch-floor";

/// The prefix of the keys with the positions of archivers.
pub(crate) const ARCHIVERS: &[u8] = b"\xffapexkv\0\x09archiver:";

/// The key that says how recent the copy of an archive is; see `service/cluster/archivers.rs`.
pub(crate) const ARCHIVE_COPY: &[u8] = b"\xffapexkv\0\x09archive-copy";

/// The prefix of the keys that link a restored cluster to its source; see `lineage.rs`.
pub(crate) const LINEAGE: &[u8] = b"\xffapexkv\0\x09ancestor:";

/// The key whose value encrypts the tokens of the etcd API.
pub(crate) const TOKEN_KEY: &[u8] = b"\xffapexkv\0\x09etcd-token-key";

/// The key of a lease or a session, or the prefix of the elements of a collection.
pub(crate) type IdKey = [u8; LEASES.len() + 8];

pub(crate) fn lease_key(id: u64) -> IdKey {
    id_key(LEASES, id)
}

pub(crate) fn session_key(id: u64) -> IdKey {
    id_key(SESSIONS, id)
}

/// The prefix that the keys of the elements of a collection share.
pub(crate) fn element_prefix(collection: u64) -> IdKey {
    id_key(ELEMENTS, collection)
}

/// Returns the id of the collection and the element's key within it, if this is the key of an element.
pub(crate) fn split_element(key: &[u8]) -> Option<(u64, &[u8])> {
    let (id, rest) = key.strip_prefix(ELEMENTS)?.split_first_chunk()?;
    Some((u64::from_le_bytes(*id), rest))
}

/// Returns the key under which `name` is stored in a database.
pub(crate) fn database_key(database: u8, name: &[u8]) -> Cow<'_, [u8]> {
    if database == 0 { name.into() } else { [DATABASES, &[database], name].concat().into() }
}

/// Returns the database and the name of a client's key, or `None` for a key of the system.
pub(crate) fn split_database(key: &[u8]) -> Option<(u8, &[u8])> {
    if !is_reserved(key) {
        return Some((0, key));
    }
    let (database, name) = key.strip_prefix(DATABASES)?.split_first()?;
    Some((*database, name))
}

pub(crate) fn field_timer_key(database: u8, name: &[u8]) -> Vec<u8> {
    [FIELD_TIMERS, &[database], name].concat()
}

/// Returns the database and the name of a timer's hash.
pub(crate) fn split_field_timer(key: &[u8]) -> Option<(u8, &[u8])> {
    let (database, name) = key.strip_prefix(FIELD_TIMERS)?.split_first()?;
    Some((*database, name))
}

pub(crate) fn setting_key(name: &str) -> Box<[u8]> {
    [SETTINGS, name.as_bytes()].concat().into()
}

pub(crate) fn script_key(sha: &[u8]) -> Vec<u8> {
    [SCRIPTS, &sha.to_ascii_lowercase()].concat()
}

pub(crate) fn script_queue_key(position: u64) -> Vec<u8> {
    [SCRIPT_QUEUE, &position.to_le_bytes()].concat()
}

pub(crate) fn library_key(name: &str) -> Vec<u8> {
    [LIBRARIES, name.as_bytes()].concat()
}

pub(crate) fn function_key(name: &[u8]) -> Vec<u8> {
    [FUNCTIONS, &name.to_ascii_lowercase()].concat()
}

fn id_key(prefix: &[u8], id: u64) -> IdKey {
    let mut key = IdKey::default();
    key[..prefix.len()].copy_from_slice(prefix);
    key[prefix.len()..].copy_from_slice(&id.to_le_bytes());
    key
}

/// Returns the id of the lease whose key this is, if it is one.
pub(crate) fn lease_of_key(key: &[u8]) -> Option<u64> {
    key.strip_prefix(LEASES)?.try_into().ok().map(u64::from_le_bytes)
}

/// Returns the id of the lease that an expiry field names, if it names one.
pub(crate) fn lease_in(expires_at: u64) -> Option<u64> {
    expires_at.checked_sub(LEASED)
}

/// The key of a user's record.
pub fn user_key(name: &[u8]) -> Box<[u8]> {
    [USERS, name].concat().into()
}

/// A key that never exists. The entry of a procedure that uses no keys has the absence of this key as its only
/// condition. Committing that entry proves that this node is still the leader.
pub const NEVER: &[u8] = b"\xffapexkv\0\0";

/// The prefix of more keys that never exist. A prefix that a transaction has listed follows; see `replica/listed.rs`.
pub(crate) const LISTED: &[u8] = b"\xffapexkv\0\0listed:";

/// Whether a key is reserved.
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(PREFIX)
}

/// The prefix that [`rename_legacy`] adds to a key.
pub(crate) const RENAMED: &str = "migrated:";

/// Returns the new name for a key written by the legacy release (commit 5e1ee27), which had no reserved keys, or `None`
/// if it keeps its name. A key that already looks renamed is renamed again, so that no two keys collide.
pub(crate) fn rename_legacy(key: &[u8]) -> Option<Vec<u8>> {
    let mut rest = key;
    while let Some(shorter) = rest.strip_prefix(RENAMED.as_bytes()) {
        rest = shorter;
    }
    is_reserved(rest).then(|| [RENAMED.as_bytes(), key].concat())
}
