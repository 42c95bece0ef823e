//! The commands on entries. A function without a comment implements the command of the same name.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::integer;
use crate::commands::streams::id::{NewId, StreamId};
use crate::commands::streams::layout::{Counters, ENTRIES, encode_fields, id_key};
use crate::commands::streams::references::{ReferencePolicy, Remover};
use crate::commands::streams::stream::{Stream, UNLIMITED};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::wrong_arity;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::{APPROXIMATE_TRIM_MAX, APPROXIMATE_TRIM_MAX_AT_LEVEL_2};
use crate::service::replies::reply::Reply;
use crate::storage::files::feature::Feature;

/// Trimming with `~` removes multiples of this many entries, like Redis's nodes. So most calls of XADD need not look
/// for the first entry.
pub(super) const TRIM_STEP: u64 = 100;
/// The default LIMIT of trimming with `~`, as in Redis.
const DEFAULT_TRIM_LIMIT: u64 = 100 * TRIM_STEP;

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
    policy: Option<ReferencePolicy>,
    must_exist: bool,
    /// The id of XADD, and the position of its first field.
    entry: Option<(NewId, usize)>,
}

impl Options {
    fn parse(args: &Args<'_>, is_xadd: bool) -> Result<Options, Fault> {
        let mut options = Options::default();
        let mut rest = OptionReader::new(args, 2);
        while let Some(option) = rest.option() {
            let has_value = rest.remaining() > 0;
            match &*option {
                "MAXLEN" if has_value => {
                    let length = integer(options.read_threshold(&mut rest)?)?;
                    let length = u64::try_from(length).map_err(|_| "The MAXLEN argument must be >= 0.")?;
                    options.threshold = Some(Threshold::MaxLen(length));
                }
                "MINID" if has_value => {
                    let id = StreamId::parse(options.read_threshold(&mut rest)?)?;
                    options.threshold = Some(Threshold::MinId(id));
                }
                "LIMIT" if has_value => {
                    let limit = integer(rest.value()?)?;
                    options.limit = Some(u64::try_from(limit).map_err(|_| "The LIMIT argument must be >= 0.")?);
                }
                "KEEPREF" | "DELREF" | "ACKED" if options.policy.is_none() => {
                    options.policy = ReferencePolicy::named(&option)
                }
                "NOMKSTREAM" if is_xadd => options.must_exist = true,
                _ if is_xadd => {
                    let first_field = rest.position();
                    let id = NewId::parse(&args[first_field - 1])?;
                    options.entry = Some((id, first_field));
                    break;
                }
                _ => return Err(SYNTAX.into()),
            }
        }
        if options.threshold.is_none() {
            if options.limit.is_some_and(|limit| limit > 0) {
                return Err("syntax error, LIMIT cannot be used without specifying a trimming strategy".into());
            }
            if !is_xadd {
                return Err("syntax error, XTRIM must be called with a trimming strategy".into());
            }
        }
        if options.limit.is_some() && !options.is_approximate {
            return Err("syntax error, LIMIT cannot be used without the special ~ option".into());
        }
        Ok(options)
    }

    /// Reads what follows MAXLEN or MINID: an optional `~` or `=`, and the threshold, which it returns.
    fn read_threshold<'a>(&mut self, rest: &mut OptionReader<'a>) -> Result<&'a [u8], Fault> {
        if self.threshold.is_some() {
            return Err("syntax error, MAXLEN and MINID options at the same time are not compatible".into());
        }
        let first = rest.value()?;
        let is_sign = matches!(first, b"~" | b"=") && rest.remaining() > 0;
        if !is_sign {
            return Ok(first);
        }
        self.is_approximate = first == b"~";
        rest.value()
    }

    /// Returns the most entries that trimming with `~` removes.
    fn approximate_limit(&self, txn: &Txn<'_>) -> Result<u64, Stop> {
        let has_large_entries = txn.has_feature(Feature::LargeEntries)?;
        let maximum = if has_large_entries { APPROXIMATE_TRIM_MAX } else { APPROXIMATE_TRIM_MAX_AT_LEVEL_2 };
        Ok(match self.limit.unwrap_or(DEFAULT_TRIM_LIMIT) {
            0 => maximum,
            limit => limit.min(maximum),
        })
    }

    /// Removes the oldest entries, and returns their number. The caller must save the counters.
    fn trim(&self, txn: &mut Txn<'_>, stream: &mut Stream<'_>) -> Result<u64, Stop> {
        let collection = &stream.collection;
        let length = stream.counters.length;
        let excess = match self.threshold {
            None => 0,
            Some(Threshold::MaxLen(kept)) => length.saturating_sub(kept),
            Some(Threshold::MinId(id)) => {
                collection.rank(txn, &id_key(ENTRIES, id))? - collection.rank(txn, ENTRIES)?
            }
        };
        let count =
            if self.is_approximate { approximate_count(excess, length, self.approximate_limit(txn)?) } else { excess };
        if count == 0 {
            return Ok(0);
        }
        // To reach a length, later entries go in place of those that the policy keeps.
        let mut candidates = if matches!(self.threshold, Some(Threshold::MaxLen(_))) { length } else { excess };
        if self.is_approximate {
            // A consumer that acknowledges nothing must not stop the producers.
            candidates = candidates.min(count + DEFAULT_TRIM_LIMIT);
        }
        let removed = Remover::new(txn, stream, self.policy.unwrap_or_default())?.trim(txn, candidates, count)?;
        stream.counters.length -= removed;
        if removed > 0 {
            stream.collection.notify(txn, "xtrim");
        }
        Ok(removed)
    }
}

/// Returns how many entries trimming with `~` removes, if exact trimming would remove `excess` of `length`.
fn approximate_count(excess: u64, length: u64, limit: u64) -> u64 {
    if excess == length && excess <= limit {
        excess
    } else if excess < TRIM_STEP {
        0
    } else if limit < TRIM_STEP {
        // Otherwise a stream with such a limit would grow for ever.
        limit
    } else {
        excess.min(limit) / TRIM_STEP * TRIM_STEP
    }
}

pub(super) fn xadd<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let options = Options::parse(args, true)?;
    let (id, first_field) = options.entry.ok_or_else(|| wrong_arity("xadd"))?;
    let fields = args.from(first_field);
    if fields.len() == 0 || !fields.len().is_multiple_of(2) {
        return Err(wrong_arity("xadd").into());
    }
    if id == NewId::Exactly(StreamId::ZERO) {
        return Err("The ID specified in XADD must be greater than 0-0".into());
    }
    let mut stream = Stream::open(txn, &args[1])?;
    if options.must_exist && !stream.exists {
        return Ok(Reply::Nil);
    }
    let Counters { last_id, entries_added, length, .. } = stream.counters;
    let id = id.after(last_id, txn.shared.time.unix_ms())?;
    stream.collection.put(txn, &id_key(ENTRIES, id), encode_fields(fields))?;
    stream.collection.notify(txn, "xadd");
    stream.counters =
        Counters { last_id: id, entries_added: entries_added.wrapping_add(1), length: length + 1, ..stream.counters };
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

pub(super) fn xsetid<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let last_id = StreamId::parse(&args[2])?;
    let mut entries_added = None;
    let mut max_deleted_id = StreamId::ZERO;
    let mut rest = OptionReader::new(args, 3);
    while let Some(option) = rest.option() {
        match &*option {
            "ENTRIESADDED" => {
                let count = integer(rest.value()?)?;
                entries_added = Some(u64::try_from(count).map_err(|_| "entries_added must be positive")?);
            }
            "MAXDELETEDID" => max_deleted_id = StreamId::parse(rest.value()?)?,
            _ => return Err(SYNTAX.into()),
        }
        if max_deleted_id > last_id {
            return Err("The ID specified in XSETID is smaller than the provided max_deleted_entry_id".into());
        }
    }
    let mut stream = Stream::existing(txn, &args[1])?;
    let before = stream.counters;
    if last_id < before.max_deleted_id {
        return Err("The ID specified in XSETID is smaller than current max_deleted_entry_id".into());
    }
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
    stream.collection.notify(txn, "xsetid");
    Ok(Reply::OK)
}

pub(super) fn xlen<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::Int(Stream::open(txn, &args[1])?.counters.length as i64))
}

/// XRANGE and XREVRANGE.
pub(super) fn xrange<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, is_reversed: bool) -> CommandResult<'a> {
    let (start, end) = if is_reversed { (&args[3], &args[2]) } else { (&args[2], &args[3]) };
    let ids = StreamId::parse_interval(start, end)?;
    let mut count = UNLIMITED;
    let mut rest = OptionReader::new(args, 4);
    while let Some(option) = rest.option() {
        match &*option {
            "COUNT" => count = integer(rest.value()?)?.max(0) as u64,
            _ => return Err(SYNTAX.into()),
        }
    }
    let stream = Stream::open(txn, &args[1])?;
    if count == 0 && stream.exists {
        return Ok(Reply::NilArray);
    }
    let entries = stream.list(txn, ids, count, is_reversed)?;
    Ok(txn.list_reply(entries))
}
