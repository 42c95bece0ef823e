//! Sessions, which make a write safe to repeat.
//!
//! A session is a reserved key with a TTL. Each of its writes requires the key to have the version of the previous
//! write, and stores it again in the same entry. Once one attempt is applied the version has moved, so all other
//! attempts are refused. The value is the request id of the last write, followed by its result if it computed one.

use crate::replica::time::LeaderTimeSample;
use smallvec::SmallVec;

/// The low bits of a session's id are random. The bits above them are its TTL in seconds, so that a write need not read
/// the session.
const RANDOM_BITS: u32 = 48;
/// Deadlines are rounded up to a multiple of this, so that most writes of a busy session leave the index of deadlines
/// as it is.
const DEADLINE_STEP_MS: u64 = 100;

/// One write in a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionWrite {
    pub(crate) id: u64,
    /// The version that the session must have. Never 0, which would create the session.
    pub(crate) sequence: u64,
    /// The same in all attempts of the write.
    pub(crate) request_id: u64,
}

impl SessionWrite {
    /// Returns the id for a new session.
    pub(crate) fn new_id(ttl_seconds: u16, random: u64) -> u64 {
        u64::from(ttl_seconds) << RANDOM_BITS | random >> (u64::BITS - RANDOM_BITS)
    }

    pub(crate) fn ttl_ms(id: u64) -> u64 {
        (id >> RANDOM_BITS) * 1000
    }

    /// Returns the session's expiry time after this write.
    pub(crate) fn deadline(&self, now: LeaderTimeSample) -> u64 {
        now.deadline(SessionWrite::ttl_ms(self.id)).next_multiple_of(DEADLINE_STEP_MS)
    }

    /// Returns the session's value after this write.
    pub(crate) fn record(&self, result: &[u8]) -> SmallVec<u8, 16> {
        self.request_id.to_le_bytes().iter().chain(result).copied().collect()
    }
}
