//! Sets: [members](crate::commands::members) without a payload. A function without a comment implements the command of
//! the same name.

use crate::commands::arguments::{COUNTED_KEYS, NEGATIVE_LIMIT, NO_NUMKEYS};
use crate::commands::errors::SYNTAX;
use crate::commands::members::random::random_members;
use crate::commands::members::scan::{page_reply, scan};
use crate::commands::members::{Member, MemberKey, Members, is_long, short_name_in, smallest_first};
use crate::commands::numbers::{at_least, parse_integer, pop_count};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::packed::{Item, ListShape};
use crate::service::replies::reply::{PackedList, Reply};
use crate::storage::files::feature::Feature;
use crate::storage::files::value_type::ValueType;
use std::collections::BTreeMap;

/// Redis keeps a set of up to this many integers sorted, and applications have come to rely on that.
const SORTED_INTEGERS_MAX: usize = 512;

pub(super) static TABLE: &[Command] = &[
    Command::new("sadd", -3, KeySpec::First, WRITE, sadd),
    Command::new("srem", -3, KeySpec::First, WRITE, |txn, args| {
        open(txn, &args[1])?.remove_all(txn, args.from(2)).map(Reply::count)
    }),
    Command::new("smove", 4, KeySpec::FirstTwo, WRITE, smove),
    Command::new("spop", -2, KeySpec::First, WRITE, spop),
    Command::new("scard", 2, KeySpec::First, READ, |txn, args| Ok(Reply::Int(open(txn, &args[1])?.len(txn)? as i64))),
    Command::new("sismember", 3, KeySpec::First, READ, |txn, args| contains(&open(txn, &args[1])?, txn, &args[2])),
    Command::new("smismember", -3, KeySpec::First, READ, smismember),
    Command::new("smembers", 2, KeySpec::First, READ, smembers),
    Command::new("srandmember", -2, KeySpec::First, READ, |txn, args| random_members(txn, args, ValueType::Set, None)),
    Command::new("sscan", -3, KeySpec::First, READ, sscan),
    Command::new("sunion", -2, KeySpec::All, READ, |txn, args| combine(txn, args, union)),
    Command::new("sinter", -2, KeySpec::All, READ, |txn, args| combine(txn, args, intersection)),
    Command::new("sdiff", -2, KeySpec::All, READ, |txn, args| combine(txn, args, Members::difference)),
    Command::new("sunionstore", -3, KeySpec::All, WRITE, |txn, args| store(txn, args, union, "sunionstore")),
    Command::new("sinterstore", -3, KeySpec::All, WRITE, |txn, args| store(txn, args, intersection, "sinterstore")),
    Command::new("sdiffstore", -3, KeySpec::All, WRITE, |txn, args| {
        store(txn, args, Members::difference, "sdiffstore")
    }),
    Command::new("sintercard", -3, COUNTED_KEYS, READ, sintercard),
];

fn open<'a>(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<Members<'a>, Stop> {
    Members::open(txn, key, ValueType::Set)
}

fn open_all<'a>(txn: &mut Txn<'_>, keys: impl Iterator<Item = &'a [u8]>) -> Result<Vec<Members<'a>>, Stop> {
    keys.map(|key| open(txn, key)).collect()
}

/// Returns the names of members, in numerical order if they are few and all integers.
pub(super) fn names(txn: &mut Txn<'_>, members: &[Member]) -> Result<Vec<Vec<u8>>, Stop> {
    members.iter().map(|member| member.name(txn)).collect::<Result<_, _>>().map(sort_integers)
}

fn sort_integers(mut names: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    if names.len() <= SORTED_INTEGERS_MAX && names.iter().all(|name| parse_integer(name).is_some()) {
        names.sort_by_cached_key(|name| parse_integer(name));
    }
    names
}

fn replies(names: Vec<Vec<u8>>) -> Vec<Reply<'static>> {
    names.into_iter().map(|name| Reply::Bytes(name.into())).collect()
}

/// Converts names into a reply, in the order of [`sort_integers`].
fn set_reply(txn: &Txn<'_>, mut names: PackedList) -> Reply<'static> {
    let integer = |item: Item<'_>| if let Item::Bytes(name) = item { parse_integer(name) } else { None };
    let numbers: Option<Vec<i64>> =
        if names.count() <= SORTED_INTEGERS_MAX { names.iter().map(integer).collect() } else { None };
    if let Some(mut numbers) = numbers {
        numbers.sort_unstable();
        names = PackedList::new(ListShape::Set, names.bytes());
        for number in numbers {
            names.push(itoa::Buffer::new().format(number).as_bytes());
        }
    }
    txn.list_reply(names)
}

fn smembers<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let set = open(txn, &args[1])?;
    let every = set.every(txn)?;
    let names = set.collection.list(txn, every, ListShape::Set, |list, txn, member| {
        let name = short_name_in(member.key);
        if is_long(name) {
            let name = Member(member.to_element()).into_name_reply(txn, 0)?;
            return list.push_reply(txn, name);
        }
        list.items.push(name);
        Ok(())
    })?;
    Ok(set_reply(txn, names))
}

/// Adds a member unless it exists, and returns whether it is new.
fn add(set: &Members<'_>, txn: &mut Txn<'_>, name: &[u8]) -> Result<bool, Stop> {
    let key = MemberKey::new(name);
    if set.collection.contains(txn, key.bytes())? {
        return Ok(false);
    }
    set.put(txn, &key, name, &[])
}

fn contains(set: &Members<'_>, txn: &mut Txn<'_>, name: &[u8]) -> CommandResult<'static> {
    Ok(Reply::Int(set.collection.contains(txn, MemberKey::new(name).bytes())?.into()))
}

fn sadd<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let set = open(txn, &args[1])?;
    let mut added = 0;
    for name in args.from(2) {
        let is_new = add(&set, txn, name)?;
        if is_new {
            added += 1;
        }
    }
    if added > 0 {
        set.collection.notify(txn, "sadd");
    }
    Ok(Reply::count(added))
}

fn smove<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let source = open(txn, &args[1])?;
    let name = &args[3];
    if args[1] == args[2] || !source.collection.exists(txn)? {
        return contains(&source, txn, name);
    }
    let destination = open(txn, &args[2])?;
    txn.require_storable(&args[2])?;
    let is_moved = source.collection.remove(txn, MemberKey::new(name).bytes())?;
    if is_moved {
        source.collection.notify_removal(txn, "srem")?;
        let is_new = add(&destination, txn, name)?;
        if is_new {
            destination.collection.notify(txn, "sadd");
        }
    }
    Ok(Reply::Int(is_moved.into()))
}

fn spop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if args.len() > 3 {
        return Err(SYNTAX.into());
    }
    let count = pop_count(args.get(2))?;
    let set = open(txn, &args[1])?;
    let members = set.distinct_sample(txn, count.unwrap_or(1))?;
    let mut names = replies(names(txn, &members)?);
    let len = set.len(txn)?;
    if members.len() > 1 && members.len() as u64 == len {
        set.collection.clear(txn)?;
    } else if members.len() as u64 > len.div_ceil(2) && txn.has_feature(Feature::LargeEntries)? {
        // By rank, so that the others are copied if that is cheaper. At level 2, such a copy may not fit.
        let mut ranges = Vec::with_capacity(members.len());
        for member in members {
            let rank = set.collection.rank(txn, member.key())?;
            ranges.push(rank..rank + 1);
        }
        ranges.sort_unstable_by_key(|ranks| ranks.start);
        set.collection.remove_ranges(txn, &ranges)?;
    } else {
        for member in &members {
            set.collection.remove(txn, member.key())?;
        }
    }
    if !names.is_empty() {
        set.collection.notify_removal(txn, "spop")?;
    }
    Ok(if count.is_some() { Reply::Set(names) } else { names.pop().unwrap_or(Reply::Nil) })
}

fn smismember<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let set = open(txn, &args[1])?;
    txn.charge(args.len(), 0)?;
    txn.charge_items(0, args.len() * size_of::<Reply<'_>>())?;
    args.from(2).map(|name| contains(&set, txn, name)).collect::<Result<_, _>>().map(Reply::Array)
}

fn sscan<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let page = scan(txn, args, ValueType::Set)?;
    let names = page.members.into_iter().map(|(name, _)| name).collect();
    Ok(page_reply(page.next, replies(sort_integers(names))))
}

/// Computes a set from several.
type SetOperation = fn(&mut Txn<'_>, &[&Members<'_>]) -> Result<Vec<Member>, Stop>;

fn union(txn: &mut Txn<'_>, sets: &[&Members<'_>]) -> Result<Vec<Member>, Stop> {
    let mut members = BTreeMap::new();
    for set in sets {
        let every = set.every(txn)?;
        set.collection.visit(txn, every, |txn, member| {
            if !members.contains_key(member.key) {
                members.insert(member.key.to_vec(), Member::keep(txn, &member)?);
            }
            Ok(true)
        })?;
    }
    Ok(members.into_values().collect())
}

fn intersection(txn: &mut Txn<'_>, sets: &[&Members<'_>]) -> Result<Vec<Member>, Stop> {
    let sets = smallest_first(txn, sets.to_vec(), |set| set)?;
    let mut members = Vec::new();
    Members::intersect(txn, &sets, |txn, member| {
        members.push(Member::keep(txn, &member)?);
        Ok(true)
    })?;
    Ok(members)
}

/// SUNION, SINTER and SDIFF.
fn combine(txn: &mut Txn<'_>, args: &Args<'_>, operation: SetOperation) -> CommandResult<'static> {
    let sets = open_all(txn, args.from(1))?;
    let members = operation(txn, &sets.iter().collect::<Vec<_>>())?;
    let short_members = members.iter().filter(|member| !is_long(member.short_name()));
    let mut names = PackedList::new(ListShape::Set, short_members.map(|member| member.key().len()).sum());
    for member in members {
        if is_long(member.short_name()) {
            names.push_other(member.into_name_reply(txn, 0)?);
        } else {
            names.push(member.short_name());
        }
    }
    Ok(set_reply(txn, names))
}

/// SUNIONSTORE, SINTERSTORE and SDIFFSTORE.
fn store(txn: &mut Txn<'_>, args: &Args<'_>, operation: SetOperation, event: &'static str) -> CommandResult<'static> {
    let sets = open_all(txn, args.from(2))?;
    let members = operation(txn, &sets.iter().collect::<Vec<_>>())?;
    let elements: Vec<_> = members.into_iter().map(|member| member.0).collect();
    txn.store_result(&args[1], event, |txn| txn.create(&args[1], ValueType::Set)?.put_all(txn, &elements))?;
    Ok(Reply::count(elements.len()))
}

fn sintercard<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let count = at_least(&args[1], 1, NO_NUMKEYS)? as usize;
    if count > args.len() - 2 {
        return Err("Number of keys can't be greater than number of args".into());
    }
    let mut limit = 0;
    let mut rest = OptionReader::new(args, 2 + count);
    while let Some(option) = rest.option() {
        match &*option {
            "LIMIT" => limit = at_least(rest.value()?, 0, NEGATIVE_LIMIT)?,
            _ => return Err(SYNTAX.into()),
        }
    }
    let sets = open_all(txn, args.from(2).take(count))?;
    let sets = smallest_first(txn, sets.iter().collect(), |set| set)?;
    Ok(Reply::Int(Members::count_common(txn, &sets, limit)? as i64))
}
