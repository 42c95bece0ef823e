//! PUBLISH, SPUBLISH and PUBSUB. Subscribing belongs to the connection: see `protocols/resp/subscribe.rs`.

use crate::keyspace::args::Args;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::CHANNEL_BYTES_MAX;
use crate::service::pubsub::TopicName;
use crate::service::pubsub::keyspace::may_subscribe;
use crate::service::replies::reply::Reply;
use apexkv_client::user::Need;

fn check_name(name: &[u8]) -> Result<(), Fault> {
    if name.len() <= CHANNEL_BYTES_MAX {
        return Ok(());
    }
    Err(format!("the name of a channel has {} bytes; the limit is {CHANNEL_BYTES_MAX}", name.len()).into())
}

/// The message is delivered after all earlier writes of its client have committed, so a subscriber that receives
/// "unlocked" finds the lock gone.
pub(super) fn publish<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    check_name(&args[1])?;
    Ok(Reply::count(txn.publish(&args[1], false, &args[2])?))
}

pub(super) fn spublish<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    check_name(&args[1])?;
    Ok(Reply::count(txn.publish(&args[1], true, &args[2])?))
}

/// A client sees only the channels and patterns to which it may subscribe.
pub(super) fn pubsub<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    for name in args.from(1) {
        check_name(name)?;
    }
    txn.require(Need::User)?;
    let access = &txn.access();
    let channels = &txn.shared.channels;
    let subcommand = args.option(1);
    let of_shard = subcommand.starts_with("SHARD");
    let topic = |name| TopicName { space: access.space(), is_shard: of_shard, name };
    match (&*subcommand, args.len()) {
        ("CHANNELS" | "SHARDCHANNELS", 2..=3) => {
            let pattern = args.get(2).unwrap_or(b"*");
            let names = channels.names(pattern, of_shard, access, |bytes| txn.charge(1, bytes))?;
            Ok(Reply::Array(names.into_iter().map(Reply::bytes).collect()))
        }
        ("NUMSUB" | "SHARDNUMSUB", _) => {
            txn.charge(args.len(), 2 * args.len() * size_of::<Reply<'_>>())?;
            if !args.from(2).all(|name| may_subscribe(access, topic(name), false)) {
                return Err(Stop::Abort(Fault::FORBIDDEN_CHANNEL));
            }
            let name_and_count =
                |name: &'a [u8]| [Reply::Bytes(name.into()), Reply::count(channels.subscribers(&topic(name).stored()))];
            Ok(Reply::Array(args.from(2).flat_map(name_and_count).collect()))
        }
        ("NUMPAT", 2) => {
            txn.charge(channels.patterns(), 0)?;
            Ok(Reply::count(channels.patterns_for(access)))
        }
        _ => Err(format!("unknown subcommand '{}'. Try PUBSUB HELP.", args.text(1)).into()),
    }
}
