//! Granting, renewing and revoking leases.
//!
//! A lease is a reserved key with an expiry time. Its value is the TTL (8 bytes) and the name of its owner, if any. It exists, even if it is
//! due, until an entry removes it. The leader then deletes its keys in a second entry (`replica/handlers/time.rs`).

use crate::dispatch::blocking::{Blocking, Failure};
use crate::replica::permissions::Permissions;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::LEASES_AND_SESSIONS_MAX;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::{LEASED, USERS, lease_key};
use apexkv_client::user::{Need, ROOT};
use std::time::Duration;

/// The pauses between two checks whether the keys of a revoked lease are gone. That normally takes one commit.
const POLL_MIN: Duration = Duration::from_micros(200);
const POLL_MAX: Duration = Duration::from_millis(20);

const NOT_OWNER: &str = "this lease belongs to another user; only its owner or an admin may renew or revoke it";
const KEYS_REMAIN: &str = "the lease is gone, but its keys are not deleted yet; revoke it again to wait for them";

struct Lease {
    version: u64,
    ttl_ms: u64,
    value: Vec<u8>,
}

/// Grants a lease, and returns its id.
pub(crate) fn grant(request: &mut Blocking<'_>, ttl_ms: u64) -> Result<u64, Failure> {
    loop {
        let ((), permissions) =
            request.check(|request, permissions| request.may_create(permissions, LEASES_AND_SESSIONS_MAX, Fault::overload))?;
        let (id, value) = (rand::random_range(1..LEASED), [&ttl_ms.to_le_bytes(), user_name(&permissions)].concat());
        if request.put((&lease_key(id), 0), &value, ttl_ms, permissions)?.is_some() {
            return Ok(id);
        }
    }
}

/// Restarts the TTL of a lease, and returns it.
pub(crate) fn renew(request: &mut Blocking<'_>, id: u64) -> Result<u64, Failure> {
    loop {
        let (lease, permissions) = request.check(|request, permissions| find(request, id, permissions))?;
        if request.put((&lease_key(id), lease.version), &lease.value, lease.ttl_ms, permissions)?.is_some() {
            return Ok(lease.ttl_ms);
        }
    }
}

/// Removes a lease, and waits until its keys are gone. If the lease is already gone, it waits before it says so: an earlier attempt may
/// have removed it.
pub(crate) fn revoke(request: &mut Blocking<'_>, id: u64) -> Result<(), Failure> {
    let result = remove(request, id);
    if let Ok(()) | Err(Failure::Fault(Fault { kind: FaultKind::LeaseGone, .. })) = result {
        let mut pause = POLL_MIN;
        while request.attached.values.store.has_leased_keys(id) {
            let left = request.time_left().filter(|_| request.node.serving() > 0);
            std::thread::sleep(pause.min(left.ok_or(Fault::new(FaultKind::Unknown, KEYS_REMAIN))?));
            pause = POLL_MAX.min(pause * 3 / 2);
        }
    }
    result
}

fn remove(request: &mut Blocking<'_>, id: u64) -> Result<(), Failure> {
    loop {
        let (lease, permissions) = request.check(|request, permissions| find(request, id, permissions))?;
        if request.commit(&[Operation::End { key: &lease_key(id), version: lease.version }], None, permissions)?.is_some() {
            return Ok(());
        }
    }
}

/// Looks up a lease that the client may renew or revoke.
fn find(request: &Blocking<'_>, id: u64, permissions: &Permissions) -> Result<Lease, Fault> {
    let (version, value) = request.get(&lease_key(id))?.ok_or(Fault::LEASE_GONE)?;
    let (ttl_ms, owner) = value.split_first_chunk().ok_or(Fault::failed("the record of this lease is malformed; let it expire"))?;
    if !owner.is_empty() && owner != user_name(permissions) && !permissions.include(Need::Admin) {
        return Err(Fault::new(FaultKind::Forbidden, NOT_OWNER));
    }
    Ok(Lease { version, ttl_ms: u64::from_le_bytes(*ttl_ms), value })
}

/// Returns the name of the client's user; empty in a cluster without users.
fn user_name(permissions: &Permissions) -> &[u8] {
    match permissions {
        Permissions::User(record) => record.key.strip_prefix(USERS).unwrap_or_default(),
        Permissions::Root => ROOT.as_bytes(),
        Permissions::Open | Permissions::Stranger => &[],
    }
}
