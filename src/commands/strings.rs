//! Commands on string values. A function without a comment implements the command of the same name.
//!
//! Unlike in Redis, two expiry options of SET or GETEX are a syntax error.

use crate::commands::conditions::Comparison;
use crate::commands::errors::SYNTAX;
use crate::commands::expiry::{Expiry, relative_ms};
use crate::commands::numbers::{INFINITE, decimal, digits, integer, parse_integer};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::check_key;
use crate::keyspace::txn::{CommandResult, EntryValue, KeyEntry, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::{DIRECT_READ_BYTES_MAX, OPERATIONS_MAX};
use crate::service::replies::reply::{Reply, WriteResult};
use crate::service::replies::streamed::piece_list_bytes;
use crate::storage::files::event_list::EventClass;
use crate::storage::files::record::Operation;
use std::collections::BTreeMap;
use std::ops::Range;

pub(super) const TOO_LONG: &str = "string exceeds maximum allowed size (proto-max-bulk-len)";

fn value_or_nil<'a>(txn: &Txn<'_>, key: &'a [u8], entry: Option<KeyEntry>) -> CommandResult<'a> {
    entry.map_or(Ok(Reply::Nil), |entry| txn.reply(key, entry))
}

fn ok_or_nil(decided: WriteResult) -> Reply<'static> {
    if let WriteResult::Written { .. } = decided { Reply::OK } else { Reply::Nil }
}

pub(super) fn one_or_zero(decided: WriteResult) -> Reply<'static> {
    Reply::Int(matches!(decided, WriteResult::Written { .. }).into())
}

/// Returns a copy of a key's value, and its expiry time.
fn value_and_expiry(txn: &mut Txn<'_>, key: &[u8]) -> Result<Option<(Vec<u8>, u64)>, Stop> {
    let Some(entry) = txn.get(key)? else { return Ok(None) };
    let value = txn.value(key, &entry)?;
    Ok(Some((value, entry.expires_at)))
}

pub(super) fn get<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let entry = txn.get(&args[1])?;
    value_or_nil(txn, &args[1], entry)
}

pub(super) fn mget<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let keys: Vec<&[u8]> = args.from(1).collect();
    let (_, mut entries) = txn.get_all(&keys)?;
    // A collection counts as a missing key.
    for entry in &mut entries {
        if entry.as_ref().is_some_and(|entry| entry.kind.is_collection()) {
            *entry = None;
        }
    }
    // The reply copies the values that are in memory, as often as the command names them.
    let copied = entries.iter().flatten().filter(|entry| matches!(entry.value, EntryValue::InMemory(_)));
    txn.charge_items(0, copied.map(KeyEntry::len).sum())?;
    let pinned_bytes = entries.iter().flatten().map(|entry| match &entry.value {
        EntryValue::Stored(located) => piece_list_bytes(located),
        EntryValue::InMemory(_) => 0,
    });
    if pinned_bytes.sum::<usize>() > DIRECT_READ_BYTES_MAX {
        txn.require_executor()?;
    }
    let mut values = Vec::with_capacity(keys.len());
    for (key, entry) in keys.into_iter().zip(entries) {
        values.push(value_or_nil(txn, key, entry)?);
    }
    Ok(Reply::Array(values))
}

/// Returns the length of a string, which is 0 if it does not exist.
fn length(txn: &mut Txn<'_>, key: &[u8]) -> Result<usize, Stop> {
    Ok(txn.get(key)?.map_or(0, |entry| entry.len()))
}

pub(super) fn strlen<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    length(txn, &args[1]).map(Reply::count)
}

pub(super) fn getrange<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let from = integer(&args[2])?;
    let to = integer(&args[3])?;
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::bytes("")) };
    let range = inclusive_range(entry.len() as i64, from, to);
    txn.reply_range(&args[1], entry, range)
}

/// Converts inclusive positions to a range. Negative positions count from the end.
fn inclusive_range(length: i64, from: i64, to: i64) -> Range<u32> {
    if to < from && from < 0 {
        return 0..0;
    }
    let offset = |position: i64| if position < 0 { (length + position).max(0) } else { position };
    let from = offset(from);
    let to = offset(to).min(length - 1);
    if from > to { 0..0 } else { from as u32..to as u32 + 1 }
}

/// Returns the operation that sets a key. `expires_at` is `None` for a time in the past, which removes the key.
fn set_operation<'a>(key: &'a [u8], value: &'a [u8], expires_at: Option<u64>) -> Operation<'a> {
    match expires_at {
        Some(0) => Operation::Set { key, value },
        Some(expires_at) => Operation::SetWithLife { key, value, life: expires_at },
        None => Operation::Remove { key },
    }
}

/// The options of SET and MSETEX.
#[derive(Default)]
struct SetOptions<'a> {
    must_exist: Option<bool>,
    condition: Option<(Comparison, &'a [u8])>,
    returns_old: bool,
    expiry: Option<Expiry>,
}

impl<'a> SetOptions<'a> {
    fn parse(args: &'a Args<'a>, first: usize) -> Result<SetOptions<'a>, Fault> {
        let mut options = SetOptions::default();
        let mut rest = OptionReader::new(args, first);
        while let Some(option) = rest.option() {
            if let Some(comparison) = Comparison::parse(&option) {
                if options.must_exist.is_some() || options.condition.is_some_and(|(earlier, _)| earlier != comparison) {
                    return Err(SYNTAX.into());
                }
                options.condition = Some((comparison, rest.value()?));
                continue;
            }
            match &*option {
                "NX" if options.must_exist != Some(true) => options.must_exist = Some(false),
                "XX" if options.must_exist != Some(false) => options.must_exist = Some(true),
                "GET" => options.returns_old = true,
                "KEEPTTL" if options.expiry.is_none() => options.expiry = Some(Expiry::Keep),
                option if options.expiry.is_none() => {
                    options.expiry = Some(Expiry::parse(args, option, rest.value()?)?)
                }
                _ => return Err(SYNTAX.into()),
            }
        }
        Ok(options)
    }
}

pub(super) fn set<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[1];
    let value = &args[2];
    let SetOptions { must_exist, condition, returns_old, expiry } = SetOptions::parse(args, 3)?;
    let old = if returns_old || condition.is_some() {
        txn.get(key)?
    } else if expiry == Some(Expiry::Keep) {
        txn.get_any(key)?
    } else {
        None
    };
    if let Some((comparison, operand)) = condition
        && !comparison.holds(txn, key, old.as_ref(), operand)?
    {
        return value_or_nil(txn, key, old.filter(|_| returns_old));
    }
    let has_condition = must_exist.is_some() || condition.is_some() || returns_old;
    let expires_at = expiry.map_or(Some(0), |expiry| expiry.resolve_for_set(old.as_ref(), has_condition, txn));
    let may_set = must_exist != Some(old.is_none());
    let old_value = if returns_old { Some(value_or_nil(txn, key, old)?) } else { None };
    let write = set_operation(key, value, expires_at);
    let reply = match must_exist {
        // A write would announce the old TTL as a new one.
        _ if expiry == Some(Expiry::Keep) && may_set => {
            txn.put(key, value.to_vec(), expires_at.unwrap_or(0))?;
            txn.notify(EventClass::String, "set", key);
            Reply::OK
        }
        None => txn.write(&[write], ok_or_nil)?,
        Some(false) if matches!(write, Operation::Set { .. }) => {
            txn.write(&[Operation::CompareAndSet { key, expected: 0, value }], ok_or_nil)?
        }
        Some(false) => txn.write(&[Operation::Check { key, version: 0 }, write], ok_or_nil)?,
        Some(true) => txn.write(&[Operation::Present { key }, write], ok_or_nil)?,
    };
    Ok(old_value.unwrap_or(reply))
}

pub(super) fn setnx<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.write(&[Operation::CompareAndSet { key: &args[1], expected: 0, value: &args[2] }], one_or_zero)
}

/// SETEX and PSETEX; `unit_ms` is 1000 for seconds.
pub(super) fn setex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, unit_ms: i64) -> CommandResult<'a> {
    let expires_at = Expiry::In(relative_ms(args, &args[2], unit_ms)?).resolve_for_set(None, false, txn);
    txn.write(&[set_operation(&args[1], &args[3], expires_at)], ok_or_nil)
}

/// Splits the arguments into groups of `step`, and maps the first of each group (the key) to the last. For duplicate
/// keys the last one wins.
pub(super) fn distinct<'a>(
    txn: &mut Txn<'_>,
    args: &'a Args<'a>,
    step: usize,
) -> Result<BTreeMap<&'a [u8], &'a [u8]>, Stop> {
    let mut keys = BTreeMap::new();
    for at in (1..args.len()).step_by(step) {
        keys.insert(&args[at], &args[at + step - 1]);
        if keys.len() > OPERATIONS_MAX {
            txn.require_executor()?;
            txn.charge(1, size_of::<[Operation<'_>; 2]>())?;
        }
    }
    Ok(keys)
}

pub(super) fn mset<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let operations: Vec<_> =
        distinct(txn, args, 2)?.into_iter().map(|(key, value)| Operation::Set { key, value }).collect();
    txn.write_bulk(&operations, false, ok_or_nil)
}

pub(super) fn msetnx<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let operations: Vec<_> = distinct(txn, args, 2)?
        .into_iter()
        .map(|(key, value)| Operation::CompareAndSet { key, expected: 0, value })
        .collect();
    txn.write_bulk(&operations, false, one_or_zero)
}

/// Returns the positions of the keys and values of an MSETEX.
fn msetex_pairs(args: &Args<'_>) -> Result<Range<usize>, Fault> {
    let count = parse_integer(&args[1]).filter(|count| (1..=i32::MAX.into()).contains(count));
    let end = 2 + 2 * count.ok_or("invalid numkeys value")? as usize;
    if end <= args.len() { Ok(2..end) } else { Err("wrong number of key-value pairs".into()) }
}

pub(super) fn visit_msetex_keys(args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
    for at in msetex_pairs(args).unwrap_or_default().step_by(2) {
        visit(&args[at]);
    }
}

pub(super) fn msetex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let pairs = msetex_pairs(args)?;
    let SetOptions { must_exist, condition: None, returns_old: false, expiry } = SetOptions::parse(args, pairs.end)?
    else {
        return Err(SYNTAX.into());
    };
    for at in pairs.clone().step_by(2) {
        check_key(&args[at], &txn.shared.limits)?;
        txn.require_storable(&args[at])?;
        if let Some(must_exist) = must_exist
            && txn.get_any(&args[at])?.is_some() != must_exist
        {
            return Ok(Reply::Int(0));
        }
    }
    for at in pairs.step_by(2) {
        let key = &args[at];
        let old = if expiry == Some(Expiry::Keep) { txn.get_any(key)? } else { None };
        match expiry.unwrap_or(Expiry::Never).resolve_for_set(old.as_ref(), must_exist.is_some(), txn) {
            Some(expires_at) => {
                txn.put(key, args[at + 1].to_vec(), expires_at)?;
                if expiry.is_some_and(|expiry| expiry != Expiry::Keep) {
                    txn.notify(EventClass::Generic, "expire", key);
                }
                txn.notify(EventClass::String, "set", key);
            }
            None => txn.delete(key)?,
        }
    }
    Ok(Reply::Int(1))
}

pub(super) fn getset<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let old = get(txn, args)?;
    txn.put(&args[1], args[2].to_vec(), 0)?;
    txn.notify(EventClass::String, "set", &args[1]);
    Ok(old)
}

pub(super) fn getdel<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let old = get(txn, args)?;
    txn.delete(&args[1])?;
    Ok(old)
}

pub(super) fn getex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut rest = OptionReader::new(args, 2);
    let expiry = match rest.option().as_deref() {
        None => Expiry::Keep,
        Some("PERSIST") if rest.remaining() == 0 => Expiry::Never,
        Some(option) if rest.remaining() == 1 => Expiry::parse(args, option, rest.value()?)?,
        Some(_) => return Err(SYNTAX.into()),
    };
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Nil) };
    let value = txn.reply(&args[1], entry.clone())?;
    if expiry.resolve(Some(&entry), txn) != Some(entry.expires_at) {
        expiry.apply(txn, &args[1], &entry)?;
    } else if matches!(expiry, Expiry::In(_) | Expiry::At(_)) {
        txn.notify(EventClass::Generic, "expire", &args[1]);
    }
    Ok(value)
}

pub(super) fn append<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let length = length(txn, &args[1])? + args[2].len();
    if length > txn.value_bytes_max(&args[1]) {
        return Err(TOO_LONG.into());
    }
    txn.write_at(&args[1], length - args[2].len(), &args[2])?;
    txn.notify(EventClass::String, "append", &args[1]);
    Ok(Reply::count(length))
}

pub(super) fn setrange<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let offset = usize::try_from(integer(&args[2])?).map_err(|_| "offset is out of range")?;
    let key = &args[1];
    let part = &args[3];
    if part.is_empty() {
        return strlen(txn, args);
    }
    let old_length = length(txn, key)?;
    let end = offset.saturating_add(part.len());
    if end > txn.value_bytes_max(key) {
        return Err(TOO_LONG.into());
    }
    let length = end.max(old_length);
    txn.write_at(key, offset, part)?;
    txn.notify(EventClass::String, "setrange", key);
    Ok(Reply::count(length))
}

/// INCR and DECR.
pub(super) fn add(txn: &mut Txn<'_>, key: &[u8], by: i64) -> CommandResult<'static> {
    let (number, expires_at) = match value_and_expiry(txn, key)? {
        Some((value, expires_at)) => (integer(&value)?, expires_at),
        None => (0, 0),
    };
    let sum = number.checked_add(by).ok_or("increment or decrement would overflow")?;
    txn.put(key, sum.to_string().into_bytes(), expires_at)?;
    txn.notify(EventClass::String, "incrby", key);
    Ok(Reply::Int(sum))
}

pub(super) fn incrby<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    add(txn, &args[1], integer(&args[2])?)
}

pub(super) fn decrby<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let by = integer(&args[2])?.checked_neg().ok_or("decrement would overflow")?;
    add(txn, &args[1], by)
}

pub(super) fn incrbyfloat<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let by = decimal(&args[2])?;
    let (value, expires_at) = value_and_expiry(txn, &args[1])?.unwrap_or_else(|| (b"0".to_vec(), 0));
    let sum = digits(decimal(&value)?.checked_add(by).ok_or(INFINITE)?);
    txn.put(&args[1], sum.clone().into_bytes(), expires_at)?;
    txn.notify(EventClass::String, "incrbyfloat", &args[1]);
    Ok(Reply::bytes(sum))
}

#[cfg(test)]
mod tests;
