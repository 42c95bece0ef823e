//! Generic commands on keys. A function without a comment implements the command of the same name.

use crate::commands::errors::{NO_SUCH_KEY, SYNTAX};
use crate::commands::numbers::{database, integer};
use crate::commands::receipts;
use crate::commands::strings::{distinct, one_or_zero};
use crate::keyspace::args::Args;
use crate::keyspace::cpu_budget::CpuBudget;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::glob::{Glob, literal_prefix};
use crate::service::limits::{CPU_TIME_MAX, KEY_PATTERN_BYTES_MAX, NAMES_BYTES_MAX, READ_KEYS_MAX};
use crate::service::reply::{Reply, WriteResult};
use crate::storage::files::feature::Feature;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::DATABASE_COUNT;
use std::ops::Range;

const SAME_OBJECT: &str = "source and destination objects are the same";
/// FLUSHDB lists this many keys at a time.
const FLUSH_KEYS: usize = 1_000;
/// Bytes of removals in one entry of FLUSHDB. A longer record would not fit on a full disk.
const FLUSH_BYTES: usize = 16 << 10;
/// RANDOMKEY chooses among this many consecutive keys.
const RANDOM_AMONG: usize = 1_000;

pub(super) fn del<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if args.len() == 2 {
        return txn.write(&[Operation::Delete { key: &args[1] }], one_or_zero);
    }
    let operations: Vec<_> = distinct(args, 1)?.into_keys().map(|key| Operation::Remove { key }).collect();
    txn.write_bulk(&operations, true, |decided| Reply::count(if let WriteResult::Written { existed, .. } = decided { existed } else { 0 }))
}

pub(super) fn exists<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (_, entries) = txn.get_all(&args.from(1).collect::<Vec<_>>())?;
    Ok(Reply::count(entries.iter().flatten().count()))
}

/// TYPE.
pub(super) fn type_of<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::simple(txn.get_any(&args[1])?.map_or("none", |entry| entry.kind.value_type.name())))
}

pub(super) fn rename<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let entry = txn.get_any(&args[1])?.ok_or(NO_SUCH_KEY)?;
    txn.move_value((&args[1], &entry), &args[2], entry.expires_at)?;
    Ok(Reply::OK)
}

pub(super) fn renamenx<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let entry = txn.get_any(&args[1])?.ok_or(NO_SUCH_KEY)?;
    if txn.get_any(&args[2])?.is_some() {
        return Ok(Reply::Int(0));
    }
    txn.move_value((&args[1], &entry), &args[2], entry.expires_at)?;
    Ok(Reply::Int(1))
}

/// MOVE.
pub(super) fn move_key<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (key, target) = (&args[1], database(&args[2])?);
    if target == txn.database {
        return Err(SAME_OBJECT.into());
    }
    let Some(entry) = txn.get_any(key)? else { return Ok(Reply::Int(0)) };
    let txn = &mut txn.in_database(target);
    if txn.get_any(key)?.is_some() {
        return Ok(Reply::Int(0));
    }
    txn.move_value((key, &entry), key, entry.expires_at)?;
    Ok(Reply::Int(1))
}

pub(super) fn copy<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (mut replaces, mut target, mut at) = (false, txn.database, 3);
    while at < args.len() {
        match (&*args.option(at), args.get(at + 1)) {
            ("REPLACE", _) => replaces = true,
            ("DB", Some(number)) => (target, at) = (database(number)?, at + 1),
            _ => return Err(SYNTAX.into()),
        }
        at += 1;
    }
    if args[1] == args[2] && target == txn.database {
        return Err(SAME_OBJECT.into());
    }
    let Some(entry) = txn.get_any(&args[1])? else { return Ok(Reply::Int(0)) };
    let txn = &mut txn.in_database(target);
    if !replaces && txn.get_any(&args[2])?.is_some() {
        return Ok(Reply::Int(0));
    }
    txn.copy_value((&args[1], &entry), &args[2])?;
    Ok(Reply::Int(1))
}

pub(super) fn dbsize<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::Int(txn.count()? as i64))
}

pub(super) fn key_pattern(pattern: &[u8]) -> Result<&[u8], Fault> {
    let fits = pattern.len() <= KEY_PATTERN_BYTES_MAX;
    fits.then_some(pattern).ok_or_else(|| format!("a pattern has at most {KEY_PATTERN_BYTES_MAX} bytes").into())
}

fn names_reply(names: impl IntoIterator<Item = Box<[u8]>>) -> Reply<'static> {
    Reply::Array(names.into_iter().map(|name| Reply::Bytes(name.into_vec().into())).collect())
}

fn all_matching(txn: &mut Txn<'_>, pattern: &[u8]) -> Result<Vec<Box<[u8]>>, Stop> {
    let (glob, budget) = (Glob::new(pattern), CpuBudget::new(CPU_TIME_MAX));
    let names = txn.all_names(literal_prefix(pattern), |name| glob.matches(name), || budget.is_used_up())?;
    let too_many = || format!("the names have more than {} MiB, or take too long to compare; use SCAN", NAMES_BYTES_MAX >> 20);
    Ok(names.ok_or_else(too_many)?)
}

pub(super) fn keys<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    all_matching(txn, key_pattern(&args[1])?).map(names_reply)
}

pub(super) fn scan<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let cursor: u64 = args.text(1).parse().map_err(|_| "invalid cursor")?;
    let (mut pattern, mut count, mut wanted_type) = (&b"*"[..], 10, None);
    for at in (2..args.len()).step_by(2) {
        match (&*args.option(at), args.get(at + 1)) {
            ("MATCH", Some(value)) => pattern = key_pattern(value)?,
            ("COUNT", Some(value)) => count = usize::try_from(integer(value)?).ok().filter(|count| *count > 0).ok_or(SYNTAX)?,
            ("TYPE", name @ Some(_)) => wanted_type = name,
            _ => return Err(SYNTAX.into()),
        }
    }
    let page = |txn: &mut Txn<'_>, next: u64, names: Vec<Box<[u8]>>| {
        let mut kept = Vec::with_capacity(names.len());
        for name in names {
            let is_wanted = match wanted_type {
                Some(wanted) => txn.listed_type(&name)?.is_some_and(|found| wanted.eq_ignore_ascii_case(found.name().as_bytes())),
                None => true,
            };
            kept.extend(is_wanted.then_some(name));
        }
        Ok(Reply::Array(vec![Reply::bytes(next.to_string()), names_reply(kept)]))
    };
    // A transaction cannot follow a cursor, so it gets all names at once.
    if txn.is_nested && cursor == 0 {
        return all_matching(txn, pattern).and_then(|names| page(txn, 0, names));
    }
    let after = if cursor == 0 { Box::default() } else { txn.shared.cursors.key(cursor).ok_or("invalid cursor")? };
    let ((names, more), glob) = (txn.names(literal_prefix(pattern), &after, count.min(READ_KEYS_MAX))?, Glob::new(pattern));
    let next = names.last().filter(|_| more).map_or(0, |last| txn.shared.cursors.add(last));
    page(txn, next, names.into_iter().filter(|name| glob.matches(name)).collect())
}

pub(super) fn randomkey<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    let (mut names, _) = txn.names(&[], &rand::random::<[u8; 2]>(), RANDOM_AMONG)?;
    if names.is_empty() {
        (names, _) = txn.names(&[], &[], RANDOM_AMONG)?;
    }
    Ok(if names.is_empty() { Reply::Nil } else { Reply::bytes(&names[rand::random_range(0..names.len())]) })
}

pub(super) fn flushdb<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    flush(txn, args, txn.database..txn.database + 1)
}

pub(super) fn flushall<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    flush(txn, args, 0..if txn.has_feature(Feature::Collections)? { DATABASE_COUNT } else { 1 })
}

/// Outside a transaction, each run removes some keys, until none is left. In a transaction it removes all or none.
fn flush(txn: &mut Txn<'_>, args: &Args<'_>, databases: Range<u8>) -> CommandResult<'static> {
    if args.len() > 2 || args.len() == 2 && !args.is(1, "SYNC") && !args.is(1, "ASYNC") {
        return Err(SYNTAX.into());
    }
    let mut bytes = 0;
    for database in databases {
        let (txn, mut after, mut has_more) = (&mut txn.in_database(database), Box::default(), true);
        // Receipts go first, or an item could return to a list that was already removed.
        for key in receipts::keys(txn)? {
            bytes += Operation::End { key: &key, version: 0 }.bytes();
            if bytes > FLUSH_BYTES && !txn.is_nested {
                return txn.run_again().map(|()| Reply::OK);
            }
            receipts::cancel(txn, &key)?;
        }
        while has_more {
            let (names, more) = txn.names(&[], &after, FLUSH_KEYS)?;
            for key in names {
                let is_first = bytes == 0;
                bytes += Operation::End { key: &txn.stored_key(&key)?, version: 0 }.bytes();
                if bytes > FLUSH_BYTES && !is_first && !txn.is_nested {
                    return txn.run_again().map(|()| Reply::OK);
                }
                txn.remove(&key)?;
                after = key;
            }
            has_more = more;
        }
    }
    Ok(Reply::OK)
}
