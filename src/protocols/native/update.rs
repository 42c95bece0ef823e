//! UPDATE: computes the new value of a key from its current one, on the executor.

use crate::commands::numbers::parse_integer;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Txn};
use crate::protocols::native::commands::{KEY, VALUE, in_session};
use crate::replica::outcome::ComputeError;
use crate::service::fault::Fault;
use crate::service::replies::reply::{PENDING_VERSION, Reply};
use crate::storage::files::event_list::EventClass;
use apexkv_client::protocol::{Status, TXN_LIFE_MAX};
use apexkv_client::user::Need;

pub(super) static UPDATE: Command = Command::new("UPDATE", 3, KeySpec::First, WRITE, update);

/// The conditions for setting a TTL, indexed by their codes. They compare the current and the new expiry time; no TTL
/// is `u64::MAX`.
const CONDITIONS: [fn(u64, u64) -> bool; 5] = [
    |_, _| true,
    |current, _| current == u64::MAX,
    |current, _| current < u64::MAX,
    |current, new| new > current,
    |current, new| new < current,
];

#[derive(Clone, Copy, Debug)]
pub(super) enum UpdateOp<'a> {
    Add(i64),
    Append(&'a [u8]),
    /// A TTL in milliseconds, or 0 for none, under a condition.
    Expire(u64, fn(u64, u64) -> bool),
    /// Keeps the TTL.
    Set(&'a [u8]),
}

impl UpdateOp<'_> {
    pub(super) fn parse(value: &[u8]) -> Result<UpdateOp<'_>, Fault> {
        let shape = "1 and a number (8 bytes), 2 or 4 and a value, or 3, a TTL (8 bytes) and its condition (1 byte)";
        let wrong = || format!("UPDATE takes {shape}; {} bytes in another format were sent", value.len());
        let (kind, rest) = value.split_first().ok_or_else(wrong)?;
        match (kind, rest.split_first_chunk::<8>()) {
            (1, Some((by, []))) => Ok(UpdateOp::Add(i64::from_le_bytes(*by))),
            (2, _) => Ok(UpdateOp::Append(rest)),
            (4, _) => Ok(UpdateOp::Set(rest)),
            (3, Some((ttl, [condition]))) => match u64::from_le_bytes(*ttl) {
                ttl @ ..=TXN_LIFE_MAX => {
                    Ok(UpdateOp::Expire(ttl, *CONDITIONS.get(usize::from(*condition)).ok_or_else(wrong)?))
                }
                ttl => {
                    Err(format!("a TTL of {ttl} ms is longer than the maximum, {TXN_LIFE_MAX} ms; 0 means no TTL")
                        .into())
                }
            },
            _ => Err(wrong().into()),
        }
    }
}

fn update<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[KEY];
    let impossible = |why: ComputeError| Fault::failed(why.to_string());
    let length_max = txn.value_bytes_max(key);
    let check_length =
        |length| if length > length_max { Err(impossible(ComputeError::Length(length, length_max))) } else { Ok(()) };
    txn.require(Need::Write(key))?;
    in_session(txn, args).check_session()?;
    let operation = UpdateOp::parse(&args[VALUE])?;
    let entry = if let UpdateOp::Expire(..) = operation { txn.get_any(key)? } else { txn.get(key)? };
    let current = || entry.as_ref().map(|entry| txn.value(key, entry)).transpose();
    let expires_at = entry.as_ref().map_or(0, |entry| entry.expires_at);
    let (value, number) = match operation {
        UpdateOp::Add(by) => {
            let number = current()?
                .map_or(Some(0), |digits| parse_integer(&digits))
                .ok_or_else(|| impossible(ComputeError::Number))?;
            let sum = number.checked_add(by).ok_or_else(|| impossible(ComputeError::Sum(number, by)))?;
            (sum.to_string().into_bytes(), Some(sum))
        }
        UpdateOp::Append(bytes) => {
            let offset = entry.map_or(0, |entry| entry.len());
            let length = offset + bytes.len();
            check_length(length)?;
            txn.write_at(key, offset, bytes)?;
            txn.notify(EventClass::String, "append", key);
            return finish(txn, Some(length as i64));
        }
        UpdateOp::Set(bytes) => (bytes.to_vec(), None),
        UpdateOp::Expire(ttl, holds) => {
            let Some(entry) = &entry else { return Ok(Reply::Nil) };
            let expires_at = if ttl == 0 { 0 } else { txn.now().deadline(ttl) };
            let or_never = |at| if at == 0 { u64::MAX } else { at };
            if !holds(or_never(txn.deadline(entry)?), or_never(expires_at)) {
                return Ok(Reply::Tagged(Status::Conflict, vec![Reply::Version(entry.version)]));
            }
            check_length(entry.len())?;
            txn.move_value(key, entry, key, expires_at)?;
            txn.notify(EventClass::Generic, if ttl == 0 { "persist" } else { "expire" }, key);
            return finish(txn, None);
        }
    };
    check_length(value.len())?;
    txn.put(key, value, expires_at)?;
    txn.notify(EventClass::String, if number.is_some() { "incrby" } else { "set" }, key);
    finish(txn, number)
}

/// Records the result in the session, and builds the reply.
fn finish(txn: &mut Txn<'_>, number: Option<i64>) -> CommandResult<'static> {
    txn.advance_session(number.map(i64::to_le_bytes).as_slice().as_flattened())?;
    Ok(Reply::Tagged(Status::Ok, [Reply::Version(PENDING_VERSION)].into_iter().chain(number.map(Reply::Int)).collect()))
}
