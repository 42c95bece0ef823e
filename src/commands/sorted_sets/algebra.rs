//! Union, intersection and difference of sorted sets. An input may also be a set, whose members have the score 1.

use crate::commands::arguments::NEGATIVE_LIMIT;
use crate::commands::errors::SYNTAX;
use crate::commands::members::{Member, Members, malformed, smallest_first, split_member};
use crate::commands::numbers::{at_least, integer, parse_double};
use crate::commands::sorted_sets::sorted_set::{Scored, SortedSet, members_reply, score_of};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::collection::Lent;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// What a command does with the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Output {
    Reply,
    Store,
    Count,
}

/// Combines the score so far with another weighted score, which may be NaN.
type Aggregate = fn(f64, f64) -> f64;

const SUM: Aggregate = |total, score| zero_if_nan(total + score);
const MIN: Aggregate = |least, score| if score < least { score } else { least };
const MAX: Aggregate = |greatest, score| if score > greatest { score } else { greatest };

/// Infinity times 0, and the sum of both infinities, count as 0.
fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

struct Input<'a> {
    members: Members<'a>,
    weight: f64,
}

impl<'a> Input<'a> {
    fn open(txn: &mut Txn<'_>, key: &'a [u8]) -> Result<Input<'a>, Stop> {
        let value_type = match txn.type_of(key)? {
            Some(ValueType::Set) => ValueType::Set,
            _ => ValueType::SortedSet,
        };
        Ok(Input { members: Members::open(txn, key, value_type)?, weight: 1.0 })
    }

    fn weighted_score_of_visited(&self, txn: &mut Txn<'_>, member: &mut Lent<'_>) -> Result<f64, Stop> {
        if self.members.value_type == ValueType::Set {
            return Ok(self.weight);
        }
        let key = member.key;
        let value = member.value(txn)?;
        let score = split_member(key, &value).and_then(|(_, score)| score.try_into().ok()).ok_or_else(malformed)?;
        Ok(self.weight * f64::from_le_bytes(score))
    }

    fn weighted_score(&self, txn: &mut Txn<'_>, member: &Member) -> Result<f64, Stop> {
        let score = if self.members.value_type == ValueType::Set { 1.0 } else { score_of(member, txn)? };
        Ok(self.weight * score)
    }
}

/// Runs a command of the form `[destination] numkeys key... options...`.
pub(super) fn combine(
    txn: &mut Txn<'_>,
    args: &Args<'_>,
    operation: Operation,
    output: Output,
) -> CommandResult<'static> {
    let first_key = if output == Output::Store { 3 } else { 2 };
    let Ok(count @ 1..) = usize::try_from(integer(&args[first_key - 1])?) else {
        return Err(
            format!("at least 1 input key is needed for '{}' command", args.text(0).to_ascii_lowercase()).into()
        );
    };
    if count > args.len() - first_key {
        return Err(SYNTAX.into());
    }
    let mut inputs =
        args.from(first_key).take(count).map(|key| Input::open(txn, key)).collect::<Result<Vec<_>, _>>()?;
    let is_weighted = operation != Operation::Difference && output != Output::Count;
    let mut aggregate = SUM;
    let mut has_scores = false;
    let mut limit = 0;
    let mut rest = OptionReader::new(args, first_key + count);
    while let Some(option) = rest.option() {
        match &*option {
            "WEIGHTS" if is_weighted && rest.remaining() >= count => {
                for input in &mut inputs {
                    input.weight = parse_double(rest.value()?).ok_or("weight value is not a float")?;
                }
            }
            "AGGREGATE" if is_weighted => {
                aggregate = match rest.option().as_deref() {
                    Some("SUM") => SUM,
                    Some("MIN") => MIN,
                    Some("MAX") => MAX,
                    _ => return Err(SYNTAX.into()),
                };
            }
            "WITHSCORES" if output == Output::Reply => has_scores = true,
            "LIMIT" if output == Output::Count => limit = at_least(rest.value()?, 0, NEGATIVE_LIMIT)?,
            _ => return Err(SYNTAX.into()),
        }
    }
    // Redis adds scores in this order too, so sums are rounded alike.
    if operation != Operation::Difference {
        inputs = smallest_first(txn, inputs, |input| &input.members)?;
    }
    let sets: Vec<&Members<'_>> = inputs.iter().map(|input| &input.members).collect();
    if output == Output::Count {
        return Ok(Reply::Int(Members::count_common(txn, &sets, limit)? as i64));
    }
    let mut result = match operation {
        Operation::Union => union(txn, &inputs, aggregate)?,
        Operation::Intersection => intersection(txn, &inputs, &sets, aggregate)?,
        Operation::Difference => difference(txn, &inputs[0], &sets)?,
    };
    if output == Output::Store {
        let event = match operation {
            Operation::Union => "zunionstore",
            Operation::Intersection => "zinterstore",
            Operation::Difference => "zdiffstore",
        };
        txn.store_result(&args[1], event, |txn| SortedSet::store(txn, &args[1], &result))?;
        return Ok(Reply::count(result.len()));
    }
    result.sort_unstable_by(Scored::compare);
    Ok(members_reply(result, has_scores))
}

fn union(txn: &mut Txn<'_>, inputs: &[Input<'_>], aggregate: Aggregate) -> Result<Vec<Scored>, Stop> {
    let mut result = BTreeMap::<Vec<u8>, Scored>::new();
    for input in inputs {
        let every = input.members.every(txn)?;
        input.members.collection.visit(txn, every, |txn, mut member| {
            let score = zero_if_nan(input.weighted_score_of_visited(txn, &mut member)?);
            if let Some(known) = result.get_mut(member.key) {
                known.score = aggregate(known.score, score);
            } else {
                result.insert(member.key.to_vec(), Scored { name: Member::keep(txn, &member)?.name(txn)?, score });
            }
            Ok(true)
        })?;
    }
    Ok(result.into_values().collect())
}

fn difference(txn: &mut Txn<'_>, first: &Input<'_>, sets: &[&Members<'_>]) -> Result<Vec<Scored>, Stop> {
    let mut result = Vec::new();
    for member in Members::difference(txn, sets)? {
        result.push(Scored { name: member.name(txn)?, score: first.weighted_score(txn, &member)? });
    }
    Ok(result)
}

fn intersection(
    txn: &mut Txn<'_>,
    inputs: &[Input<'_>],
    sets: &[&Members<'_>],
    aggregate: Aggregate,
) -> Result<Vec<Scored>, Stop> {
    let mut result = Vec::new();
    Members::intersect(txn, sets, |txn, mut member| {
        let mut score = zero_if_nan(inputs[0].weighted_score_of_visited(txn, &mut member)?);
        for input in &inputs[1..] {
            let other = input.members.get(txn, member.key)?.ok_or_else(malformed)?;
            score = aggregate(score, input.weighted_score(txn, &other)?);
        }
        result.push(Scored { name: Member::keep(txn, &member)?.name(txn)?, score });
        Ok(true)
    })?;
    Ok(result)
}
