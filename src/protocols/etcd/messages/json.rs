//! Translates between protobuf and the JSON of etcd's gateway. Bytes are base64, 64-bit numbers are strings, and
//! enumerations are names. Replies omit defaults. Requests may also use plain numbers, `null` and names in camel case,
//! and their unknown fields are ignored.

use super::schema::{Described, Field, Kind};
use super::types::*;
use super::wire::{Encoded, take_field, too_deep};
use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{ETCD_FIELDS_PER_ITEM, ETCD_NESTING_MAX};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use prost::encoding::{WireType, encode_key, encode_varint};
use serde_json::Value;
use std::ops::Range;
use std::rc::Rc;

/// A piece of a reply ends once it has this many bytes. At most one more part of a value follows.
const PIECE_BYTES: usize = 16 << 10;
/// Bytes are encoded in such parts. A multiple of three needs no padding.
const PART_BYTES: usize = 12 << 10;

/// The fields of a method's request, and of its reply.
fn fields_of(method: Method) -> (&'static [Field], &'static [Field]) {
    match method {
        Method::Range => (RangeRequest::fields(), RangeResponse::fields()),
        Method::Put => (PutRequest::fields(), PutResponse::fields()),
        Method::DeleteRange => (DeleteRangeRequest::fields(), DeleteRangeResponse::fields()),
        Method::Txn => (TxnRequest::fields(), TxnResponse::fields()),
        Method::Compact => (CompactionRequest::fields(), CompactionResponse::fields()),
        Method::Watch => (WatchRequest::fields(), WatchResponse::fields()),
        Method::LeaseGrant => (LeaseGrantRequest::fields(), LeaseGrantResponse::fields()),
        Method::LeaseRevoke => (LeaseRevokeRequest::fields(), LeaseRevokeResponse::fields()),
        Method::LeaseKeepAlive => (LeaseKeepAliveRequest::fields(), LeaseKeepAliveResponse::fields()),
        Method::LeaseTimeToLive => (LeaseTimeToLiveRequest::fields(), LeaseTimeToLiveResponse::fields()),
        Method::LeaseLeases => (LeaseLeasesRequest::fields(), LeaseLeasesResponse::fields()),
        Method::MemberList => (MemberListRequest::fields(), MemberListResponse::fields()),
        Method::Status => (StatusRequest::fields(), StatusResponse::fields()),
        Method::Alarm => (AlarmRequest::fields(), AlarmResponse::fields()),
        Method::Authenticate => (AuthenticateRequest::fields(), AuthenticateResponse::fields()),
        Method::MoveLeader => (MoveLeaderRequest::fields(), HeaderResponse::fields()),
        Method::Snapshot => (SnapshotRequest::fields(), SnapshotResponse::fields()),
        Method::HashKV => (HashKvRequest::fields(), HashKvResponse::fields()),
        Method::Defragment => (DefragmentRequest::fields(), HeaderResponse::fields()),
        Method::Lock => (LockRequest::fields(), LockResponse::fields()),
        Method::Unlock => (UnlockRequest::fields(), HeaderResponse::fields()),
        Method::Campaign => (CampaignRequest::fields(), CampaignResponse::fields()),
        Method::Proclaim => (ProclaimRequest::fields(), HeaderResponse::fields()),
        Method::Leader | Method::Observe => (LeaderRequest::fields(), LeaderResponse::fields()),
        Method::Resign => (ResignRequest::fields(), HeaderResponse::fields()),
    }
}

/// Translates one request to protobuf. As in etcd, an empty text is an empty request, and text after the request is
/// ignored.
pub(crate) fn request_from_json_within(method: Method, text: &[u8], items_max: usize) -> Result<Vec<u8>, Status> {
    if count_values(text) > items_max * ETCD_FIELDS_PER_ITEM {
        return Err(Status::TOO_LARGE);
    }
    match serde_json::Deserializer::from_slice(text).into_iter::<Value>().next() {
        None | Some(Ok(Value::Null)) => Ok(Vec::new()),
        Some(Ok(value)) if value.is_object() => encode_message(fields_of(method).0, &value, 1),
        Some(Ok(_)) => Err(Status::constant(Code::InvalidArgument, "the request must be a JSON object")),
        Some(Err(error)) => Err(Status::new(Code::InvalidArgument, format!("the request is not valid JSON: {error}"))),
    }
}

#[cfg(any(test, fuzzing))]
pub(crate) fn request_from_json(method: Method, text: &[u8]) -> Result<Vec<u8>, Status> {
    request_from_json_within(method, text, crate::service::limits::ETCD_LIST_ITEMS_MAX)
}

/// An upper bound for the values that parsing allocates: each follows a bracket or a comma.
fn count_values(text: &[u8]) -> usize {
    let mut count = 0;
    let mut is_in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => {
                bytes.next();
            }
            b'[' | b'{' | b',' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

fn encode_message(fields: &[Field], object: &Value, depth: usize) -> Result<Vec<u8>, Status> {
    if depth > ETCD_NESTING_MAX {
        return Err(too_deep());
    }
    let mut out = Vec::new();
    for (name, value) in object.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        let Some(field) = fields.iter().find(|field| field.name == name || is_camel_case_of(field.name, name)) else {
            continue;
        };
        let values = if field.is_repeated {
            value.as_array().ok_or_else(|| mismatch(field, "a list"))?.as_slice()
        } else {
            std::slice::from_ref(value)
        };
        for value in values {
            encode_value(field, value, depth, &mut out)?;
        }
    }
    Ok(out)
}

fn is_camel_case_of(name: &str, candidate: &str) -> bool {
    let capitalized =
        |(position, byte): (usize, u8)| if name[..position].ends_with('_') { byte.to_ascii_uppercase() } else { byte };
    name.bytes().enumerate().filter(|(_, byte)| *byte != b'_').map(capitalized).eq(candidate.bytes())
}

/// Also encodes a default, since that selects an alternative of a `oneof`.
fn encode_value(field: &Field, value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<(), Status> {
    match field.kind {
        Kind::Bool => {
            let flag = value.as_bool().ok_or_else(|| mismatch(field, "true or false"))?;
            put_varint(field, flag.into(), out);
        }
        Kind::Int64 => {
            let number = integer::<i64>(value).ok_or_else(|| mismatch(field, "a signed integer of 64 bits"))?;
            put_varint(field, number.cast_unsigned(), out);
        }
        Kind::Uint32 | Kind::Uint64 => {
            let number = integer::<u64>(value).ok_or_else(|| mismatch(field, "an unsigned integer of 64 bits"))?;
            put_varint(field, number, out);
        }
        Kind::String => {
            let text = value.as_str().ok_or_else(|| mismatch(field, "a string"))?;
            put_delimited(field, text.as_bytes(), out);
        }
        Kind::Bytes => {
            let bytes = value.as_str().and_then(decode_base64).ok_or_else(|| mismatch(field, "a string in base64"))?;
            put_delimited(field, &bytes, out);
        }
        Kind::Enum(names) => {
            let number = match value {
                Value::String(name) => names.iter().position(|known| known == name).map(|number| number as u64),
                _ => integer::<i32>(value).map(|number| i64::from(number).cast_unsigned()),
            };
            let number = number.ok_or_else(|| mismatch(field, &format!("a number or one of {}", names.join(", "))))?;
            put_varint(field, number, out);
        }
        Kind::Message(_) if !value.is_object() => return Err(mismatch(field, "an object")),
        Kind::Message(fields) => put_delimited(field, &encode_message(fields(), value, depth + 1)?, out),
    }
    Ok(())
}

fn put_varint(field: &Field, number: u64, out: &mut Vec<u8>) {
    encode_key(field.tag, WireType::Varint, out);
    encode_varint(number, out);
}

fn put_delimited(field: &Field, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(field.tag, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

fn decode_base64(text: &str) -> Option<Vec<u8>> {
    // The `base64` program breaks its output into lines.
    if memchr::memchr2(b'\r', b'\n', text.as_bytes()).is_some() {
        return decode_base64(&text.replace(['\r', '\n'], ""));
    }
    let unpadded = text.trim_end_matches('=');
    STANDARD_NO_PAD.decode(unpadded).or_else(|_| URL_SAFE_NO_PAD.decode(unpadded)).ok()
}

fn integer<T: std::str::FromStr>(value: &Value) -> Option<T> {
    match value {
        Value::String(text) => text.parse().ok(),
        Value::Number(number) => number.to_string().trim_end_matches(".0").parse().ok(),
        _ => None,
    }
}

/// The value is not quoted: it may be a password.
fn mismatch(field: &Field, expected: &str) -> Status {
    Status::new(Code::InvalidArgument, format!("invalid value for the field \"{}\": expected {expected}", field.name))
}

/// Translates a reply that this server has encoded to one line of JSON. It comes in pieces, so a long reply is never in
/// memory twice.
#[derive(Clone)]
pub(crate) struct JsonReply {
    reply: Rc<Vec<u8>>,
    /// The text before and after the reply, until it is written.
    around: [&'static str; 2],
    /// The messages that are being written, outermost first.
    open: Vec<OpenMessage>,
    /// The rest of the bytes that are being written.
    bytes: Option<Range<usize>>,
}

/// A message in the reply. There is one pass over it for each field, so that the items of a list need not be adjacent.
#[derive(Clone)]
struct OpenMessage {
    /// The current field, and those after it.
    fields: &'static [Field],
    whole: Range<usize>,
    /// How far the current pass has come.
    position: usize,
    is_empty: bool,
}

impl OpenMessage {
    fn new(fields: &'static [Field], whole: Range<usize>) -> OpenMessage {
        OpenMessage { fields, position: whole.start, whole, is_empty: true }
    }
}

impl JsonReply {
    /// The memory of a piece.
    pub(crate) const BYTES: usize = 2 * PIECE_BYTES;

    pub(crate) fn new(method: Method, reply: Vec<u8>, around: [&'static str; 2]) -> JsonReply {
        JsonReply {
            open: vec![OpenMessage::new(fields_of(method).1, 0..reply.len())],
            reply: Rc::new(reply),
            around,
            bytes: None,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// Writes the next value of the innermost message, or ends that.
    fn step(&mut self, out: &mut String) {
        let Some(message) = self.open.last_mut() else { return };
        let Some((field, later)) = message.fields.split_first() else {
            out.push_str(if message.is_empty { "{}" } else { "}" });
            self.open.pop();
            return;
        };
        let mut rest = &self.reply[message.position..message.whole.end];
        let is_first = message.position == message.whole.start;
        let mut values = std::iter::from_fn(|| take_field(&mut rest)).filter(|(tag, _)| *tag == field.tag);
        let next = if is_first || field.is_repeated { values.next() } else { None };
        let Some((_, value)) = next else {
            if field.is_repeated && !is_first {
                out.push(']');
            }
            message.fields = later;
            message.position = message.whole.start;
            return;
        };
        let end = message.whole.end - rest.len();
        message.position = end;
        out.push(if message.is_empty { '{' } else { ',' });
        message.is_empty = false;
        if is_first {
            out.extend(["\"", field.name, if field.is_repeated { "\":[" } else { "\":" }]);
        }
        match (field.kind, value) {
            (Kind::Bytes, Encoded::Delimited(bytes)) => {
                out.push('"');
                self.bytes = Some(end - bytes.len()..end);
            }
            (Kind::Message(fields), Encoded::Delimited(inner)) => {
                self.open.push(OpenMessage::new(fields(), end - inner.len()..end))
            }
            (kind, value) => write_value(kind, value, out),
        }
    }
}

impl Iterator for JsonReply {
    type Item = String;

    /// Returns the next piece, which is never empty.
    fn next(&mut self) -> Option<String> {
        if self.is_done() {
            return None;
        }
        let mut out = String::with_capacity(JsonReply::BYTES.min(2 * self.reply.len() + 128));
        out.push_str(std::mem::take(&mut self.around[0]));
        while out.len() < PIECE_BYTES && !self.is_done() {
            let Some(Range { start, end }) = self.bytes.take() else {
                self.step(&mut out);
                continue;
            };
            let middle = end.min(start + PART_BYTES);
            STANDARD.encode_string(&self.reply[start..middle], &mut out);
            if middle < end { self.bytes = Some(middle..end) } else { out.push('"') }
        }
        if self.is_done() {
            out.push_str(self.around[1]);
        }
        Some(out)
    }
}

fn write_value(kind: Kind, value: Encoded<'_>, out: &mut String) {
    let mut digits = itoa::Buffer::new();
    match (kind, value) {
        (Kind::Bool, Encoded::Varint(flag)) => out.push_str(if flag == 0 { "false" } else { "true" }),
        (Kind::Int64, Encoded::Varint(number)) => out.extend(["\"", digits.format(number.cast_signed()), "\""]),
        (Kind::Uint32, Encoded::Varint(number)) => out.push_str(digits.format(number)),
        (Kind::Uint64, Encoded::Varint(number)) => out.extend(["\"", digits.format(number), "\""]),
        (Kind::Enum(names), Encoded::Varint(number)) => match names.get(number as usize) {
            Some(name) => out.extend(["\"", name, "\""]),
            None => out.push_str(digits.format(number.cast_signed())),
        },
        (Kind::String, Encoded::Delimited(text)) => {
            out.push_str(&Value::from(String::from_utf8_lossy(text)).to_string())
        }
        _ => out.push_str("null"),
    }
}
