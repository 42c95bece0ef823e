//! Encodes the reply to a decided request. Values are appended one by one to their final buffer, after its size is
//! reserved. Those of a large reply are only verified, and leave gaps that are filled as the client reads.

use super::context::Context;
use super::decide::Decision;
use super::scan::{Halt, Moment, Scanner, data_loss, lease_of, verified_bytes};
use super::select::{Selected, Selection, select};
use super::shape::{self, key_range};
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::messages::{
    DeleteRangeResponse, KeyValue, PutResponse, RangeRequest, RangeResponse, Request, ResponseHeader, TxnResponse,
};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::ETCD_REPLY_BYTES_MAX;
use crate::service::replies::streamed::{Gap, PINNED_BYTES_MIN, Streamed, piece_list_bytes};
use crate::service::replies::values::Values;
use crate::storage::index::state::Located;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len, message};
use std::slice;

/// The tags of the fields that are appended to an encoded message.
const RANGE_KVS: u32 = 2;
const PUT_PREV_KV: u32 = 2;
const DELETE_PREV_KVS: u32 = 3;
const TXN_RESPONSES: u32 = 3;
const KV_VALUE: u32 = 5;
/// Values are copied while the reply stays within this size.
pub(super) const COPIED_BYTES_MAX: usize = 4 << 20;
/// The most that an encoded `KeyValue` adds to its key and value: seven tags, three lengths and four numbers.
const KEY_VALUE_OVERHEAD: usize = 7 + 3 * 4 + 4 * 10;
/// A decision may come from another node.
const UNDECIDED: Status = Status::constant(Code::Internal, "the decision does not match the request");

/// Reads a key with all fields.
pub(in crate::protocols::etcd) fn key_value(values: &Values, key: &[u8], found: &Located) -> Result<KeyValue, Status> {
    let mut kv = KeyValue::default();
    fill(&mut kv, values, key, found, false)?;
    Ok(kv)
}

/// Overwrites `kv`, and reuses its buffers.
fn fill(kv: &mut KeyValue, values: &Values, key: &[u8], found: &Located, keys_only: bool) -> Result<(), Status> {
    key.clone_into(&mut kv.key);
    kv.value.clear();
    let counters = if keys_only { values.counters(key, found) } else { values.read_counted(key, found, &mut kv.value) };
    let counters = counters.map_err(data_loss)?;
    kv.create_revision = counters.created as i64;
    kv.version = counters.writes as i64;
    kv.mod_revision = found.version as i64;
    kv.lease = lease_of(found);
    Ok(())
}

/// `entry` is the index of the request's entry, if it has one.
pub(super) fn encode(
    scanner: Scanner<'_>,
    request: &Request,
    decision: &Decision,
    entry: Option<u64>,
    context: &Context<'_>,
) -> Result<ReplyMessage, Halt> {
    let moment = Moment::at(entry.map_or(decision.revision, |index| index - 1));
    let mut encoder = Encoder {
        scanner,
        moment,
        unread_writes: Vec::new(),
        succeeded: decision.succeeded.iter(),
        deleted: decision.deleted.iter(),
        out: Vec::with_capacity(64),
        gaps: Vec::new(),
        gap_bytes: 0,
        may_stream: context.streamer.is_some(),
    };
    encoder.response(
        request,
        Some(ResponseHeader { revision: entry.unwrap_or(decision.revision) as i64, ..context.header.clone() }),
    )?;
    encoder.check_length(0)?;
    let Encoder { scanner, mut out, gaps, .. } = encoder;
    if let Some(streamer) = &context.streamer
        && !gaps.is_empty()
    {
        let rest = streamer.chunks(Streamed::new(out, gaps));
        let reservation = scanner.into_reservation(rest.memory()).map(|reservation| Box::new(reservation) as _);
        return Ok(ReplyMessage { bytes: Vec::new(), rest: Some(rest), reservation });
    }
    out.shrink_to(out.len() + out.len() / 8 + 256);
    let reservation = scanner.into_reservation(out.capacity()).map(|reservation| Box::new(reservation) as _);
    Ok(ReplyMessage { bytes: out, rest: None, reservation })
}

struct Encoder<'a> {
    scanner: Scanner<'a>,
    /// With `unread_writes`, the state after the operations that have their responses.
    moment: Moment,
    /// The keys and range ends that were written since the last read. Only a read needs copies of them.
    unread_writes: Vec<(&'a [u8], &'a [u8])>,
    succeeded: slice::Iter<'a, bool>,
    deleted: slice::Iter<'a, u64>,
    out: Vec<u8>,
    gaps: Vec<Gap>,
    gap_bytes: usize,
    may_stream: bool,
}

impl<'a> Encoder<'a> {
    /// Appends the fields of a response. Only the outermost one gets a `header`; the others name just the revision that
    /// they reflect.
    fn response(&mut self, request: &'a Request, header: Option<ResponseHeader>) -> Result<(), Halt> {
        let header_after = |encoder: &Self| {
            let has_written = !encoder.moment.written.is_empty() || !encoder.unread_writes.is_empty();
            let revision = encoder.moment.revision + u64::from(has_written);
            header.clone().or(Some(ResponseHeader { revision: revision as i64, ..ResponseHeader::default() }))
        };
        match request {
            Request::RequestRange(range) => {
                let named = (range.revision > 0).then(|| Moment::at(range.revision as u64));
                if named.is_none() {
                    self.catch_up()?;
                }
                let selection = select(&mut self.scanner, range, named.as_ref().unwrap_or(&self.moment))?;
                let response = RangeResponse {
                    header: header_after(self),
                    kvs: Vec::new(),
                    more: selection.more,
                    count: selection.count as i64,
                };
                response.encode_raw(&mut self.out);
                self.key_values(RANGE_KVS, selection, range.keys_only)
            }
            Request::RequestPut(put) => {
                let previous = self.previous(put.prev_kv, &put.key, &[])?;
                self.unread_writes.push((&put.key, &[]));
                PutResponse { header: header_after(self), prev_kv: None }.encode_raw(&mut self.out);
                self.key_values(PUT_PREV_KV, previous, false)
            }
            Request::RequestDeleteRange(delete) => {
                let deleted = *self.deleted.next().ok_or(UNDECIDED)? as i64;
                let previous = self.previous(delete.prev_kv && deleted > 0, &delete.key, &delete.range_end)?;
                if deleted > 0 {
                    self.unread_writes.push((&delete.key, &delete.range_end));
                }
                DeleteRangeResponse { header: header_after(self), deleted, prev_kvs: Vec::new() }
                    .encode_raw(&mut self.out);
                self.key_values(DELETE_PREV_KVS, previous, false)
            }
            Request::RequestTxn(txn) => {
                let succeeded = *self.succeeded.next().ok_or(UNDECIDED)?;
                TxnResponse { header: Some(header.unwrap_or_default()), succeeded, responses: Vec::new() }
                    .encode_raw(&mut self.out);
                for nested in shape::requests(if succeeded { &txn.success } else { &txn.failure }) {
                    let start = self.out.len();
                    let first_gap = self.gaps.len();
                    self.response(nested, None)?;
                    self.wrap(start, first_gap, response_tag(nested));
                    self.wrap(start, first_gap, TXN_RESPONSES);
                }
                Ok(())
            }
        }
    }

    /// Adds the unread writes to the moment.
    fn catch_up(&mut self) -> Result<(), Halt> {
        for (key, range_end) in self.unread_writes.drain(..) {
            self.scanner.hold(key.len() + range_end.len())?;
            self.moment.written.push(key_range(key, range_end));
        }
        Ok(())
    }

    /// Selects the keys that a write is about to change, if the client wants them.
    fn previous(&mut self, is_wanted: bool, key: &[u8], range_end: &[u8]) -> Result<Selection, Halt> {
        if !is_wanted {
            return Ok(Selection::default());
        }
        self.catch_up()?;
        select(
            &mut self.scanner,
            &RangeRequest { key: key.into(), range_end: range_end.into(), ..RangeRequest::default() },
            &self.moment,
        )
    }

    /// Fails unless the reply can take `more` bytes.
    fn check_length(&self, more: usize) -> Result<(), Status> {
        if self.out.len() + self.gap_bytes + more > ETCD_REPLY_BYTES_MAX { Err(Status::REPLY_TOO_LONG) } else { Ok(()) }
    }

    fn key_values(&mut self, tag: u32, Selection { keys, .. }: Selection, keys_only: bool) -> Result<(), Halt> {
        let value_bytes = |selected: &Selected| if keys_only { 0 } else { selected.found.value_bytes as usize };
        let all_value_bytes: usize = keys.iter().map(value_bytes).sum();
        self.check_length(all_value_bytes)?;
        let is_streamed = self.may_stream && self.out.len() + all_value_bytes > COPIED_BYTES_MAX;
        let is_pinned = |selected: &Selected| is_streamed && value_bytes(selected) >= PINNED_BYTES_MIN;
        let mut bytes = 0;
        let mut verified = 0;
        let mut longest = 0;
        for selected in &keys {
            let value_memory = if is_pinned(selected) { size_of::<Gap>() } else { value_bytes(selected) };
            let size = KEY_VALUE_OVERHEAD + selected.key.len() + value_memory;
            verified += verified_bytes(&selected.found, keys_only);
            bytes += size;
            longest = longest.max(size);
        }
        self.scanner.spend(0, verified)?;
        // Each key passes through `kv`.
        self.scanner.hold(bytes + longest)?;
        self.scanner.hold(keys.iter().filter(|key| is_pinned(key)).map(|key| piece_list_bytes(&key.found)).sum())?;
        self.out.reserve(bytes);
        let mut kv = KeyValue::default();
        for selected in keys {
            self.scanner.pace(verified_bytes(&selected.found, keys_only))?;
            if is_pinned(&selected) {
                self.pinned_key_value(tag, &selected)?;
            } else {
                fill(&mut kv, self.scanner.values, &selected.key, &selected.found, keys_only)?;
                message::encode(tag, &kv, &mut self.out);
            }
            selected.release(&mut self.scanner);
        }
        self.scanner.release(longest);
        Ok(())
    }

    /// Appends a `KeyValue` with a gap for its value.
    fn pinned_key_value(&mut self, tag: u32, Selected { key, found, .. }: &Selected) -> Result<(), Status> {
        let values = self.scanner.values;
        let value = values.check(key, found, 0..found.value_bytes).map_err(data_loss)?;
        let mut before = KeyValue::default();
        fill(&mut before, values, key, found, true)?;
        let after = KeyValue { lease: std::mem::take(&mut before.lease), ..KeyValue::default() };
        let value_field = key_len(KV_VALUE) + encoded_len_varint(value.bytes.into()) + value.bytes as usize;
        self.announce(tag, before.encoded_len() + value_field + after.encoded_len());
        before.encode_raw(&mut self.out);
        self.announce(KV_VALUE, value.bytes as usize);
        self.gap_bytes += value.bytes as usize;
        self.gaps.push(Gap::plain(self.out.len(), value));
        after.encode_raw(&mut self.out);
        Ok(())
    }

    /// Appends the start of a field of `length` bytes.
    fn announce(&mut self, tag: u32, length: usize) {
        encode_key(tag, WireType::LengthDelimited, &mut self.out);
        encode_varint(length as u64, &mut self.out);
    }

    /// Turns the bytes from `start` on, and the gaps from `first_gap` on, into a field that holds a message.
    fn wrap(&mut self, start: usize, first_gap: usize, tag: u32) {
        let end = self.out.len();
        let gap_bytes: usize = self.gaps[first_gap..].iter().map(|gap| gap.length).sum();
        self.announce(tag, end - start + gap_bytes);
        let prefix_bytes = self.out.len() - end;
        self.out[start..].rotate_right(prefix_bytes);
        for gap in &mut self.gaps[first_gap..] {
            gap.at += prefix_bytes;
        }
    }
}

/// Returns the tag in a `ResponseOp` of the response to a request.
fn response_tag(request: &Request) -> u32 {
    match request {
        Request::RequestRange(_) => 1,
        Request::RequestPut(_) => 2,
        Request::RequestDeleteRange(_) => 3,
        Request::RequestTxn(_) => 4,
    }
}
