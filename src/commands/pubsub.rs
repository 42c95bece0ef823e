//! PUBLISH, SPUBLISH and PUBSUB. Subscribing belongs to the connection: see `protocols/resp/subscribe.rs`.

use crate::keyspace::args::Args;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::CHANNEL_BYTES_MAX;
use crate::service::pubsub::keyspace::need_to_subscribe;
use crate::service::pubsub::{SubscriptionKind, shard_channel};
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
    Ok(Reply::count(txn.publish(&args[1], &args[2])?))
}

pub(super) fn spublish<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    check_name(&args[1])?;
    Ok(Reply::count(txn.publish(&shard_channel(&args[1]), &args[2])?))
}

/// A client sees only the channels and patterns to which it may subscribe.
pub(super) fn pubsub<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    for name in args.from(1) {
        check_name(name)?;
    }
    txn.require(Need::User)?;
    let permissions = txn.permissions;
    let channels = &txn.shared.channels;
    let subcommand = args.option(1);
    let of_shard = subcommand.starts_with("SHARD");
    let kind = if of_shard { SubscriptionKind::ShardChannel } else { SubscriptionKind::Channel };
    match (&*subcommand, args.len()) {
        ("CHANNELS" | "SHARDCHANNELS", 2..=3) => {
            let pattern = args.get(2).unwrap_or(b"*");
            let names = channels.names(pattern, of_shard, permissions, |bytes| txn.charge(1, bytes))?;
            Ok(Reply::Array(names.into_iter().map(Reply::bytes).collect()))
        }
        ("NUMSUB" | "SHARDNUMSUB", _) => {
            txn.charge(args.len(), 2 * args.len() * size_of::<Reply<'_>>())?;
            if !args.from(2).all(|name| permissions.include(need_to_subscribe(&kind.topic_name(name), false))) {
                return Err(Stop::Abort(Fault::FORBIDDEN_CHANNEL));
            }
            let name_and_count = |name: &'a [u8]| {
                [Reply::Bytes(name.into()), Reply::count(channels.subscribers(&kind.topic_name(name)))]
            };
            Ok(Reply::Array(args.from(2).flat_map(name_and_count).collect()))
        }
        ("NUMPAT", 2) if permissions.include(Need::ReadAll(&[])) => Ok(Reply::count(channels.patterns())),
        ("NUMPAT", 2) => {
            txn.charge(channels.patterns(), 0)?;
            Ok(Reply::count(channels.patterns_for(permissions)))
        }
        _ => Err(format!("unknown subcommand '{}'. Try PUBSUB HELP.", args.text(1)).into()),
    }
}
