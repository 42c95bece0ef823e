//! APEXKV: the requests of ApexKV's own programs.

use crate::commands::settings::{self, ClusterSetting};
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::login;
use crate::protocols::resp::state::{RespState, local_permissions, require_admin};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::record::MAX_KEY;
use crate::storage::index::usage::{Folder, UsageWalk};
use apexkv_client::user::Need;

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), args.len()) {
        ("USAGE", 3) => usage(context, &args[2]),
        ("CONFIG", 3) if args.is(2, "LIST") => list_settings(context),
        _ => login::relay(state, context, args),
    }
}

/// `APEXKV USAGE prefix`: the totals, and the largest folders.
fn usage(context: &Context<'_>, prefix: &[u8]) -> CommandResult<'static> {
    require_admin(context)?;
    if prefix.len() > MAX_KEY {
        return Err("the prefix is longer than any key; shorten it".into());
    }
    let store = &context.values.ok_or(Fault::NO_LEADER)?.store;
    let mut walk = UsageWalk::new(prefix);
    while !walk.is_complete() {
        walk.advance(store);
    }
    let fields = |folder: &Folder| {
        vec![
            (Reply::bytes("database"), Reply::Int(folder.database.into())),
            (Reply::bytes("prefix"), Reply::bytes(&folder.name)),
            (Reply::bytes("keys"), Reply::Int(folder.usage.keys as i64)),
            (Reply::bytes("elements"), Reply::Int(folder.usage.elements as i64)),
            (Reply::bytes("bytes"), Reply::Int(folder.usage.bytes as i64)),
        ]
    };
    let total = Folder { database: 0, name: prefix.to_vec(), usage: walk.total };
    Ok(Reply::Array([&total].into_iter().chain(&walk.largest).map(fields).map(Reply::Map).collect()))
}

/// `APEXKV CONFIG LIST`: like `CONFIG GET *`, for the cluster settings only.
fn list_settings(context: &Context<'_>) -> CommandResult<'static> {
    if !local_permissions(context)?.include(Need::User) {
        return Err(Fault::UNAUTHENTICATED.into());
    }
    let pair = |setting: &&ClusterSetting| {
        (Reply::bytes(setting.name), Reply::bytes(&*setting.applied(context.values, context.shared)))
    };
    Ok(Reply::Map(settings::ALL.iter().map(pair).collect()))
}
