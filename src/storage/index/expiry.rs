//! The expiry fields of values, by keydir slot, in order of expiry, and by lease. Plain data that decides nothing: a
//! value expires only when a log entry removes it.

use crate::storage::files::reserved::{
    CLOCK, DATABASE_COUNT, READ_LEASES, SESSIONS, is_reserved, lease_in, lease_of_key, split_database,
};
use crate::storage::index::leases::Leases;
use std::collections::{BTreeMap, BTreeSet};

/// Approximate memory use of one entry in each of the two collections.
const BY_SLOT_BYTES: usize = 22;
const BY_DEADLINE_BYTES: usize = 26;

/// The keys of one database that expire by themselves.
#[derive(Clone, Copy, Debug, Default)]
struct ExpiringKeys {
    count: usize,
    deadline_sum: u128,
}

/// The expiry fields of all values that have one.
#[derive(Debug, Default)]
pub(in crate::storage) struct Expiry {
    /// Not a hash table, which would move all entries at once when it grows.
    by_slot: BTreeMap<u32, u64>,
    /// Deadline and slot of each value that expires by itself, including leases and sessions.
    by_deadline: BTreeSet<(u64, u32)>,
    /// For each database: its keys in `by_deadline`.
    expiring: [ExpiringKeys; DATABASE_COUNT as usize],
    pub(in crate::storage) leases: Leases,
    pub(in crate::storage) sessions: usize,
}

impl Expiry {
    /// Sets the expiry field of `key`, whose value is in `slot`; 0 clears it. Returns the previous one.
    pub(in crate::storage) fn set(&mut self, slot: u32, key: &[u8], expires_at: u64) -> u64 {
        let before = if expires_at > 0 { self.by_slot.insert(slot, expires_at) } else { self.by_slot.remove(&slot) };
        if key == CLOCK || key == READ_LEASES || before == Some(expires_at) {
            return before.unwrap_or(0);
        }
        if let Some(before) = before {
            self.index(slot, key, before, false);
        }
        if expires_at > 0 {
            self.index(slot, key, expires_at, true);
        }
        if before.is_some() != (expires_at > 0) && is_reserved(key) {
            if let Some(id) = lease_of_key(key) {
                self.leases.set_granted(id, expires_at > 0);
            } else if key.starts_with(SESSIONS) {
                self.sessions = if expires_at > 0 { self.sessions + 1 } else { self.sessions - 1 };
            }
        }
        before.unwrap_or(0)
    }

    /// Adds an expiry field to the indexes, or removes it.
    fn index(&mut self, slot: u32, key: &[u8], expires_at: u64, add: bool) {
        if let Some(id) = lease_in(expires_at) {
            self.leases.set_attached(id, slot, add);
            return;
        }
        if add {
            self.by_deadline.insert((expires_at, slot));
        } else {
            self.by_deadline.remove(&(expires_at, slot));
        }
        let Some((database, _)) = split_database(key) else { return };
        let Some(expiring) = self.expiring.get_mut(usize::from(database)) else { return };
        if add {
            expiring.count += 1;
            expiring.deadline_sum += u128::from(expires_at);
        } else {
            expiring.count -= 1;
            expiring.deadline_sum -= u128::from(expires_at);
        }
    }

    /// The expiry field of the value in `slot`; 0 if it has none.
    pub(in crate::storage) fn expires_at(&self, slot: u32) -> u64 {
        self.by_slot.get(&slot).copied().unwrap_or(0)
    }

    /// The deadlines and slots of all expiring values, earliest first.
    pub(in crate::storage) fn by_deadline(&self) -> impl Iterator<Item = (u64, u32)> {
        self.by_deadline.iter().copied()
    }

    /// The mean deadline of a database's keys with a TTL; `None` if there are none.
    pub(in crate::storage) fn mean_deadline(&self, database: u8) -> Option<u64> {
        let ExpiringKeys { count, deadline_sum } = self.expiring[usize::from(database)];
        deadline_sum.checked_div(count as u128).map(|mean| mean as u64)
    }

    /// Number of a database's keys with a TTL.
    pub(in crate::storage) fn expiring(&self, database: u8) -> usize {
        self.expiring[usize::from(database)].count
    }

    /// Approximate memory use in bytes.
    pub(in crate::storage) fn bytes(&self) -> usize {
        self.by_slot.len() * BY_SLOT_BYTES + self.by_deadline.len() * BY_DEADLINE_BYTES + self.leases.bytes()
    }
}

#[cfg(test)]
mod tests;
