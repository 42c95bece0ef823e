//! Encodes replies. A response is a status and a payload; the fields of a reply are concatenated without tags or
//! lengths.

use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::format::{ReplyFormat, ReplyWriter};
use crate::service::replies::reply::Reply;
use crate::storage::files::fields::Put;
use apexkv_client::protocol::coordination::{GONE, REPEATED};
use apexkv_client::protocol::{EXTENDED, EXTENDED_RESPONSE_HEADER, RESPONSE_HEADER, Status};
use byteorder::{ByteOrder, LE};
use crc32fast::Hasher;

/// Returns the format for a plain request, or for an extended one with this id.
pub(super) fn format(id: Option<u64>) -> ReplyFormat {
    match id {
        None => ReplyFormat::new(|out, _, reply| encode(out, None, reply), 0),
        Some(id) => ReplyFormat::new(|out, id, reply| encode(out, Some(id), reply), id),
    }
}

fn encode(out: &mut ReplyWriter<'_>, id: Option<u64>, reply: &Reply<'_>) -> Status {
    let status = match reply {
        Reply::Nil => Status::NotFound,
        Reply::Tagged(status, _) => *status,
        Reply::Error(fault) => match fault.kind {
            FaultKind::Invalid => Status::BadRequest,
            FaultKind::Failed | FaultKind::Coded | FaultKind::ReadOnly => Status::Error,
            FaultKind::Unauthenticated | FaultKind::Forbidden { .. } | FaultKind::WrongSecret => Status::Denied,
            FaultKind::NotLeader | FaultKind::Moved => Status::NotLeader,
            FaultKind::Busy(_) => Status::Busy,
            FaultKind::Unknown => Status::Unknown,
            // Only for the metrics: these two have status bytes of their own.
            FaultKind::LeaseGone => Status::NotFound,
            FaultKind::Repeated(_) => Status::Conflict,
        },
        _ => Status::Ok,
    };
    let status_byte = match reply {
        Reply::Error(Fault { kind: FaultKind::LeaseGone, .. }) => GONE,
        Reply::Error(Fault { kind: FaultKind::Repeated(_), .. }) => REPEATED,
        _ => status as u8,
    };
    let start = out.bytes.len();
    let payload = start + if id.is_some() { EXTENDED_RESPONSE_HEADER } else { RESPONSE_HEADER };
    out.bytes.resize(payload, 0);
    put(out, reply);
    let length = u32::try_from(out.length_from(payload)).expect("the limits keep replies below 4 GiB");
    out.bytes[start] = status_byte | if id.is_some() { EXTENDED } else { 0 };
    LE::write_u32(&mut out.bytes[start + 1..], length);
    if let Some(id) = id {
        let mut crc = Hasher::new();
        LE::write_u64(&mut out.bytes[start + RESPONSE_HEADER..], id);
        crc.update(&out.bytes[start..payload - 4]);
        out.hash_from(payload, &mut crc);
        LE::write_u32(&mut out.bytes[payload - 4..], crc.finalize());
    }
    status
}

fn put(out: &mut ReplyWriter<'_>, reply: &Reply<'_>) {
    match reply {
        Reply::Nil => {}
        Reply::Version(version) => out.bytes.put_u64(*version),
        Reply::Int(number) => out.bytes.put_u64(*number as u64),
        Reply::Bytes(bytes) => out.bytes.extend_from_slice(bytes),
        Reply::Stored(stored) => out.stored(stored),
        Reply::Tagged(_, fields) => {
            for field in fields {
                put(out, field);
            }
        }
        Reply::Error(Fault { kind: FaultKind::Repeated(version), .. }) => out.bytes.put_u64(*version),
        Reply::Error(fault) => out.bytes.extend_from_slice(fault.text.as_bytes()),
        other => unreachable!("no command of this protocol returns {other:?}"),
    }
}
