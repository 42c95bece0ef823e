//! The commands on entries. A function without a comment implements the command of the same name.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::integer;
use crate::commands::streams::id::{NewId, StreamId};
use crate::commands::streams::layout::{Counters, ENTRIES, encode_fields, id_key};
use crate::commands::streams::stream::{Stream, UNLIMITED, entries_reply, now_ms};
use crate::keyspace::args::Args;
use crate::keyspace::command::wrong_arity;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::APPROXIMATE_TRIM_MAX;
use crate::service::reply::Reply;

/// Trimming with `~` removes multiples of this many entries, like Redis's nodes. So most calls of XADD need not look for the first entry.
pub(super) const TRIM_STEP: u64 = 100;

/// Which entries trimming keeps.
#[derive(Clone, Copy)]
enum Threshold {
    MaxLen(u64),
    MinId(StreamId),
}

/// The options of XADD and XTRIM.
#[derive(Default)]
struct Options {
    threshold: Option<Threshold>,
    is_approximate: bool,
    /// 0 sets no limit.
    limit: Option<u64>,
    must_exist: bool,
    /// The id of XADD, and the position of its first field.
    entry: Option<(NewId, usize)>,
}

impl Options {
    fn parse(args: &Args<'_>, is_xadd: bool) -> Result<Options, Fault> {
        let (mut options, mut at) = (Options::default(), 2);
        while at < args.len() && options.entry.is_none() {
            let (has_value, is_maxlen) = (at + 1 < args.len(), args.is(at, "MAXLEN"));
            if has_value && (is_maxlen || args.is(at, "MINID")) {
                if options.threshold.is_some() {
                    return Err("syntax error, MAXLEN and MINID options at the same time are not compatible".into());
                }
                let has_sign = at + 2 < args.len() && matches!(&args[at + 1], b"~" | b"=");
                options.is_approximate = has_sign && args.is(at + 1, "~");
                at += 1 + usize::from(has_sign);
                options.threshold = Some(if is_maxlen {
                    Threshold::MaxLen(u64::try_from(integer(&args[at])?).map_err(|_| "The MAXLEN argument must be >= 0.")?)
                } else {
                    Threshold::MinId(StreamId::parse(&args[at])?)
                });
            } else if has_value && args.is(at, "LIMIT") {
                at += 1;
                options.limit = Some(u64::try_from(integer(&args[at])?).map_err(|_| "The LIMIT argument must be >= 0.")?);
            } else if !is_xadd {
                return Err(SYNTAX.into());
            } else if args.is(at, "NOMKSTREAM") {
                options.must_exist = true;
            } else {
                options.entry = Some((NewId::parse(&args[at])?, at + 1));
            }
            at += 1;
        }
        match (options.threshold, options.limit) {
            (None, Some(1..)) => Err("syntax error, LIMIT cannot be used without specifying a trimming strategy".into()),
            (None, _) if !is_xadd => Err("syntax error, XTRIM must be called with a trimming strategy".into()),
            (_, Some(_)) if !options.is_approximate => Err("syntax error, LIMIT cannot be used without the special ~ option".into()),
            _ => Ok(options),
        }
    }

    /// Removes the oldest entries, and returns their number. The caller must save the counters.
    fn trim(&self, txn: &mut Txn<'_>, stream: &mut Stream<'_>) -> Result<u64, Stop> {
        let (collection, length) = (&stream.collection, stream.counters.length);
        let excess = match self.threshold {
            None => 0,
            Some(Threshold::MaxLen(kept)) => length.saturating_sub(kept),
            Some(Threshold::MinId(id)) => collection.rank(txn, &id_key(ENTRIES, id))? - collection.rank(txn, ENTRIES)?,
        };
        let count = if self.is_approximate { approximate_count(excess, length, self.limit) } else { excess };
        if count > 0 {
            let first = collection.rank(txn, ENTRIES)?;
            collection.remove_ranges(txn, std::slice::from_ref(&(first..first + count)))?;
            stream.counters.length -= count;
        }
        Ok(count)
    }
}

/// Returns how many entries trimming with `~` removes, if exact trimming would remove `excess` of `length`.
fn approximate_count(excess: u64, length: u64, limit: Option<u64>) -> u64 {
    let limit = limit.filter(|limit| *limit > 0).unwrap_or(UNLIMITED).min(APPROXIMATE_TRIM_MAX);
    match excess {
        _ if excess == length && excess <= limit => excess,
        ..TRIM_STEP => 0,
        // Otherwise a stream with such a limit would grow for ever.
        _ if limit < TRIM_STEP => limit,
        _ => excess.min(limit) / TRIM_STEP * TRIM_STEP,
    }
}

pub(super) fn xadd<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let options = Options::parse(args, true)?;
    let entry = options.entry.map(|(id, at)| (id, args.from(at)));
    let (id, fields) = entry.filter(|(_, fields)| fields.len() > 0 && fields.len().is_multiple_of(2)).ok_or_else(|| wrong_arity("xadd"))?;
    if id == NewId::Exactly(StreamId::ZERO) {
        return Err("The ID specified in XADD must be greater than 0-0".into());
    }
    let mut stream = Stream::open(txn, &args[1])?;
    if options.must_exist && !stream.exists {
        return Ok(Reply::Nil);
    }
    let Counters { last_id, entries_added, length, .. } = stream.counters;
    let id = id.after(last_id, now_ms())?;
    stream.collection.put(txn, &id_key(ENTRIES, id), encode_fields(fields))?;
    stream.counters = Counters { last_id: id, entries_added: entries_added.wrapping_add(1), length: length + 1, ..stream.counters };
    options.trim(txn, &mut stream)?;
    stream.save(txn)?;
    Ok(id.reply())
}

pub(super) fn xtrim<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let options = Options::parse(args, false)?;
    let mut stream = Stream::open(txn, &args[1])?;
    let removed = options.trim(txn, &mut stream)?;
    if removed > 0 {
        stream.save(txn)?;
    }
    Ok(Reply::Int(removed as i64))
}

pub(super) fn xdel<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (mut stream, mut removed) = (Stream::open(txn, &args[1])?, 0);
    if !stream.exists {
        return Ok(Reply::Int(0));
    }
    for id in args.from(2).map(StreamId::parse).collect::<Result<Vec<_>, _>>()? {
        if stream.collection.remove(txn, &id_key(ENTRIES, id))? {
            stream.counters.max_deleted_id = stream.counters.max_deleted_id.max(id);
            removed += 1;
        }
    }
    if removed > 0 {
        stream.counters.length -= removed;
        stream.save(txn)?;
    }
    Ok(Reply::Int(removed as i64))
}

pub(super) fn xsetid<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (last_id, mut entries_added, mut max_deleted_id) = (StreamId::parse(&args[2])?, None, StreamId::ZERO);
    for at in (3..args.len()).step_by(2) {
        match (&*args.option(at), args.get(at + 1)) {
            ("ENTRIESADDED", Some(count)) => {
                entries_added = Some(u64::try_from(integer(count)?).map_err(|_| "entries_added must be positive")?);
            }
            ("MAXDELETEDID", Some(id)) => max_deleted_id = StreamId::parse(id)?,
            _ => return Err(SYNTAX.into()),
        }
        if max_deleted_id > last_id {
            return Err("The ID specified in XSETID is smaller than the provided max_deleted_entry_id".into());
        }
    }
    let mut stream = Stream::existing(txn, &args[1])?;
    let before = stream.counters;
    if stream.last(txn)?.is_some_and(|entry| entry.id > last_id) {
        return Err("The ID specified in XSETID is smaller than the target stream top item".into());
    }
    if entries_added.is_some_and(|count| count < before.length) {
        return Err("The entries_added specified in XSETID is smaller than the target stream length".into());
    }
    stream.counters = Counters {
        last_id,
        max_deleted_id: if max_deleted_id == StreamId::ZERO { before.max_deleted_id } else { max_deleted_id },
        entries_added: entries_added.map_or(before.entries_added, |count| count as i64),
        length: before.length,
    };
    if stream.counters != before {
        stream.save(txn)?;
    }
    Ok(Reply::OK)
}

pub(super) fn xlen<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::Int(Stream::open(txn, &args[1])?.counters.length as i64))
}

/// XRANGE and XREVRANGE.
pub(super) fn xrange<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, is_reversed: bool) -> CommandResult<'a> {
    let (start, end) = if is_reversed { (&args[3], &args[2]) } else { (&args[2], &args[3]) };
    let (ids, mut count) = (StreamId::parse_interval(start, end)?, UNLIMITED);
    for at in (4..args.len()).step_by(2) {
        count = integer(args.get(at + 1).filter(|_| args.is(at, "COUNT")).ok_or(SYNTAX)?)?.max(0) as u64;
    }
    let stream = Stream::open(txn, &args[1])?;
    if count == 0 && stream.exists {
        return Ok(Reply::NilArray);
    }
    let entries = stream.entries(txn, ids, count, is_reversed)?;
    entries_reply(txn, &entries)
}
