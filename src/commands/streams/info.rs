//! XINFO, which describes a stream, its groups or their consumers.

use crate::commands::numbers::integer;
use crate::commands::streams::entries::TRIM_STEP;
use crate::commands::streams::group::{Group, invalid_options, no_such_group};
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{Consumer, Counters, GROUPS, Label};
use crate::commands::streams::stream::{Entry, Extent, Stream, UNLIMITED, entries_reply};
use crate::keyspace::args::Args;
use crate::keyspace::command::Subcommands;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::reply::Reply;

pub(super) const SUBCOMMANDS: Subcommands = &[("consumers", 4), ("groups", 3), ("help", 2), ("stream", -3)];
const HELP: [&str; 5] = [
    "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CONSUMERS <key> <group>: describes the consumers of a group.",
    "GROUPS <key>: describes the groups of a stream.",
    "STREAM <key> [FULL [COUNT <count>]]: describes a stream; FULL adds its entries, groups and pending entries.",
    "HELP: shows this text.",
];
/// The length of the lists of XINFO STREAM FULL.
const DEFAULT_COUNT: u64 = 10;
const NEVER: Reply<'static> = Reply::Int(-1);

type Field = (&'static str, Reply<'static>);

fn list<T>(items: Vec<T>, reply: impl FnMut(T) -> CommandResult<'static>) -> CommandResult<'static> {
    items.into_iter().map(reply).collect::<Result<_, _>>().map(Reply::Array)
}

fn number(number: u64) -> Reply<'static> {
    Reply::Int(number as i64)
}

pub(super) fn xinfo<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let subcommand = &*args.option(1);
    if subcommand == "HELP" {
        return Ok(Reply::help(&HELP));
    }
    let stream = &Stream::existing(txn, &args[2])?;
    match (subcommand, args.len()) {
        ("CONSUMERS", _) => {
            let group = Group::find(txn, stream, &args[3])?.ok_or_else(|| no_such_group(args))?;
            consumers(txn, &group)
        }
        ("GROUPS", _) => groups(txn, stream),
        ("STREAM", 3) => overview(txn, stream),
        ("STREAM", 4) if args.is(3, "FULL") => full(txn, stream, DEFAULT_COUNT),
        ("STREAM", 6) if args.is(3, "FULL") && args.is(4, "COUNT") => match integer(&args[5])? {
            ..0 => full(txn, stream, DEFAULT_COUNT),
            0 => full(txn, stream, UNLIMITED),
            count => full(txn, stream, count as u64),
        },
        _ => Err(invalid_options(args).into()),
    }
}

fn consumers(txn: &mut Txn<'_>, group: &Group<'_>) -> CommandResult<'static> {
    let now = txn.shared.time.unix_ms();
    list(group.consumers(txn)?, |consumer| {
        let polled_at = group.last_poll(txn, &consumer);
        let Consumer { name, seen_at, was_active } = consumer;
        let pending = group.pending_count(txn, Some(&Label::new(&name)))?;
        Ok(Reply::fields([
            ("name", Reply::bytes(name)),
            ("pending", number(pending)),
            ("idle", number(now.saturating_sub(polled_at))),
            ("inactive", if was_active { number(now.saturating_sub(seen_at)) } else { NEVER }),
        ]))
    })
}

fn groups(txn: &mut Txn<'_>, stream: &Stream<'_>) -> CommandResult<'static> {
    let extent = stream.extent(txn)?;
    list(Group::all(txn, stream)?, |group| {
        let consumers = group.consumer_count(txn)?;
        let pending = group.pending_count(txn, None)?;
        let counts =
            [("name", Reply::bytes(&group.name)), ("consumers", number(consumers)), ("pending", number(pending))];
        Ok(Reply::fields(counts.into_iter().chain(progress(&group, &extent))))
    })
}

fn progress(group: &Group<'_>, extent: &Extent) -> [Field; 3] {
    [
        ("last-delivered-id", group.position.last_delivered.reply()),
        ("entries-read", group.position.entries_read.map_or(Reply::Nil, Reply::Int)),
        ("lag", extent.lag(group.position).map_or(Reply::Nil, Reply::Int)),
    ]
}

/// Returns the fields with which both forms of XINFO STREAM begin. There is no radix tree, but clients expect its size.
fn counters(stream: &Stream<'_>, extent: &Extent) -> [Field; 7] {
    let Counters { last_id, max_deleted_id, entries_added, length } = stream.counters;
    [
        ("length", number(length)),
        ("radix-tree-keys", number(length.div_ceil(TRIM_STEP))),
        ("radix-tree-nodes", number(length.div_ceil(TRIM_STEP) + 1)),
        ("last-generated-id", last_id.reply()),
        ("max-deleted-entry-id", max_deleted_id.reply()),
        ("entries-added", Reply::Int(entries_added)),
        ("recorded-first-entry-id", extent.first_id.reply()),
    ]
}

/// XINFO STREAM.
fn overview(txn: &mut Txn<'_>, stream: &Stream<'_>) -> CommandResult<'static> {
    let groups = stream.collection.ranks(txn, GROUPS)?;
    let rest = [
        ("groups", number(groups.end - groups.start)),
        ("first-entry", entry_or_nil(stream.first(txn)?, txn)?),
        ("last-entry", entry_or_nil(stream.last(txn)?, txn)?),
    ];
    Ok(Reply::fields(counters(stream, &stream.extent(txn)?).into_iter().chain(rest)))
}

fn entry_or_nil(entry: Option<Entry>, txn: &mut Txn<'_>) -> CommandResult<'static> {
    let Some(entry) = entry else { return Ok(Reply::Nil) };
    entry.reply(txn)
}

/// XINFO STREAM FULL. Each list of entries has at most `count` items.
fn full(txn: &mut Txn<'_>, stream: &Stream<'_>, count: u64) -> CommandResult<'static> {
    let extent = stream.extent(txn)?;
    let entries = stream.entries(txn, StreamId::ALL, count, false)?;
    let groups = list(Group::all(txn, stream)?, |group| full_group(txn, &group, &extent, count))?;
    let rest = [("entries", entries_reply(txn, &entries)?), ("groups", groups)];
    Ok(Reply::fields(counters(stream, &extent).into_iter().chain(rest)))
}

/// Describes a group for XINFO STREAM FULL.
fn full_group(txn: &mut Txn<'_>, group: &Group<'_>, extent: &Extent, count: u64) -> CommandResult<'static> {
    let consumers = list(group.consumers(txn)?, |consumer| {
        let polled_at = group.last_poll(txn, &consumer);
        let Consumer { name, seen_at, was_active } = consumer;
        let pending = pending(txn, group, Some(&Label::new(&name)), count)?;
        let fields = [
            ("name", Reply::bytes(name)),
            ("seen-time", number(polled_at)),
            ("active-time", if was_active { number(seen_at) } else { NEVER }),
        ];
        Ok(Reply::fields(fields.into_iter().chain(pending)))
    })?;
    let pending = pending(txn, group, None, count)?;
    let fields = [("name", Reply::bytes(&group.name))].into_iter().chain(progress(group, extent));
    Ok(Reply::fields(fields.chain(pending).chain([("consumers", consumers)])))
}

/// Describes the pending entries of a group, or of one of its consumers.
fn pending(txn: &mut Txn<'_>, group: &Group<'_>, consumer: Option<&Label>, count: u64) -> Result<[Field; 2], Stop> {
    let entries = list(group.list_pending(txn, consumer, StreamId::ALL, count, |_| true)?, |pending| {
        let mut parts = vec![pending.id.reply(), number(pending.delivered_at), Reply::Int(pending.deliveries)];
        if consumer.is_none() {
            parts.insert(1, group.consumer_name(txn, &pending.consumer)?);
        }
        Ok(Reply::Array(parts))
    })?;
    Ok([("pel-count", number(group.pending_count(txn, consumer)?)), ("pending", entries)])
}
