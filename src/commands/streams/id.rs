//! The ids of entries, and how arguments name them.

use crate::keyspace::elements::{ShortKey, join_key};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use std::fmt;
use std::ops::RangeInclusive;

const INVALID: &str = "Invalid stream ID specified as stream command argument";
/// Redis refuses longer ids, even if they only have leading zeros.
const TEXT_BYTES_MAX: usize = 127;

/// Milliseconds in the upper half, and a sequence number in the lower half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::commands) struct StreamId(pub(super) u128);

impl StreamId {
    /// No entry has this id.
    pub(super) const ZERO: StreamId = StreamId(0);
    pub(super) const MAX: StreamId = StreamId(u128::MAX);
    pub(super) const ALL: RangeInclusive<StreamId> = StreamId::ZERO..=StreamId::MAX;

    pub(super) fn new(ms: u64, sequence: u64) -> StreamId {
        StreamId(u128::from(ms) << 64 | u128::from(sequence))
    }

    fn ms(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub(super) fn next(self) -> Option<StreamId> {
        self.0.checked_add(1).map(StreamId)
    }

    /// Parses `ms-sequence`, or `ms` for the first id of that millisecond.
    pub(super) fn parse(text: &[u8]) -> Result<StreamId, Fault> {
        StreamId::parse_with_default(text, 0)
    }

    fn parse_with_default(text: &[u8], default_sequence: u64) -> Result<StreamId, Fault> {
        let mut parts = text.splitn(2, |byte| *byte == b'-').map(number);
        let ms = parts.next().flatten().ok_or(INVALID)?;
        let sequence = parts.next().unwrap_or(Some(default_sequence)).ok_or(INVALID)?;
        if text.len() > TEXT_BYTES_MAX {
            return Err(INVALID.into());
        }
        Ok(StreamId::new(ms, sequence))
    }

    /// Also accepts `-` and `+` for the least and the greatest id.
    pub(super) fn parse_bound(text: &[u8], default_sequence: u64) -> Result<StreamId, Fault> {
        match text {
            b"-" => Ok(StreamId::ZERO),
            b"+" => Ok(StreamId::MAX),
            _ => StreamId::parse_with_default(text, default_sequence),
        }
    }

    /// Parses the start of an interval. A leading `(` excludes the id.
    pub(super) fn parse_start(text: &[u8]) -> Result<StreamId, Fault> {
        let Some(excluded) = text.strip_prefix(b"(") else { return StreamId::parse_bound(text, 0) };
        StreamId::parse(excluded)?.next().ok_or_else(|| "invalid start ID for the interval".into())
    }

    pub(super) fn parse_interval(start: &[u8], end: &[u8]) -> Result<RangeInclusive<StreamId>, Fault> {
        let start = StreamId::parse_start(start)?;
        let Some(excluded) = end.strip_prefix(b"(") else { return Ok(start..=StreamId::parse_bound(end, u64::MAX)?) };
        let end = StreamId::parse_with_default(excluded, u64::MAX)?
            .0
            .checked_sub(1)
            .ok_or("invalid end ID for the interval")?;
        Ok(start..=StreamId(end))
    }

    pub(super) fn text(self) -> ShortKey {
        let mut ms = itoa::Buffer::new();
        let mut sequence = itoa::Buffer::new();
        join_key([ms.format(self.ms()).as_bytes(), b"-", sequence.format(self.0 as u64).as_bytes()])
    }

    pub(super) fn reply(self) -> Reply<'static> {
        Reply::bytes(self.text())
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms(), self.0 as u64)
    }
}

/// Parses one half of an id. As in Redis, it may have leading spaces, a plus sign and leading zeros.
fn number(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text.trim_ascii_start()).ok()?.parse().ok()
}

/// The id argument of XADD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewId {
    /// `*`.
    Now,
    /// `ms-*`.
    Within(u64),
    Exactly(StreamId),
}

impl NewId {
    pub(super) fn parse(text: &[u8]) -> Result<NewId, Fault> {
        if text == b"*" {
            return Ok(NewId::Now);
        }
        match text.strip_suffix(b"-*").and_then(number) {
            Some(ms) if text.len() <= TEXT_BYTES_MAX => Ok(NewId::Within(ms)),
            _ => StreamId::parse(text).map(NewId::Exactly),
        }
    }

    /// Returns the id of an entry that follows `last`. Ids grow even if the clock goes back, or if a new leader's clock
    /// is behind.
    pub(super) fn after(self, last: StreamId, now_ms: u64) -> Result<StreamId, Fault> {
        let least = last.next().ok_or("The stream has exhausted the last possible ID, unable to add more items")?;
        match self {
            NewId::Now => Ok(least.max(StreamId::new(now_ms, 0))),
            NewId::Within(ms) if ms >= least.ms() => Ok(least.max(StreamId::new(ms, 0))),
            NewId::Exactly(id) if id >= least => Ok(id),
            _ => Err("The ID specified in XADD is equal or smaller than the target stream top item".into()),
        }
    }
}
