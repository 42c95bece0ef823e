//! The native client protocol, version 1. This page is its specification. The server uses this module to parse
//! requests, and the client library to parse responses. It does no I/O and never allocates based on a length that a
//! sender announces.
//!
//! ```text
//! request            [Command 1B][KeyLen 4B][ValLen 4B][Key][Value]
//! response           [Status 1B][PayloadLen 4B][Payload]
//! extended request   [0x80|Command 1B][KeyLen 4B][ValLen 4B][RequestId 8B][Session 8B][Sequence 8B]
//!                    [DeadlineMs 4B][CRC 4B][Key][Value]
//! extended response  [0x80|Status 1B][PayloadLen 4B][RequestId 8B][CRC 4B][Payload]
//! ```
//!
//! All integers are little-endian and unsigned unless noted. The CRC of an extended frame is CRC-32 (IEEE) over all
//! other bytes of the frame.
//!
//! Requests may be pipelined; responses come in request order. [`Command`] and [`Status`] list the byte values.
//!
//! | command | key | value | payload of `OK` |
//! |---|---|---|---|
//! | SET | key | value | version u64 |
//! | GET | key | | value |
//! | DEL | key | | version of the deletion u64 |
//! | CAS | key | expected version u64 (0: the key must be absent), new value | version u64 |
//! | GETV | key | | version u64, value |
//! | SCAN | prefix, may be empty | options (see below) | page (see below) |
//! | PING | | up to 1,024 bytes | the same bytes |
//! | STATUS | | | JSON |
//! | BACKUP | | see [`Command::Backup`] | |
//! | TXN | | parts (see below) | version u64, key states (see below) |
//! | UPDATE | key | operation (see below) | version u64, result |
//! | MEMBER | | action (see below) | progress u8, text |
//! | AUTH | user name | action (see below) | |
//! | PEEK | key or prefix | max age u32 (ms), min index u64; for a prefix, also SCAN options | see below |
//! | WATCH, LEASE, SESSION | | see [`coordination`] | |
//!
//! The SCAN options are: limit u32 (0 means 1,000), flags u8 (1: keys only), cursor (the last key of the previous page,
//! or empty). A page is: more u8 (1: there are further keys), then for each pair: key length u32, value length u32,
//! version u64, key, value.
//!
//! With the flags 4 and no cursor, a SCAN returns the number of keys with the prefix (u64) instead of a page, and
//! ignores the limit. A node of release 0.1.0 returns `BAD_REQUEST`.
//!
//! # Transactions
//!
//! A TXN checks, writes and reads several keys atomically. If a condition fails, nothing takes effect. The value starts
//! with four u16 counts: conditions, writes, reads and *otherwise* reads. The parts follow in that order:
//!
//! | part | fields |
//! |---|---|
//! | condition | test u8 (1: the key has this version, 0 if absent; 2: the key exists), key length u32, version u64 (0 for test 2), key |
//! | write | kind u8 (1 set, 2 delete; + 16: return the key's previous state), key length u32, value length u32, TTL u64, key, value |
//! | read, otherwise | kind u8 (1 with the value, 2 without), key length u32, key |
//!
//! A *TTL* is in milliseconds from now, at most 2^62; 0 means no expiry. A key never expires early. It expires late by
//! any time during which the cluster has no leader, and by up to 10 s after a restart of all nodes. All reads return
//! the key until it has expired. A later write without a TTL removes the expiry. A delete has TTL 0 and no value. A TTL
//! from 2^63 on names a [lease](coordination#leases).
//!
//! | status | payload | |
//! |---|---|---|
//! | OK | version u64, a key state for each write of kind + 16, then one for each read | reads see the state after the writes |
//! | CONFLICT | version u64, condition u16, a key state for each *otherwise* | first failed condition and its key's version; no effect |
//!
//! A *key state* is: version u64 (0: the key is absent), remaining TTL u64 (milliseconds; 0: no expiry), value length
//! u32 (2^32 - 1: omitted), value. The value is omitted if the key is absent, if the read has kind 2, if the node
//! cannot read it, or if the preceding values already total 64 MiB. Use GETV to read an omitted value.
//!
//! A TXN has at most 1,024 parts in total. It may not write a key twice, but it may check and write the same key. If it
//! has more than one write, its conditions and writes may total at most 1 MiB, counting keys, values and up to 17 bytes
//! per part. The frame size limit applies to the whole TXN. A TXN without writes is a read: it sees all its keys in one
//! snapshot, and *version* is that snapshot's log index.
//!
//! Keys that start with the bytes `ff "apexkv" 00` are reserved for the system. No request may name one, and SCAN skips
//! them.
//!
//! # Updates
//!
//! An UPDATE is an atomic read-modify-write of one key. Many clients may update the same key concurrently without
//! having to retry.
//!
//! | value | effect | payload of `OK` |
//! |---|---|---|
//! | `1`, number i64 | adds; an absent key counts as 0 | version u64, sum i64 |
//! | `2`, bytes | appends; an absent key counts as empty | version u64, length u64 |
//! | `3`, TTL u64, condition u8 | sets the TTL if the condition holds | version u64 |
//! | `4`, bytes | stores the value, keeping the expiry time | version u64 |
//!
//! The condition is 0: always; 1: the key has no TTL; 2: it has one; 3: the new expiry time is later; 4: it is earlier.
//!
//! * A number is stored as decimal text without spaces, plus sign or leading zeros.
//! * Operations 1, 2 and 4 keep the key's expiry time.
//! * Operation 3 returns `NOT_FOUND` if the key is absent, and `CONFLICT` with its version if the condition fails.
//! * `ERROR`, with no effect, means that the value is not a number, the sum overflows 64 bits, or the result exceeds
//!   the node's limits.
//! * An UPDATE may return `BUSY` if other commands write the key continuously.
//! * On one connection, an UPDATE and a request of another kind do not run concurrently, so pipelines should not
//!   alternate between them.
//!
//! If plain writes to its key force an UPDATE to retry repeatedly, further writes to that key wait for it, for up to a
//! second.
//!
//! Updates that the leader executes in one group share a *version*, even updates of the same key. Do not use it as the
//! expected version of a CAS, which could then overwrite another client's update. Use GETV to get the version that
//! belongs to a value.
//!
//! # Stale reads
//!
//! Any node serves a PEEK from its local data, even while the cluster has no leader. The payload of `OK` is index u64,
//! age u32, and then the payload of a GETV, or of a SCAN if the request has SCAN options. `NOT_FOUND` also carries
//! index and age. The response reflects every write made more than *age* milliseconds ago, and every log entry up to
//! *index*. There is one exception: a partitioned leader notices the partition only after the election timeout. Until
//! then, it and the nodes that still hear from it may return data older than the *age* they report.
//!
//! `BUSY` means that the data is older than *max age* (2^32 - 1 accepts any age), or that *index* is below *min index*.
//! To read its own writes, a client sends the highest version it has seen as *min index*.
//!
//! # Membership changes
//!
//! A MEMBER request changes the cluster's membership or its leader. Its value is action u8, flags u8, member number u32
//! and a text:
//!
//! | action | flags | number | text |
//! |---|---|---|---|
//! | 1 add | 2: it stays a learner | 0 | the `--id` of the new node |
//! | 2 remove | 1: even if the cluster will tolerate fewer failures | the member | |
//! | 3 promote a learner to voter | | the member | |
//! | 4 replace | | the member to replace | the `--id` of the new node; empty to keep the same id |
//! | 5 transfer leadership | | the new leader | |
//! | 6 raise the feature level to the highest that all members support | | 0 | |
//! | 7 turn read leases on or off | 1: on | with flag 1, the promise time in ms; 0 for the election timeout | |
//!
//! *Progress* is 0 if the change is complete, 1 while it is in progress or waiting, and 2 if it must be confirmed with
//! flag 1. The leader does not remember the request after responding, so the client repeats it until it is complete.
//! Repeating is safe because member numbers are never reused. `ERROR` gives the reason why a change is not possible,
//! and the remedy.
//!
//! # Users
//!
//! A cluster with users returns `DENIED` to clients that are not logged in, and for requests that the user has no
//! permission for. PING and STATUS need no login, but STATUS reveals little to an unauthenticated client.
//!
//! | value of AUTH | effect | payload of `OK` |
//! |---|---|---|
//! | `1`, secret | logs in; later requests on the connection run as this user | |
//! | `3`, expected version u64 (0: none), record | stores the user's record if it has this version; an empty one removes it | version u64 |
//! | `4`, limit u32, cursor (a name, or empty) | lists users; the key is empty | a SCAN page of names and records |
//! | `5` | asks this node who has used the older one of two secrets; the key is empty | JSON: [`crate::user::OldSecretReport`] |
//!
//! The last three require an admin. [`crate::user`] specifies the record format. A failed login changes nothing, but the
//! third failure closes the connection. A follower may return `NOT_LEADER` to a login, because it may not know the user
//! yet. Clients should wait for the response to a login before they send requests.
//!
//! # Compatibility
//!
//! Within version 1, no byte described here changes its meaning. Releases may add commands, actions and parts of
//! existing commands, and statuses. A node returns `BAD_REQUEST` for an unknown command. A client should treat an
//! unknown status as `UNKNOWN`.
//!
//! # Invalid and slow requests
//!
//! A malformed request gets `BAD_REQUEST`, and the connection stays usable. After a length above the node's limits or a
//! CRC mismatch, the node returns `BAD_REQUEST` and closes the connection.
//!
//! A request must arrive in full within 10 s of its first byte, plus 1 s for each 256 KiB received. Otherwise the node
//! closes the connection, after sending `BUSY` if it lacked the memory to receive the request. An incomplete request
//! has no effect.
//!
//! With TLS, the same bytes travel inside the session. Set `TCP_NODELAY`: the node sends nothing after the client's
//! last handshake message, so Nagle's algorithm would delay the first request by about 40 ms.

pub mod archive;
pub mod coordination;
pub mod export;

use byteorder::{ByteOrder, LE};

/// Version of the protocol, as STATUS reports it.
pub const PROTOCOL_VERSION: u64 = 1;
/// Header size of a plain request.
pub const REQUEST_HEADER: usize = 9;
/// Header size of an extended request.
pub const EXTENDED_REQUEST_HEADER: usize = 41;
/// Header size of a plain response.
pub const RESPONSE_HEADER: usize = 5;
/// Header size of an extended response.
pub const EXTENDED_RESPONSE_HEADER: usize = 17;
/// The bit of the first byte that marks an extended frame.
pub const EXTENDED: u8 = 0x80;
/// Default maximum key length.
pub const DEFAULT_MAX_KEY: u32 = 64 << 10;
/// The longest value that every release accepts by default. From 0.5.0 on, the default is [`LARGEST_VALUE`].
pub const DEFAULT_MAX_VALUE: u32 = 16 << 20;
/// The longest key that a node can accept, whatever its flags.
pub const LARGEST_KEY: usize = 1 << 20;
/// The longest value that a node can accept, whatever its flags.
pub const LARGEST_VALUE: usize = 64 << 20;
/// Maximum payload of a PING.
pub const MAX_PING: u32 = 1024;
/// The number of pairs in a SCAN page if the request's limit is 0.
pub const SCAN_DEFAULT_LIMIT: u32 = 1_000;
/// The maximum number of pairs in a SCAN page.
pub const SCAN_MAX_LIMIT: u32 = 10_000;
/// A SCAN page ends with the pair that reaches this size.
pub const SCAN_PAGE_BYTES: usize = 4 << 20;
/// Flag of a SCAN: keys without values.
pub const SCAN_KEYS_ONLY: u8 = 1;
/// Flag of a SCAN: the number of keys instead of a page.
pub const SCAN_COUNT: u8 = 4;
/// First byte of a BACKUP's value: open a backup of the current state.
pub const BACKUP_OPEN: u8 = 0;
/// First byte of a BACKUP's value: send the next chunk.
pub const BACKUP_NEXT: u8 = 1;
/// First byte of a BACKUP's value: record that a backup has been stored.
pub const BACKUP_RECORD: u8 = 2;
/// The approximate size of a backup chunk. A single record may be larger.
pub const BACKUP_PART_BYTES: usize = 1 << 20;

/// The maximum number of parts in a TXN.
pub const TXN_PARTS_MAX: usize = 1024;
/// The maximum total size of the conditions and writes of a TXN with several writes.
pub const TXN_BYTES_MAX: usize = 1 << 20;
/// Once the values in a TXN response reach this size, the remaining values are omitted.
pub const TXN_ANSWER_BYTES: usize = 64 << 20;
/// The maximum TTL, in milliseconds.
pub const TXN_LIFE_MAX: u64 = 1 << 62;
/// First byte of an AUTH's value: log in.
pub const AUTH_LOGIN: u8 = 1;
/// First byte of an AUTH's value: store a user's record.
pub const AUTH_PUT: u8 = 3;
/// First byte of an AUTH's value: list users.
pub const AUTH_LIST: u8 = 4;
/// The whole value of an AUTH without a key: ask a node who has used the older one of two secrets. The response is JSON.
pub const AUTH_OLD_SECRETS: u8 = 5;
/// Added to the kind of a TXN write: return the key's previous state.
pub const TXN_RETURNS: u8 = 16;
/// The value length that marks an omitted value.
pub const NOT_SENT: u32 = u32::MAX;

/// The command byte of a request. No command uses 0x0a, 0x0d or 0x20 to 0x7f: a connection that starts with one of
/// these speaks the Redis protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Command {
    /// Store a value.
    Set = 0x01,
    /// Read a value.
    Get = 0x02,
    /// Delete a key.
    Del = 0x03,
    /// Store a value if the key's version is as expected.
    Cas = 0x04,
    /// Read version and value.
    Getv = 0x05,
    /// Read a page of keys.
    Scan = 0x06,
    /// Echo.
    Ping = 0x07,
    /// The node's state as JSON.
    Status = 0x08,
    /// Stream a snapshot of all data, in chunks. Takes no key. Only the leader serves it, and the snapshot includes
    /// every write that was acknowledged before the backup was opened.
    ///
    /// The value `0` (1 byte) opens a backup. The payload is: id u64, cluster id u128, term u64 and index u64 of the
    /// last entry in the snapshot, and an estimate u64 of the size of all records. A connection has at most one
    /// backup; a new one replaces it. A backup is closed when the connection closes, when it has been read to the end,
    /// or after 60 s without a read. Returns `BUSY` if too many are open.
    ///
    /// The value `1`, id u64, position u64 (17 bytes) reads the next chunk. The payload is: more u8 (1 if further
    /// chunks follow), next position u64, record count u32, the records. Positions number the chunks from 0, and each
    /// chunk is sent only once. Returns `BAD_REQUEST` for any other id or position, and `ERROR` if a stored record is
    /// corrupt. [`crate::backup`] describes the records.
    ///
    /// The value `2`, age u64 (ms) records, for monitoring, that the client has stored a backup that it opened so long
    /// ago. The payload is empty. It needs no open backup, and is safe to repeat. Returns `ERROR` below feature
    /// level 2.
    Backup = 0x09,
    /// Check, write and read several keys atomically.
    Txn = 0x0b,
    /// Atomically read, modify and write one key.
    Update = 0x10,
    /// Read possibly stale data from any node.
    Peek = 0x11,
    /// Change the membership, or transfer leadership.
    Member = 0x12,
    /// Log in, and manage users.
    Auth = 0x13,
}

impl Command {
    /// The command of a byte without the extended bit; `None` if it is unknown.
    pub fn from_byte(byte: u8) -> Option<Command> {
        use Command::{Auth, Backup, Cas, Del, Get, Getv, Member, Peek, Ping, Scan, Set, Status, Txn, Update};
        [Set, Get, Del, Cas, Getv, Scan, Ping, Status, Backup, Txn, Update, Peek, Member, Auth]
            .into_iter()
            .find(|command| *command as u8 == byte)
    }

    /// Whether a lost response leaves the outcome unknown. MEMBER is not included, because it is safe to repeat.
    pub fn is_write(self) -> bool {
        matches!(self, Command::Set | Command::Del | Command::Cas | Command::Txn | Command::Update | Command::Auth)
    }
}

/// The status byte of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Status {
    /// Done. A write is committed and durable on a majority.
    Ok = 0x00,
    /// Rejected; the payload is a message for the user. No effect.
    Error = 0x01,
    /// The key is absent. No effect.
    NotFound = 0x02,
    /// The node is not the leader. The payload is the leader's address, or empty. No effect.
    NotLeader = 0x03,
    /// The write may have taken effect, or may still do so. The payload is a message.
    Unknown = 0x04,
    /// A condition failed. The payload starts with the key's current version (u64; 0: the key is absent). No effect.
    Conflict = 0x05,
    /// The node is overloaded; try again later. The payload is a message. No effect.
    Busy = 0x06,
    /// The request is malformed, too large or unknown. The payload is a message. No effect.
    BadRequest = 0x07,
    /// The client is not logged in or lacks the permission. The payload is a message. No effect.
    Denied = 0x0a,
}

impl Status {
    /// The status of a byte without the extended bit. An unknown one counts as [`Status::Unknown`].
    pub fn from_byte(byte: u8) -> Status {
        use Status::{BadRequest, Busy, Conflict, Denied, Error, NotFound, NotLeader, Ok, Unknown};
        let known = [Ok, Error, NotFound, NotLeader, Unknown, Conflict, Busy, BadRequest, Denied];
        known.into_iter().find(|status| *status as u8 == byte).unwrap_or(Unknown)
    }

    /// The name in documentation and JSON output.
    pub fn name(self) -> &'static str {
        match self {
            Status::Ok => "OK",
            Status::Error => "ERROR",
            Status::NotFound => "NOT_FOUND",
            Status::NotLeader => "NOT_LEADER",
            Status::Unknown => "UNKNOWN",
            Status::Conflict => "CONFLICT",
            Status::Busy => "BUSY",
            Status::BadRequest => "BAD_REQUEST",
            Status::Denied => "DENIED",
        }
    }
}

/// The additional fields of an extended request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extension {
    /// Echoed in the response.
    pub request_id: u64,
    /// The id of the request's [session](coordination#sessions), or 0 for none.
    pub session: u64,
    /// The version of the session's last write.
    pub sequence: u64,
    /// Timeout in milliseconds; 0 selects the server's default.
    pub deadline_ms: u32,
    /// CRC over all other bytes of the frame.
    pub crc: u32,
}

/// The header of a request. The lengths are not checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The command byte without the extended bit.
    pub command: u8,
    /// Length of the key.
    pub key_length: u32,
    /// Length of the value.
    pub value_length: u32,
    /// Present for an extended frame.
    pub extension: Option<Extension>,
}

impl RequestHeader {
    /// Parses the header at the start of `bytes`; `None` if it is incomplete. [`RequestHeader::lengths`] can return the
    /// lengths before the rest of an extended header has arrived.
    pub fn parse(bytes: &[u8]) -> Option<RequestHeader> {
        let (key_length, value_length) = Self::lengths(bytes)?;
        let extended = bytes[0] & EXTENDED != 0;
        if extended && bytes.len() < EXTENDED_REQUEST_HEADER {
            return None;
        }
        let extension = extended.then(|| Extension {
            request_id: LE::read_u64(&bytes[9..]),
            session: LE::read_u64(&bytes[17..]),
            sequence: LE::read_u64(&bytes[25..]),
            deadline_ms: LE::read_u32(&bytes[33..]),
            crc: LE::read_u32(&bytes[37..]),
        });
        Some(RequestHeader { command: bytes[0] & !EXTENDED, key_length, value_length, extension })
    }

    /// The lengths of key and value; `None` if `bytes` has fewer than 9 bytes.
    pub fn lengths(bytes: &[u8]) -> Option<(u32, u32)> {
        (bytes.len() >= REQUEST_HEADER).then(|| (LE::read_u32(&bytes[1..]), LE::read_u32(&bytes[5..])))
    }

    /// Size of the header.
    pub fn header_bytes(&self) -> usize {
        if self.extension.is_some() { EXTENDED_REQUEST_HEADER } else { REQUEST_HEADER }
    }

    /// Size of the whole frame.
    pub fn frame_bytes(&self) -> usize {
        self.header_bytes() + self.key_length as usize + self.value_length as usize
    }
}

/// The CRC of an extended request.
pub fn request_crc(frame: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&frame[..37]);
    hasher.update(&frame[EXTENDED_REQUEST_HEADER..]);
    hasher.finalize()
}

/// Appends a plain request to `out`.
pub fn encode_request(out: &mut Vec<u8>, command: Command, key: &[u8], value: &[&[u8]]) {
    let value_length: usize = value.iter().map(|part| part.len()).sum();
    out.push(command as u8);
    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
    out.extend_from_slice(&(value_length as u32).to_le_bytes());
    out.extend_from_slice(key);
    for part in value {
        out.extend_from_slice(part);
    }
}

/// Appends an extended request to `out`. Computes the CRC, ignoring the one in `extension`.
pub fn encode_extended_request(out: &mut Vec<u8>, command: Command, key: &[u8], value: &[&[u8]], extension: Extension) {
    encode_raw_request(out, command as u8, key, value, extension);
}

/// Like [`encode_extended_request`], for any command byte, such as those of [`coordination`].
pub fn encode_raw_request(out: &mut Vec<u8>, command: u8, key: &[u8], value: &[&[u8]], extension: Extension) {
    let start = out.len();
    let value_length: usize = value.iter().map(|part| part.len()).sum();
    out.push(command | EXTENDED);
    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
    out.extend_from_slice(&(value_length as u32).to_le_bytes());
    out.extend_from_slice(&extension.request_id.to_le_bytes());
    out.extend_from_slice(&extension.session.to_le_bytes());
    out.extend_from_slice(&extension.sequence.to_le_bytes());
    out.extend_from_slice(&extension.deadline_ms.to_le_bytes());
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(key);
    for part in value {
        out.extend_from_slice(part);
    }
    let crc = request_crc(&out[start..]);
    LE::write_u32(&mut out[start + 37..], crc);
}

/// Appends a response to `out`. It is extended if there is a request id.
pub fn encode_response(out: &mut Vec<u8>, status: Status, payload: &[&[u8]], request_id: Option<u64>) {
    encode_raw_response(out, status as u8, payload, request_id);
}

/// Like [`encode_response`], for any status byte, such as those of [`coordination`].
pub fn encode_raw_response(out: &mut Vec<u8>, status: u8, payload: &[&[u8]], request_id: Option<u64>) {
    let start = out.len();
    let length: usize = payload.iter().map(|part| part.len()).sum();
    out.push(if request_id.is_some() { status | EXTENDED } else { status });
    out.extend_from_slice(&(length as u32).to_le_bytes());
    if let Some(id) = request_id {
        out.extend_from_slice(&id.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
    }
    for part in payload {
        out.extend_from_slice(part);
    }
    if request_id.is_some() {
        let crc = response_crc(&out[start..]);
        LE::write_u32(&mut out[start + 13..], crc);
    }
}

/// The CRC of an extended response.
pub fn response_crc(frame: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&frame[..13]);
    hasher.update(&frame[EXTENDED_RESPONSE_HEADER..]);
    hasher.finalize()
}

/// A response's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponseHeader {
    /// The status of the response.
    pub status: Status,
    /// Length of the payload.
    pub payload_length: u32,
    /// Request id and CRC of an extended response.
    pub extended: Option<(u64, u32)>,
}

impl ResponseHeader {
    /// Parses the header of a response; `None` if it is incomplete.
    pub fn parse(bytes: &[u8]) -> Option<ResponseHeader> {
        if bytes.len() < RESPONSE_HEADER {
            return None;
        }
        let extended = bytes[0] & EXTENDED != 0;
        if extended && bytes.len() < EXTENDED_RESPONSE_HEADER {
            return None;
        }
        Some(ResponseHeader {
            status: Status::from_byte(bytes[0] & !EXTENDED),
            payload_length: LE::read_u32(&bytes[1..]),
            extended: extended.then(|| (LE::read_u64(&bytes[5..]), LE::read_u32(&bytes[13..]))),
        })
    }

    /// Size of the header in bytes.
    pub fn header_bytes(&self) -> usize {
        if self.extended.is_some() { EXTENDED_RESPONSE_HEADER } else { RESPONSE_HEADER }
    }
}
