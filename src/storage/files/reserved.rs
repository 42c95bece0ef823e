//! Reserved keys: internal replicated state, stored among the clients' keys. Clients cannot access these keys, and SCAN skips their range.
//! The log, hints, merges, snapshots, backups and the state hash treat them like any other key.
//!
//! A reserved key is [`PREFIX`], a kind (1 byte), then an id. Kind 3 is the clock and 4 is users; 1 and 2 are set aside for leases and
//! sessions.

/// Reserved keys begin with these bytes.
pub const PREFIX: &[u8] = b"\xffapexkv\0";
/// An upper bound for all reserved keys.
pub const LAST: &[u8] = b"\xffapexkv\0\xff";
/// The key of the clock record. Its expiry field holds the leader time at which a leader wrote it, but it never expires.
pub const CLOCK: &[u8] = b"\xffapexkv\0\x03\0\0\0\0\0\0\0\0";

/// The prefix of the keys of user records; the user's name follows. These records are updated but never removed.
pub const USERS: &[u8] = b"\xffapexkv\0\x04";

/// The key of a user's record.
pub fn user_key(name: &[u8]) -> Box<[u8]> {
    [USERS, name].concat().into()
}

/// A key that never exists. The entry of a procedure that uses no keys has the absence of this key as its only condition. Committing that
/// entry proves that this node is still the leader.
pub const NEVER: &[u8] = b"\xffapexkv\0\0";

/// Whether a key is reserved.
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(PREFIX)
}

/// The prefix that [`rename_legacy`] adds to a key.
pub(crate) const RENAMED: &str = "migrated:";

/// Returns the new name for a key written by the legacy release (commit 5e1ee27), which had no reserved keys, or `None` if it keeps its
/// name. A key that already looks renamed is renamed again, so that no two keys collide.
pub(crate) fn rename_legacy(key: &[u8]) -> Option<Vec<u8>> {
    let mut rest = key;
    while let Some(shorter) = rest.strip_prefix(RENAMED.as_bytes()) {
        rest = shorter;
    }
    is_reserved(rest).then(|| [RENAMED.as_bytes(), key].concat())
}
