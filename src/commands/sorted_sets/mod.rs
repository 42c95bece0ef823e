//! Sorted sets. A function without a comment implements the command of the same name. The blocking commands never wait
//! here; see [`BLOCKS`].
//!
//! | file | contents |
//! |---|---|
//! | `sorted_set` | the elements of a sorted set, and access by name and by rank |
//! | `ranges` | ranges by rank, score and name |
//! | `algebra` | union, intersection and difference |

mod algebra;
mod ranges;
pub(super) mod sorted_set;

pub(super) use sorted_set::SortedSet;

use crate::commands::arguments::{
    COUNTED_KEYS, DESTINATION_AND_COUNTED_KEYS as STORE_KEYS, End, KEYS_BEFORE_TIMEOUT, MultiPop,
    TIMEOUT_AND_COUNTED_KEYS,
};
use crate::commands::errors::SYNTAX;
use crate::commands::members::MemberKey;
use crate::commands::members::random::random_members;
use crate::commands::members::scan::{page_reply, scan};
use crate::commands::numbers::{NO_FLOAT, double_text, parse_double, pop_count, timeout_seconds};
use crate::commands::sorted_sets::algebra::Operation::{Difference, Intersection, Union};
use crate::commands::sorted_sets::algebra::{Output, combine};
use crate::commands::sorted_sets::ranges::By;
use crate::commands::sorted_sets::sorted_set::{Scored, members_reply, score_of};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{BLOCKS, READ, WRITE};
use crate::keyspace::command::{Command, KeySpec, wrong_arity};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;

pub(super) const ENDS: [&str; 2] = ["MIN", "MAX"];

pub(super) static TABLE: &[Command] = &[
    Command::new("zadd", -4, KeySpec::First, WRITE, |txn, args| add(txn, args, AddOptions::default())),
    Command::new("zincrby", 4, KeySpec::First, WRITE, |txn, args| {
        add(txn, args, AddOptions { increments: true, ..AddOptions::default() })
    }),
    Command::new("zrem", -3, KeySpec::First, WRITE, zrem),
    Command::new("zpopmin", -2, KeySpec::First, WRITE, |txn, args| pop(txn, args, End::First)),
    Command::new("zpopmax", -2, KeySpec::First, WRITE, |txn, args| pop(txn, args, End::Last)),
    Command::new("zmpop", -4, COUNTED_KEYS, WRITE, |txn, args| multi_pop(txn, args, MultiPop::parse(args, 1, ENDS)?)),
    Command::new("bzpopmin", -3, KEYS_BEFORE_TIMEOUT, WRITE | BLOCKS, |txn, args| blocking_pop(txn, args, End::First)),
    Command::new("bzpopmax", -3, KEYS_BEFORE_TIMEOUT, WRITE | BLOCKS, |txn, args| blocking_pop(txn, args, End::Last)),
    Command::new("bzmpop", -5, TIMEOUT_AND_COUNTED_KEYS, WRITE | BLOCKS, bzmpop),
    Command::new("zcard", 2, KeySpec::First, READ, |txn, args| Ok(Reply::Int(length(txn, &args[1])? as i64))),
    Command::new("zscore", 3, KeySpec::First, READ, |txn, args| {
        score_reply(&SortedSet::open(txn, &args[1])?, txn, &args[2])
    }),
    Command::new("zmscore", -3, KeySpec::First, READ, zmscore),
    Command::new("zrank", -3, KeySpec::First, READ, |txn, args| rank(txn, args, End::First)),
    Command::new("zrevrank", -3, KeySpec::First, READ, |txn, args| rank(txn, args, End::Last)),
    Command::new("zrandmember", -2, KeySpec::First, READ, zrandmember),
    Command::new("zscan", -3, KeySpec::First, READ, zscan),
    Command::new("zrange", -4, KeySpec::First, READ, |txn, args| ranges::read(txn, args, None)),
    Command::new("zrevrange", -4, KeySpec::First, READ, |txn, args| {
        ranges::read(txn, args, Some((By::Rank, End::Last)))
    }),
    Command::new("zrangebyscore", -4, KeySpec::First, READ, |txn, args| {
        ranges::read(txn, args, Some((By::Score, End::First)))
    }),
    Command::new("zrevrangebyscore", -4, KeySpec::First, READ, |txn, args| {
        ranges::read(txn, args, Some((By::Score, End::Last)))
    }),
    Command::new("zrangebylex", -4, KeySpec::First, READ, |txn, args| {
        ranges::read(txn, args, Some((By::Name, End::First)))
    }),
    Command::new("zrevrangebylex", -4, KeySpec::First, READ, |txn, args| {
        ranges::read(txn, args, Some((By::Name, End::Last)))
    }),
    Command::new("zrangestore", -5, KeySpec::FirstTwo, WRITE, ranges::zrangestore),
    Command::new("zcount", 4, KeySpec::First, READ, |txn, args| ranges::count(txn, args, By::Score)),
    Command::new("zlexcount", 4, KeySpec::First, READ, |txn, args| ranges::count(txn, args, By::Name)),
    Command::new("zremrangebyrank", 4, KeySpec::First, WRITE, |txn, args| ranges::remove(txn, args, By::Rank)),
    Command::new("zremrangebyscore", 4, KeySpec::First, WRITE, |txn, args| ranges::remove(txn, args, By::Score)),
    Command::new("zremrangebylex", 4, KeySpec::First, WRITE, |txn, args| ranges::remove(txn, args, By::Name)),
    Command::new("zunion", -3, COUNTED_KEYS, READ, |txn, args| combine(txn, args, Union, Output::Reply)),
    Command::new("zinter", -3, COUNTED_KEYS, READ, |txn, args| combine(txn, args, Intersection, Output::Reply)),
    Command::new("zdiff", -3, COUNTED_KEYS, READ, |txn, args| combine(txn, args, Difference, Output::Reply)),
    Command::new("zintercard", -3, COUNTED_KEYS, READ, |txn, args| combine(txn, args, Intersection, Output::Count)),
    Command::new("zunionstore", -4, STORE_KEYS, WRITE, |txn, args| combine(txn, args, Union, Output::Store)),
    Command::new("zinterstore", -4, STORE_KEYS, WRITE, |txn, args| combine(txn, args, Intersection, Output::Store)),
    Command::new("zdiffstore", -4, STORE_KEYS, WRITE, |txn, args| combine(txn, args, Difference, Output::Store)),
];

pub(super) fn length(txn: &mut Txn<'_>, key: &[u8]) -> Result<u64, Stop> {
    SortedSet::open(txn, key)?.0.len(txn)
}

fn flat_replies(member: Scored) -> [Reply<'static>; 2] {
    member.replies().into()
}

/// The options of ZADD.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AddOptions {
    pub(super) only_new: bool,
    pub(super) only_existing: bool,
    only_greater: bool,
    only_less: bool,
    pub(super) counts_changes: bool,
    increments: bool,
}

impl AddOptions {
    /// Adds the options among the arguments, and returns the position of the first score.
    fn parse(&mut self, args: &Args<'_>) -> Result<usize, Fault> {
        let mut rest = OptionReader::new(args, 2);
        let mut first_score = rest.position();
        while let Some(option) = rest.option() {
            match &*option {
                "NX" => self.only_new = true,
                "XX" => self.only_existing = true,
                "GT" => self.only_greater = true,
                "LT" => self.only_less = true,
                "CH" => self.counts_changes = true,
                "INCR" => self.increments = true,
                _ => break,
            }
            first_score = rest.position();
        }
        let remaining = args.len() - first_score;
        if remaining == 0 || !remaining.is_multiple_of(2) {
            return Err(SYNTAX.into());
        }
        if self.only_new && self.only_existing {
            return Err("XX and NX options at the same time are not compatible".into());
        }
        let conditions = u8::from(self.only_new) + u8::from(self.only_greater) + u8::from(self.only_less);
        if conditions > 1 {
            return Err("GT, LT, and/or NX options at the same time are not compatible".into());
        }
        if self.increments && remaining > 2 {
            return Err("INCR option supports a single increment-element pair".into());
        }
        Ok(first_score)
    }

    /// Returns the score that a member gets, or `None` if a condition does not hold.
    fn score(self, before: Option<f64>, given: f64) -> Result<Option<f64>, Fault> {
        let Some(before) = before else { return Ok((!self.only_existing).then_some(given)) };
        if self.only_new {
            return Ok(None);
        }
        let score = if self.increments { before + given } else { given };
        if score.is_nan() {
            return Err("resulting score is not a number (NaN)".into());
        }
        if (self.only_greater && score <= before) || (self.only_less && score >= before) {
            return Ok(None);
        }
        Ok(Some(score))
    }
}

/// ZADD and ZINCRBY.
fn add(txn: &mut Txn<'_>, args: &Args<'_>, mut options: AddOptions) -> CommandResult<'static> {
    let first_score = options.parse(args)?;
    let scores = args.from(first_score).step_by(2).map(parse_double).collect::<Option<Vec<_>>>().ok_or(NO_FLOAT)?;
    let names = args.from(first_score + 1).step_by(2);
    add_members(txn, &args[1], scores.into_iter().zip(names), options)
}

/// Adds pairs of a score and a name, and returns the reply of ZADD.
pub(super) fn add_members<'m>(
    txn: &mut Txn<'_>,
    key: &[u8],
    members: impl Iterator<Item = (f64, &'m [u8])>,
    options: AddOptions,
) -> CommandResult<'static> {
    let set = SortedSet::open(txn, key)?;
    let mut count = 0;
    let mut last = None;
    let mut has_changed = false;
    for (given, name) in members {
        let key = MemberKey::new(name);
        let before = set.score(txn, &key)?;
        // Only an increment can fail, and it has a single member.
        last = options.score(before, given)?;
        if let Some(score) = last
            && last != before
        {
            set.set(txn, &key, name, before, score)?;
            has_changed = true;
            if before.is_none() || options.counts_changes {
                count += 1;
            }
        }
    }
    if has_changed {
        set.0.collection.notify(txn, if options.increments { "zincr" } else { "zadd" });
    }
    Ok(if options.increments { last.map_or(Reply::Nil, Reply::Double) } else { Reply::count(count) })
}

fn zrem<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let set = SortedSet::open(txn, &args[1])?;
    let mut removed = 0;
    for key in args.from(2).map(MemberKey::new) {
        if let Some(score) = set.score(txn, &key)? {
            set.remove(txn, &key, score)?;
            removed += 1;
        }
    }
    if removed > 0 {
        set.0.collection.notify_removal(txn, "zrem")?;
    }
    Ok(Reply::Int(removed))
}

fn pop_from(txn: &mut Txn<'_>, key: &[u8], end: End, count: u64) -> Result<Vec<Scored>, Stop> {
    let set = SortedSet::open(txn, key)?;
    let members = set.ranked(txn)?.pop(txn, end, count)?;
    if !members.is_empty() {
        set.0.collection.notify_removal(txn, if end == End::First { "zpopmin" } else { "zpopmax" })?;
    }
    Ok(members)
}

/// ZPOPMIN and ZPOPMAX.
fn pop(txn: &mut Txn<'_>, args: &Args<'_>, end: End) -> CommandResult<'static> {
    if args.len() > 3 {
        return Err(SYNTAX.into());
    }
    let count = pop_count(args.get(2))?;
    let members = pop_from(txn, &args[1], end, count.unwrap_or(1))?;
    Ok(if count.is_some() {
        members_reply(members, true)
    } else {
        Reply::Array(members.into_iter().flat_map(flat_replies).collect())
    })
}

/// BZPOPMIN and BZPOPMAX.
fn blocking_pop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, end: End) -> CommandResult<'a> {
    timeout_seconds(&args[args.len() - 1])?;
    for key in args.from(1).take(args.len() - 2) {
        if let Some((name, score)) = pop_from(txn, key, end, 1)?.pop().map(Scored::replies) {
            return Ok(Reply::Array(vec![Reply::Bytes(key.into()), name, score]));
        }
    }
    Ok(Reply::NilArray)
}

/// ZMPOP and BZMPOP.
fn multi_pop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, MultiPop { keys, end, count }: MultiPop) -> CommandResult<'a> {
    for key in keys.map(|at| &args[at]) {
        let members = pop_from(txn, key, end, count)?;
        if !members.is_empty() {
            let pairs = members.into_iter().map(|member| Reply::Array(flat_replies(member).into()));
            return Ok(Reply::Array(vec![Reply::Bytes(key.into()), Reply::Array(pairs.collect())]));
        }
    }
    Ok(Reply::NilArray)
}

fn bzmpop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let pop = MultiPop::parse(args, 2, ENDS)?;
    timeout_seconds(&args[1])?;
    multi_pop(txn, args, pop)
}

fn score_reply(set: &SortedSet<'_>, txn: &mut Txn<'_>, name: &[u8]) -> CommandResult<'static> {
    Ok(set.score(txn, &MemberKey::new(name))?.map_or(Reply::Nil, Reply::Double))
}

fn zmscore<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let set = SortedSet::open(txn, &args[1])?;
    txn.charge_items(0, args.len() * size_of::<Reply<'_>>())?;
    args.from(2).map(|name| score_reply(&set, txn, name)).collect::<Result<_, _>>().map(Reply::Array)
}

/// ZRANK and ZREVRANK.
fn rank(txn: &mut Txn<'_>, args: &Args<'_>, from: End) -> CommandResult<'static> {
    let has_score = match args.len() {
        3 => false,
        4 if args.is(3, "WITHSCORE") => true,
        4 => return Err(SYNTAX.into()),
        _ => return Err(wrong_arity(&args.text(0).to_ascii_lowercase()).into()),
    };
    let set = SortedSet::open(txn, &args[1])?;
    let key = MemberKey::new(&args[2]);
    let Some(score) = set.score(txn, &key)? else { return Ok(if has_score { Reply::NilArray } else { Reply::Nil }) };
    let set = set.ranked(txn)?;
    let rank = set.rank(txn, &key, score)?;
    let rank = Reply::Int(from.slice(0..set.len, rank..rank + 1).start as i64);
    Ok(if has_score { Reply::Array(vec![rank, Reply::Double(score)]) } else { rank })
}

fn zrandmember<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    random_members(
        txn,
        args,
        ValueType::SortedSet,
        Some(("WITHSCORES", |member, txn| score_of(&member, txn).map(Reply::Double))),
    )
}

fn zscan<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let page = scan(txn, args, ValueType::SortedSet)?;
    let mut members = Vec::with_capacity(page.members.len());
    for (name, member) in page.members {
        members.push(Scored { name, score: score_of(&member, txn)? });
    }
    // Redis returns a small set in order. The scores are strings in RESP3 too.
    members.sort_unstable_by(Scored::compare);
    let items = members
        .into_iter()
        .flat_map(|Scored { name, score }| [Reply::Bytes(name.into()), Reply::bytes(double_text(score))]);
    Ok(page_reply(page.next, items.collect()))
}
