//! What a holder knows about its lease: until when it may rely on it, and which lock keys depend on it. Uses no sockets
//! and no clock.
//!
//! The cluster counts the TTL from when it handles a request, which is after the request was *sent*. So that is where
//! the holder counts from; the response may have been delayed for any time. A lease that is lost stays lost.

use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Tenure {
    ttl: Duration,
    /// When the grant or the last confirmed renewal was sent.
    confirmed: Duration,
    loss: Option<Loss>,
    claims: BTreeMap<Vec<u8>, Claim>,
    /// Counts the changes of claims.
    generation: u64,
}

/// Why a lease is lost.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Loss {
    NotRenewed,
    /// This lock key does not have the version that it should.
    KeyChanged(Vec<u8>),
    Other(String),
}

/// A lock key of this lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Claim {
    is_in_use: bool,
    /// The version that the key must have; `None` while it is being created or deleted.
    version: Option<u64>,
    /// An attempt to create the key got no response. It may be applied after the release, and would block the lock
    /// while the lease lives.
    may_reappear: bool,
    generation: u64,
}

/// A key that a renewal must read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Check {
    pub(super) key: Vec<u8>,
    version: u64,
    generation: u64,
}

impl Tenure {
    /// Starts the tenure of a lease whose grant was sent at `sent`.
    pub(super) fn new(ttl: Duration, sent: Duration) -> Tenure {
        Tenure { ttl, confirmed: sent, loss: None, claims: BTreeMap::new(), generation: 0 }
    }

    pub(super) fn renew_at(&self) -> Duration {
        self.confirmed + self.ttl / 3
    }

    /// The last tenth of the TTL is left for the holder to stop, and for clocks that run at different rates.
    pub(super) fn give_up_at(&self) -> Duration {
        self.confirmed + self.ttl - self.ttl / 10
    }

    /// Returns why the lease is lost, if it is.
    pub(super) fn loss(&mut self, now: Duration) -> Option<&Loss> {
        if now >= self.give_up_at() {
            self.lose(Loss::NotRenewed);
        }
        self.loss.as_ref()
    }

    /// Returns the time for which the lease cannot expire; zero if it is lost.
    pub(super) fn remaining(&mut self, now: Duration) -> Duration {
        if self.loss(now).is_some() { Duration::ZERO } else { self.confirmed + self.ttl - now }
    }

    pub(super) fn lose(&mut self, loss: Loss) {
        self.loss.get_or_insert(loss);
    }

    /// Returns the keys to read after a renewal. Deleting a key leaves its lease alive, so the renewal alone proves
    /// nothing about a lock.
    pub(super) fn checks(&self) -> Vec<Check> {
        let mut checks = Vec::new();
        for (key, claim) in &self.claims {
            if let Some(version) = claim.version {
                checks.push(Check { key: key.clone(), version, generation: claim.generation });
            }
        }
        checks
    }

    /// Takes a successful renewal that was sent at `sent`, and the versions that were then read for its checks.
    pub(super) fn confirm(&mut self, sent: Duration, checks: &[Check], versions: &[u64], now: Duration) {
        for (check, version) in checks.iter().zip(versions) {
            // The holder itself may have changed the key during the read.
            let is_current = self.claims.get(&check.key).is_some_and(|claim| claim.generation == check.generation);
            if is_current && *version != check.version {
                self.lose(Loss::KeyChanged(check.key.clone()));
            }
        }
        if self.loss(now).is_none() {
            self.confirmed = self.confirmed.max(sent);
        }
    }

    /// Reserves a key before it is created. Returns false if it is in use.
    pub(super) fn claim(&mut self, key: &[u8]) -> bool {
        let is_free = !self.claims.get(key).is_some_and(|claim| claim.is_in_use);
        if is_free {
            self.change(key, |claim| {
                claim.is_in_use = true;
                claim.version = None;
            });
        }
        is_free
    }

    /// Records the version of a claimed key, or `None` before it is deleted.
    pub(super) fn expect(&mut self, key: &[u8], version: Option<u64>) {
        self.change(key, |claim| claim.version = version);
    }

    /// Records that an attempt to create a claimed key got no response.
    pub(super) fn doubt(&mut self, key: &[u8]) {
        self.change(key, |claim| claim.may_reappear = true);
    }

    /// Ends a claim. A key that may reappear must stay absent from now on.
    pub(super) fn unclaim(&mut self, key: &[u8]) {
        if self.claims.get(key).is_some_and(|claim| claim.may_reappear) {
            self.change(key, |claim| {
                claim.is_in_use = false;
                claim.version = Some(0);
            });
        } else {
            self.claims.remove(key);
        }
    }

    fn change(&mut self, key: &[u8], change: impl FnOnce(&mut Claim)) {
        self.generation += 1;
        let claim = self.claims.entry(key.to_vec()).or_default();
        claim.generation = self.generation;
        change(claim);
    }
}

#[cfg(test)]
mod tests;
