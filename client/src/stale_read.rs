//! Stale reads (PEEK), which any node serves from its local data.

use crate::attempt::DecodeResponse;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{Command, Status};
use std::time::Duration;

impl Client {
    /// A stale read: returns a value and its version from any node, even while the cluster has no leader. The result
    /// reflects every write made more than `max_age` ago, every write by this client, and every version that this
    /// client has seen. A partitioned leader may return older data for up to two election timeouts (0.3 s by default).
    pub fn get_recent(&mut self, key: &[u8], max_age: Duration) -> Result<Option<(u64, Vec<u8>)>, Error> {
        self.peek(key, max_age, &[], |status, payload: &[u8]| match (status, payload.split_first_chunk()) {
            (Status::NotFound, _) => Ok(None),
            (_, Some((version, value))) => Ok(Some((u64::from_le_bytes(*version), value.to_vec()))),
            _ => Err(format!("a PEEK response with {} bytes after the age, too short for a version", payload.len())),
        })
    }

    /// Sends a PEEK. `decode` receives the payload after the index and the age.
    pub(crate) fn peek<T>(
        &mut self,
        key: &[u8],
        max_age: Duration,
        options: &[u8],
        decode: impl DecodeResponse<T>,
    ) -> Result<T, Error> {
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
}
