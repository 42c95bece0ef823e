//! Ranges of a sorted set by rank, score or name, and the commands that read, count, store or remove one.

use crate::commands::arguments::{End, Indexes};
use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_lenient_double};
use crate::commands::sorted_sets::sorted_set::{Ranked, SortedSet};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use std::ops::Range;

/// What the bounds of a range refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    Name,
}

/// A place between members.
enum Bound<'a> {
    Start,
    End,
    Score { score: f64, is_after: bool },
    Name { name: &'a [u8], is_after: bool },
}

impl<'a> Bound<'a> {
    fn score(text: &[u8], is_max: bool) -> Result<Bound<'a>, Fault> {
        let (digits, is_inclusive) = match text.strip_prefix(b"(") {
            Some(digits) => (digits, false),
            None => (text, true),
        };
        let score = parse_lenient_double(digits).ok_or("min or max is not a float")?;
        Ok(Bound::Score { score, is_after: is_inclusive == is_max })
    }

    fn name(text: &'a [u8], is_max: bool) -> Result<Bound<'a>, Fault> {
        match text {
            b"-" => Ok(Bound::Start),
            b"+" => Ok(Bound::End),
            [b'[', name @ ..] => Ok(Bound::Name { name, is_after: is_max }),
            [b'(', name @ ..] => Ok(Bound::Name { name, is_after: !is_max }),
            _ => Err("min or max not valid string range item".into()),
        }
    }

    /// Counts the members before it.
    fn rank(&self, txn: &mut Txn<'_>, set: &Ranked<'_>) -> Result<u64, Stop> {
        match *self {
            Bound::Start => Ok(0),
            Bound::End => Ok(set.len),
            Bound::Score { score, is_after } => set.count_below_score(txn, score, is_after),
            Bound::Name { name, is_after } => set.count_below_name(txn, name, is_after),
        }
    }
}

enum Bounds<'a> {
    /// Indexes that count from this end.
    Indexes(Indexes, End),
    Between(Bound<'a>, Bound<'a>),
}

impl<'a> Bounds<'a> {
    /// Parses the two arguments from `at` on. The first is the bound at the end `from`.
    fn parse(args: &'a Args<'_>, at: usize, by: By, from: End) -> Result<Bounds<'a>, Fault> {
        let (min, max) = if from == End::First { (&args[at], &args[at + 1]) } else { (&args[at + 1], &args[at]) };
        Ok(match by {
            By::Rank => Bounds::Indexes(Indexes::parse(&args[at], &args[at + 1])?, from),
            By::Score => Bounds::Between(Bound::score(min, false)?, Bound::score(max, true)?),
            By::Name => Bounds::Between(Bound::name(min, false)?, Bound::name(max, true)?),
        })
    }

    fn ranks(&self, txn: &mut Txn<'_>, set: &Ranked<'_>) -> Result<Range<u64>, Stop> {
        match self {
            Bounds::Indexes(indexes, from) => Ok(from.slice(0..set.len, indexes.ranks(set.len))),
            Bounds::Between(min, max) => {
                let start = min.rank(txn, set)?;
                Ok(start..max.rank(txn, set)?.max(start))
            }
        }
    }
}

/// The arguments of ZRANGE and its relatives.
struct Query<'a> {
    key: &'a [u8],
    bounds: Bounds<'a>,
    from: End,
    /// The part of the range that LIMIT selects.
    offsets: Range<u64>,
    has_scores: bool,
}

impl<'a> Query<'a> {
    /// Parses `key start stop options...` from argument `at` on. Options decide the kind of bounds and the direction
    /// unless the command's name does, in `fixed`.
    fn parse(args: &'a Args<'_>, at: usize, fixed: Option<(By, End)>, allows_scores: bool) -> Result<Query<'a>, Fault> {
        let (mut by, mut from) = fixed.unzip();
        let mut has_scores = false;
        let mut offset = 0;
        let mut count = -1;
        let mut rest = OptionReader::new(args, at + 3);
        while let Some(option) = rest.option() {
            match &*option {
                "WITHSCORES" if allows_scores => has_scores = true,
                "LIMIT" if rest.remaining() >= 2 => {
                    offset = integer(rest.value()?)?;
                    count = integer(rest.value()?)?;
                }
                "REV" if from.is_none() => from = Some(End::Last),
                "BYSCORE" if by.is_none() => by = Some(By::Score),
                "BYLEX" if by.is_none() => by = Some(By::Name),
                _ => return Err(SYNTAX.into()),
            }
        }
        let by = by.unwrap_or(By::Rank);
        let from = from.unwrap_or(End::First);
        if by == By::Rank && count != -1 {
            return Err("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX".into());
        }
        if by == By::Name && has_scores {
            return Err("syntax error, WITHSCORES not supported in combination with BYLEX".into());
        }
        let offsets = if by == By::Rank { 0..u64::MAX } else { limit_offsets(offset, count) };
        let bounds = Bounds::parse(args, at + 1, by, from)?;
        Ok(Query { key: &args[at], bounds, from, offsets, has_scores })
    }

    /// Returns what `read` makes of the selected ranks.
    fn run<T>(
        &self,
        txn: &mut Txn<'_>,
        read: impl FnOnce(&Ranked<'_>, &mut Txn<'_>, Range<u64>) -> Result<T, Stop>,
    ) -> Result<T, Stop> {
        let set = SortedSet::open(txn, self.key)?;
        let set = set.ranked(txn)?;
        let ranks = self.from.slice(self.bounds.ranks(txn, &set)?, self.offsets.clone());
        read(&set, txn, ranks)
    }
}

/// Returns what LIMIT selects: nothing for a negative offset, and all the rest for a negative count.
fn limit_offsets(offset: i64, count: i64) -> Range<u64> {
    let Ok(offset) = u64::try_from(offset) else { return 0..0 };
    let end = u64::try_from(count).map_or(u64::MAX, |count| offset + count);
    offset..end
}

/// ZRANGE, and with `fixed` the five older commands that it replaces.
pub(super) fn read(txn: &mut Txn<'_>, args: &Args<'_>, fixed: Option<(By, End)>) -> CommandResult<'static> {
    let query = Query::parse(args, 1, fixed, true)?;
    query.run(txn, |set, txn, ranks| set.reply(txn, ranks, query.from, query.has_scores))
}

pub(super) fn zrangestore<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let query = Query::parse(args, 2, None, false)?;
    let members = query.from.order(query.run(txn, |set, txn, ranks| set.range(txn, ranks))?);
    txn.store_result(&args[1], "zrangestore", |txn| SortedSet::store(txn, &args[1], &members))?;
    Ok(Reply::count(members.len()))
}

/// ZCOUNT and ZLEXCOUNT.
pub(super) fn count(txn: &mut Txn<'_>, args: &Args<'_>, by: By) -> CommandResult<'static> {
    let bounds = Bounds::parse(args, 2, by, End::First)?;
    let set = SortedSet::open(txn, &args[1])?;
    let set = set.ranked(txn)?;
    let ranks = bounds.ranks(txn, &set)?;
    Ok(Reply::Int((ranks.end - ranks.start) as i64))
}

/// ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX.
pub(super) fn remove(txn: &mut Txn<'_>, args: &Args<'_>, by: By) -> CommandResult<'static> {
    let bounds = Bounds::parse(args, 2, by, End::First)?;
    let set = SortedSet::open(txn, &args[1])?;
    let ranked = set.ranked(txn)?;
    let ranks = bounds.ranks(txn, &ranked)?;
    ranked.remove(txn, ranks.clone())?;
    if !ranks.is_empty() {
        let event = match by {
            By::Rank => "zremrangebyrank",
            By::Score => "zremrangebyscore",
            By::Name => "zremrangebylex",
        };
        set.0.collection.notify_removal(txn, event)?;
    }
    Ok(Reply::Int((ranks.end - ranks.start) as i64))
}
