//! XGROUP, which creates and removes groups and consumers.

use crate::commands::numbers::integer;
use crate::commands::streams::group::{Group, invalid_options, no_such_group};
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{Label, Position};
use crate::commands::streams::stream::{Stream, now_ms};
use crate::keyspace::args::Args;
use crate::keyspace::command::Subcommands;
use crate::keyspace::txn::{CommandResult, Txn};
use crate::service::fault::Fault;
use crate::service::reply::Reply;

pub(super) const SUBCOMMANDS: Subcommands =
    &[("create", -5), ("createconsumer", 5), ("delconsumer", 5), ("destroy", 4), ("help", 2), ("setid", -5)];
const HELP: [&str; 7] = [
    "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]: adds a group that reads the entries after <id>.",
    "CREATECONSUMER <key> <group> <consumer>: adds a consumer.",
    "DELCONSUMER <key> <group> <consumer>: removes a consumer and its pending entries.",
    "DESTROY <key> <group>: removes a group.",
    "SETID <key> <group> <id|$> [ENTRIESREAD <count>]: has a group continue after <id>.",
    "HELP: shows this text.",
];
const NO_STREAM: &str = "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to \
                         create an empty stream automatically.";

pub(super) fn xgroup<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let subcommand = &*args.option(1);
    if subcommand == "HELP" {
        return Ok(Reply::help(&HELP));
    }
    let (mut makes_stream, mut entries_read, mut at) = (false, None, 5);
    while at < args.len() {
        match (&*args.option(at), args.get(at + 1)) {
            ("MKSTREAM", _) if subcommand == "CREATE" => (makes_stream, at) = (true, at + 1),
            ("ENTRIESREAD", Some(count)) => match integer(count)? {
                ..-1 => return Err("value for ENTRIESREAD must be positive or -1".into()),
                count => (entries_read, at) = ((count >= 0).then_some(count), at + 2),
            },
            _ => return Err(invalid_options(args).into()),
        }
    }
    let stream = Stream::open(txn, &args[2])?;
    if !stream.exists && !makes_stream {
        return Err(NO_STREAM.into());
    }
    let last_id = args.is(4, "$").then_some(stream.counters.last_id);
    match (subcommand, Group::find(txn, &stream, &args[3])?) {
        ("CREATE", group) if args.len() <= 8 => {
            let last_delivered = last_id.map_or_else(|| StreamId::parse(&args[4]), Ok)?;
            if group.is_some() {
                return Err(Fault::coded("BUSYGROUP Consumer Group name already exists").into());
            }
            if !stream.exists {
                stream.save(txn)?;
            }
            Group::create(txn, &stream, &args[3], Position { last_delivered, entries_read }).map(|()| Reply::OK)
        }
        ("SETID", Some(mut group)) if args.len() <= 7 => {
            let last_delivered = last_id.map_or_else(|| StreamId::parse_bound(&args[4], 0), Ok)?;
            group.move_to(txn, Position { last_delivered, entries_read }).map(|()| Reply::OK)
        }
        ("DESTROY", group) => group.map_or(Ok(Reply::Int(0)), |group| group.destroy(txn).map(|()| Reply::Int(1))),
        ("CREATECONSUMER", Some(group)) if group.has_consumer(txn, &Label::new(&args[4]))? => Ok(Reply::Int(0)),
        ("CREATECONSUMER", Some(group)) => group.see(txn, &args[4], now_ms()).map(|()| Reply::Int(1)),
        ("DELCONSUMER", Some(group)) => group.remove_consumer(txn, &Label::new(&args[4])).map(Reply::count),
        ("SETID" | "CREATECONSUMER" | "DELCONSUMER", None) => Err(no_such_group(args).into()),
        _ => Err(invalid_options(args).into()),
    }
}
