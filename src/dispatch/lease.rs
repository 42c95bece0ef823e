//! Granting, renewing, revoking and inspecting leases.
//!
//! A lease is a reserved key with an expiry time. Its value is the TTL (8 bytes) and the name of its owner. It exists,
//! even if it is due, until an entry removes it. The leader then deletes its keys in a second entry
//! (`replica/handlers/time.rs`). If they are too many for that, a revocation deletes them together with the lease.

use crate::dispatch::blocking::{Blocking, Expected, Failure};
use crate::replica::outcome::Cause;
use crate::replica::permissions::Permissions;
use crate::replica::removers::EXPIRY;
use crate::service::budgets::memory::Reservation;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::LEASES_AND_SESSIONS_MAX;
use crate::service::users::identity::DEFAULT;
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{MAX_VALUE, Operation};
use crate::storage::files::reserved::{LEASED, LEASES, is_reserved, lease_in, lease_key, lease_of_key, split_database};
use crate::storage::index::store::Store;
use apexkv_client::user::Need;
use std::collections::BTreeMap;
use std::time::Duration;

/// The pauses between two checks whether the keys of a revoked lease are gone. That normally takes one commit.
const POLL_MIN: Duration = Duration::from_micros(200);
const POLL_MAX: Duration = Duration::from_millis(20);
/// Keys or leases that are listed while the index lock is held once.
const PAGE_KEYS: usize = 256;
/// Approximate memory use of an item of a list, without the bytes of its key.
const ITEM_BYTES: usize = 48;
/// The same for a key that a revocation deletes.
const DELETION_BYTES: usize = 192;
/// How often a revocation tries to delete all keys at once. That fails if one of them is overwritten meanwhile.
const ATOMIC_ATTEMPTS: usize = 2;

/// The owner of a lease that has moved here from etcd, where leases have no owners. No user can have this name.
const NO_OWNER: &[u8] = b"*";

const MALFORMED: &str = "the record of this lease is malformed; let it expire";
const NO_MEMORY: &str = "the list does not fit into the memory that this node has free for replies; try again later";
const CONFINED: &str = "leases belong to database 0, and this user is confined to another database";
const NOT_OWNER: &str = "this lease belongs to another user; only its owner or an admin may renew or revoke it";
const NOT_WRITER: &str =
    "this lease has no owner; renewing it needs the permission to write one of its keys, and revoking it all";
const KEYS_REMAIN: &str = "the lease is gone, but its keys are not deleted yet; revoke it again to wait for them";

struct Lease {
    version: u64,
    ttl_ms: u64,
    value: Vec<u8>,
}

#[derive(Clone, Copy)]
enum Purpose {
    Renewal,
    Revocation,
}

/// Grants a lease, and returns its id.
pub(crate) fn grant(request: &mut Blocking<'_>, ttl_ms: u64) -> Result<u64, Failure> {
    loop {
        let ((), permissions) = request.check(may_grant)?;
        let id = rand::random_range(1..LEASED);
        let value = lease_value(ttl_ms, owner_name(request));
        let stored = request.put(&lease_key(id), Expected::Version(0), &value, ttl_ms, permissions)?;
        if stored.is_some() {
            return Ok(id);
        }
    }
}

/// Grants a lease with this id. Returns false if the lease exists, or a key of an earlier one, which it would otherwise
/// inherit. `without_owner` counts only for an admin.
pub(crate) fn grant_with_id(
    request: &mut Blocking<'_>,
    id: u64,
    ttl_ms: u64,
    without_owner: bool,
) -> Result<bool, Failure> {
    let key = lease_key(id);
    let store = &request.attached.values.store;
    let is_taken = || store.lookup(&key).is_some() || store.has_leased_keys(id);
    loop {
        // Only an existing lease gains keys, so it still has none if it stays absent from here to the entry.
        let since = store.applied();
        let ((), permissions) = request.check(may_grant)?;
        let owner = if without_owner && permissions.include(Need::Admin) { NO_OWNER } else { owner_name(request) };
        let value = lease_value(ttl_ms, owner);
        if !is_taken() {
            let created = request.put(&key, Expected::AbsentSince(since), &value, ttl_ms, permissions)?;
            if created.is_some() {
                return Ok(true);
            }
        }
        let (is_confirmed_taken, _) = request.read(|_, _| Ok(is_taken()))?;
        if is_confirmed_taken {
            return Ok(false);
        }
    }
}

fn lease_value(ttl_ms: u64, owner: &[u8]) -> Vec<u8> {
    [&ttl_ms.to_le_bytes(), owner].concat()
}

fn may_grant(request: &Blocking<'_>, permissions: &Permissions) -> Result<(), Fault> {
    request.may_create(permissions, LEASES_AND_SESSIONS_MAX, |text| Fault::new(FaultKind::Busy(Cause::Index), text))
}

/// Restarts the TTL of a lease, and returns it.
///
/// Concurrent renewals do not each need an entry. If the lease changes twice within this term, the second writer has
/// seen the first change. So it has read the clock after this request arrived, and its TTL lasts long enough for both.
pub(crate) fn renew(request: &mut Blocking<'_>, id: u64) -> Result<u64, Failure> {
    let term = request.node.serving();
    let mut seen = None;
    let mut changes = 0;
    loop {
        let (lease, permissions) =
            request.check(|request, permissions| find(request, id, permissions, Purpose::Renewal))?;
        if seen.is_some_and(|seen| seen != lease.version) {
            changes += 1;
        }
        seen = Some(lease.version);
        if changes >= 2 && term > 0 && term == request.node.serving() {
            return Ok(lease.ttl_ms);
        }
        let stored =
            request.put(&lease_key(id), Expected::Version(lease.version), &lease.value, lease.ttl_ms, permissions)?;
        if stored.is_some() {
            return Ok(lease.ttl_ms);
        }
    }
}

/// Removes a lease, and waits until its keys are gone. If the lease is already gone, it waits before it says so: an
/// earlier attempt may have removed it.
pub(crate) fn revoke(request: &mut Blocking<'_>, id: u64) -> Result<(), Failure> {
    let result = remove(request, id);
    if let Ok(()) | Err(Failure::Fault(Fault { kind: FaultKind::LeaseGone, .. })) = result {
        let mut pause = POLL_MIN;
        while has_orphans(&request.attached.values.store, id) {
            let left = request.time_left().filter(|_| request.node.serving() > 0);
            std::thread::sleep(pause.min(left.ok_or(Fault::new(FaultKind::Unknown, KEYS_REMAIN))?));
            pause = POLL_MAX.min(pause * 3 / 2);
        }
    }
    result
}

/// Whether a removed lease still has keys on this node. The id is granted again only once they are gone.
pub(crate) fn has_orphans(store: &Store, id: u64) -> bool {
    store.has_leased_keys(id) && store.lookup(&lease_key(id)).is_none()
}

/// Removes a lease. Its keys may follow in a later entry.
pub(crate) fn remove(request: &mut Blocking<'_>, id: u64) -> Result<(), Failure> {
    for _ in 0..ATOMIC_ATTEMPTS {
        let mut memory = request.node.outlet.memory.output.reservation();
        // Only its owner may have the keys listed. It may renew the lease meanwhile.
        request.check(|request, permissions| find(request, id, permissions, Purpose::Revocation))?;
        let Some(keys) = keys_to_delete(request, id, &mut memory) else { break };
        let (lease, permissions) =
            request.check(|request, permissions| find(request, id, permissions, Purpose::Revocation))?;
        let key = lease_key(id);
        let mut operations = vec![Operation::End { key: &key, version: lease.version }];
        operations.extend(keys.iter().map(|(key, &version)| Operation::End { key, version }));
        match request.commit(&operations, permissions) {
            Ok(Some(_)) => return Ok(()),
            Ok(None) => {}
            // A short entry may still be admitted.
            Err(Failure::Fault(Fault { kind: FaultKind::Busy(_), .. })) => break,
            Err(failure) => return Err(failure),
        }
    }
    loop {
        let (lease, permissions) =
            request.check(|request, permissions| find(request, id, permissions, Purpose::Revocation))?;
        let end = Operation::End { key: &lease_key(id), version: lease.version };
        let committed = request.commit(&[end], permissions)?;
        if committed.is_some() {
            return Ok(());
        }
    }
}

/// Returns the keys of a lease with their versions, if the leader would need several entries for them, and one large
/// entry can take them.
fn keys_to_delete(request: &Blocking<'_>, id: u64, memory: &mut Reservation) -> Option<BTreeMap<Vec<u8>, u64>> {
    let store = &request.attached.values.store;
    if !Feature::LargeEntries.is_available_at(request.node.level())
        || request.node.shared.space.rules().accepts_only_removals
    {
        return None;
    }
    let mut keys = BTreeMap::new();
    // The hint and the merge of deletes take several times the space of their entry.
    let bytes_max = MAX_VALUE.min(request.node.shared.space.disks.lock().entry_bytes_max as usize / 2);
    let mut entry_bytes = 0;
    let mut cursor = Some(0);
    while let Some(from) = cursor {
        let mut page = Vec::new();
        cursor = store.page_of_leased_keys(id, from, PAGE_KEYS, &mut page);
        for key in page {
            let Some(found) = store.lookup(&key).filter(|found| lease_in(found.life) == Some(id)) else { continue };
            entry_bytes += Operation::End { key: &key, version: found.version }.bytes();
            if entry_bytes > bytes_max || !memory.try_grow(DELETION_BYTES + 2 * key.len()) {
                return None;
            }
            keys.insert(key, found.version);
        }
    }
    (keys.len() >= EXPIRY.group.keys || entry_bytes > EXPIRY.group.bytes).then_some(keys)
}

/// Looks up a lease that the client may renew or revoke.
fn find(request: &Blocking<'_>, id: u64, permissions: &Permissions, purpose: Purpose) -> Result<Lease, Fault> {
    let forbidden = FaultKind::Forbidden { is_channel: false };
    // The user may own a lease from before its confinement.
    if request.principal.access().confinement().is_some_and(|database| database != 0) {
        return Err(Fault::new(forbidden, CONFINED));
    }
    let (version, value) = request.get(&lease_key(id))?.ok_or(Fault::LEASE_GONE)?;
    let (ttl_ms, owner) = split(&value)?;
    if owner != owner_name(request) && !permissions.include(Need::Admin) {
        if owner != NO_OWNER {
            return Err(Fault::new(forbidden, NOT_OWNER));
        }
        if !may_use_unowned(request, id, permissions, purpose) {
            return Err(Fault::new(forbidden, NOT_WRITER));
        }
    }
    Ok(Lease { version, ttl_ms, value })
}

/// Judges a client by the keys of a lease without an owner. One key suffices for a renewal, because any user may attach
/// a key, and must not make the holder's renewals fail. For a lease without keys, any permission to write will do.
fn may_use_unowned(request: &Blocking<'_>, id: u64, permissions: &Permissions, purpose: Purpose) -> bool {
    let store = &request.attached.values.store;
    let confinement = request.principal.access().confinement();
    let mut has_forbidden_key = false;
    let mut cursor = Some(0);
    while let Some(from) = cursor {
        let mut page = Vec::new();
        cursor = store.page_of_leased_keys(id, from, PAGE_KEYS, &mut page);
        for (database, name) in page.iter().filter_map(|key| split_database(key)) {
            let may_write = confinement.is_none_or(|own| own == database) && permissions.include(Need::Write(name));
            match (may_write, purpose) {
                (true, Purpose::Renewal) => return true,
                (true, Purpose::Revocation) => {}
                (false, _) => has_forbidden_key = true,
            }
        }
    }
    !has_forbidden_key && permissions.may_write_some_key()
}

/// Returns the TTL and the owner in the value of a lease.
pub(crate) fn split(value: &[u8]) -> Result<(u64, &[u8]), Fault> {
    let (ttl_ms, owner) = value.split_first_chunk().ok_or(Fault::failed(MALFORMED))?;
    Ok((u64::from_le_bytes(*ttl_ms), owner))
}

/// The times of a lease, in milliseconds.
pub(crate) struct LeaseTimes {
    pub(crate) granted: u64,
    pub(crate) left: u64,
}

/// Reads the times of a lease, linearizably.
pub(crate) fn times(request: &mut Blocking<'_>, id: u64) -> Result<LeaseTimes, Failure> {
    let key = lease_key(id);
    let read = |request: &Blocking<'_>, _: &Permissions| {
        let expires_at = request.attached.values.store.lookup(&key).ok_or(Fault::LEASE_GONE)?.life;
        let (_, value) = request.get(&key)?.ok_or(Fault::LEASE_GONE)?;
        let (granted, _) = split(&value)?;
        let left = request.node.shared.time.moment().left(expires_at);
        Ok(LeaseTimes { granted, left: left.min(granted) })
    };
    let (times, _) = request.read(read)?;
    Ok(times)
}

/// Lists the keys of a lease in byte order, and charges them to `memory`. It follows [`times`], which confirms the
/// leader. The client must be allowed to read each key, unless it owns the lease: any user may attach a key, and must
/// not make the owner's calls fail. The owner gets the keys that it may read.
pub(crate) fn keys(request: &mut Blocking<'_>, id: u64, memory: &mut Reservation) -> Result<Vec<Vec<u8>>, Failure> {
    let mut keys = Vec::new();
    let mut cursor = Some(0);
    while let Some(from) = cursor {
        let listed = keys.len();
        cursor = request.attached.values.store.page_of_leased_keys(id, from, PAGE_KEYS, &mut keys);
        // Each key is copied once more, into the reply.
        let bytes = keys[listed..].iter().map(|key| ITEM_BYTES + 2 * key.len()).sum();
        if !memory.try_grow(bytes) {
            return Err(Fault::overload(NO_MEMORY).into());
        }
    }
    // The keys of Redis databases other than 0 are reserved keys.
    keys.retain(|key| !is_reserved(key));
    keys.sort_unstable();
    keys.dedup();
    let ((), permissions) = request.check(|request, permissions| {
        let may_read = keys.iter().all(|key| permissions.include(Need::Read(key)));
        if may_read || find(request, id, permissions, Purpose::Renewal).is_ok() {
            Ok(())
        } else {
            Err(Fault::FORBIDDEN)
        }
    })?;
    keys.retain(|key| permissions.include(Need::Read(key)));
    Ok(keys)
}

/// Lists the ids of the client's leases, or of all leases for an admin, and charges them to `memory`.
pub(crate) fn list(request: &mut Blocking<'_>, memory: &mut Reservation) -> Result<Vec<u64>, Failure> {
    let ((), permissions) = request.read(|_, _| Ok(()))?;
    let mut ids = Vec::new();
    let mut from = LEASES.to_vec();
    loop {
        if request.time_left().is_none() {
            return Err(Fault::overload("listing the leases has timed out; try again").into());
        }
        let index = request.attached.values.store.index();
        let first = index.rank(&from);
        let page: Vec<u64> =
            index.range(first..first + PAGE_KEYS as u64).map_while(|entry| lease_of_key(entry.key())).collect();
        drop(index);
        let Some(last) = page.last() else { break };
        from = [&lease_key(*last)[..], &[0]].concat();
        if !memory.try_grow(page.len() * ITEM_BYTES) {
            return Err(Fault::overload(NO_MEMORY).into());
        }
        for id in page {
            let is_own =
                |(_, value): (u64, Vec<u8>)| split(&value).is_ok_and(|(_, owner)| owner == owner_name(request));
            if permissions.include(Need::Admin) || request.get(&lease_key(id))?.is_some_and(is_own) {
                ids.push(id);
            }
        }
    }
    ids.sort_unstable();
    Ok(ids)
}

/// Returns the name under which the client owns leases; empty for `default`. In a cluster without users it is the name
/// that the client has logged in with, so that the lease has the right owner once there are users.
fn owner_name<'a>(request: &Blocking<'a>) -> &'a [u8] {
    request.principal.identity.name().filter(|name| *name != DEFAULT).unwrap_or_default().as_bytes()
}
