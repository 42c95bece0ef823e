//! Parses requests, and enforces all rules of the protocol on lengths and layout. A request borrows the received bytes.

use crate::connection::protocol::Context;
use crate::connection::protocol::FirstRequest;
use crate::dispatch::admin::MemberAction;
use crate::dispatch::request::Action;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Call, Command as Row};
use crate::keyspace::txn::RESERVED;
use crate::protocols::native::admin::{self, LIST_USERS, PUT_USER};
use crate::protocols::native::archive::ArchiveRequest;
use crate::protocols::native::backup::RECORD_BACKUP;
use crate::protocols::native::commands::{CAS, DEL, GET, GETV, PEEK, PEEK_BYTES, SCAN, SET, ScanRequest, session_of};
use crate::protocols::native::coordination::{Coordination, FENCE};
use crate::protocols::native::export::ExportRequest;
use crate::protocols::native::transaction;
use crate::protocols::native::update::{UPDATE, UpdateOp};
use crate::protocols::native::user_changes;
use crate::protocols::native::watch::WatchCommand;
use crate::replica::permissions::Permissions;
use crate::runtime::crash;
use crate::service::bans::RequestLabel;
use crate::service::fault::Fault;
use crate::service::limits::Limits;
use crate::service::replies::reply::Reply;
use crate::service::users::caller::Principal;
use crate::storage::files::feature::Feature;
use crate::storage::files::reserved::is_reserved;
use apexkv_client::protocol::coordination::{LEASE, SESSION, SESSION_FENCE, SESSION_QUERY, WATCH};
use apexkv_client::protocol::export::{EXPORT_KEEP, EXPORT_NEXT, EXPORT_OPEN};
use apexkv_client::protocol::{
    AUTH_LIST, AUTH_LOGIN, AUTH_OLD_SECRETS, AUTH_PUT, BACKUP_NEXT, BACKUP_OPEN, BACKUP_RECORD, Command, EXTENDED,
    EXTENDED_REQUEST_HEADER, MAX_PING, REQUEST_HEADER, RequestHeader, request_crc,
};
use apexkv_client::user::{Need, SECRET_BYTES_MAX, check_name};
use byteorder::{ByteOrder, LE};
use smallvec::SmallVec;
use std::sync::Arc;

/// Bytes of an extended header up to and including the request id, which a refusal must name.
pub(crate) const HEADER_WITH_ID: usize = 17;

/// The command in the [`RequestLabel`] of a frame that is no call of the command table.
pub(super) const FRAME: &str = "native";

/// The result of parsing the start of the received bytes.
#[derive(Debug)]
pub(super) enum Parsed<'a> {
    Incomplete {
        bytes: usize,
        is_oversized: bool,
    },
    /// The rest of the stream cannot be parsed.
    Fatal(String),
    /// A complete frame. The connection stays open even if its content is invalid.
    Frame {
        content: Result<FrameContent<'a>, Fault>,
        id: Option<u64>,
        bytes: usize,
        deadline_ms: u32,
    },
}

#[derive(Debug)]
pub(super) enum FrameContent<'a> {
    Action(Action<'a>),
    Local(LocalRequest),
}

/// A request that the connection's thread carries out by itself.
#[derive(Debug)]
pub(super) enum LocalRequest {
    Login(Arc<Principal>),
    /// The call that stores a user, and the change in words.
    PutUser(Box<Call<'static>>, String),
    Member(MemberAction),
    Coordination(Coordination),
    OpenBackup,
    BackupPart {
        id: u64,
        position: u64,
    },
    Archive(ArchiveRequest),
    Export(ExportRequest),
    Watch(WatchCommand),
}

/// Parses the frame at the start of `bytes`. The checks follow the protocol's order: lengths, CRC, command, layout.
pub(super) fn parse<'a>(bytes: &'a [u8], context: &Context<'_>) -> Parsed<'a> {
    let incomplete = |bytes| Parsed::Incomplete { bytes, is_oversized: false };
    let Some((key_length, value_length)) = RequestHeader::lengths(bytes) else { return incomplete(REQUEST_HEADER) };
    if let Some(reason) = too_long(key_length, value_length, &context.shared.limits) {
        return if is_answerable(bytes) {
            Parsed::Fatal(reason)
        } else {
            Parsed::Incomplete { bytes: HEADER_WITH_ID, is_oversized: true }
        };
    }
    let Some(header) = RequestHeader::parse(bytes) else { return incomplete(EXTENDED_REQUEST_HEADER) };
    let Some(frame) = bytes.get(..header.frame_bytes()) else { return incomplete(header.frame_bytes()) };
    if header.extension.is_some_and(|extension| extension.crc != request_crc(frame)) {
        return Parsed::Fatal("the frame's CRC does not match its bytes; the connection is closed".to_owned());
    }
    let id = header.extension.map(|extension| extension.request_id);
    let deadline_ms = header.extension.map_or(0, |extension| extension.deadline_ms);
    // A frame that crashes the parser does so for every user.
    let label = RequestLabel { permissions: &Permissions::Open, command: FRAME };
    let parse = || parse_content(&header, frame, context);
    let content = context.shared.bans.guard(label, &|| fingerprint(label, frame), parse).flatten();
    Parsed::Frame { content, id, bytes: frame.len(), deadline_ms }
}

/// See [`Protocol::peek_first`](crate::connection::protocol::Protocol::peek_first).
pub(super) fn peek_first(input: &[u8]) -> FirstRequest {
    let Some(header) = RequestHeader::parse(input) else { return FirstRequest::Incomplete };
    if header.command != Command::Auth as u8 {
        return FirstRequest::Other;
    }
    let Some(fields) = input.get(header.header_bytes()..header.frame_bytes()) else { return FirstRequest::Incomplete };
    match fields.split_at(header.key_length as usize) {
        (name, [AUTH_LOGIN, secret @ ..]) => {
            FirstRequest::Login { name: String::from_utf8_lossy(name).into_owned(), secret: secret.to_vec() }
        }
        _ => FirstRequest::Other,
    }
}

/// Returns the fingerprint of a complete frame. It leaves out the id, session and deadline, which a retry may change.
pub(super) fn fingerprint(label: RequestLabel<'_>, frame: &[u8]) -> u64 {
    let header = RequestHeader::parse(frame).expect("the frame is complete");
    // All writers send a PING first.
    if header.command == Command::Ping as u8 {
        return crash::NO_BLAME;
    }
    let (key, value) = frame[header.header_bytes()..].split_at(header.key_length as usize);
    label.fingerprint(0, [&[header.command], key, value])
}

/// Whether enough of a frame has arrived to send an error reply to it.
pub(super) fn is_answerable(bytes: &[u8]) -> bool {
    bytes.len() >= if is_extended(bytes) { HEADER_WITH_ID } else { REQUEST_HEADER }
}

/// Returns the id of a frame whose header may be incomplete. Missing bytes count as zero.
pub(super) fn id_so_far(bytes: &[u8]) -> Option<u64> {
    if !is_extended(bytes) {
        return None;
    }
    let mut id = [0; 8];
    let there = bytes.get(9..bytes.len().min(HEADER_WITH_ID)).unwrap_or_default();
    id[..there.len()].copy_from_slice(there);
    Some(u64::from_le_bytes(id))
}

fn is_extended(bytes: &[u8]) -> bool {
    bytes.first().is_some_and(|first| first & EXTENDED != 0)
}

/// Returns an error text if a length exceeds the limits of all commands.
fn too_long(key_length: u32, value_length: u32, limits: &Limits) -> Option<String> {
    let text = |what: &str, length: u32, limit: u32| {
        format!(
            "a {what} of {length} bytes is over this server's limit of {limit} (--max-{what}-bytes); the connection is \
             closed"
        )
    };
    if key_length > limits.key_bytes_max {
        return Some(text("key", key_length, limits.key_bytes_max));
    }
    // A CAS has a version before its value.
    if u64::from(value_length) > u64::from(limits.value_bytes_max) + 8 {
        return Some(text("value", value_length, limits.value_bytes_max));
    }
    None
}

fn parse_content<'a>(
    header: &RequestHeader,
    frame: &'a [u8],
    context: &Context<'_>,
) -> Result<FrameContent<'a>, Fault> {
    let (key, value) = frame[header.header_bytes()..].split_at(header.key_length as usize);
    let session = session_of(header);
    let is_below_level = |needs_level: bool| needs_level && !Feature::Leases.is_available_at(context.level);
    let call = |command: &'static Row| {
        if is_below_level(session.is_some() && command.has(WRITE)) {
            return FrameContent::Local(LocalRequest::Coordination(Coordination::BelowLevel));
        }
        let key_start = header.header_bytes() as u32;
        let value_start = (frame.len() - value.len()) as u32;
        let args = Args::new(frame, SmallVec::from([0..1, key_start..value_start, value_start..frame.len() as u32]));
        FrameContent::Action(Action::Call(Call { command, args }))
    };
    let coordination = |request| FrameContent::Local(LocalRequest::Coordination(request));
    // With version 0, a write would create a session under an id that the client has chosen, and could be applied again
    // after its expiry.
    let is_query = header.command == SESSION && value == [SESSION_QUERY];
    if session.is_some_and(|session| session.sequence == 0) && !is_query {
        return Err(
            "a request in a session must name the session's version as its sequence; open a session first".into()
        );
    }
    let Some(command) = Command::from_byte(header.command) else {
        return match header.command {
            LEASE | SESSION if !key.is_empty() => {
                Err(format!("LEASE and SESSION take no key, {} bytes were sent", key.len()).into())
            }
            LEASE => Coordination::parse_lease(value).map(coordination),
            SESSION if value == [SESSION_FENCE] && session.is_some() => Ok(call(&FENCE)),
            SESSION => Coordination::parse_session(value, session.map_or(0, |session| session.id)).map(coordination),
            WATCH => {
                WatchCommand::parse(header, key, value).map(|command| FrameContent::Local(LocalRequest::Watch(command)))
            }
            other => Err(format!("command {other:#04x} is not known to this server (protocol version 1)").into()),
        };
    };
    check_fields(command, key, value)?;
    let limits = &context.shared.limits;
    let content = match command {
        Command::Get => return Ok(call(&GET)),
        Command::Getv => return Ok(call(&GETV)),
        Command::Set => return check_value(value, limits).map(|()| call(&SET)),
        Command::Del => return Ok(call(&DEL)),
        Command::Cas => return check_cas(value, limits).map(|()| call(&CAS)),
        Command::Scan => return ScanRequest::parse(key, value).map(|_| call(&SCAN)),
        Command::Peek => return check_peek(key, value).map(|()| call(&PEEK)),
        Command::Update => return UpdateOp::parse(value).map(|_| call(&UPDATE)),
        Command::Txn => match transaction::validate(value, limits)? {
            valid if is_below_level(valid.names_lease) => coordination(Coordination::BelowLevel),
            valid => return Ok(call(valid.command)),
        },
        Command::Auth => match (value, key) {
            ([AUTH_LOGIN, secret @ ..], _) if secret.len() <= SECRET_BYTES_MAX => {
                FrameContent::Local(LocalRequest::Login(context.caller.candidate(check_name(key)?, secret)?))
            }
            ([AUTH_PUT, rest @ ..], _) if rest.len() >= 8 => {
                let change = user_changes::check(key, LE::read_u64(rest), &rest[8..], context)?;
                match call(&PUT_USER) {
                    FrameContent::Action(Action::Call(call)) => {
                        FrameContent::Local(LocalRequest::PutUser(Box::new(call.to_static()), change))
                    }
                    other => return Ok(other),
                }
            }
            ([AUTH_OLD_SECRETS], []) if !context.caller.permissions().include(Need::Admin) => {
                return Err(context.caller.principal().denial());
            }
            ([AUTH_OLD_SECRETS], []) => {
                let report = context.users.old_secret_report(context.cluster.facts().uptime);
                FrameContent::Action(Action::Done(Reply::bytes(report.to_string())))
            }
            ([AUTH_LIST, rest @ ..], []) if rest.len() >= 4 => return Ok(call(&LIST_USERS)),
            _ => {
                let shapes = "a 1 and a secret, a 3, a version (8 bytes) and a record, or, without a key, a 4, a limit \
                              (4 bytes) and a name";
                return Err(format!("AUTH takes {shapes}; {} bytes in another format were sent", value.len()).into());
            }
        },
        Command::Ping => FrameContent::Action(Action::Done(Reply::bytes(value))),
        Command::Status => {
            let cluster = context.cluster;
            let is_user = context.caller.permissions().include(Need::User) && !context.users.is_wrongly_open();
            FrameContent::Action(Action::Done(Reply::bytes(if is_user {
                cluster.status_json()
            } else {
                cluster.status_for_strangers()
            })))
        }
        Command::Backup if matches!(value, [BACKUP_RECORD, age @ ..] if age.len() == 8) => {
            return Ok(call(&RECORD_BACKUP));
        }
        Command::Backup => FrameContent::Local(parse_backup(value)?),
        Command::Member => FrameContent::Local(LocalRequest::Member(admin::parse_member_request(value)?)),
    };
    // Calls are counted by the receive loop; everything else is counted here.
    context.metrics.count_request(command);
    Ok(content)
}

fn check_fields(command: Command, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let takes_no_key =
        matches!(command, Command::Ping | Command::Status | Command::Backup | Command::Txn | Command::Member);
    if takes_no_key && !key.is_empty() {
        return Err(format!("{command:?} takes no key, {} bytes were sent", key.len()).into());
    }
    let needs_key = !takes_no_key && !matches!(command, Command::Scan | Command::Peek | Command::Auth);
    if needs_key && key.is_empty() {
        return Err(format!("{command:?} needs a key of at least 1 byte").into());
    }
    let takes_no_value = matches!(command, Command::Get | Command::Getv | Command::Del | Command::Status);
    if takes_no_value && !value.is_empty() {
        return Err(format!("{command:?} takes no value, {} bytes were sent", value.len()).into());
    }
    if matches!(command, Command::Ping) && value.len() > MAX_PING as usize {
        return Err(format!("PING takes at most {MAX_PING} bytes, {} were sent", value.len()).into());
    }
    if is_reserved(key) {
        return Err(RESERVED.into());
    }
    Ok(())
}

fn check_value(value: &[u8], limits: &Limits) -> Result<(), Fault> {
    let limit = limits.value_bytes_max;
    if value.len() > limit as usize {
        return Err(format!(
            "a value of {} bytes is over this server's limit of {limit} (--max-value-bytes)",
            value.len()
        )
        .into());
    }
    Ok(())
}

fn check_cas(value: &[u8], limits: &Limits) -> Result<(), Fault> {
    let short =
        || format!("CAS needs the expected version as 8 bytes before the value, {} bytes were sent", value.len());
    check_value(value.get(8..).ok_or_else(short)?, limits)
}

fn check_peek(key: &[u8], value: &[u8]) -> Result<(), Fault> {
    match value.get(PEEK_BYTES..) {
        None => {
            Err(format!("PEEK needs the maximum age (4 bytes) and an index (8 bytes), {} bytes were sent", value.len())
                .into())
        }
        Some([]) if key.is_empty() => Err("PEEK needs a key, or the options of a SCAN".into()),
        Some([]) => Ok(()),
        Some(options) => {
            ScanRequest::parse(key, options)?;
            Ok(())
        }
    }
}

fn parse_backup(value: &[u8]) -> Result<LocalRequest, Fault> {
    if let Some(request) = ArchiveRequest::parse(value) {
        return Ok(LocalRequest::Archive(request));
    }
    match value {
        [BACKUP_OPEN] => Ok(LocalRequest::OpenBackup),
        [BACKUP_NEXT, rest @ ..] if rest.len() == 16 => {
            Ok(LocalRequest::BackupPart { id: LE::read_u64(rest), position: LE::read_u64(&rest[8..]) })
        }
        [EXPORT_OPEN, prefix @ ..] if prefix.len() <= apexkv_client::protocol::LARGEST_KEY => {
            Ok(LocalRequest::Export(ExportRequest::Open { prefix: prefix.to_vec() }))
        }
        [EXPORT_NEXT] => Ok(LocalRequest::Export(ExportRequest::Next)),
        [EXPORT_KEEP] => Ok(LocalRequest::Export(ExportRequest::Keep)),
        _ => {
            let shapes = "a 0 to open one, a 1, its id and the position (8 bytes each), or a 2 and an age (8 bytes)";
            Err(format!("BACKUP takes {shapes}, {} bytes in another format were sent", value.len()).into())
        }
    }
}

#[cfg(test)]
mod tests;
