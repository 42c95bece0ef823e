//! The keys and leases of the in-memory node, and the commands on them; see [`crate::testing`]. Requests are validated
//! only for the errors that a user of this crate can make.

use super::reply::{Reply, random};
use crate::protocol::coordination::{GONE, LEASE_GRANT, LEASE_RENEW, LEASE_REVOKE, LEASE_TTL_MIN, LEASED};
use crate::protocol::{AUTH_LOGIN, Command, LARGEST_VALUE, MAX_PING, NOT_SENT, PROTOCOL_VERSION, SCAN_DEFAULT_LIMIT};
use crate::protocol::{
    SCAN_KEYS_ONLY, SCAN_MAX_LIMIT, SCAN_PAGE_BYTES, Status, TXN_BYTES_MAX, TXN_LIFE_MAX, TXN_PARTS_MAX, TXN_RETURNS,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::time::{Duration, Instant};

/// The prefix of system keys.
pub(super) const RESERVED: &[u8] = b"\xffapexkv\0";
/// The value of a MEMBER request that raises the feature level.
const UPGRADE: [u8; 6] = [6, 0, 0, 0, 0, 0];

/// Status and payload.
type StatusAndPayload = (Status, Vec<u8>);

/// A stored value. It is removed once it has expired.
#[derive(Clone, Debug)]
struct StoredValue {
    version: u64,
    value: Vec<u8>,
    expiry: Expiry,
}

/// When a key is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expiry {
    Never,
    At(Instant),
    /// With the lease of this id.
    Lease(u64),
}

#[derive(Clone, Copy, Debug)]
struct StoredLease {
    ttl_ms: u64,
    expires_at: Option<Instant>,
}

/// A write of one key.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) revision: u64,
    pub(super) key: Vec<u8>,
    /// `None` for a deletion.
    pub(super) value: Option<Vec<u8>>,
}

/// All keys and leases.
#[derive(Debug, Default)]
pub(super) struct MemoryStore {
    last_version: u64,
    values: BTreeMap<Vec<u8>, StoredValue>,
    leases: BTreeMap<u64, StoredLease>,
    /// No key or lease expires before this time.
    next_expiry: Option<Instant>,
    /// The changes since the last [`MemoryStore::take_changes`].
    changes: Vec<Change>,
}

fn bad_request(reason: &str) -> StatusAndPayload {
    (Status::BadRequest, reason.as_bytes().to_vec())
}

fn expiry_time(ttl_ms: u64) -> Option<Instant> {
    // A TTL that overflows the clock is treated as no expiry.
    if ttl_ms == 0 { None } else { Instant::now().checked_add(Duration::from_millis(ttl_ms)) }
}

fn gone(lease: u64) -> Reply {
    Reply {
        status: GONE,
        payload: format!("lease {lease:x} has expired, was revoked, or never existed; grant a new one").into_bytes(),
    }
}

impl MemoryStore {
    pub(super) fn handle(&mut self, command: Command, key: &[u8], value: &[u8], address: SocketAddr) -> Reply {
        let is_key_allowed = match command {
            Command::Scan | Command::Peek | Command::Auth => true,
            Command::Ping | Command::Status | Command::Backup | Command::Txn | Command::Member => key.is_empty(),
            Command::Set | Command::Get | Command::Del | Command::Cas | Command::Getv | Command::Update => {
                !key.is_empty()
            }
        };
        if !is_key_allowed || key.starts_with(RESERVED) {
            return Reply::bad_request("a key is missing, reserved or not allowed");
        }
        let is_value_allowed = match command {
            Command::Get | Command::Getv | Command::Del | Command::Status => value.is_empty(),
            Command::Set => value.len() <= LARGEST_VALUE,
            _ => true,
        };
        if !is_value_allowed {
            return Reply::bad_request("a value is not allowed or too long");
        }
        Reply::from(match command {
            Command::Auth if value.first() == Some(&AUTH_LOGIN) => (Status::Ok, vec![]),
            Command::Auth => (Status::Error, b"an in-memory node has no users".to_vec()),
            Command::Backup => (Status::Error, b"an in-memory node does not support backups".to_vec()),
            Command::Member if value == UPGRADE => (Status::Ok, b"\0the cluster is at feature level 2".to_vec()),
            Command::Member => (Status::Error, b"an in-memory node does not support membership changes".to_vec()),
            Command::Txn => return self.transact(value).unwrap_or_else(|| Reply::bad_request("a malformed TXN")),
            Command::Update => self.update(key, value).unwrap_or_else(|| bad_request("a malformed UPDATE")),
            Command::Peek => self.peek(key, value),
            Command::Set => self.store(key, value, Expiry::Never),
            Command::Get => {
                self.values.get(key).map_or((Status::NotFound, vec![]), |stored| (Status::Ok, stored.value.clone()))
            }
            Command::Getv => self.versioned(key, &[]),
            Command::Del if !self.values.contains_key(key) => (Status::NotFound, vec![]),
            Command::Del => {
                let version = self.next_version();
                self.remove(key);
                (Status::Ok, version)
            }
            Command::Cas => match value.split_first_chunk() {
                Some((expected, value)) => self.compare_and_set(key, u64::from_le_bytes(*expected), value),
                None => bad_request("a CAS begins with a version of 8 bytes"),
            },
            Command::Scan => self.page(key, value, &[]),
            Command::Ping if value.len() <= MAX_PING as usize => (Status::Ok, value.to_vec()),
            Command::Ping => bad_request("a PING of more than 1024 bytes"),
            Command::Status => (Status::Ok, self.status(address)),
        })
    }

    /// Serves a LEASE.
    pub(super) fn lease(&mut self, value: &[u8]) -> Reply {
        let Ok([action, number @ ..]) = <[u8; 9]>::try_from(value) else {
            return Reply::bad_request("a LEASE has 9 bytes of value");
        };
        let number = u64::from_le_bytes(number);
        match action {
            LEASE_GRANT if (LEASE_TTL_MIN..=TXN_LIFE_MAX).contains(&number) => {
                let id = (random() % LEASED).max(1);
                self.start_lease(id, number);
                Reply::ok(&id.to_le_bytes())
            }
            LEASE_GRANT => Reply::bad_request("the TTL of a lease is from 100 ms to 2^62 ms"),
            LEASE_RENEW | LEASE_REVOKE if !(1..LEASED).contains(&number) => {
                Reply::bad_request("a lease id is from 1 to 2^63 - 1")
            }
            LEASE_RENEW if let Some(&StoredLease { ttl_ms, .. }) = self.leases.get(&number) => {
                self.start_lease(number, ttl_ms);
                Reply::ok(&ttl_ms.to_le_bytes())
            }
            LEASE_RENEW => gone(number),
            LEASE_REVOKE => {
                let existed = self.end_lease(number);
                if existed { Reply::ok(&[]) } else { gone(number) }
            }
            _ => Reply::bad_request("an unknown action of LEASE"),
        }
    }

    fn start_lease(&mut self, id: u64, ttl_ms: u64) {
        let expires_at = expiry_time(ttl_ms);
        self.last_version += 1;
        self.leases.insert(id, StoredLease { ttl_ms, expires_at });
        self.next_expiry = self.next_expiry.into_iter().chain(expires_at).min();
    }

    /// Removes a lease, and its keys at one revision. Returns whether it existed.
    pub(super) fn end_lease(&mut self, id: u64) -> bool {
        let existed = self.leases.remove(&id).is_some();
        if existed {
            self.remove_all(|expiry| expiry == Expiry::Lease(id));
        }
        existed
    }

    pub(super) fn lease_ids(&self) -> Vec<u64> {
        self.leases.keys().copied().collect()
    }

    /// Removes the leases and keys that are due.
    pub(super) fn expire(&mut self, now: Instant) {
        if self.next_expiry.is_none_or(|next| next > now) {
            return;
        }
        let due = self.leases.iter().filter(|(_, lease)| lease.expires_at.is_some_and(|end| end <= now));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end_lease(id);
        }
        let is_due = |expiry| matches!(expiry, Expiry::At(end) if end <= now);
        if self.values.values().any(|stored| is_due(stored.expiry)) {
            self.remove_all(is_due);
        }
        let of_keys = self.values.values().filter_map(|stored| self.expires_at(stored.expiry));
        self.next_expiry = of_keys.chain(self.leases.values().filter_map(|lease| lease.expires_at)).min();
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.next_expiry
    }

    fn expires_at(&self, expiry: Expiry) -> Option<Instant> {
        match expiry {
            Expiry::Never => None,
            Expiry::At(end) => Some(end),
            Expiry::Lease(id) => self.leases.get(&id)?.expires_at,
        }
    }

    /// The revision of the last write.
    pub(super) fn revision(&self) -> u64 {
        self.last_version
    }

    pub(super) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// Returns key, version and value of each key from `first` on.
    pub(super) fn pairs_from(&self, first: &[u8]) -> impl Iterator<Item = (&[u8], u64, &[u8])> {
        self.values
            .range::<[u8], _>((Included(first), Unbounded))
            .map(|(key, stored)| (&key[..], stored.version, &stored.value[..]))
    }

    pub(super) fn next_version(&mut self) -> Vec<u8> {
        self.last_version += 1;
        self.last_version.to_le_bytes().to_vec()
    }

    fn version(&self, key: &[u8]) -> u64 {
        self.values.get(key).map_or(0, |stored| stored.version)
    }

    fn put(&mut self, key: &[u8], value: &[u8], expiry: Expiry) {
        self.next_expiry = self.next_expiry.into_iter().chain(self.expires_at(expiry)).min();
        self.values.insert(key.to_vec(), StoredValue { version: self.last_version, value: value.to_vec(), expiry });
        self.changes.push(Change { revision: self.last_version, key: key.to_vec(), value: Some(value.to_vec()) });
    }

    fn remove(&mut self, key: &[u8]) {
        if self.values.remove(key).is_some() {
            self.changes.push(Change { revision: self.last_version, key: key.to_vec(), value: None });
        }
    }

    /// Removes the keys with such an expiry, at one new revision.
    fn remove_all(&mut self, has_ended: impl Fn(Expiry) -> bool) {
        self.last_version += 1;
        let ended = self.values.extract_if(.., |_, stored| has_ended(stored.expiry));
        self.changes.extend(ended.map(|(key, _)| Change { revision: self.last_version, key, value: None }));
    }

    fn store(&mut self, key: &[u8], value: &[u8], expiry: Expiry) -> StatusAndPayload {
        let version = self.next_version();
        self.put(key, value, expiry);
        (Status::Ok, version)
    }

    fn compare_and_set(&mut self, key: &[u8], expected: u64, value: &[u8]) -> StatusAndPayload {
        let current = self.version(key);
        if current == expected {
            self.store(key, value, Expiry::Never)
        } else {
            (Status::Conflict, current.to_le_bytes().to_vec())
        }
    }

    fn versioned(&self, key: &[u8], header: &[u8]) -> StatusAndPayload {
        let found =
            |stored: &StoredValue| (Status::Ok, [header, &stored.version.to_le_bytes(), &stored.value].concat());
        self.values.get(key).map_or((Status::NotFound, header.to_vec()), found)
    }

    /// Serves a PEEK. A single node's data is never stale, so the age is 0.
    fn peek(&self, key: &[u8], value: &[u8]) -> StatusAndPayload {
        let Some((_, options)) = value.split_at_checked(12) else {
            return bad_request("a PEEK has at least 12 bytes of value");
        };
        let header = [&self.last_version.to_le_bytes()[..], &[0; 4]].concat();
        if options.is_empty() { self.versioned(key, &header) } else { self.page(key, options, &header) }
    }

    fn page(&self, prefix: &[u8], options: &[u8], header: &[u8]) -> StatusAndPayload {
        let Some((limit, [flags, cursor @ ..])) = options.split_first_chunk() else {
            return bad_request("a SCAN has at least 5 bytes of value");
        };
        if *flags & !SCAN_KEYS_ONLY != 0 || !(cursor.is_empty() || cursor.starts_with(prefix)) {
            return bad_request("unknown flags, or a cursor without the prefix");
        }
        let limit = match u32::from_le_bytes(*limit) {
            0 => SCAN_DEFAULT_LIMIT,
            limit => limit.min(SCAN_MAX_LIMIT),
        };
        let from = if cursor.is_empty() { Included(prefix) } else { Excluded(cursor) };
        let mut pairs = self.values.range::<[u8], _>((from, Unbounded)).take_while(|(key, _)| key.starts_with(prefix));
        let mut page = [header, &[0]].concat();
        for (key, stored) in pairs.by_ref().take(limit as usize) {
            let value: &[u8] = if *flags & SCAN_KEYS_ONLY == 0 { &stored.value } else { &[] };
            let lengths = [(key.len() as u32).to_le_bytes(), (value.len() as u32).to_le_bytes()];
            page.extend([&lengths.concat()[..], &stored.version.to_le_bytes(), key, value].concat());
            if page.len() >= SCAN_PAGE_BYTES {
                break;
            }
        }
        page[header.len()] = u8::from(pairs.next().is_some());
        (Status::Ok, page)
    }

    /// Returns `None` if the request is malformed.
    fn update(&mut self, key: &[u8], value: &[u8]) -> Option<StatusAndPayload> {
        let (kind, rest) = value.split_first()?;
        let stored = self.values.get(key);
        let present = stored.map(|stored| stored.value.clone());
        let old_expiry = stored.map_or(Expiry::Never, |stored| stored.expiry);
        let (new, number) = match kind {
            1 => {
                let by = i64::from_le_bytes(rest.try_into().ok()?);
                let text = String::from_utf8(present.unwrap_or(b"0".to_vec())).unwrap_or_default();
                let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
                let Some(sum) = number.and_then(|number| number.checked_add(by)) else {
                    let reason = b"the value is not a whole number in decimal digits, or needs more than 64 bits";
                    return Some((Status::Error, reason.to_vec()));
                };
                (sum.to_string().into_bytes(), Some(sum as u64))
            }
            2 => {
                let whole = [&present.unwrap_or_default(), rest].concat();
                let length = whole.len() as u64;
                (whole, Some(length))
            }
            3 => return self.set_ttl(key, rest),
            4 => (rest.to_vec(), None),
            _ => return None,
        };
        let (status, mut payload) = self.store(key, &new, old_expiry);
        if let Some(number) = number {
            payload.extend(number.to_le_bytes());
        }
        Some((status, payload))
    }

    fn set_ttl(&mut self, key: &[u8], rest: &[u8]) -> Option<StatusAndPayload> {
        let (ttl, [when]) = rest.split_first_chunk()? else { return None };
        let Some(StoredValue { version, value, expiry }) = self.values.get(key).cloned() else {
            return Some((Status::NotFound, vec![]));
        };
        let before = self.expires_at(expiry);
        let new = expiry_time(u64::from_le_bytes(*ttl));
        // Order "no expiry" after every expiry time.
        let rank = |end: Option<Instant>| (end.is_none(), end);
        let holds = match when {
            0 => true,
            1 => before.is_none(),
            2 => before.is_some(),
            3 => rank(new) > rank(before),
            4 => rank(new) < rank(before),
            _ => return None,
        };
        Some(if holds {
            self.store(key, &value, new.map_or(Expiry::Never, Expiry::At))
        } else {
            (Status::Conflict, version.to_le_bytes().to_vec())
        })
    }

    fn state(&self, key: &[u8], with_value: bool, out: &mut Vec<u8>) {
        let stored = self.values.get(key);
        let remaining_ms = stored
            .and_then(|stored| self.expires_at(stored.expiry))
            .map_or(0, |end| end.saturating_duration_since(Instant::now()).as_millis().max(1));
        let value = if with_value { stored.map(|stored| &stored.value[..]) } else { None };
        out.extend(self.version(key).to_le_bytes());
        out.extend((remaining_ms as u64).to_le_bytes());
        out.extend(value.map_or(NOT_SENT, |value| value.len() as u32).to_le_bytes());
        out.extend(value.unwrap_or_default());
    }

    /// Returns `None` if the request is malformed.
    fn transact(&mut self, mut value: &[u8]) -> Option<Reply> {
        let rest = &mut value;
        let counts = [take_u16(rest)?, take_u16(rest)?, take_u16(rest)?, take_u16(rest)?];
        let mut parts =
            |group: usize| (0..counts[group]).map(|_| TxnPart::take(rest, group)).collect::<Option<Vec<_>>>();
        let conditions = parts(0)?;
        let writes = parts(1)?;
        let reads = parts(2)?;
        let otherwise = parts(3)?;
        if !rest.is_empty() {
            return None;
        }
        let mut all = [&conditions, &writes, &reads, &otherwise].into_iter().flatten();
        if all.clone().count() > TXN_PARTS_MAX || all.any(|part| part.key.is_empty() || part.key.starts_with(RESERVED))
        {
            return Some(Reply::bad_request("a TXN of too many parts, or with a key that is empty or reserved"));
        }
        let bytes: usize = conditions.iter().chain(&writes).map(|part| 17 + part.key.len() + part.value.len()).sum();
        let keys: BTreeSet<&[u8]> = writes.iter().map(|write| write.key).collect();
        if keys.len() < writes.len() || (writes.len() > 1 && bytes > TXN_BYTES_MAX) {
            return Some(Reply::bad_request("a TXN that writes a key twice, or too many bytes"));
        }
        if let Some(id) =
            writes.iter().filter_map(|write| write.number.checked_sub(LEASED)).find(|id| !self.leases.contains_key(id))
        {
            return Some(gone(id));
        }
        let fails = |(number, part): (usize, &TxnPart<'_>)| {
            let current = self.version(part.key);
            let holds = if part.kind == 1 { current == part.number } else { current > 0 };
            (!holds).then_some((number as u16, current))
        };
        let mut out = Vec::new();
        if let Some((number, current)) = conditions.iter().enumerate().find_map(fails) {
            for read in &otherwise {
                self.state(read.key, read.kind == 1, &mut out);
            }
            return Some((Status::Conflict, [&current.to_le_bytes()[..], &number.to_le_bytes(), &out].concat()).into());
        }
        if !writes.is_empty() {
            self.last_version += 1;
        }
        for write in &writes {
            if write.kind & TXN_RETURNS != 0 {
                self.state(write.key, true, &mut out);
            }
            match write.kind & !TXN_RETURNS {
                1 if write.number >= LEASED => self.put(write.key, write.value, Expiry::Lease(write.number - LEASED)),
                1 => self.put(write.key, write.value, expiry_time(write.number).map_or(Expiry::Never, Expiry::At)),
                _ => self.remove(write.key),
            }
        }
        for read in &reads {
            self.state(read.key, read.kind == 1, &mut out);
        }
        Some((Status::Ok, [&self.last_version.to_le_bytes()[..], &out].concat()).into())
    }

    fn status(&self, address: SocketAddr) -> Vec<u8> {
        let index = self.last_version;
        let keys = self.values.len();
        let bytes: usize = self.values.values().map(|stored| stored.value.len()).sum();
        let version = env!("CARGO_PKG_VERSION");
        let whole = [
            format!(
                r#""id":"{address}","role":"leader","term":1,"leader":"{address}","commit_index":{index},"applied_index":{index}"#
            ),
            format!(r#""last_index":{index},"durable_index":0,"keys":{keys},"disk_bytes":{bytes},"uptime_ms":0"#),
            format!(r#""version":"{version}","protocol":{PROTOCOL_VERSION},"cluster_id":"in memory","peers":[]"#),
        ];
        format!("{{{}}}", whole.join(",")).into_bytes()
    }
}

/// A part of a TXN.
struct TxnPart<'a> {
    kind: u8,
    /// The version of a condition, or the TTL of a write.
    number: u64,
    key: &'a [u8],
    value: &'a [u8],
}

impl<'a> TxnPart<'a> {
    /// Groups 0 to 3 are conditions, writes, reads and *otherwise* reads.
    fn take(rest: &mut &'a [u8], group: usize) -> Option<TxnPart<'a>> {
        let [kind] = take(rest)?;
        let key = take_u32(rest)?;
        let value = if group == 1 { take_u32(rest)? } else { 0 };
        let number = if group < 2 { u64::from_le_bytes(take(rest)?) } else { 0 };
        Some(TxnPart { kind, number, key: take_bytes(rest, key)?, value: take_bytes(rest, value)? })
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, tail) = rest.split_first_chunk()?;
    *rest = tail;
    Some(*head)
}

fn take_u16(rest: &mut &[u8]) -> Option<u16> {
    take(rest).map(u16::from_le_bytes)
}

fn take_u32(rest: &mut &[u8]) -> Option<u32> {
    take(rest).map(u32::from_le_bytes)
}

fn take_bytes<'a>(rest: &mut &'a [u8], count: u32) -> Option<&'a [u8]> {
    let (head, tail) = rest.split_at_checked(count as usize)?;
    *rest = tail;
    Some(head)
}
