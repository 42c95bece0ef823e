//! The operation *origin*, by which an entry names the forwarded requests that it holds. It has no effect. Origins are
//! the last operations of their record, one for each node. All integers are little-endian.
//!
//! The key is a [`RequestId`]: the source (8 bytes), and the lowest of the request numbers (8 bytes).
//!
//! | value | meaning |
//! |---|---|
//! | empty | the entry is this one request, whose reply follows from the entry's effect |
//! | 0 | a *fence*: no later entry of this term holds a request of the source with a lower number |
//! | 1, then replies | the requests have these replies if the entry takes effect, and have not run otherwise |
//!
//! ```text
//! offset size field of a reply
//!      0    4 its request's number, less the number in the key
//!      4    1 status
//!      5    4 length; 2^32 - 1 for a reply that is omitted because of its size
//!      9    … the reply, in an encoding that its protocol chooses
//! ```

use crate::storage::files::fields::Fields;
use byteorder::{ByteOrder, LE};

pub(super) const KEY_BYTES: usize = 16;
pub(super) const FENCE: u8 = 0;
pub(super) const REPLIES: u8 = 1;
pub(super) const REPLY_HEADER_BYTES: usize = 9;
pub(super) const OMITTED: u32 = u32::MAX;

/// Identifies one attempt of a forwarded request. A request that is resent gets a new number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestId {
    /// The process that has forwarded it. Each start of a node draws a random one.
    pub(crate) source: u64,
    pub(crate) number: u64,
}

impl RequestId {
    pub(crate) fn from_key(key: &[u8; KEY_BYTES]) -> RequestId {
        RequestId { source: LE::read_u64(key), number: LE::read_u64(&key[8..]) }
    }

    pub(crate) fn key(self) -> [u8; KEY_BYTES] {
        let mut key = [0; KEY_BYTES];
        LE::write_u64_into(&[self.source, self.number], &mut key);
        key
    }
}

/// The value of an origin.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum OriginValue<'a> {
    Direct,
    Fence,
    Replies(Vec<RecordedReply<'a>>),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RecordedReply<'a> {
    pub(crate) number: u64,
    pub(crate) status: u8,
    /// `None` if it was too long.
    pub(crate) bytes: Option<&'a [u8]>,
}

impl<'a> OriginValue<'a> {
    /// Parses the value of an origin whose key has the number `first`. Returns `None` if it is malformed.
    pub(crate) fn parse(first: u64, value: &'a [u8]) -> Option<OriginValue<'a>> {
        let mut fields = match value {
            [] => return Some(OriginValue::Direct),
            [FENCE] => return Some(OriginValue::Fence),
            [REPLIES, rest @ ..] => Fields::new(rest),
            _ => return None,
        };
        let mut replies = Vec::new();
        while !fields.rest().is_empty() {
            let number = first.checked_add(fields.u32().ok()?.into())?;
            let status = fields.u8().ok()?;
            let bytes = match fields.u32().ok()? {
                OMITTED => None,
                length => Some(fields.bytes(length as usize).ok()?),
            };
            replies.push(RecordedReply { number, status, bytes });
        }
        Some(OriginValue::Replies(replies))
    }
}
