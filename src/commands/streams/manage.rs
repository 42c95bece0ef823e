//! XGROUP, which creates and removes groups and consumers.

use crate::commands::numbers::integer;
use crate::commands::streams::group::{Group, invalid_options, no_such_group};
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{Consumer, Label, Position};
use crate::commands::streams::stream::Stream;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::Subcommands;
use crate::keyspace::txn::{CommandResult, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;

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
const NO_STREAM: &str = "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the \
                         MKSTREAM option to create an empty stream automatically.";

pub(super) fn xgroup<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let subcommand = &*args.option(1);
    if subcommand == "HELP" {
        return Ok(Reply::help(&HELP));
    }
    let mut makes_stream = false;
    let mut entries_read = None;
    let mut rest = OptionReader::new(args, 5);
    while let Some(option) = rest.option() {
        match &*option {
            "MKSTREAM" if subcommand == "CREATE" => makes_stream = true,
            "ENTRIESREAD" if rest.remaining() > 0 => {
                entries_read = match integer(rest.value()?)? {
                    ..-1 => return Err("value for ENTRIESREAD must be positive or -1".into()),
                    -1 => None,
                    count => Some(count),
                };
            }
            _ => return Err(invalid_options(args).into()),
        }
    }
    let stream = Stream::open(txn, &args[2])?;
    if !stream.exists && !makes_stream {
        return Err(NO_STREAM.into());
    }
    let last_id = stream.counters.last_id;
    let group = Group::find(txn, &stream, &args[3])?;
    match subcommand {
        "CREATE" if args.len() <= 8 => {
            let last_delivered = if args.is(4, "$") { last_id } else { StreamId::parse(&args[4])? };
            if group.is_some() {
                return Err(Fault::coded("BUSYGROUP Consumer Group name already exists").into());
            }
            if !stream.exists {
                stream.save(txn)?;
            }
            Group::create(txn, &stream, &args[3], Position { last_delivered, entries_read })?;
            stream.collection.notify(txn, "xgroup-create");
            Ok(Reply::OK)
        }
        "SETID" => {
            let mut group = group.ok_or_else(|| no_such_group(args))?;
            if args.len() > 7 {
                return Err(invalid_options(args).into());
            }
            let last_delivered = if args.is(4, "$") { last_id } else { StreamId::parse_bound(&args[4], 0)? };
            group.move_to(txn, Position { last_delivered, entries_read })?;
            stream.collection.notify(txn, "xgroup-setid");
            Ok(Reply::OK)
        }
        "DESTROY" => {
            let Some(group) = group else { return Ok(Reply::Int(0)) };
            group.destroy(txn)?;
            stream.collection.notify(txn, "xgroup-destroy");
            Ok(Reply::Int(1))
        }
        "CREATECONSUMER" => {
            let group = group.ok_or_else(|| no_such_group(args))?;
            if group.has_consumer(txn, &Label::new(&args[4]))? {
                return Ok(Reply::Int(0));
            }
            let seen_at = txn.shared.time.unix_ms();
            group.put_consumer(txn, &Consumer { name: args[4].to_vec(), seen_at, was_active: false })?;
            Ok(Reply::Int(1))
        }
        "DELCONSUMER" => {
            let group = group.ok_or_else(|| no_such_group(args))?;
            group.remove_consumer(txn, &Label::new(&args[4])).map(Reply::count)
        }
        _ => Err(invalid_options(args).into()),
    }
}
