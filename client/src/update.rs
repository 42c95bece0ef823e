//! Counters, append, TTLs and stale reads. Encodes and decodes them; `client.rs` sends them.

use crate::attempt::{DecodeResponse, decode_version, optional};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{Command, Status};
use crate::transaction::{KeyState, Transacted, Transaction, ttl_millis};
use std::time::Duration;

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

/// The response to an UPDATE also has a version. These methods do not return it, because it is unsafe as the expected version of
/// [`Client::compare_and_set`]; see [`crate::protocol`].
impl Client {
    /// Atomically adds `by` to an integer value and returns the result. An absent key counts as 0. The value is stored as decimal text.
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
        self.compute(key, &[&[1], &by.to_le_bytes()]).map(|sum| sum as i64)
    }

    /// Appends to a value and returns the new length. An absent key counts as empty.
    pub fn append(&mut self, key: &[u8], bytes: &[u8]) -> Result<u64, Error> {
        self.compute(key, &[&[2], bytes])
    }

    /// Sets the key's TTL, or removes it (`None`). The key never expires early. Returns whether the key exists.
    pub fn expire(&mut self, key: &[u8], ttl: Option<Duration>) -> Result<bool, Error> {
        self.expire_if(key, ttl, When::Always)
    }

    /// Like [`Client::expire`], but fails with [`Error::Conflict`] unless `when` holds.
    pub fn expire_if(&mut self, key: &[u8], ttl: Option<Duration>, when: When) -> Result<bool, Error> {
        let ttl_bytes = ttl.map_or(0, ttl_millis).to_le_bytes();
        let version = self.perform(Command::Update, key, &[&[3], &ttl_bytes, &[when as u8]], optional(decode_version))?;
        self.observe_version(version.unwrap_or(0));
        Ok(version.is_some())
    }

    /// Stores a value and keeps the key's expiry time, like Redis's `KEEPTTL`. A new key gets no TTL.
    pub fn set_keeping_life(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.perform(Command::Update, key, &[&[4], value], decode_version).map(|version| self.observe_version(version))
    }

    /// Stores a value that expires after `ttl`, never earlier, and returns its version. The resolution is one millisecond.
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

    /// A stale read: returns a value and its version from any node, even while the cluster has no leader. The result reflects every write
    /// made more than `max_age` ago, every write by this client, and every version that this client has seen. A partitioned leader may
    /// return older data for up to two election timeouts (0.3 s by default).
    pub fn get_recent(&mut self, key: &[u8], max_age: Duration) -> Result<Option<(u64, Vec<u8>)>, Error> {
        self.peek(key, max_age, &[], |status, payload: &[u8]| match (status, payload.split_first_chunk()) {
            (Status::NotFound, _) => Ok(None),
            (_, Some((version, value))) => Ok(Some((u64::from_le_bytes(*version), value.to_vec()))),
            _ => Err(format!("a PEEK response with {} bytes after the age, too short for a version", payload.len())),
        })
    }

    /// Sends a PEEK. `decode` receives the payload after the index and the age.
    pub(crate) fn peek<T>(&mut self, key: &[u8], max_age: Duration, options: &[u8], decode: impl DecodeResponse<T>) -> Result<T, Error> {
        let age = u32::try_from(max_age.as_millis()).unwrap_or(u32::MAX).to_le_bytes();
        let min_index = self.highest_version.to_le_bytes();
        let decode_with_index = |status, payload: &[u8]| match payload.split_first_chunk::<12>() {
            Some((&[index @ .., _, _, _, _], rest)) => Ok((u64::from_le_bytes(index), decode(status, rest)?)),
            None => Err(format!("a PEEK response of {} bytes, too short for index and age", payload.len())),
        };
        let (index, found) = self.perform(Command::Peek, key, &[&age, &min_index, options], decode_with_index)?;
        self.observe_version(index);
        Ok(found)
    }

    fn compute(&mut self, key: &[u8], value: &[&[u8]]) -> Result<u64, Error> {
        let (version, number) = self.perform(Command::Update, key, value, decode_computed)?;
        self.observe_version(version);
        Ok(number)
    }
}

/// Decodes the version and the result of an UPDATE.
fn decode_computed(status: Status, payload: &[u8]) -> Result<(u64, u64), String> {
    match payload.split_first_chunk() {
        Some((version, number)) if status == Status::Ok && number.len() == 8 => {
            Ok((u64::from_le_bytes(*version), number.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte))))
        }
        _ => Err(format!("{} with a payload of {} bytes instead of 16 (version and result)", status.name(), payload.len())),
    }
}
