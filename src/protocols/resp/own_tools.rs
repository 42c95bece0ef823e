//! APEXKV: the requests of ApexKV's own programs.

use crate::commands::settings::{self, ClusterSetting};
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::login;
use crate::protocols::resp::state::{LocalCommand, RespState, local_permissions, require_admin};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::record::MAX_KEY;
use crate::storage::files::reserved::{lease_key, lease_of_key, split_database};
use crate::storage::index::usage::{Folder, UsageWalk};
use apexkv_client::user::Need;

/// A page of `APEXKV LEASED` has at most this many keys, of at most this many leases.
const LEASED_PAGE: usize = 256;
/// The page ends early once its keys have this many bytes.
const LEASED_PAGE_BYTES: usize = 64 << 10;

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), args.len()) {
        ("USAGE", 3) => usage(context, &args[2]),
        ("LEASED", 3) => leased_keys(context, &args.text(2)),
        ("CONFIG", 3) if args.is(2, "LIST") => list_settings(context),
        ("PROXY", 3) if args.is(2, "1") && !state.is_proxied && state.transaction.queue.is_none() => {
            state.local = Some(LocalCommand::Proxy);
            Ok(Reply::Silent)
        }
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

/// `APEXKV LEASED cursor`: like SCAN, for the names of the keys that have a lease, in all databases.
fn leased_keys(context: &Context<'_>, cursor: &str) -> CommandResult<'static> {
    require_admin(context)?;
    let store = &context.values.ok_or(Fault::NO_LEADER)?.store;
    let (lease, slot) = cursor.split_once('-').unwrap_or((cursor, "0"));
    let (first_lease, first_slot) = lease.parse().ok().zip(slot.parse().ok()).ok_or("invalid cursor")?;
    let index = store.index();
    let rank = index.rank(&lease_key(first_lease));
    let leases: Vec<u64> =
        index.range(rank..rank + LEASED_PAGE as u64 + 1).map_while(|entry| lease_of_key(entry.key())).collect();
    drop(index);
    let mut keys = Vec::new();
    let mut next = leases.get(LEASED_PAGE).unwrap_or(&0).to_string();
    for &lease in leases.iter().take(LEASED_PAGE) {
        if keys.iter().map(Vec::len).sum::<usize>() >= LEASED_PAGE_BYTES {
            next = lease.to_string();
            break;
        }
        let slot = if lease == first_lease { first_slot } else { 0 };
        if let Some(slot) = store.page_of_leased_keys(lease, slot, LEASED_PAGE - keys.len(), &mut keys) {
            next = format!("{lease}-{slot}");
            break;
        }
    }
    let names = keys.iter().filter_map(|key| split_database(key)).map(|(_, name)| Reply::bytes(name));
    Ok(Reply::Array(vec![Reply::bytes(next), Reply::Array(names.collect())]))
}
