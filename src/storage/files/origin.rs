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

use crate::storage::files::fields::{Fields, Put};
use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::reserved::NEVER;
use byteorder::{ByteOrder, LE};

pub(super) const KEY_BYTES: usize = 16;
const FENCE: u8 = 0;
const REPLIES: u8 = 1;
const REPLY_HEADER_BYTES: usize = 9;
const OMITTED: u32 = u32::MAX;
/// A fence follows this condition, which always holds, so that its entry has an outcome like any write.
const BEFORE_FENCE: Operation<'static> = Operation::Check { key: NEVER, version: 0 };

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

/// Builds an origin with replies.
#[derive(Debug)]
pub(crate) struct OriginReplies {
    first: RequestId,
    value: Vec<u8>,
}

impl OriginReplies {
    /// `first` is the request with the lowest number.
    pub(crate) fn new(first: RequestId) -> OriginReplies {
        let mut value = Vec::with_capacity(64);
        value.push(REPLIES);
        OriginReplies { first, value }
    }

    /// Whether it can hold the reply to this request.
    pub(crate) fn takes(&self, id: RequestId) -> bool {
        let distance = id.number.checked_sub(self.first.number);
        id.source == self.first.source && distance.is_some_and(|distance| distance <= u32::MAX.into())
    }

    /// Adds a reply, or omits it if it is longer than `bytes_max`. `encode` appends it, and returns its status.
    pub(crate) fn push(&mut self, id: RequestId, bytes_max: usize, encode: impl FnOnce(&mut Vec<u8>) -> u8) {
        assert!(self.takes(id), "{id:?} does not belong to the origin of {:?}", self.first);
        let header = self.value.len();
        let start = header + REPLY_HEADER_BYTES;
        self.value.put_u32((id.number - self.first.number) as u32);
        self.value.resize(start, 0);
        self.value[header + 4] = encode(&mut self.value);
        let length = self.value.len() - start;
        let is_omitted = length > bytes_max;
        if is_omitted {
            self.value.truncate(start);
        }
        LE::write_u32(&mut self.value[header + 5..], if is_omitted { OMITTED } else { length as u32 });
    }

    pub(crate) fn bytes(&self) -> usize {
        self.value.len()
    }

    /// Adds the origin to the last of `records`, which begins at `start`. Returns false if it does not fit.
    #[must_use]
    pub(crate) fn append_to(&self, records: &mut Vec<u8>, start: usize) -> bool {
        self.value.len() <= record::MAX_VALUE
            && record::append_op(records, start, &Op::Origin { key: &self.first.key(), value: &self.value })
    }
}

/// Names a direct write in the last of `records`, which begins at `start`. Returns false if that does not fit.
#[must_use]
pub(crate) fn append_direct(records: &mut Vec<u8>, start: usize, id: RequestId) -> bool {
    record::append_op(records, start, &Op::Origin { key: &id.key(), value: &[] })
}

/// Returns the unsealed record of a fence against the requests before `id`, for the leader of `term`.
pub(crate) fn fence_record(id: RequestId, term: u64) -> Vec<u8> {
    let mut record = Vec::new();
    record::encode_ops(&mut record, &[BEFORE_FENCE.into(), Op::Origin { key: &id.key(), value: &[FENCE] }]);
    record::bind_term(&mut record, term);
    record
}

/// Returns the fence if the first of `records` is a [`fence_record`].
pub(crate) fn fence_in(records: &[u8]) -> Option<RequestId> {
    let mut ops = record::ops(record::view(records).0.payload).flatten();
    if ops.next()? != BEFORE_FENCE.into() {
        return None;
    }
    if let Op::Origin { key, value: [FENCE] } = ops.next()? { Some(RequestId::from_key(key)) } else { None }
}

/// Returns the keys of a record's origins.
pub(crate) fn origins_of(record: &[u8]) -> impl Iterator<Item = RequestId> {
    let ops = record::ops(record::view(record).0.payload).flatten();
    ops.filter_map(|op| if let Op::Origin { key, .. } = op { Some(RequestId::from_key(key)) } else { None })
}

#[cfg(test)]
mod tests;
