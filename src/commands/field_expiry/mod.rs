//! The commands on [TTLs of hash fields](crate::keyspace::collection::field_ttls). A function without a comment
//! implements the command of the same name. `options` parses their arguments.

mod options;

use crate::commands::expiry::Expiry;
use crate::commands::field_expiry::options::{AccessOptions, parse_condition, parse_time};
use crate::commands::hashes::counted_fields;
use crate::commands::members::{MemberKey, Members};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::expiry_field::{REAL, real_time_in};
use crate::storage::files::feature::Feature;
use crate::storage::files::value_type::ValueType;

/// The replies for one field.
const NO_FIELD: i64 = -2;
const NO_TTL: i64 = -1;
const UNCHANGED: i64 = 0;
const CHANGED: i64 = 1;
const REMOVED: i64 = 2;

pub(super) static TABLE: &[Command] = &[
    Command::new("hexpire", -6, KeySpec::First, WRITE, |txn, args| expire(txn, args, "EX")),
    Command::new("hpexpire", -6, KeySpec::First, WRITE, |txn, args| expire(txn, args, "PX")),
    Command::new("hexpireat", -6, KeySpec::First, WRITE, |txn, args| expire(txn, args, "EXAT")),
    Command::new("hpexpireat", -6, KeySpec::First, WRITE, |txn, args| expire(txn, args, "PXAT")),
    Command::new("hpersist", -5, KeySpec::First, WRITE, hpersist),
    Command::new("httl", -5, KeySpec::First, READ, |txn, args| report(txn, args, 1000, ms_left)),
    Command::new("hpttl", -5, KeySpec::First, READ, |txn, args| report(txn, args, 1, ms_left)),
    Command::new("hexpiretime", -5, KeySpec::First, READ, |txn, args| report(txn, args, 1000, unix_ms)),
    Command::new("hpexpiretime", -5, KeySpec::First, READ, |txn, args| report(txn, args, 1, unix_ms)),
    Command::new("hgetex", -5, KeySpec::First, WRITE, hgetex),
    Command::new("hsetex", -6, KeySpec::First, WRITE, hsetex),
];

fn open<'a>(txn: &mut Txn<'_>, args: &'a Args<'_>) -> Result<Members<'a>, Stop> {
    txn.require_feature(Feature::FieldTtls)?;
    Members::open(txn, &args[1], ValueType::Hash)
}

/// What a command does to the TTLs of its fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TtlChange {
    Keep,
    Persist,
    /// A real time.
    Deadline(u64),
    /// The time has passed, so the fields are removed.
    Remove,
}

impl TtlChange {
    fn of(expiry: Expiry, txn: &mut Txn<'_>) -> Result<TtlChange, Stop> {
        match expiry.resolve(None, txn) {
            _ if expiry == Expiry::Keep => Ok(TtlChange::Keep),
            None => Ok(TtlChange::Remove),
            Some(0) => Ok(TtlChange::Persist),
            // Just after an election or an upgrade, the leader has not published the real time yet.
            Some(field) => real_time_in(field).map(TtlChange::Deadline).ok_or(Stop::Abort(Fault::NO_LEADER)),
        }
    }

    /// The field must exist. Returns whether it has changed.
    fn apply(self, txn: &mut Txn<'_>, hash: &Members<'_>, key: &MemberKey) -> Result<bool, Stop> {
        match self {
            TtlChange::Keep => Ok(false),
            TtlChange::Persist => hash.persist(txn, key),
            TtlChange::Deadline(deadline) => {
                hash.collection.set_field_deadline(txn, key.bytes(), deadline).map(|()| true)
            }
            TtlChange::Remove => hash.remove(txn, key),
        }
    }

    fn notify(self, txn: &mut Txn<'_>, hash: &Members<'_>) -> Result<(), Stop> {
        match self {
            TtlChange::Keep => {}
            TtlChange::Persist => hash.collection.notify(txn, "hpersist"),
            TtlChange::Deadline(_) => hash.collection.notify(txn, "hexpire"),
            TtlChange::Remove => hash.collection.notify_removal(txn, "hdel")?,
        }
        Ok(())
    }
}

/// Returns the number that `visit` gives for each field that exists, and [`NO_FIELD`] for the others.
fn each_field<'n>(
    txn: &mut Txn<'_>,
    hash: &Members<'_>,
    names: impl IntoIterator<Item = &'n [u8]>,
    visit: impl Fn(&mut Txn<'_>, &MemberKey) -> Result<i64, Stop>,
) -> Result<Vec<i64>, Stop> {
    let mut numbers = Vec::new();
    for key in names.into_iter().map(MemberKey::new) {
        let exists = hash.get(txn, key.bytes())?.is_some();
        numbers.push(if exists { visit(txn, &key)? } else { NO_FIELD });
    }
    Ok(numbers)
}

fn numbers_reply(numbers: Vec<i64>) -> Reply<'static> {
    Reply::Array(numbers.into_iter().map(Reply::Int).collect())
}

/// The forms of HEXPIRE. `option` names the form of the time.
fn expire(txn: &mut Txn<'_>, args: &Args<'_>, option: &str) -> CommandResult<'static> {
    let hash = open(txn, args)?;
    let change = TtlChange::of(parse_time(args, option, &args[2])?, txn)?;
    let (condition, fields) = parse_condition(args)?;
    txn.charge_items(fields.len(), 0)?;
    let (new, success) = if let TtlChange::Deadline(deadline) = change { (deadline, CHANGED) } else { (0, REMOVED) };
    let results = each_field(txn, &hash, fields.map(|at| &args[at]), |txn, key| {
        let current = hash.collection.field_deadline(txn, key.bytes())?;
        if !condition.holds(current.unwrap_or(0), new) {
            return Ok(UNCHANGED);
        }
        change.apply(txn, &hash, key)?;
        Ok(success)
    })?;
    if results.contains(&success) {
        change.notify(txn, &hash)?;
    }
    Ok(numbers_reply(results))
}

fn hpersist<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let hash = open(txn, args)?;
    let names = counted_fields(txn, args)?;
    let results = each_field(txn, &hash, names, |txn, key| {
        let had_ttl = hash.persist(txn, key)?;
        Ok(if had_ttl { CHANGED } else { NO_TTL })
    })?;
    if results.contains(&CHANGED) {
        TtlChange::Persist.notify(txn, &hash)?;
    }
    Ok(numbers_reply(results))
}

/// A deadline includes a millisecond more, so that no field expires early.
fn ms_left(txn: &mut Txn<'_>, leader_time: u64) -> i64 {
    (txn.now().left(leader_time) as i64 - 1).max(1)
}

fn unix_ms(txn: &mut Txn<'_>, leader_time: u64) -> i64 {
    txn.shared.time.unix_ms_at(leader_time, &txn.clocks())
}

/// The forms of HTTL and HEXPIRETIME. They round up to the unit.
fn report<'a>(
    txn: &mut Txn<'_>,
    args: &'a Args<'a>,
    unit_ms: i64,
    ms: fn(&mut Txn<'_>, u64) -> i64,
) -> CommandResult<'a> {
    let hash = open(txn, args)?;
    let names = counted_fields(txn, args)?;
    let times = each_field(txn, &hash, names, |txn, key| {
        let Some(deadline) = hash.collection.field_deadline(txn, key.bytes())? else { return Ok(NO_TTL) };
        let leader_time = txn.clocks().leader_deadline(REAL + deadline);
        Ok((ms(txn, leader_time) + unit_ms - 1) / unit_ms)
    })?;
    Ok(numbers_reply(times))
}

fn hgetex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let hash = open(txn, args)?;
    let AccessOptions { expiry, fields, .. } = AccessOptions::parse(args, false)?;
    let change = TtlChange::of(expiry.unwrap_or(Expiry::Keep), txn)?;
    let mut replies = Vec::new();
    let mut has_changed = false;
    for key in fields.map(|at| MemberKey::new(&args[at])) {
        let mut reply = Reply::Nil;
        if let Some(field) = hash.get(txn, key.bytes())? {
            reply = field.payload_reply(txn)?;
            has_changed |= change.apply(txn, &hash, &key)?;
        }
        txn.charge(0, reply.memory())?;
        replies.push(reply);
    }
    if has_changed {
        change.notify(txn, &hash)?;
    }
    Ok(Reply::Array(replies))
}

fn hsetex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let AccessOptions { expiry, must_exist, fields } = AccessOptions::parse(args, true)?;
    let hash = open(txn, args)?;
    let change = TtlChange::of(expiry.unwrap_or(Expiry::Never), txn)?;
    if let Some(must_exist) = must_exist {
        for at in fields.clone().step_by(2) {
            if hash.find(txn, &args[at])?.is_some() != must_exist {
                return Ok(Reply::Int(0));
            }
        }
    }
    for at in fields.step_by(2) {
        let key = MemberKey::new(&args[at]);
        hash.put(txn, &key, &args[at], &args[at + 1])?;
        change.apply(txn, &hash, &key)?;
    }
    hash.collection.notify(txn, "hset");
    if change != TtlChange::Persist {
        change.notify(txn, &hash)?;
    }
    Ok(Reply::Int(1))
}
