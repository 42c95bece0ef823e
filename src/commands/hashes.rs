//! Hashes. A field is a [member](crate::commands::members) whose payload is the field's value. A function without a
//! comment implements the command of the same name.

use crate::commands::members::random::random_members;
use crate::commands::members::scan::{page_reply, scan};
use crate::commands::members::{Member, MemberKey, Members, is_long, short_name_in};
use crate::commands::numbers::{
    DecimalError, INFINITE, at_least, decimal, digits, integer, parse_double, parse_integer,
};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec, wrong_arity};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::packed::ListShape;
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;

pub(super) static TABLE: &[Command] = &[
    Command::new("hset", -4, KeySpec::First, WRITE, |txn, args| set_fields(txn, args, "hset").map(Reply::count)),
    Command::new("hmset", -4, KeySpec::First, WRITE, |txn, args| set_fields(txn, args, "hmset").map(|_| Reply::OK)),
    Command::new("hsetnx", 4, KeySpec::First, WRITE, hsetnx),
    Command::new("hincrby", 4, KeySpec::First, WRITE, hincrby),
    Command::new("hincrbyfloat", 4, KeySpec::First, WRITE, hincrbyfloat),
    Command::new("hdel", -3, KeySpec::First, WRITE, |txn, args| {
        open(txn, args)?.remove_all(txn, args.from(2)).map(Reply::count)
    }),
    Command::new("hgetdel", -5, KeySpec::First, WRITE, hgetdel),
    Command::new("hget", 3, KeySpec::First, READ, hget),
    Command::new("hmget", -3, KeySpec::First, READ, hmget),
    Command::new("hexists", 3, KeySpec::First, READ, |txn, args| Ok(Reply::Int(field(txn, args)?.is_some().into()))),
    Command::new("hstrlen", 3, KeySpec::First, READ, hstrlen),
    Command::new("hlen", 2, KeySpec::First, READ, |txn, args| Ok(Reply::Int(open(txn, args)?.len(txn)? as i64))),
    Command::new("hkeys", 2, KeySpec::First, READ, |txn, args| list_fields(txn, args, Listed::Names)),
    Command::new("hvals", 2, KeySpec::First, READ, |txn, args| list_fields(txn, args, Listed::Values)),
    Command::new("hgetall", 2, KeySpec::First, READ, |txn, args| list_fields(txn, args, Listed::Both)),
    Command::new("hrandfield", -2, KeySpec::First, READ, hrandfield),
    Command::new("hscan", -3, KeySpec::First, READ, hscan),
];

fn open<'a>(txn: &mut Txn<'_>, args: &'a Args<'_>) -> Result<Members<'a>, Stop> {
    Members::open(txn, &args[1], ValueType::Hash)
}

/// Finds the field of a command of the form `key field`.
fn field(txn: &mut Txn<'_>, args: &Args<'_>) -> Result<Option<Member>, Stop> {
    open(txn, args)?.find(txn, &args[2])
}

/// What a reply has of each field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listed {
    Names,
    Values,
    Both,
}

/// HKEYS, HVALS and HGETALL.
fn list_fields(txn: &mut Txn<'_>, args: &Args<'_>, listed: Listed) -> CommandResult<'static> {
    let hash = open(txn, args)?;
    let every = hash.every(txn)?;
    let shape = if listed == Listed::Both { ListShape::Map } else { ListShape::Array };
    let fields = hash.collection.list(txn, every, shape, |list, txn, field| {
        let name = short_name_in(field.key);
        if is_long(name) {
            let (name, value) = Member(field.to_element()).read(txn)?;
            if listed != Listed::Values {
                list.push_reply(txn, Reply::Bytes(name.into()))?;
            }
            return if listed == Listed::Names { Ok(()) } else { list.push_reply(txn, Reply::Bytes(value.into())) };
        }
        if listed != Listed::Values {
            list.items.push(name);
        }
        if listed == Listed::Names { Ok(()) } else { list.push_value(txn, field) }
    })?;
    Ok(txn.list_reply(fields))
}

/// HSET and HMSET. Returns the number of new fields. As in Redis, setting a field to its value counts as a change for
/// WATCH.
fn set_fields(txn: &mut Txn<'_>, args: &Args<'_>, command: &str) -> Result<usize, Stop> {
    if !args.len().is_multiple_of(2) {
        return Err(wrong_arity(command).into());
    }
    let hash = open(txn, args)?;
    let names = args.from(2).step_by(2);
    let values = args.from(3).step_by(2);
    let mut added = 0;
    for (name, value) in names.zip(values) {
        let key = MemberKey::new(name);
        hash.persist(txn, &key)?;
        let is_new = hash.put(txn, &key, name, value)?;
        if is_new {
            added += 1;
        }
    }
    hash.collection.notify(txn, "hset");
    Ok(added)
}

fn hsetnx<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let hash = open(txn, args)?;
    let key = MemberKey::new(&args[2]);
    if hash.get(txn, key.bytes())?.is_some() {
        return Ok(Reply::Int(0));
    }
    let is_added = hash.put(txn, &key, &args[2], &args[3])?;
    hash.collection.notify(txn, "hset");
    Ok(Reply::Int(is_added.into()))
}

/// Replaces the value of the field of a command by the number that `add` makes of it. A missing field counts as 0.
fn increment<T: ToString>(
    txn: &mut Txn<'_>,
    args: &Args<'_>,
    event: &'static str,
    add: impl FnOnce(&[u8]) -> Result<T, &'static str>,
) -> Result<T, Stop> {
    let hash = open(txn, args)?;
    let key = MemberKey::new(&args[2]);
    let value = hash.get(txn, key.bytes())?.map(|field| field.payload(txn)).transpose()?;
    let sum = add(value.as_deref().unwrap_or(b"0"))?;
    hash.put(txn, &key, &args[2], sum.to_string().as_bytes())?;
    hash.collection.notify(txn, event);
    Ok(sum)
}

fn hincrby<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let by = integer(&args[3])?;
    let add = |value: &[u8]| {
        let number = parse_integer(value).ok_or("hash value is not an integer")?;
        number.checked_add(by).ok_or("increment or decrement would overflow")
    };
    increment(txn, args, "hincrby", add).map(Reply::Int)
}

fn hincrbyfloat<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if parse_double(&args[3]).is_some_and(f64::is_infinite) {
        return Err("value is NaN or Infinity".into());
    }
    let by = decimal(&args[3])?;
    let add = |value: &[u8]| {
        let value = decimal(value).map_err(|error| match error {
            DecimalError::NoFloat => "hash value is not a float",
            DecimalError::Infinite => INFINITE,
        })?;
        value.checked_add(by).map(digits).ok_or(INFINITE)
    };
    increment(txn, args, "hincrbyfloat", add).map(Reply::bytes)
}

fn hget<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let Some(field) = field(txn, args)? else { return Ok(Reply::Nil) };
    field.payload_reply(txn)
}

fn hmget<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let hash = open(txn, args)?;
    let mut replies = Vec::new();
    for name in args.from(2) {
        let reply = match hash.find(txn, name)? {
            Some(field) => field.payload_reply(txn)?,
            None => Reply::Nil,
        };
        // A command may repeat a field, so the size of the hash does not bound its reply.
        txn.charge(0, reply.memory())?;
        replies.push(reply);
    }
    Ok(Reply::Array(replies))
}

/// Returns the names in a command of the form `key FIELDS count field...`.
pub(super) fn counted_fields<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> Result<Vec<&'a [u8]>, Stop> {
    if !args.is(2, "FIELDS") {
        return Err("Mandatory argument FIELDS is missing or not at the right position".into());
    }
    let names = args.from(4);
    if at_least(&args[3], 1, "Number of fields must be a positive integer")? != names.len() as u64 {
        return Err("The `numfields` parameter must match the number of arguments".into());
    }
    txn.charge(names.len(), 0)?;
    txn.charge_items(names.len(), 0)?;
    Ok(names.collect())
}

fn hgetdel<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let hash = open(txn, args)?;
    let names = counted_fields(txn, args)?;
    let mut replies = Vec::new();
    for name in names {
        let Some(field) = hash.find(txn, name)? else {
            replies.push(Reply::Nil);
            continue;
        };
        replies.push(field.payload_reply(txn)?);
        hash.remove(txn, &MemberKey::new(name))?;
    }
    if replies.iter().any(|reply| !matches!(reply, Reply::Nil)) {
        hash.collection.notify_removal(txn, "hdel")?;
    }
    Ok(Reply::Array(replies))
}

fn hstrlen<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    Ok(Reply::count(field(txn, args)?.map_or(0, |field| field.payload_len(&args[2]))))
}

fn hrandfield<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    random_members(txn, args, ValueType::Hash, Some(("WITHVALUES", Member::payload_reply)))
}

fn hscan<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let page = scan(txn, args, ValueType::Hash)?;
    let mut items = Vec::with_capacity(2 * page.members.len());
    for (name, field) in page.members {
        items.push(Reply::Bytes(name.into()));
        if !page.omits_values {
            items.push(field.payload_reply(txn)?);
        }
    }
    Ok(page_reply(page.next, items))
}
