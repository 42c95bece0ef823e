//! Builds transactions and decodes their results. Does no I/O.

use crate::lease_id::LeaseId;
use crate::protocol::coordination::LEASED;
use crate::protocol::{NOT_SENT, Status, TXN_LIFE_MAX, TXN_RETURNS};
use byteorder::{ByteOrder, LE};
use std::time::Duration;

/// A set of conditions, writes and reads that run atomically; see [`crate::Client::transact`].
///
/// ```
/// use apexkv_client::Transaction;
///
/// let transfer = Transaction::new()
///     .check(b"from", 7)
///     .check(b"to", 9)
///     .set(b"from", b"10")
///     .set(b"to", b"30")
///     .otherwise(b"from");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    conditions: Parts,
    writes: Parts,
    reads: Parts,
    otherwise: Parts,
    /// The first lease that a write names.
    lease: Option<LeaseId>,
    returns_previous: bool,
    reads_optional: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Parts {
    count: u16,
    bytes: Vec<u8>,
}

impl Parts {
    /// Adds one part. The count saturates at 65,535, far above what the server accepts.
    fn push(&mut self, parts: &[&[u8]]) {
        self.count = self.count.saturating_add(1);
        for part in parts {
            self.bytes.extend_from_slice(part);
        }
    }
}

/// The state of a key, as returned by a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyState {
    /// The version; 0 if the key is absent.
    pub version: u64,
    /// The remaining TTL; `None` if the key does not expire.
    pub life: Option<Duration>,
    /// The value. `None` if the key is absent, if only the version was requested, or if the node omitted the value. In
    /// the last case, read the key separately.
    pub value: Option<Vec<u8>>,
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transacted {
    /// All writes took effect.
    Done {
        /// The version of the writes.
        version: u64,
        /// The previous state for each [`Transaction::replace`] and [`Transaction::take`], then one state for each
        /// read.
        keys: Vec<KeyState>,
    },
    /// A condition failed, and nothing took effect.
    Refused {
        /// The zero-based position of the first condition that failed.
        condition: u16,
        /// The current version of that condition's key; 0 if it is absent.
        current: u64,
        /// One state for each [`Transaction::otherwise`].
        keys: Vec<KeyState>,
    },
}

impl Transaction {
    /// An empty transaction.
    pub fn new() -> Transaction {
        Transaction::default()
    }

    /// Requires the key to have this version; 0 requires it to be absent.
    pub fn check(mut self, key: &[u8], version: u64) -> Transaction {
        self.conditions.push(&[&[1], &length(key), &version.to_le_bytes(), key]);
        self
    }

    /// Requires the key to exist.
    pub fn present(mut self, key: &[u8]) -> Transaction {
        self.conditions.push(&[&[2], &length(key), &[0; 8], key]);
        self
    }

    /// Stores a value.
    pub fn set(self, key: &[u8], value: &[u8]) -> Transaction {
        self.write(1, key, value, 0)
    }

    /// Stores a value that expires after `ttl`, never earlier. The resolution is one millisecond.
    pub fn set_for(self, key: &[u8], value: &[u8], ttl: Duration) -> Transaction {
        self.write(1, key, value, ttl_millis(ttl))
    }

    /// Stores a value that is deleted when the lease ends. If it has ended, the transaction fails with
    /// [`Error::LeaseLost`](crate::Error::LeaseLost). A later write without the lease detaches the key from it.
    pub fn set_leased(mut self, key: &[u8], value: &[u8], lease: LeaseId) -> Transaction {
        self.lease.get_or_insert(lease);
        self.write(1, key, value, LEASED + lease.get())
    }

    /// Deletes the key if it exists.
    pub fn remove(self, key: &[u8]) -> Transaction {
        self.write(2, key, b"", 0)
    }

    /// Like [`Transaction::set`], but also returns the key's previous state.
    pub fn replace(self, key: &[u8], value: &[u8]) -> Transaction {
        self.write(1 | TXN_RETURNS, key, value, 0)
    }

    /// Like [`Transaction::remove`], but also returns the key's previous state.
    pub fn take(self, key: &[u8]) -> Transaction {
        self.write(2 | TXN_RETURNS, key, b"", 0)
    }

    fn write(mut self, kind: u8, key: &[u8], value: &[u8], ttl_ms: u64) -> Transaction {
        self.returns_previous |= kind & TXN_RETURNS != 0;
        self.writes.push(&[&[kind], &length(key), &length(value), &ttl_ms.to_le_bytes(), key, value]);
        self
    }

    /// Returns the state of the key after the transaction's writes.
    pub fn read(mut self, key: &[u8]) -> Transaction {
        self.reads.push(&[&[1], &length(key), key]);
        self
    }

    /// Like [`Transaction::read`], but without the value.
    pub fn look(mut self, key: &[u8]) -> Transaction {
        self.reads.push(&[&[2], &length(key), key]);
        self
    }

    /// Returns the state of the key if a condition fails.
    pub fn otherwise(mut self, key: &[u8]) -> Transaction {
        self.otherwise.push(&[&[1], &length(key), key]);
        self
    }

    /// Accepts [`Transacted::Done`] without any key states if the writes took effect but the response was lost. Without
    /// this, that case is an [`Error::Unknown`](crate::Error::Unknown).
    pub fn reads_optional(mut self) -> Transaction {
        self.reads_optional = true;
        self
    }

    pub(crate) fn has_writes(&self) -> bool {
        self.writes.count > 0
    }

    pub(crate) fn lease(&self) -> Option<LeaseId> {
        self.lease
    }

    /// Whether [`Transacted::Done`] has key states.
    pub(crate) fn returns_keys(&self) -> bool {
        self.returns_previous || self.reads.count > 0
    }

    /// Whether the transaction writes, and the caller relies on the key states of [`Transacted::Done`].
    pub(crate) fn needs_keys(&self) -> bool {
        self.has_writes() && self.returns_keys() && !self.reads_optional
    }

    /// Encodes the value field of the TXN request.
    pub fn encode(&self) -> Vec<u8> {
        let groups = [&self.conditions, &self.writes, &self.reads, &self.otherwise];
        let mut value: Vec<u8> = groups.iter().flat_map(|parts| parts.count.to_le_bytes()).collect();
        for parts in groups {
            value.extend_from_slice(&parts.bytes);
        }
        value
    }
}

fn length(bytes: &[u8]) -> [u8; 4] {
    (bytes.len() as u32).to_le_bytes()
}

/// Converts a TTL to milliseconds. The result is at least 1, because 0 means no expiry.
pub(crate) fn ttl_millis(ttl: Duration) -> u64 {
    u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX).clamp(1, TXN_LIFE_MAX)
}

/// Decodes the payload of an `OK` or `CONFLICT` response to a TXN. Fails if it is malformed.
pub fn decode_transacted(status: Status, payload: &[u8]) -> Result<Transacted, String> {
    let short = || format!("{} with {} bytes to a TXN", status.name(), payload.len());
    match status {
        Status::Ok => {
            let (version, rest) = payload.split_first_chunk().ok_or_else(short)?;
            Ok(Transacted::Done { version: u64::from_le_bytes(*version), keys: key_states(rest).ok_or_else(short)? })
        }
        Status::Conflict => {
            let (current, rest) = payload.split_first_chunk().ok_or_else(short)?;
            let (condition, rest) = rest.split_first_chunk().ok_or_else(short)?;
            Ok(Transacted::Refused {
                condition: u16::from_le_bytes(*condition),
                current: u64::from_le_bytes(*current),
                keys: key_states(rest).ok_or_else(short)?,
            })
        }
        _ => Err(short()),
    }
}

fn key_states(mut bytes: &[u8]) -> Option<Vec<KeyState>> {
    let mut keys = Vec::new();
    while !bytes.is_empty() {
        let header = bytes.split_off(..20)?;
        let version = LE::read_u64(header);
        let ttl_ms = LE::read_u64(&header[8..]);
        let length = LE::read_u32(&header[16..]);
        let value = if length == NOT_SENT { None } else { Some(bytes.split_off(..length as usize)?.to_vec()) };
        keys.push(KeyState { version, life: (ttl_ms > 0).then(|| Duration::from_millis(ttl_ms)), value });
    }
    Some(keys)
}
