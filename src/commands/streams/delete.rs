//! XDEL, XDELEX and XACKDEL.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::at_least;
use crate::commands::streams::group::Group;
use crate::commands::streams::id::StreamId;
use crate::commands::streams::references::{ReferencePolicy, Removal, Remover};
use crate::commands::streams::stream::Stream;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use std::ops::Range;

/// Parses `[policy] IDS count id...` from argument `first` on. Returns the policy, and the positions of the ids.
fn parse_options(args: &Args<'_>, first: usize) -> Result<(ReferencePolicy, Range<usize>), Fault> {
    let mut policy = None;
    let mut ids = None;
    let mut rest = OptionReader::new(args, first);
    while let Some(option) = rest.option() {
        match &*option {
            "IDS" => {
                let count = at_least(rest.value()?, 1, "Number of IDs must be a positive integer")?;
                if count > rest.remaining() as u64 {
                    return Err("The `numids` parameter must match the number of arguments".into());
                }
                let end = rest.position() + count as usize;
                ids = Some(rest.position()..end);
                rest = OptionReader::new(args, end);
            }
            name if policy.is_none() => policy = Some(ReferencePolicy::named(name).ok_or(SYNTAX)?),
            _ => return Err(SYNTAX.into()),
        }
    }
    Ok((policy.unwrap_or_default(), ids.ok_or(SYNTAX)?))
}

fn parse_ids(args: &Args<'_>, positions: Range<usize>) -> Result<Vec<StreamId>, Fault> {
    positions.map(|at| StreamId::parse(&args[at])).collect()
}

fn removals_reply(removals: Vec<Removal>) -> Reply<'static> {
    Reply::Array(removals.into_iter().map(|removal| Reply::Int(removal as i64)).collect())
}

/// Removes entries, and saves the stream's counters.
fn remove_all(
    txn: &mut Txn<'_>,
    stream: &mut Stream<'_>,
    policy: ReferencePolicy,
    ids: &[StreamId],
) -> Result<Vec<Removal>, Stop> {
    let remover = Remover::new(txn, stream, policy)?;
    let mut counters = stream.counters;
    let mut removals = Vec::new();
    for &id in ids {
        let removal = remover.remove(txn, id)?;
        if removal == Removal::Removed {
            counters.max_deleted_id = counters.max_deleted_id.max(id);
            counters.length -= 1;
        }
        removals.push(removal);
    }
    if counters != stream.counters {
        stream.counters = counters;
        stream.save(txn)?;
        stream.collection.notify(txn, "xdel");
    }
    Ok(removals)
}

pub(super) fn xdel<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut stream = Stream::open(txn, &args[1])?;
    if !stream.exists {
        return Ok(Reply::Int(0));
    }
    let ids = parse_ids(args, 2..args.len())?;
    let removals = remove_all(txn, &mut stream, ReferencePolicy::Keep, &ids)?;
    Ok(Reply::count(removals.iter().filter(|removal| **removal == Removal::Removed).count()))
}

pub(super) fn xdelex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut stream = Stream::open(txn, &args[1])?;
    let (policy, positions) = parse_options(args, 2)?;
    txn.charge_items(positions.len(), 0)?;
    if !stream.exists {
        return Ok(removals_reply(vec![Removal::Absent; positions.len()]));
    }
    let ids = parse_ids(args, positions)?;
    remove_all(txn, &mut stream, policy, &ids).map(removals_reply)
}

pub(super) fn xackdel<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut stream = Stream::open(txn, &args[1])?;
    let (policy, positions) = parse_options(args, 3)?;
    txn.charge_items(positions.len(), 0)?;
    let mut results = vec![Removal::Absent; positions.len()];
    let Some(group) = Group::find(txn, &stream, &args[2])? else { return Ok(removals_reply(results)) };
    let mut acknowledged = Vec::new();
    let mut their_results = Vec::new();
    for (id, result) in parse_ids(args, positions)?.into_iter().zip(&mut results) {
        if let Some(pending) = group.pending(txn, id)? {
            group.release(txn, id, &pending.consumer)?;
            acknowledged.push(id);
            their_results.push(result);
        }
    }
    let removals = remove_all(txn, &mut stream, policy, &acknowledged)?;
    for (result, removal) in their_results.into_iter().zip(removals) {
        // An entry that was pending counts as removed, even if it was gone already.
        *result = if removal == Removal::Absent { Removal::Removed } else { removal };
    }
    Ok(removals_reply(results))
}
