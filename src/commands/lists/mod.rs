//! Lists. A function without a comment implements the command of the same name. The blocking commands never wait here;
//! see [`BLOCKS`].
//!
//! | file | contents |
//! |---|---|
//! | `list` | pushes, pops, searches and insertions |
//! | `position` | the keys of items |

mod list;
mod position;

pub(crate) use crate::commands::arguments::End;
pub(crate) use list::List;

use crate::commands::arguments::{COUNTED_KEYS, Indexes, KEYS_BEFORE_TIMEOUT, MultiPop, TIMEOUT_AND_COUNTED_KEYS};
use crate::commands::errors::{NO_SUCH_KEY, SYNTAX};
use crate::commands::numbers::{at_least, integer, pop_count, timeout_seconds};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::collection::{Element, ListReply, Visit};
use crate::keyspace::command::flags::{BLOCKS, READ, WRITE};
use crate::keyspace::command::{Command, KeySpec, wrong_arity};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::packed::ListShape;
use crate::service::replies::reply::Reply;
use std::ops::Range;

pub(super) const SIDES: [&str; 2] = ["LEFT", "RIGHT"];
const ZERO_RANK: &str = "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
                         negative to start from the end of the list";

pub(super) static TABLE: &[Command] = &[
    Command::new("lpush", -3, KeySpec::First, WRITE, |txn, args| push(txn, args, End::First)),
    Command::new("rpush", -3, KeySpec::First, WRITE, |txn, args| push(txn, args, End::Last)),
    Command::new("lpushx", -3, KeySpec::First, WRITE, |txn, args| push_if_exists(txn, args, End::First)),
    Command::new("rpushx", -3, KeySpec::First, WRITE, |txn, args| push_if_exists(txn, args, End::Last)),
    Command::new("lpop", -2, KeySpec::First, WRITE, |txn, args| pop(txn, args, End::First)),
    Command::new("rpop", -2, KeySpec::First, WRITE, |txn, args| pop(txn, args, End::Last)),
    Command::new("lmpop", -4, COUNTED_KEYS, WRITE, |txn, args| multi_pop(txn, args, MultiPop::parse(args, 1, SIDES)?)),
    Command::new("lmove", 5, KeySpec::FirstTwo, WRITE, lmove),
    Command::new("rpoplpush", 3, KeySpec::FirstTwo, WRITE, |txn, args| move_item(txn, args, End::Last, End::First)),
    Command::new("blpop", -3, KEYS_BEFORE_TIMEOUT, WRITE | BLOCKS, |txn, args| blocking_pop(txn, args, End::First)),
    Command::new("brpop", -3, KEYS_BEFORE_TIMEOUT, WRITE | BLOCKS, |txn, args| blocking_pop(txn, args, End::Last)),
    Command::new("blmpop", -5, TIMEOUT_AND_COUNTED_KEYS, WRITE | BLOCKS, blmpop),
    Command::new("blmove", 6, KeySpec::FirstTwo, WRITE | BLOCKS, lmove),
    Command::new("brpoplpush", 4, KeySpec::FirstTwo, WRITE | BLOCKS, brpoplpush),
    Command::new("lset", 4, KeySpec::First, WRITE, lset),
    Command::new("linsert", 5, KeySpec::First, WRITE, linsert),
    Command::new("lrem", 4, KeySpec::First, WRITE, lrem),
    Command::new("ltrim", 4, KeySpec::First, WRITE, ltrim),
    Command::new("llen", 2, KeySpec::First, READ, |txn, args| Ok(Reply::Int(length(txn, &args[1])? as i64))),
    Command::new("lindex", 3, KeySpec::First, READ, lindex),
    Command::new("lrange", 4, KeySpec::First, READ, lrange),
    Command::new("lpos", -3, KeySpec::First, READ, lpos),
];

pub(super) fn length(txn: &mut Txn<'_>, key: &[u8]) -> Result<u64, Stop> {
    List::open(txn, key)?.0.len(txn)
}

fn items_reply(items: Vec<Element>) -> Reply<'static> {
    Reply::Array(items.into_iter().map(Element::reply).collect())
}

/// LPUSH and RPUSH.
fn push(txn: &mut Txn<'_>, args: &Args<'_>, end: End) -> CommandResult<'static> {
    let list = List::open(txn, &args[1])?;
    let len = list.push(txn, end, args.from(2).map(<[u8]>::to_vec))?;
    list.notify_push(txn, end);
    Ok(Reply::Int(len as i64))
}

/// LPUSHX and RPUSHX.
fn push_if_exists(txn: &mut Txn<'_>, args: &Args<'_>, end: End) -> CommandResult<'static> {
    let list = List::open(txn, &args[1])?;
    if !list.0.exists(txn)? {
        return Ok(Reply::Int(0));
    }
    push(txn, args, end)
}

/// LPOP and RPOP.
fn pop(txn: &mut Txn<'_>, args: &Args<'_>, end: End) -> CommandResult<'static> {
    if args.len() > 3 {
        return Err(wrong_arity(if end == End::First { "lpop" } else { "rpop" }).into());
    }
    let count = pop_count(args.get(2))?;
    let list = List::open(txn, &args[1])?;
    Ok(match count {
        Some(count) => list.pop_many(txn, end, count)?.map_or(Reply::NilArray, items_reply),
        None => list.pop(txn, end)?.map_or(Reply::Nil, Element::reply),
    })
}

/// BLPOP and BRPOP.
fn blocking_pop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, end: End) -> CommandResult<'a> {
    timeout_seconds(&args[args.len() - 1])?;
    for key in args.from(1).take(args.len() - 2) {
        if let Some(item) = List::open(txn, key)?.pop(txn, end)? {
            return Ok(Reply::Array(vec![Reply::Bytes(key.into()), item.reply()]));
        }
    }
    Ok(Reply::NilArray)
}

/// LMPOP and BLMPOP.
fn multi_pop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, MultiPop { keys, end, count }: MultiPop) -> CommandResult<'a> {
    for key in keys.map(|at| &args[at]) {
        if let Some(items) = List::open(txn, key)?.pop_many(txn, end, count)? {
            return Ok(Reply::Array(vec![Reply::Bytes(key.into()), items_reply(items)]));
        }
    }
    Ok(Reply::NilArray)
}

fn blmpop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let pop = MultiPop::parse(args, 2, SIDES)?;
    timeout_seconds(&args[1])?;
    multi_pop(txn, args, pop)
}

/// LMOVE, and BLMOVE, which has a timeout too.
fn lmove<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let from = End::parse(args, 3, SIDES)?;
    let to = End::parse(args, 4, SIDES)?;
    if let Some(timeout) = args.get(5) {
        timeout_seconds(timeout)?;
    }
    move_item(txn, args, from, to)
}

fn brpoplpush<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    timeout_seconds(&args[3])?;
    move_item(txn, args, End::Last, End::First)
}

/// Moves an item from the first key to the second, which may be the same.
fn move_item(txn: &mut Txn<'_>, args: &Args<'_>, from: End, to: End) -> CommandResult<'static> {
    let source = List::open(txn, &args[1])?;
    let Some(item) = source.outermost(txn, from)? else { return Ok(Reply::Nil) };
    let destination = List::open(txn, &args[2])?;
    txn.require_storable(&args[2])?;
    let value = item.value(txn)?;
    source.0.remove(txn, item.key())?;
    destination.push(txn, to, [value.clone()])?;
    destination.notify_push(txn, to);
    source.notify_pop(txn, from)?;
    Ok(Reply::Bytes(value.into()))
}

fn lset<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let list = List::open(txn, &args[1])?;
    if !list.0.exists(txn)? {
        return Err(NO_SUCH_KEY.into());
    }
    let item = list.at(txn, integer(&args[2])?)?.ok_or("index out of range")?;
    list.0.put(txn, item.key(), args[3].to_vec())?;
    list.0.notify(txn, "lset");
    Ok(Reply::OK)
}

fn linsert<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let side = End::parse(args, 2, ["BEFORE", "AFTER"])?;
    let list = List::open(txn, &args[1])?;
    let len = list.0.len(txn)?;
    let Some(pivot) = list.find(txn, &args[3], 0..len, End::First, 1)?.pop() else {
        return Ok(Reply::Int(if len == 0 { 0 } else { -1 }));
    };
    let rank = if side == End::Last { pivot + 1 } else { pivot };
    list.insert(txn, rank, args[4].to_vec())?;
    list.0.notify(txn, "linsert");
    Ok(Reply::Int(len as i64 + 1))
}

fn lrem<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let count = integer(&args[2])?;
    let list = List::open(txn, &args[1])?;
    let len = list.0.len(txn)?;
    let from = if count < 0 { End::Last } else { End::First };
    let count = if count == 0 { len } else { count.unsigned_abs() };
    let ranks = from.order(list.find(txn, &args[3], 0..len, from, count)?);
    let consecutive = ranks.chunk_by(|one, next| one + 1 == *next);
    let runs: Vec<Range<u64>> = consecutive.map(|run| run[0]..run[0] + run.len() as u64).collect();
    list.0.remove_ranges(txn, &runs)?;
    if !ranks.is_empty() {
        list.0.notify_removal(txn, "lrem")?;
    }
    Ok(Reply::count(ranks.len()))
}

fn ltrim<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let indexes = Indexes::parse(&args[2], &args[3])?;
    let list = List::open(txn, &args[1])?;
    let len = list.0.len(txn)?;
    let kept = indexes.ranks(len);
    list.0.remove_ranges(txn, &[0..kept.start, kept.end..len])?;
    if len > 0 {
        list.0.notify_removal(txn, "ltrim")?;
    }
    Ok(Reply::OK)
}

fn lindex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let list = List::open(txn, &args[1])?;
    if !list.0.exists(txn)? {
        return Ok(Reply::Nil);
    }
    Ok(list.at(txn, integer(&args[2])?)?.map_or(Reply::Nil, Element::reply))
}

fn lrange<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let indexes = Indexes::parse(&args[2], &args[3])?;
    let list = List::open(txn, &args[1])?;
    let ranks = indexes.ranks(list.0.len(txn)?);
    let items = list.0.list(txn, Visit::all(ranks), ListShape::Array, ListReply::push_value)?;
    Ok(txn.list_reply(items))
}

fn lpos<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut rank = 1;
    let mut count = None;
    let mut compared = 0;
    let mut rest = OptionReader::new(args, 3);
    while let Some(option) = rest.option() {
        match &*option {
            "RANK" => {
                rank = integer(rest.value()?)?;
                if rank == 0 {
                    return Err(ZERO_RANK.into());
                }
            }
            "COUNT" => count = Some(at_least(rest.value()?, 0, "COUNT can't be negative")?),
            "MAXLEN" => compared = at_least(rest.value()?, 0, "MAXLEN can't be negative")?,
            _ => return Err(SYNTAX.into()),
        }
    }
    let list = List::open(txn, &args[1])?;
    let len = list.0.len(txn)?;
    let from = if rank < 0 { End::Last } else { End::First };
    let skipped = rank.unsigned_abs() - 1;
    let all_if_zero = |count: u64| if count == 0 { len } else { count };
    let ranks = from.slice(0..len, 0..all_if_zero(compared));
    let found = list.find(txn, &args[2], ranks, from, skipped + count.map_or(1, all_if_zero))?;
    let mut found = found.into_iter().skip(skipped as usize).map(|rank| Reply::Int(rank as i64));
    txn.charge_items(found.len(), 0)?;
    Ok(if count.is_some() { Reply::Array(found.collect()) } else { found.next().unwrap_or(Reply::Nil) })
}
