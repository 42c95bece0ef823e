//! Leases and locks. As on the client port, a user sees its own leases and an admin all; a lock needs read permission
//! on `NAME/`.

use crate::admin::browse::reader::{Reader, ViewResult};
use crate::admin::browse::scope::Found;
use crate::admin::browse::text::{escape, escape_start};
use crate::dispatch::lease::split;
use crate::replica::permissions::Permissions;
use crate::service::limits::{
    BROWSE_LEASE_KEYS_MAX, BROWSE_NAME_BYTES_MAX, BROWSE_NAMES_BYTES_MAX, BROWSE_ROWS_MAX, BROWSE_SHOWN_KEYS_MAX,
    BROWSE_VISITS_MAX,
};
use crate::service::users::identity::DEFAULT;
use crate::storage::files::reserved::{LEASES, SESSIONS, is_reserved, lease_in, lease_key, lease_of_key, user_key};
use crate::storage::index::state::Located;
use crate::storage::index::subsets::{Subset, lock_prefix};
use apexkv_client::user::Need;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Returns the granted TTL and the owner of a lease, if the user may see it.
fn read_lease(reader: &Reader<'_>, id: u64, located: &Located) -> ViewResult<Option<(u64, String)>> {
    let mut value = Vec::new();
    reader.values.read(&lease_key(id), located, 0..located.value_bytes, &mut value)?;
    let Ok((granted_ms, owner)) = split(&value) else { return Ok(None) };
    // The leases of `default` name no owner.
    let owner_key = user_key(if owner.is_empty() { DEFAULT.as_bytes() } else { owner });
    let is_own = matches!(&**reader.access, Permissions::User(record) if record.key == owner_key);
    let may_see = is_own || reader.access.include(Need::Admin);
    Ok(may_see.then(|| (granted_ms, escape(owner))))
}

/// Lists leases. Pages are counted by rank, because an id as a cursor could be that of another user's lease.
pub(super) fn leases(reader: &Reader<'_>) -> ViewResult {
    let from = reader.number("from")?;
    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut rank = from;
    let (total, is_last) = loop {
        let index = reader.values.store.index();
        let first = index.rank(LEASES);
        let end = index.rank(SESSIONS);
        let entry = index.range(first.saturating_add(rank)..end).next();
        let lease = entry.and_then(|entry| Some((lease_of_key(entry.key())?, entry.pin())));
        drop(index);
        let Some((id, located)) = &lease else { break (end - first, true) };
        let is_full =
            rows.len() >= BROWSE_ROWS_MAX || bytes >= BROWSE_NAMES_BYTES_MAX || rank - from >= BROWSE_VISITS_MAX as u64;
        if is_full {
            break (end - first, false);
        }
        rank += 1;
        let Some((granted_ms, owner)) = read_lease(reader, *id, located)? else { continue };
        let (count, keys) = keys_of(reader, *id);
        bytes += keys.iter().map(Vec::len).sum::<usize>();
        rows.push(json!({
            "lease": format!("{id:x}"),
            "owner": owner,
            "granted_ms": granted_ms,
            "ttl_ms": reader.ttl_ms(located),
            "keys": keys.iter().map(|key| reader.reference(key)).collect::<Value>(),
            "count": count,
            "may_have_more": count == BROWSE_LEASE_KEYS_MAX,
        }));
    };
    let is_admin = reader.access.include(Need::Admin);
    let total = is_admin.then_some(total);
    let step = if is_admin { BROWSE_ROWS_MAX } else { BROWSE_VISITS_MAX };
    let previous = (from > 0).then(|| from.saturating_sub(step as u64));
    Ok(json!({ "rows": rows, "total": total, "previous": previous, "next": (!is_last).then_some(rank) }))
}

/// Returns how many of the first keys of a lease the user may read, and some of these.
fn keys_of(reader: &Reader<'_>, id: u64) -> (usize, Vec<Vec<u8>>) {
    let index = reader.values.store.index();
    let is_readable = |key: &&[u8]| !is_reserved(key) && reader.access.in_database(0).include(Need::Read(key));
    let mut keys: Vec<_> = index.leased_keys(id).take(BROWSE_LEASE_KEYS_MAX).filter(is_readable).collect();
    keys.sort_unstable();
    (keys.len(), keys.into_iter().take(BROWSE_SHOWN_KEYS_MAX).map(<[u8]>::to_vec).collect())
}

/// Lists locks, each with the first clients of its queue.
pub(super) fn locks(reader: &Reader<'_>) -> ViewResult {
    let prefix = reader.prefix();
    let mut rest = reader.keys.with_prefix(&prefix).with_subset(Some(Subset::Locks));
    // The keys of `a/` may lie on both sides of those of `a/b/`.
    let mut queues = BTreeMap::<Vec<u8>, Vec<Found>>::new();
    let mut bytes = 0;
    for _ in 0..BROWSE_VISITS_MAX {
        if bytes >= BROWSE_NAMES_BYTES_MAX {
            break;
        }
        let Some(found) = rest.first() else { break };
        let lock = lease_in(found.located.life).and_then(|lease| lock_prefix(&found.name, lease));
        let lock = lock
            .filter(|lock| {
                lock.starts_with(&prefix)
                    && reader.access.in_database(reader.keys.database).include(Need::ReadAll(lock))
            })
            .map(<[u8]>::to_vec);
        if queues.len() == BROWSE_ROWS_MAX && lock.as_ref().is_some_and(|lock| !queues.contains_key(lock)) {
            break;
        }
        rest = rest.after(&found.name);
        bytes += found.name.len();
        if let Some(lock) = lock {
            queues.entry(lock).or_default().push(found);
        }
    }
    let mut rows = Vec::new();
    for (lock, queue) in &queues {
        // The holder may be among the keys that were not visited.
        let clients = if rest.with_prefix(lock).first().is_none() { first_clients(reader, queue)? } else { Vec::new() };
        let name = escape_start(&lock[..lock.len() - 1], true, BROWSE_NAME_BYTES_MAX);
        rows.push(json!({ "lock": name, "count": queue.len(), "clients": clients }));
    }
    Ok(json!({ "rows": rows, "has_more": rest.first().is_some() }))
}

/// Returns the first clients of a lock in the order in which they joined, or none if that takes too many reads.
fn first_clients(reader: &Reader<'_>, queue: &[Found]) -> ViewResult<Vec<Value>> {
    let with_counters = queue.iter().filter(|found| found.located.has_counters());
    let bytes = with_counters.map(|found| found.located.verified_bytes()).sum();
    if !reader.spend(bytes) {
        return Ok(Vec::new());
    }
    let mut ordered = Vec::new();
    for found in queue {
        let counters = reader.values.counters(&reader.keys.stored_key(&found.name), &found.located)?;
        ordered.push((counters.created, found));
    }
    ordered.sort_by_key(|(created, _)| *created);
    ordered.into_iter().take(BROWSE_SHOWN_KEYS_MAX).map(|(token, found)| client(reader, found, token)).collect()
}

/// Describes one client of a lock.
fn client(reader: &Reader<'_>, found: &Found, token: u64) -> ViewResult {
    let mut owner = None;
    if let Some(id) = lease_in(found.located.life)
        && let Some(located) = reader.values.store.lookup(&lease_key(id))
    {
        owner = read_lease(reader, id, &located)?.map(|(_, owner)| owner);
    }
    let mut client = reader.describe(&found.name, &found.located, 0);
    client["token"] = json!(token);
    client["owner"] = json!(owner);
    client["preview"] = json!(reader.preview(found)?);
    Ok(client)
}
