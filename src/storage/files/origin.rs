//! Adds origins to records, and finds them there. `origin_layout.rs` has their format.

pub(crate) use crate::storage::files::origin_layout::{OriginValue, RequestId};

use crate::storage::files::fields::Put;
use crate::storage::files::origin_layout::{FENCE, OMITTED, REPLIES, REPLY_HEADER_BYTES};
use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::reserved::NEVER;
use byteorder::{ByteOrder, LE};

/// A fence follows this condition, which always holds, so that its entry has an outcome like any write.
const BEFORE_FENCE: Operation<'static> = Operation::Check { key: NEVER, version: 0 };

/// The number of a proxied request counts the connection's commands in so many bits, and its attachments above them.
const COMMAND_BITS: u32 = 42;
/// Marks the number of a proxied request. The numbers of a node never reach this bit.
const PROXIED: u64 = 1 << 63;
pub(crate) const COMMANDS_MAX: u64 = (1 << COMMAND_BITS) - 1;
pub(crate) const ATTACHMENTS_MAX: u32 = 1 << 20;

impl RequestId {
    /// As a fence, this id excludes the requests of all earlier attachments.
    pub(crate) fn first_of_attachment(source: u64, attachment: u32) -> RequestId {
        RequestId { source, number: PROXIED | (u64::from(attachment) << COMMAND_BITS) }
    }

    pub(crate) fn is_proxied(self) -> bool {
        self.number >= PROXIED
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

    /// Names a request whose reply is known to be too long.
    pub(crate) fn omit(&mut self, id: RequestId) {
        self.push(id, 0, |_| 0);
        let length_at = self.value.len() - size_of::<u32>();
        LE::write_u32(&mut self.value[length_at..], OMITTED);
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

#[cfg(test)]
mod tests;
