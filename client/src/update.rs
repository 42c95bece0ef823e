//! Counters, append and TTLs. Encodes and decodes them; `client.rs` sends them.

use crate::attempt::{decode_u64, decode_version, optional};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{Command, Status};
use crate::transaction::{KeyState, Transacted, Transaction, ttl_millis};
use std::time::Duration;

// The first byte of an UPDATE's value.
const ADD: u8 = 1;
const APPEND: u8 = 2;
const SET_TTL: u8 = 3;
const SET_KEEP_TTL: u8 = 4;

/// The condition under which [`Client::expire_if`] changes a key's TTL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum When {
    /// Always.
    Always = 0,
    /// Only if the key has no TTL (Redis: `NX`).
    Endless = 1,
    /// Only if the key has a TTL (Redis: `XX`).
    Ending = 2,
    /// Only if the new expiry time is later than the current one (Redis: `GT`).
    Later = 3,
    /// Only if the new expiry time is earlier than the current one (Redis: `LT`).
    Earlier = 4,
}

/// The response to an UPDATE also has a version. These methods do not return it, because it is unsafe as the expected
/// version of [`Client::compare_and_set`]; see [`crate::protocol`].
impl Client {
    /// Atomically adds `by` to an integer value and returns the result. An absent key counts as 0. The value is stored
    /// as decimal text.
    ///
    /// ```
    /// # let node = apexkv_client::testing::MemoryNode::start()?;
    /// # let mut client = apexkv_client::Client::builder().endpoints([node.endpoint()]).build()?;
    /// assert_eq!(client.add(b"visits", 2)?, 2);
    /// assert_eq!(client.add(b"visits", -3)?, -1);
    /// assert_eq!(client.get(b"visits")?, Some(b"-1".to_vec()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn add(&mut self, key: &[u8], by: i64) -> Result<i64, Error> {
        self.compute(key, &[&[ADD], &by.to_le_bytes()]).map(|sum| sum as i64)
    }

    /// Appends to a value and returns the new length. An absent key counts as empty.
    pub fn append(&mut self, key: &[u8], bytes: &[u8]) -> Result<u64, Error> {
        self.compute(key, &[&[APPEND], bytes])
    }

    /// Sets the key's TTL, or removes it (`None`). The key never expires early. Returns whether the key exists.
    pub fn expire(&mut self, key: &[u8], ttl: Option<Duration>) -> Result<bool, Error> {
        self.expire_if(key, ttl, When::Always)
    }

    /// Like [`Client::expire`], but fails with [`Error::Conflict`] unless `when` holds.
    pub fn expire_if(&mut self, key: &[u8], ttl: Option<Duration>, when: When) -> Result<bool, Error> {
        let ttl_bytes = ttl.map_or(0, ttl_millis).to_le_bytes();
        let version =
            self.perform(Command::Update, key, &[&[SET_TTL], &ttl_bytes, &[when as u8]], optional(decode_version))?;
        self.observe_version(version.unwrap_or(0));
        Ok(version.is_some())
    }

    /// Stores a value and keeps the key's expiry time, like Redis's `KEEPTTL`. A new key gets no TTL.
    pub fn set_keeping_life(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let version = self.perform(Command::Update, key, &[&[SET_KEEP_TTL], value], decode_version)?;
        self.observe_version(version);
        Ok(())
    }

    /// Stores a value that expires after `ttl`, never earlier, and returns its version. The resolution is one
    /// millisecond.
    pub fn set_for(&mut self, key: &[u8], value: &[u8], ttl: Duration) -> Result<u64, Error> {
        match self.transact(&Transaction::new().set_for(key, value, ttl))? {
            Transacted::Done { version, .. } => Ok(version),
            Transacted::Refused { current, .. } => Err(Error::Conflict { current }),
        }
    }

    /// Returns the version, the remaining TTL and the value of a key.
    pub fn state(&mut self, key: &[u8]) -> Result<KeyState, Error> {
        match self.transact(&Transaction::new().read(key))? {
            Transacted::Done { mut keys, .. } if keys.len() == 1 => Ok(keys.remove(0)),
            other => Err(Error::Usage(format!("a read of one key returned {other:?}; update the client or the node"))),
        }
    }

    fn compute(&mut self, key: &[u8], value: &[&[u8]]) -> Result<u64, Error> {
        let (version, number) = self.perform(Command::Update, key, value, decode_computed)?;
        self.observe_version(version);
        Ok(number)
    }
}

/// Decodes the version and the result of an UPDATE.
pub(crate) fn decode_computed(status: Status, payload: &[u8]) -> Result<(u64, u64), String> {
    if status == Status::Ok
        && let Some((version, rest)) = payload.split_first_chunk()
        && let Some(number) = decode_u64(rest)
    {
        return Ok((u64::from_le_bytes(*version), number));
    }
    Err(format!("{} with a payload of {} bytes instead of 16 (version and result)", status.name(), payload.len()))
}
