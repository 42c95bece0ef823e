//! Gives the target the source's leases, with their ids and full TTLs, and keeps them alive until the cut-over.
//!
//! In the cluster, such a lease has no owner. Renewing it needs `write` on one of its keys, and revoking it needs
//! `write` on all its keys. For a lease without keys, `write` on any prefix is enough.

use super::link::{Link, TIME_TO_LIVE};
use super::writer::{NO_LEASE, Writer};
use crate::cli::transfer::etcd::messages::{
    LeaseGrantRequest, LeaseId, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A server raises a shorter TTL to its own minimum, which depends on its election timeout.
const TTL_MIN_SECONDS: i64 = 10;
/// So many leases are granted between two looks at those that need renewal.
const GRANTS_PER_STEP: usize = 256;

struct CopiedLease {
    /// In seconds, as granted at the source.
    ttl: i64,
    renewed_at: Instant,
}

#[derive(Default)]
pub(super) struct Leases {
    prefix: Bytes,
    copied: BTreeMap<i64, CopiedLease>,
    /// The leases that are revoked once the source lacks them, or their holders would believe that they have their
    /// locks. With a prefix, a lease that has had no key under it may belong to an application that has moved earlier.
    in_scope: BTreeSet<i64>,
}

/// Whether a lease was granted with the same TTL on both sides.
pub(super) fn is_same_ttl(original: i64, copy: i64) -> bool {
    copy == original || (original..=TTL_MIN_SECONDS).contains(&copy)
}

/// Returns the TTL of each lease, or 0 if the lease is gone.
fn keep_alive(target: &mut Link, ids: &[i64]) -> Result<Vec<i64>, Stop> {
    let requests = Vec::from_iter(ids.iter().map(|&id| LeaseId { id }));
    let replies: Vec<LeaseKeepAliveResponse> =
        target.call_all("/etcdserverpb.Lease/LeaseKeepAlive", &requests, None)?;
    Ok(replies.iter().map(|reply| reply.ttl).collect())
}

impl Leases {
    pub(super) fn new(prefix: &[u8]) -> Leases {
        Leases { prefix: prefix.to_vec(), ..Leases::default() }
    }

    /// Begins a new pass, which trusts no earlier grant.
    pub(super) fn reset(&mut self) {
        self.copied.clear();
    }

    /// Notes that these leases belong to the move. 0 stands for no lease.
    pub(super) fn include(&mut self, ids: impl IntoIterator<Item = i64>) {
        self.in_scope.extend(ids.into_iter().filter(|id| *id != 0));
    }

    pub(super) fn contains(&self, id: i64) -> bool {
        self.copied.contains_key(&id)
    }

    /// Grants the source's new leases, also those without keys, and revokes those that have ended.
    pub(super) fn follow(&mut self, source: &mut Link, target: &mut Writer) -> Result<(), Setback> {
        let listed = source.leases()?;
        if self.prefix.is_empty() {
            self.in_scope.extend(&listed);
        }
        let known = BTreeSet::from_iter(self.copied.keys().chain(&self.in_scope).copied());
        let unlisted = Vec::from_iter(known.difference(&listed).copied());
        // The list is not linearizable.
        for (&id, times) in unlisted.iter().zip(source.lease_times(&unlisted)?) {
            if times.granted_ttl == 0 {
                self.revoke(target, id)?;
                self.in_scope.remove(&id);
            }
        }
        self.grant(source, target, listed)
    }

    /// Grants those of these leases that the source has, and the target may lack.
    pub(super) fn grant(&mut self, source: &mut Link, target: &mut Writer, ids: BTreeSet<i64>) -> Result<(), Setback> {
        let new = Vec::from_iter(ids.into_iter().filter(|id| *id != 0 && !self.contains(*id)));
        for ids in new.chunks(GRANTS_PER_STEP) {
            let originals = source.lease_times(ids)?;
            let renewed_at = Instant::now();
            let present_ttls = keep_alive(&mut target.link, ids)?;
            let mut grants = Vec::new();
            for ((&id, original), present_ttl) in ids.iter().zip(originals).zip(present_ttls) {
                let ttl = original.granted_ttl;
                if ttl == 0 {
                    continue;
                }
                if !is_same_ttl(ttl, present_ttl) {
                    if present_ttl > 0 && !self.revoke(target, id)? {
                        return Err(Stop::failed(format!(
                            "the target uses the lease {id:x} outside this move; revoke it on one side"
                        ))
                        .into());
                    }
                    grants.push(LeaseGrantRequest { id, ttl, without_owner: target.link.is_apexkv });
                }
                self.copied.insert(id, CopiedLease { ttl, renewed_at });
            }
            target.link.call_all::<()>("/etcdserverpb.Lease/LeaseGrant", &grants, Some("lease already exists"))?;
            self.renew_due(&mut target.link)?;
        }
        Ok(())
    }

    /// Returns false, and leaves the lease to expire, if it holds a key that this run has neither written nor saved.
    fn revoke(&mut self, target: &mut Writer, id: i64) -> Result<bool, Setback> {
        self.copied.remove(&id);
        if !self.in_scope.contains(&id) {
            return Ok(false);
        }
        let lease: LeaseTimeToLiveResponse =
            target.link.call(TIME_TO_LIVE, &LeaseTimeToLiveRequest { id, keys: true })?;
        if !lease.keys.iter().all(|key| key.starts_with(&self.prefix)) || !target.are_untouched(&lease.keys)? {
            return Ok(false);
        }
        target.link.try_call::<()>("/etcdserverpb.Lease/LeaseRevoke", &LeaseId { id }, Some(NO_LEASE))?;
        Ok(true)
    }

    /// Renews the leases that have used a third of their TTL.
    pub(super) fn renew_due(&mut self, target: &mut Link) -> Result<(), Setback> {
        let now = Instant::now();
        let is_due = |lease: &CopiedLease| now - lease.renewed_at > Duration::from_secs(lease.ttl.unsigned_abs()) / 3;
        let due = Vec::from_iter(self.copied.iter().filter(|(_, lease)| is_due(lease)).map(|(id, _)| *id));
        self.renew(target, &due)
    }

    /// Gives each holder a full TTL to switch. Fails if an id stands for a lease with another TTL by now.
    pub(super) fn renew_all(&mut self, source: &mut Link, target: &mut Link) -> Result<(), Setback> {
        let ids = Vec::from_iter(self.copied.keys().copied());
        for (id, original) in ids.iter().zip(source.lease_times(&ids)?) {
            if ![0, self.copied[id].ttl].contains(&original.granted_ttl) {
                return Err(Setback::NewPass(format!(
                    "the source has granted the lease {id:x} again, with another TTL"
                )));
            }
        }
        self.renew(target, &ids)
    }

    fn renew(&mut self, target: &mut Link, ids: &[i64]) -> Result<(), Setback> {
        let now = Instant::now();
        for (id, ttl) in ids.iter().zip(keep_alive(target, ids)?) {
            if ttl <= 0 {
                return Err(Setback::NewPass(format!("the lease {id:x} has expired at the target")));
            }
            self.copied.entry(*id).and_modify(|lease| lease.renewed_at = now);
        }
        Ok(())
    }
}
