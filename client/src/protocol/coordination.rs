//! The commands WATCH, LEASE and SESSION of the native protocol. Their command and status bytes are constants, because
//! [`Command`](super::Command) and [`Status`](super::Status) cannot get new variants. Only a request that uses one of
//! these features gets one of the new statuses.
//!
//! Leases and sessions need feature level 2. Below it, they get `ERROR` with a text that names `apexkv-client upgrade`.
//! A node of release 0.1.0 returns `BAD_REQUEST` for all three commands.
//!
//! # Watches
//!
//! A *revision* is a log index; a key's version is the revision of its last write. Any node serves watches.
//!
//! [`WATCH`] needs an extended frame, whose request id names the watch. The first one dedicates the connection to WATCH
//! and PING, and each gets any number of responses. The key is a prefix or a key. The value is: flags u8, cluster id
//! u128, *seen* u64.
//!
//! The client has everything up to the revision *seen*. Cluster id 0 matches any cluster; another cluster's id resets
//! *seen* to 0. A node waits up to 5 s until it has applied *seen*, and then returns `BUSY`.
//!
//! Responses are `OK` with kind u8, cluster id u128, revision u64, and the fields below. Any other status ends the
//! watch.
//!
//! | kind | fields | meaning |
//! |---|---|---|
//! | [`WATCH_EVENTS`] | count u32, items | the watch is complete up to *revision*. Also sent without items every 5 s |
//! | [`WATCH_STATE`] | flags u8, count u32, items | a page of the range at *revision*, which is at least *seen*. Events follow from the next revision |
//! | [`WATCH_ENDED`] | | the response to [`WATCH_CANCEL`], and the last one with [`WATCH_STATE_ONLY`] |
//!
//! An item is: deleted u8, key length u32, value length u32, version u64, created u64, key, value. *Created* is the
//! revision that orders the waiters of a lock, and equals the version. The version of a deletion is its revision, and
//! expiry looks like deletion.
//!
//! Events come in revision order, each once, and a revision is never split over two responses. The state is sent
//! instead if *seen* is 0, or if the node's history no longer reaches back to it. A first page discards any incomplete
//! state before it.
//!
//! # Leases
//!
//! A lease has an id from 1 to 2^63 - 1 and a TTL. A TXN write attaches its key to the lease `id` with the TTL field
//! [`LEASED`] + `id`. When the lease expires or is revoked, its keys are deleted. A key state reports the lease's
//! remaining time as the key's TTL.
//!
//! | value of [`LEASE`] | effect | payload of `OK` |
//! |---|---|---|
//! | `1`, TTL u64 (ms) | grants a lease | id u64 |
//! | `2`, id u64 | renews it: its TTL starts again | TTL u64 (ms) |
//! | `3`, id u64 | revokes it, and waits until its keys are deleted | |
//!
//! LEASE takes no key. A request that names a missing lease gets [`GONE`]; for a revocation, that also means that the
//! keys are deleted. Only the user who was granted a lease, or an admin, may renew or revoke it. Granting a lease or
//! opening a session needs write permission on some key. All three are safe to repeat: a lease whose id was lost
//! expires.
//!
//! # Sessions
//!
//! A session makes a write safe to repeat. The session has a version, and each write checks and advances it in the
//! write's own log entry. So once one attempt is applied, all others are refused with [`REPEATED`]. A refused write
//! leaves the session unchanged.
//!
//! In the [extended header](super::Extension) of a SET, DEL, CAS, TXN, UPDATE or of an AUTH that stores a user,
//! *Session* is the id, *Sequence* the session's version, and *RequestId* is the same in all attempts. After `OK`, the
//! session has the version of the write. A session has one write in flight, and expires when it has had none for its
//! TTL. Reads ignore the session, and so does a TXN without writes.
//!
//! | value of [`SESSION`] | effect | payload of `OK` |
//! |---|---|---|
//! | `1`, TTL u16 (s) | opens a session | id u64, version u64 |
//! | `2` | *fence*: an empty write in the header's session, after which no earlier attempt can be applied | version u64 |
//! | `3` | *query*: reads the header's session linearizably | version u64, RequestId u64 of the last write, result |
//!
//! SESSION takes no key. The *result* is what followed the version in the response to an UPDATE: 8 bytes or nothing. A
//! query for a missing session gets [`REPEATED`] with 0. Opening gets `ERROR` if the cluster cannot take a session for
//! now, as with a full disk or index; the client then writes without one.

/// Command: watch a key or a prefix.
pub const WATCH: u8 = 0x0e;
/// Command: grant, renew or revoke a lease.
pub const LEASE: u8 = 0x0c;
/// Command: open, fence or query a session.
pub const SESSION: u8 = 0x0f;

/// Status: the session does not have the version that the request names. The payload is its version (u64; 0: it is
/// gone). No effect.
pub const REPEATED: u8 = 0x08;
/// Status: the lease has expired, was revoked, or never existed. The payload is a message. No effect.
pub const GONE: u8 = 0x09;

/// Flag of a WATCH: the key is a whole key, not a prefix.
pub const WATCH_EXACT: u8 = 1;
/// Flag of a WATCH: items have no values.
pub const WATCH_KEYS_ONLY: u8 = 2;
/// Flag of a WATCH: start with the state, even if events since *seen* are available.
pub const WATCH_WITH_STATE: u8 = 4;
/// Flag of a WATCH: send the state, and end.
pub const WATCH_STATE_ONLY: u8 = 8;
/// Flag of a WATCH: end the watch with this request id.
pub const WATCH_CANCEL: u8 = 128;
/// Kind of a WATCH response: changes.
pub const WATCH_EVENTS: u8 = 1;
/// Kind of a WATCH response: a page of the state.
pub const WATCH_STATE: u8 = 2;
/// Kind of a WATCH response: the watch has ended.
pub const WATCH_ENDED: u8 = 3;
/// Flag of a page of the state: it is the first.
pub const STATE_FIRST: u8 = 1;
/// Flag of a page of the state: it is the last.
pub const STATE_LAST: u8 = 2;

/// First byte of a LEASE's value: grant.
pub const LEASE_GRANT: u8 = 1;
/// First byte of a LEASE's value: renew.
pub const LEASE_RENEW: u8 = 2;
/// First byte of a LEASE's value: revoke.
pub const LEASE_REVOKE: u8 = 3;
/// The minimum TTL of a lease, in milliseconds. The maximum is that of a key.
pub const LEASE_TTL_MIN: u64 = 100;
/// Added to a lease's id in the TTL field of a TXN write.
pub const LEASED: u64 = 1 << 63;

/// First byte of a SESSION's value: open.
pub const SESSION_OPEN: u8 = 1;
/// First byte of a SESSION's value: fence.
pub const SESSION_FENCE: u8 = 2;
/// First byte of a SESSION's value: query.
pub const SESSION_QUERY: u8 = 3;
