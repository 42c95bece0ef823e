//! Encodes replies in RESP2 or RESP3.

use crate::commands::errors::error_line;
use crate::commands::numbers::{double_text, whole_number};
use crate::commands::receipts;
use crate::replica::outcome::Cause;
use crate::service::activity::error_stats;
use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::fields::fields_in;
use crate::service::replies::format::{FieldsFormat, ReplyFormat, ReplyWriter};
use crate::service::replies::packed::{Item, ListShape};
use crate::service::replies::reply::{PackedList, Reply};
use apexkv_client::protocol::Status;

/// Errors are truncated to this length, because some repeat what the client sent.
const ERROR_BYTES_MAX: usize = 1 << 10;

/// An array of bulk strings, like a request.
const FIELDS: FieldsFormat = FieldsFormat {
    translate: |value, out| put_request(out, fields_in(value)),
    length: |fields| {
        let head = "*\r\n".len() + itoa::Buffer::new().format(fields.count).len();
        head + fields.count * "$\r\n\r\n".len() + fields.text_bytes
    },
};

/// Bits of a format's tag that hide replies: they encode to nothing, and only their status is known. For the attempts
/// of blocking commands, and for CLIENT REPLY.
pub(super) mod hide {
    /// Nil, with the status `NotFound`, and a version, with the status `Conflict`.
    pub(crate) const INTERIM: u64 = 1 << 8;
    /// Errors that had no effect and pass by themselves, with the status `NotLeader`.
    pub(crate) const OUTAGE: u64 = 1 << 9;
    pub(crate) const UNKNOWN: u64 = 1 << 10;
    pub(crate) const ALL: u64 = 1 << 11;
    /// The refusal of a pop that lacks a receipt, with the status `Conflict`.
    pub(crate) const MISSING_RECEIPT: u64 = 1 << 12;
    /// Hides the errors of a node that does not lead only from INFO errorstats. A proxied request runs again after one.
    pub(crate) const NO_LEADER_COUNT: u64 = 1 << 13;
}

/// Returns the format with this tag: the protocol version, and any bits of [`hide`].
pub(super) fn format(tag: u64) -> ReplyFormat {
    ReplyFormat::new(if tag < hide::INTERIM { encode } else { encode_unless_hidden }, tag)
}

fn encode_unless_hidden(out: &mut ReplyWriter<'_>, tag: u64, reply: &Reply<'_>) -> Status {
    let hides = |bit: u64| tag & bit != 0;
    let kind = if let Reply::Error(fault) = reply { Some(fault.kind) } else { None };
    let is_outage = matches!(
        kind,
        Some(FaultKind::NotLeader | FaultKind::Moved | FaultKind::Busy(Cause::Leader | Cause::Load | Cause::Majority))
    );
    match reply {
        Reply::Nil | Reply::NilArray if hides(hide::INTERIM) => Status::NotFound,
        Reply::Version(_) if hides(hide::INTERIM) => Status::Conflict,
        Reply::Error(fault) if hides(hide::MISSING_RECEIPT) && *fault == receipts::missing() => Status::Conflict,
        Reply::Error(fault) if hides(hide::NO_LEADER_COUNT) && !hides(hide::ALL) && fault.lacks_leader() => {
            line(out.bytes, b'-', error_line(&Fault::NO_LEADER).as_bytes());
            Status::NotLeader
        }
        _ if is_outage && hides(hide::OUTAGE) => Status::NotLeader,
        _ if kind == Some(FaultKind::Unknown) && hides(hide::UNKNOWN) => Status::Unknown,
        _ if hides(hide::ALL) => status(reply),
        _ => encode(out, tag % hide::INTERIM, reply),
    }
}

fn encode(out: &mut ReplyWriter<'_>, version: u64, reply: &Reply<'_>) -> Status {
    put(out, version == 3, reply);
    status(reply)
}

fn status(reply: &Reply<'_>) -> Status {
    match reply {
        Reply::Nil | Reply::NilArray => Status::NotFound,
        Reply::Error(fault) if fault.lacks_leader() => Status::NotLeader,
        Reply::Error(fault) => match fault.kind {
            FaultKind::Unknown => Status::Unknown,
            FaultKind::Busy(_) => Status::Busy,
            FaultKind::Failed => Status::Error,
            FaultKind::Unauthenticated | FaultKind::Forbidden { .. } | FaultKind::WrongSecret => Status::Denied,
            _ => Status::BadRequest,
        },
        _ => Status::Ok,
    }
}

fn put(out: &mut ReplyWriter<'_>, resp3: bool, reply: &Reply<'_>) {
    let bytes = &mut *out.bytes;
    match reply {
        Reply::Silent => {}
        Reply::Nil | Reply::NilArray if resp3 => bytes.extend_from_slice(b"_\r\n"),
        Reply::Nil => bytes.extend_from_slice(b"$-1\r\n"),
        Reply::NilArray => bytes.extend_from_slice(b"*-1\r\n"),
        Reply::Simple(text) => line(bytes, b'+', text.as_bytes()),
        Reply::Version(_) => line(bytes, b'+', b"OK"),
        Reply::Error(fault) => put_error(out, fault),
        Reply::Int(number) => head(bytes, b':', *number),
        Reply::Bool(truth) if resp3 => line(bytes, b'#', if *truth { b"t" } else { b"f" }),
        Reply::Bool(truth) => head(bytes, b':', (*truth).into()),
        Reply::Double(number) | Reply::LuaNumber(number) => put_double(bytes, resp3, *number),
        Reply::Packed(list) => put_packed(out, resp3, list),
        Reply::Bytes(value) => bulk(bytes, value),
        Reply::Verbatim(text) if resp3 => {
            bytes.extend_from_slice(format!("={}\r\ntxt:{text}\r\n", text.len() + 4).as_bytes())
        }
        Reply::Verbatim(text) => bulk(bytes, text.as_bytes()),
        Reply::Stored(stored) => {
            head(bytes, b'$', stored.range.len() as i64);
            out.stored(stored);
            out.bytes.extend_from_slice(b"\r\n");
        }
        Reply::Pinned(value) => {
            head(bytes, b'$', value.bytes.into());
            out.pinned(value.clone());
            out.bytes.extend_from_slice(b"\r\n");
        }
        Reply::StoredFields(stored) => out.stored_fields(stored, FIELDS),
        Reply::PinnedFields(fields) => out.pinned_fields(fields.clone(), FIELDS),
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Tagged(_, items) => {
            let kind = match reply {
                Reply::Set(_) if resp3 => b'~',
                Reply::Push(_) if resp3 => b'>',
                _ => b'*',
            };
            head(bytes, kind, items.len() as i64);
            for item in items {
                put(out, resp3, item);
            }
        }
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
            let is_nested = matches!((reply, resp3), (Reply::Pairs(_), true) | (Reply::Keyed(_), false));
            let kind = if resp3 && !is_nested { b'%' } else { b'*' };
            let length = if resp3 || is_nested { pairs.len() } else { 2 * pairs.len() };
            head(bytes, kind, length as i64);
            for (name, value) in pairs {
                if is_nested {
                    head(out.bytes, b'*', 2);
                }
                put(out, resp3, name);
                put(out, resp3, value);
            }
        }
        Reply::Encoded(encoded) => bytes.extend_from_slice(encoded),
    }
}

fn put_double(out: &mut Vec<u8>, resp3: bool, number: f64) {
    let mut put_text = |text: &str| if resp3 { line(out, b',', text.as_bytes()) } else { bulk(out, text.as_bytes()) };
    match whole_number(number) {
        Some(whole) => put_text(itoa::Buffer::new().format(whole)),
        None => put_text(&double_text(number)),
    }
}

fn put_packed(out: &mut ReplyWriter<'_>, resp3: bool, list: &PackedList) {
    let is_nested = list.shape == ListShape::Entries || (list.shape == ListShape::Pairs && resp3);
    let (kind, length) = match list.shape {
        ListShape::Set if resp3 => (b'~', list.count()),
        ListShape::Map if resp3 => (b'%', list.count() / 2),
        _ if is_nested => (b'*', list.count() / 2),
        _ => (b'*', list.count()),
    };
    head(out.bytes, kind, length as i64);
    out.bytes.reserve(list.bytes());
    let mut others = list.others.iter();
    for (position, item) in list.iter().enumerate() {
        if is_nested && position % 2 == 0 {
            head(out.bytes, b'*', 2);
        }
        match item {
            Item::Bytes(bytes) => bulk(out.bytes, bytes),
            Item::Double(number) => put_double(out.bytes, resp3, number),
            Item::Fields(value) => put_request(out.bytes, fields_in(value)),
            Item::Other => put(out, resp3, others.next().expect("the list has counted its items")),
        }
    }
}

fn put_error(out: &mut ReplyWriter<'_>, fault: &Fault) {
    let error = error_line(fault);
    if out.reaches_client(fault) {
        error_stats::count(&error);
    }
    let without_line_end = |byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte };
    let text: Vec<u8> = error.bytes().take(ERROR_BYTES_MAX).map(without_line_end).collect();
    line(out.bytes, b'-', &text);
}

fn line(out: &mut Vec<u8>, kind: u8, text: &[u8]) {
    out.reserve(text.len() + 3);
    out.push(kind);
    out.extend_from_slice(text);
    out.extend_from_slice(b"\r\n");
}

#[inline]
pub(super) fn head(out: &mut Vec<u8>, kind: u8, number: i64) {
    // A copy of a fixed length needs no call.
    match u8::try_from(number) {
        Ok(small @ ..10) => out.extend_from_slice(&[kind, b'0' + small, b'\r', b'\n']),
        Ok(small @ 10..100) => out.extend_from_slice(&[kind, b'0' + small / 10, b'0' + small % 10, b'\r', b'\n']),
        _ => line(out, kind, itoa::Buffer::new().format(number).as_bytes()),
    }
}

pub(super) fn bulk(out: &mut Vec<u8>, bytes: &[u8]) {
    head(out, b'$', bytes.len() as i64);
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

/// Appends a request: an array of bulk strings.
pub(super) fn put_request<'a>(out: &mut Vec<u8>, args: impl IntoIterator<Item = &'a [u8], IntoIter: Clone>) {
    let args = args.into_iter();
    head(out, b'*', args.clone().count() as i64);
    for arg in args {
        bulk(out, arg);
    }
}
