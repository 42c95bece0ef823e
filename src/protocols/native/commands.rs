//! The native commands on keys. Their arguments are the command byte, the key and the value of the frame, which `parse`
//! has validated.

use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, DIRECT, POINT, READ, STALE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::session::SessionWrite;
use crate::keyspace::txn::{CommandResult, RESERVED, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::StoredValue;
use crate::service::replies::reply::{Reply, WriteResult};
use crate::service::replies::values::Values;
use crate::storage::files::fields::Put;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::is_reserved;
use crate::storage::index::store::Page;
use apexkv_client::protocol::{
    Command as Metric, Extension, LARGEST_KEY, RequestHeader, SCAN_COUNT, SCAN_DEFAULT_LIMIT, SCAN_KEYS_ONLY,
    SCAN_MAX_LIMIT, SCAN_PAGE_BYTES, Status,
};
use apexkv_client::user::Need;
use byteorder::{ByteOrder, LE};

pub(super) const KEY: usize = 1;
pub(super) const VALUE: usize = 2;
/// The value of a PEEK begins with the maximum age (4 bytes) and an index (8 bytes).
pub(super) const PEEK_BYTES: usize = 12;

// All are `DIRECT`, because their replies contain versions, and a key that was changed in the executor has no version
// yet.
pub(super) static GET: Command = Command::new("GET", 3, KeySpec::First, POINT | DIRECT, get);
pub(super) static GETV: Command =
    Command::new("GETV", 3, KeySpec::First, POINT | DIRECT, getv).counted_as(Metric::Getv);
pub(super) static SET: Command = Command::new("SET", 3, KeySpec::First, BLIND | DIRECT, set);
pub(super) static DEL: Command = Command::new("DEL", 3, KeySpec::First, BLIND | DIRECT, del).counted_as(Metric::Del);
pub(super) static CAS: Command = Command::new("CAS", 3, KeySpec::First, BLIND | DIRECT, cas).counted_as(Metric::Cas);
pub(super) static SCAN: Command = Command::new("SCAN", 3, KeySpec::None, READ | DIRECT, scan).counted_as(Metric::Scan);
pub(super) static PEEK: Command = Command::new("PEEK", 3, KeySpec::None, STALE, peek).counted_as(Metric::Peek);

/// Returns the session that the header of a write names, if any.
pub(super) fn session_of(header: &RequestHeader) -> Option<SessionWrite> {
    let Extension { session: id, sequence, request_id, .. } = header.extension?;
    (id != 0).then_some(SessionWrite { id, sequence, request_id })
}

/// Puts the command's write into the session of its frame.
pub(super) fn in_session<'r, 't>(txn: &'r mut Txn<'t>, args: &Args<'_>) -> &'r mut Txn<'t> {
    txn.session = RequestHeader::parse(args.wire()).as_ref().and_then(session_of);
    txn
}

fn get<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.get(&args[KEY])?.map_or(Ok(Reply::Nil), |entry| txn.reply(&args[KEY], entry))
}

fn getv<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[KEY];
    let Some(entry) = txn.get(key)? else { return Ok(Reply::Nil) };
    Ok(Reply::Tagged(Status::Ok, vec![Reply::Version(entry.version), txn.reply(key, entry)?]))
}

/// Replies with the version of a write, or with CONFLICT and the current version of its key.
pub(super) fn version_or_conflict(decided: WriteResult) -> Reply<'static> {
    match decided {
        WriteResult::Written { version, .. } => Reply::Version(version),
        WriteResult::Refused { current, .. } => Reply::Tagged(Status::Conflict, vec![Reply::Version(current)]),
    }
}

fn set<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    in_session(txn, args).write(&[Operation::Set { key: &args[KEY], value: &args[VALUE] }], version_or_conflict)
}

fn del<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let reply =
        |decided| if let WriteResult::Written { version, .. } = decided { Reply::Version(version) } else { Reply::Nil };
    in_session(txn, args).write(&[Operation::Delete { key: &args[KEY] }], reply)
}

fn cas<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (expected, value) = args[VALUE].split_at(8);
    let operation = Operation::CompareAndSet { key: &args[KEY], expected: LE::read_u64(expected), value };
    in_session(txn, args).write(&[operation], version_or_conflict)
}

/// The options of a SCAN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ScanRequest<'a> {
    prefix: &'a [u8],
    /// The last key of the previous page; empty for the first page.
    cursor: &'a [u8],
    limit: usize,
    keys_only: bool,
    /// Whether the reply is the number of keys instead of a page.
    counts: bool,
}

impl<'a> ScanRequest<'a> {
    pub(super) fn parse(prefix: &'a [u8], options: &'a [u8]) -> Result<ScanRequest<'a>, Fault> {
        let Some((&[a, b, c, d, flags], cursor)) = options.split_first_chunk::<5>() else {
            return Err(format!(
                "SCAN needs limit (4 bytes) and flags (1 byte) before the cursor, {} bytes were sent",
                options.len()
            )
            .into());
        };
        if !matches!(flags, 0 | SCAN_KEYS_ONLY | SCAN_COUNT) {
            return Err(format!(
                "SCAN flags {flags:#04x} are not known to this server; send 0, 1 (keys only) or 4 (count)"
            )
            .into());
        }
        if flags == SCAN_COUNT && !cursor.is_empty() {
            return Err("a SCAN that counts takes no cursor".into());
        }
        if cursor.len() > LARGEST_KEY {
            return Err(format!(
                "the SCAN cursor has {} bytes and cannot be a key; send the last key received",
                cursor.len()
            )
            .into());
        }
        if is_reserved(cursor) {
            return Err(RESERVED.into());
        }
        if !cursor.is_empty() && !cursor.starts_with(prefix) {
            return Err("the SCAN cursor does not start with the prefix; send the last key received".into());
        }
        let limit = match u32::from_le_bytes([a, b, c, d]) {
            0 => SCAN_DEFAULT_LIMIT,
            limit => limit.min(SCAN_MAX_LIMIT),
        };
        Ok(ScanRequest {
            prefix,
            cursor,
            limit: limit as usize,
            keys_only: flags == SCAN_KEYS_ONLY,
            counts: flags == SCAN_COUNT,
        })
    }

    /// The store's lock is held while locations are taken, not while values are copied.
    fn run(self, values: &Values, mut head: Vec<u8>) -> Reply<'static> {
        if self.counts {
            head.put_u64(values.store.count_prefix(self.prefix));
            return Reply::Bytes(head.into());
        }
        page(
            values.store.scan(self.prefix, self.cursor, self.limit, SCAN_PAGE_BYTES, self.keys_only),
            head,
            0,
            self.keys_only,
        )
    }
}

/// Encodes a page after the bytes `head`, omitting the first `hidden` bytes of each key.
pub(super) fn page(page: Page, mut head: Vec<u8>, hidden: usize, keys_only: bool) -> Reply<'static> {
    let mut fields = Vec::new();
    head.push(page.more.into());
    for (key, located) in page.entries {
        head.put_u32((key.len() - hidden) as u32);
        head.put_u32(if keys_only { 0 } else { located.value_bytes });
        head.put_u64(located.version);
        head.extend_from_slice(&key[hidden..]);
        if !keys_only {
            fields.extend([
                Reply::Bytes(std::mem::take(&mut head).into()),
                if located.kind().is_collection() {
                    Reply::bytes("")
                } else {
                    Reply::Stored(StoredValue { key: key.into_vec().into(), range: 0..located.value_bytes, located })
                },
            ]);
        }
    }
    fields.push(Reply::Bytes(head.into()));
    Reply::Tagged(Status::Ok, fields)
}

fn scan<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let request = ScanRequest::parse(&args[KEY], &args[VALUE])?;
    let values = txn.store(Need::ReadAll(&args[KEY]))?;
    Ok(request.run(values, Vec::new()))
}

/// PEEK: a GETV or SCAN of this node's own data, if that is fresh enough.
fn peek<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[KEY];
    let (wanted, options) = args[VALUE].split_at(PEEK_BYTES);
    let age_max = LE::read_u32(wanted);
    let index_min = LE::read_u64(&wanted[4..]);
    let values = txn.store(if options.is_empty() { Need::Read(key) } else { Need::ReadAll(key) })?;
    // Read both before the lookup, which then sees the same or newer data.
    let age = values.time.age().map(|age| u32::try_from(age).unwrap_or(u32::MAX));
    let index = values.store.applied();
    let refusal = |text| Fault::overload(format!("{text}; ask another node, or try again"));
    let Some(age) = age else {
        return Err(refusal("this node has no data yet, is forked, or waits for another cluster").into());
    };
    if age > age_max || index < index_min {
        return Err(refusal("the data of this node is older than requested").into());
    }
    let head = [&index.to_le_bytes()[..], &age.to_le_bytes()].concat();
    if !options.is_empty() {
        return Ok(ScanRequest::parse(key, options)?.run(values, head));
    }
    Ok(match txn.get(key)? {
        Some(entry) => Reply::Tagged(
            Status::Ok,
            vec![Reply::Bytes(head.into()), Reply::Version(entry.version), txn.reply(key, entry)?],
        ),
        None => Reply::Tagged(Status::NotFound, vec![Reply::Bytes(head.into())]),
    })
}

#[cfg(test)]
mod tests;
