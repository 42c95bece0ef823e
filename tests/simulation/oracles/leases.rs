//! Invariants of leases.
//!
//! * A lease that is not revoked exists for its TTL after each acknowledged grant or renewal was sent.
//! * A key is stored with a lease only while that lease exists.
//! * The keys of a lease expire after the lease, and all at one revision.

use std::collections::{BTreeMap, BTreeSet};

use apexkv::storage::files::reserved::{LEASES, SESSIONS, lease_in, lease_key, lease_of_key};

use crate::simulation::oracles::Oracle;
use crate::simulation::plan::Time;

/// The prefix of all keys that may have a lease. None of them has a TTL of its own.
pub(crate) const PREFIX: &[u8] = b"l";
/// The keys that are attached to leases, and incremented.
pub(crate) const COUNTERS: [&[u8]; 3] = [b"l0", b"l1", b"l2"];
/// The destination of COPY, and the source of RENAME.
pub(crate) const COPIED: &[u8] = b"lc";
pub(crate) const RENAMED: &[u8] = b"lr";

/// What clients have been told about leases, and have asked for.
#[derive(Debug, Default)]
pub(crate) struct LeaseClaims {
    /// Until when each lease must exist.
    promised: BTreeMap<u64, Time>,
    /// The leases for which a revocation was sent.
    revoked: BTreeSet<u64>,
    /// The number of entries that deleted the keys of a lease.
    pub(crate) deletions: u64,
    /// Of these, entries from another term than the one that removed the lease.
    pub(crate) resumed: u64,
}

impl Oracle {
    pub(crate) fn has_lease(&self, id: u64, index: u64) -> bool {
        self.model.version_at(&lease_key(id), index) > 0
    }

    /// Returns the lease of a key after the entry at `index`, if the key exists and has one.
    fn lease_of(&self, key: &[u8], index: u64) -> Option<u64> {
        let version = self.model.version_at(key, index);
        (version > 0).then(|| self.model.value(key, version).1).and_then(lease_in)
    }

    /// Returns the keys that have a lease after the entry at `index`, each with its lease.
    pub(crate) fn leased_keys(&self, index: u64) -> impl Iterator<Item = (&[u8], u64)> {
        self.model.state(PREFIX, index).filter_map(move |(key, _)| Some((key, self.lease_of(key, index)?)))
    }

    /// Whether the removal of this value is for [`Oracle::check_leases`] to judge, or was asked for, so that its expiry
    /// time is irrelevant.
    pub(super) fn ends_without_deadline(&self, key: &[u8]) -> bool {
        key.starts_with(PREFIX) || lease_of_key(key).is_some_and(|id| self.leases.revoked.contains(&id))
    }

    /// Checks a committed entry, and the keys that it `expired`. An entry that `is_scheduled` may hold a RENAME.
    pub(super) fn check_leases(&mut self, index: u64, expired: &[(Vec<u8>, u64)], is_scheduled: bool) {
        for (key, _) in self.model.changes(index).filter(|(key, _)| key.starts_with(PREFIX)) {
            let missing = self.lease_of(key, index).filter(|id| !self.has_lease(*id, index));
            assert!(
                missing.is_none(),
                "entry {index} stores {} with the lease {missing:x?}, which is gone",
                key.escape_ascii()
            );
        }
        let mut removed_at = None;
        for (key, _) in expired.iter().filter(|(key, _)| key.starts_with(PREFIX) && !(is_scheduled && key == COPIED)) {
            let (name, lease) = (key.escape_ascii(), self.lease_of(key, index - 1));
            let id = lease.unwrap_or_else(|| panic!("entry {index} expires {name}, which has no lease"));
            assert!(!self.has_lease(id, index - 1), "entry {index} expires {name} before its lease {id:x}");
            let left =
                self.leased_keys(index).find(|(_, other)| *other == id).map(|(key, _)| key.escape_ascii().to_string());
            assert!(left.is_none(), "entry {index} expires {name}, but not {left:?} of the same lease");
            removed_at = self.model.history(&lease_key(id)).last().map(|(at, _)| *at);
        }
        if let Some(removed_at) = removed_at {
            self.leases.deletions += 1;
            self.leases.resumed += u64::from(self.term_of(removed_at) != self.term_of(index));
        }
    }

    /// Checks an acknowledged grant or renewal that was sent at the time `sent`.
    pub(crate) fn kept(&mut self, id: u64, version: u64, sent: Time, ttl: u64) {
        assert!(
            self.model.version_at(&lease_key(id), version) == version,
            "entry {version} has not stored the lease {id:x}"
        );
        let until = self.expiries.earliest_end(sent, ttl);
        self.leases.promised.entry(id).and_modify(|promised| *promised = until.max(*promised)).or_insert(until);
        self.high_water = self.high_water.max(version);
    }

    /// Checks an acknowledged write of keys with leases.
    pub(crate) fn attached(&mut self, keys: &[(&[u8], u64)], version: u64) {
        for (key, id) in keys {
            let found = (self.model.version_at(key, version), self.lease_of(key, version));
            assert!(
                found == (version, Some(*id)),
                "entry {version} has not attached {} to {id:x}: {found:x?}",
                key.escape_ascii()
            );
        }
        self.high_water = self.high_water.max(version);
    }

    /// Checks an acknowledged increment, which must keep the key's value and lease. Returns whether the key has a
    /// lease.
    pub(crate) fn added(&self, key: &[u8], version: u64, sum: i64) -> bool {
        let number =
            |version| String::from_utf8_lossy(self.model.value(key, version).0).parse::<i64>().expect("a number");
        let before = Some(self.model.version_at(key, version - 1)).filter(|version| *version > 0).map_or(0, number);
        assert!(
            (before + 1..=number(version)).contains(&sum),
            "entry {version} adds to {before}, and the sum is {sum}"
        );
        let leases = [version - 1, version].map(|index| self.lease_of(key, index));
        assert!(
            leases[0] == leases[1],
            "entry {version} increments {}, and changes its lease: {leases:x?}",
            key.escape_ascii()
        );
        leases[1].is_some()
    }

    /// Records that a client sends a revocation.
    pub(crate) fn revokes(&mut self, id: u64) {
        self.leases.revoked.insert(id);
    }

    /// Checks a revocation that a node has acknowledged after it applied the entry at `applied`.
    pub(crate) fn revoked(&mut self, id: u64, applied: u64) {
        let left =
            self.leased_keys(applied).find(|(_, other)| *other == id).map(|(key, _)| key.escape_ascii().to_string());
        assert!(
            !self.has_lease(id, applied) && left.is_none(),
            "the lease {id:x} is revoked at {applied}, but it or {left:?} exists"
        );
        self.high_water = self.high_water.max(applied);
    }

    /// Whether all leases, leased keys and sessions are gone.
    pub(crate) fn has_no_leases(&self) -> bool {
        let commit = self.commit();
        self.leased_keys(commit).next().is_none()
            && [LEASES, SESSIONS].iter().all(|kind| self.model.state(kind, commit).next().is_none())
    }

    /// Checks at the end that no lease has expired while its holder could rely on it.
    pub(crate) fn check_promises(&self) {
        for (id, promised) in self.leases.promised.iter().filter(|(id, _)| !self.leases.revoked.contains(id)) {
            let Some((index, _)) = self.model.history(&lease_key(*id)).iter().find(|(_, version)| *version == 0) else {
                continue;
            };
            let removed = self.committed_at[*index as usize - 1];
            assert!(
                removed >= *promised,
                "entry {index} removes the lease {id:x} at {removed} µs, which was promised until {promised}"
            );
        }
    }
}
