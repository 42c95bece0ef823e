//! Generic commands on keys. A function without a comment implements the command of the same name.
//!
//! Differences from Redis:
//!
//! * While keys are added, a page of SCAN grows beyond COUNT, so that the scan ends. The page grows to at most 10,000
//!   keys.
//! * RANDOMKEY chooses only among the first 1,000 of the keys that share their first two bytes.
//! * COPY and RENAME keep a key's lease.

use crate::commands::errors::{NO_SUCH_KEY, SYNTAX};
use crate::commands::numbers::{database, integer};
use crate::commands::strings::{distinct, one_or_zero};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::meter::Meter;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::peers::cursors::ScanPosition;
use crate::service::fault::Fault;
use crate::service::limits::{KEY_PATTERN_BYTES_MAX, NAMES_BYTES_MAX, READ_KEYS_MAX};
use crate::service::reads::glob::{Glob, literal_prefix};
use crate::service::replies::packed::{ListShape, Mark};
use crate::service::replies::reply::{PackedList, Reply, WriteResult};
use crate::storage::files::event_list::EventClass;
use crate::storage::files::expiry_field::unmark_evictable;
use crate::storage::files::record::Operation;

const SAME_OBJECT: &str = "source and destination objects are the same";
/// The memory of a listed name that a script has unpacked, besides the packed name.
const NAME_OVERHEAD: usize = 112;
/// A page of SCAN ends early once it takes this part of the memory that its run has left.
const SCAN_MEMORY_PART: usize = 4;
/// Without COUNT, SCAN in a transaction visits this many keys, since scripts for 0.2.0 may ignore the cursor. It ends
/// early once it has found this many names, so that a script can still unpack the page.
const NESTED_SCAN_KEYS: usize = 1_000_000;
const NESTED_SCAN_NAMES: usize = 3_500;
/// In a script, a page of SCAN gains at most this many keys, and never grows beyond this length. Otherwise `unpack`
/// could fail at each retry of the script.
const SCRIPT_SCAN_GAIN_MAX: usize = 1_000;
const SCRIPT_SCAN_NAMES_MAX: usize = 7_000;
/// RANDOMKEY chooses among this many consecutive keys.
const RANDOM_AMONG: usize = 1_000;

pub(super) fn del<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if args.len() == 2 && !args[1].is_empty() {
        return txn.write(&[Operation::Delete { key: &args[1] }], one_or_zero);
    }
    let keys = distinct(txn, args, 1)?.into_keys().filter(|key| !key.is_empty());
    let operations: Vec<_> = keys.map(|key| Operation::Remove { key }).collect();
    if operations.is_empty() {
        return Ok(Reply::Int(txn.exists_to_change(b"")?.into()));
    }
    txn.write_bulk(&operations, true, |decided| match decided {
        WriteResult::Written { existed, .. } => Reply::count(existed),
        _ => Reply::count(0),
    })
}

pub(super) fn exists<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let keys: Vec<&[u8]> = args.from(1).collect();
    let (_, entries) = txn.get_all(&keys)?;
    Ok(Reply::count(entries.iter().flatten().count()))
}

/// TYPE.
pub(super) fn type_of<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::simple(txn.get_any(&args[1])?.map_or("none", |entry| entry.kind.value_type.name())))
}

fn notify_rename(txn: &mut Txn<'_>, args: &Args<'_>) {
    if args[1] != args[2] {
        txn.notify(EventClass::Generic, "rename_from", &args[1]);
        txn.notify(EventClass::Generic, "rename_to", &args[2]);
    }
}

pub(super) fn rename<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let entry = txn.get_any(&args[1])?.ok_or(NO_SUCH_KEY)?;
    txn.move_value(&args[1], &entry, &args[2], entry.expires_at)?;
    notify_rename(txn, args);
    Ok(Reply::OK)
}

pub(super) fn renamenx<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let entry = txn.get_any(&args[1])?.ok_or(NO_SUCH_KEY)?;
    if txn.get_any(&args[2])?.is_some() {
        return Ok(Reply::Int(0));
    }
    txn.move_value(&args[1], &entry, &args[2], unmark_evictable(entry.expires_at))?;
    notify_rename(txn, args);
    Ok(Reply::Int(1))
}

/// MOVE.
pub(super) fn move_key<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[1];
    let target = database(&args[2])?;
    if target == txn.database {
        return Err(SAME_OBJECT.into());
    }
    let Some(entry) = txn.get_any(key)? else { return Ok(Reply::Int(0)) };
    let txn = &mut txn.in_database(target);
    if txn.get_any(key)?.is_some() {
        return Ok(Reply::Int(0));
    }
    txn.move_value(key, &entry, key, entry.expires_at)?;
    txn.in_database(entry.database).notify(EventClass::Generic, "move_from", key);
    txn.notify(EventClass::Generic, "move_to", key);
    Ok(Reply::Int(1))
}

pub(super) fn copy<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut replaces = false;
    let mut target = txn.database;
    let mut rest = OptionReader::new(args, 3);
    while let Some(option) = rest.option() {
        match &*option {
            "REPLACE" => replaces = true,
            "DB" => target = database(rest.value()?)?,
            _ => return Err(SYNTAX.into()),
        }
    }
    if args[1] == args[2] && target == txn.database {
        return Err(SAME_OBJECT.into());
    }
    let Some(entry) = txn.get_any(&args[1])? else { return Ok(Reply::Int(0)) };
    let txn = &mut txn.in_database(target);
    if !replaces && txn.get_any(&args[2])?.is_some() {
        return Ok(Reply::Int(0));
    }
    txn.copy_value(&args[1], &entry, &args[2])?;
    txn.notify(EventClass::Generic, "copy_to", &args[2]);
    Ok(Reply::Int(1))
}

pub(super) fn dbsize<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::Int(txn.count()? as i64))
}

pub(super) fn key_pattern(pattern: &[u8]) -> Result<&[u8], Fault> {
    if pattern.len() > KEY_PATTERN_BYTES_MAX {
        return Err(format!("a pattern has at most {KEY_PATTERN_BYTES_MAX} bytes").into());
    }
    Ok(pattern)
}

/// Parses the COUNT of a scan.
pub(super) fn scan_count(digits: &[u8]) -> Result<usize, Fault> {
    match usize::try_from(integer(digits)?) {
        Ok(count @ 1..) => Ok(count),
        _ => Err(SYNTAX.into()),
    }
}

/// A pass over the keys in byte order, which collects those that match a pattern.
struct Listing<'a> {
    prefix: &'a [u8],
    glob: Glob,
    /// The last key that it has visited.
    last: Box<[u8]>,
    has_more: bool,
    visited: usize,
    names: PackedList,
}

impl<'a> Listing<'a> {
    fn new(pattern: &'a [u8], after: Box<[u8]>) -> Listing<'a> {
        Listing {
            prefix: literal_prefix(pattern),
            glob: Glob::new(pattern),
            last: after,
            has_more: true,
            visited: 0,
            names: PackedList::new(ListShape::Array, 0),
        }
    }

    /// Visits some more keys, at most `count`.
    fn advance(&mut self, txn: &mut Txn<'_>, count: usize) -> Result<(), Stop> {
        let before = self.memory();
        let start = self.names.end();
        let mut left = 0;
        self.has_more = txn.copy_names(self.prefix, &self.last, count.min(READ_KEYS_MAX), &mut |name| {
            self.names.push(name);
            left += 1;
        })?;
        self.visited += left;
        self.names.retain(start, |name| {
            left -= 1;
            if left == 0 {
                self.last = name.into();
            }
            self.glob.matches(name)
        });
        txn.charge_items(0, self.memory() - before)
    }

    fn memory(&self) -> usize {
        self.names.bytes() + self.names.count() * NAME_OVERHEAD
    }
}

pub(super) fn keys<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut listing = Listing::new(key_pattern(&args[1])?, Box::default());
    // It may run on its client's thread, which has no meter.
    let mut clock = Meter::new(txn.shared);
    while listing.has_more {
        clock.check_time()?;
        listing.advance(txn, usize::MAX)?;
        if listing.names.bytes() > NAMES_BYTES_MAX {
            txn.require_executor()?;
        }
    }
    listing.names.shrink();
    Ok(txn.list_reply(listing.names))
}

pub(super) fn scan<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let cursor: u64 = args.text(1).parse().map_err(|_| "invalid cursor")?;
    let mut pattern = &b"*"[..];
    let mut count = None;
    let mut wanted_type = None;
    let mut rest = OptionReader::new(args, 2);
    while let Some(option) = rest.option() {
        match &*option {
            "MATCH" => pattern = key_pattern(rest.value()?)?,
            "COUNT" => count = Some(scan_count(rest.value()?)?),
            "TYPE" => wanted_type = Some(rest.value()?),
            _ => return Err(SYNTAX.into()),
        }
    }
    let (count, enough_names) = match count {
        Some(count) => (count, count),
        None if txn.is_nested => (NESTED_SCAN_KEYS, NESTED_SCAN_NAMES),
        None => (10, 10),
    };
    let position = txn.shared.cursors.resume(cursor);
    let mut listing = Listing::new(pattern, Box::from(&*position.after));
    let left = txn.count_after(listing.prefix, &listing.last)?;
    let mut gain = left.saturating_sub(position.fewest_left) as usize;
    if txn.is_in_script {
        gain = gain.min(SCRIPT_SCAN_GAIN_MAX).min(SCRIPT_SCAN_NAMES_MAX.saturating_sub(enough_names));
    }
    listing.advance(txn, enough_names.saturating_add(gain))?;
    // A client's thread has no memory for more than that.
    let memory_max = txn.meter().map_or(0, |meter| meter.memory_left() / SCAN_MEMORY_PART);
    while listing.has_more
        && listing.visited < count
        && listing.names.count() < enough_names
        && listing.memory() < memory_max
    {
        listing.advance(txn, enough_names.min(count - listing.visited))?;
    }
    let fewest_left = position.fewest_left.min(left.saturating_sub(listing.visited as u64));
    let next = if listing.has_more {
        txn.shared.cursors.advance(cursor, ScanPosition { after: listing.last.into(), fewest_left })
    } else {
        txn.shared.cursors.finish(cursor);
        0
    };
    scan_reply(txn, next, listing.names, wanted_type)
}

/// Builds the reply of SCAN from the next cursor and those names that have the wanted type.
fn scan_reply(
    txn: &mut Txn<'_>,
    next: u64,
    mut names: PackedList,
    wanted_type: Option<&[u8]>,
) -> CommandResult<'static> {
    if let Some(wanted) = wanted_type {
        let mut lookups = Ok(());
        names.retain(Mark::default(), |name| match txn.listed_type(name) {
            Ok(found) => found.is_some_and(|found| wanted.eq_ignore_ascii_case(found.name().as_bytes())),
            Err(stop) => {
                lookups = Err(stop);
                false
            }
        });
        lookups?;
    }
    names.shrink();
    Ok(Reply::Array(vec![Reply::bytes(next.to_string()), txn.list_reply(names)]))
}

pub(super) fn randomkey<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    let (mut names, _) = txn.names(&[], &rand::random::<[u8; 2]>(), RANDOM_AMONG)?;
    if names.is_empty() {
        (names, _) = txn.names(&[], &[], RANDOM_AMONG)?;
    }
    if names.is_empty() {
        return Ok(Reply::Nil);
    }
    let chosen = rand::random_range(0..names.len());
    Ok(Reply::bytes(&names[chosen]))
}
