//! The expiry fields of values, by keydir slot, in order of expiry, and by lease. Plain data that decides nothing: a
//! value expires only when a log entry removes it.

use crate::storage::files::expiry_field::{ExpiryTime, is_evictable, real_time_in};
use crate::storage::files::reserved::{
    CLOCKS, DATABASE_COUNT, FIELD_TIMERS, READ_LEASES, SESSIONS, SKIPPED, is_reserved, lease_in, lease_of_key,
    split_database,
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
    /// How many of the deadlines are in real time.
    real_count: usize,
    deadline_sum: u128,
}

/// The times at which values expire, each with the value's slot.
type Deadlines = BTreeSet<(u64, u32)>;

fn first_time(deadlines: &Deadlines) -> Option<u64> {
    deadlines.first().map(|(time, _)| *time)
}

/// Returns the slots that have expired at `now`, each after the milliseconds by which it is overdue.
fn overdue(deadlines: &Deadlines, now: u64) -> impl Iterator<Item = (u64, u32)> {
    deadlines.range(..=(now, u32::MAX)).map(move |(time, slot)| (now - time, *slot))
}

/// The expiry fields of all values that have one.
#[derive(Debug, Default)]
pub(in crate::storage) struct Expiry {
    /// Not a hash table, which would move all entries at once when it grows.
    by_slot: BTreeMap<u32, u64>,
    /// Each value that expires by itself is in one of these three sets. Leases and sessions are in the first.
    by_leader_time: Deadlines,
    by_real_time: Deadlines,
    evictable: Deadlines,
    /// The keys under [`FIELD_TIMERS`], by real time.
    field_timers: Deadlines,
    /// The expiry field of [`SKIPPED`].
    pub(in crate::storage) skipped: u64,
    /// For each database: its keys in the three sets.
    expiring: [ExpiringKeys; DATABASE_COUNT as usize],
    pub(in crate::storage) leases: Leases,
    pub(in crate::storage) sessions: usize,
}

impl Expiry {
    /// Sets the expiry field of `key`, whose value is in `slot`; 0 clears it. Returns the previous one.
    pub(in crate::storage) fn set(&mut self, slot: u32, key: &[u8], expires_at: u64) -> u64 {
        let before = if expires_at > 0 { self.by_slot.insert(slot, expires_at) } else { self.by_slot.remove(&slot) };
        if key == SKIPPED {
            self.skipped = expires_at;
        }
        if key.starts_with(CLOCKS) || key == READ_LEASES || before == Some(expires_at) {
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
        let real_time = real_time_in(expires_at);
        let time = real_time.unwrap_or(expires_at);
        let deadlines = match real_time {
            None => &mut self.by_leader_time,
            Some(_) if is_evictable(expires_at) => &mut self.evictable,
            Some(_) if key.starts_with(FIELD_TIMERS) => &mut self.field_timers,
            Some(_) => &mut self.by_real_time,
        };
        if add {
            deadlines.insert((time, slot));
        } else {
            deadlines.remove(&(time, slot));
        }
        let Some((database, _)) = split_database(key) else { return };
        let Some(expiring) = self.expiring.get_mut(usize::from(database)) else { return };
        if add {
            expiring.count += 1;
            expiring.real_count += usize::from(real_time.is_some());
            expiring.deadline_sum += u128::from(time);
        } else {
            expiring.count -= 1;
            expiring.real_count -= usize::from(real_time.is_some());
            expiring.deadline_sum -= u128::from(time);
        }
    }

    /// The expiry field of the value in `slot`; 0 if it has none.
    pub(in crate::storage) fn expires_at(&self, slot: u32) -> u64 {
        self.by_slot.get(&slot).copied().unwrap_or(0)
    }

    /// The slots of the values that have expired, earliest first.
    pub(in crate::storage) fn expired(&self, now: ExpiryTime) -> impl Iterator<Item = u32> {
        let sets = [(&self.by_leader_time, now.leader), (&self.by_real_time, now.real), (&self.evictable, now.real)];
        let mut queues = sets.map(|(deadlines, now)| overdue(deadlines, now).peekable());
        std::iter::from_fn(move || {
            let earliest = (0..queues.len()).max_by_key(|number| queues[*number].peek().copied())?;
            queues[earliest].next().map(|(_, slot)| slot)
        })
    }

    /// The deadlines and slots of the evictable values, in order, from `first` on.
    pub(in crate::storage) fn evictable_from(&self, first: (u64, u32)) -> impl Iterator<Item = (u64, u32)> {
        self.evictable.range(first..).copied()
    }

    /// The earliest deadline in leader time. The keys of a lease that is gone are overdue from the start.
    pub(in crate::storage) fn next_leader_deadline(&self) -> Option<u64> {
        if self.leases.orphaned().next().is_some() { Some(1) } else { first_time(&self.by_leader_time) }
    }

    pub(in crate::storage) fn next_real_deadline(&self) -> Option<u64> {
        first_time(&self.by_real_time).into_iter().chain(first_time(&self.evictable)).min()
    }

    pub(in crate::storage) fn has_field_timers(&self) -> bool {
        !self.field_timers.is_empty()
    }

    /// The slots of the timers that are due at this real time, earliest first.
    pub(in crate::storage) fn due_field_timers(&self, now: u64) -> impl Iterator<Item = u32> {
        overdue(&self.field_timers, now).map(|(_, slot)| slot)
    }

    /// The mean deadline of a database's keys with a TTL, in leader time; `None` if there are none.
    pub(in crate::storage) fn mean_deadline(&self, database: u8) -> Option<u64> {
        let ExpiringKeys { count, real_count, deadline_sum } = self.expiring[usize::from(database)];
        let sum = deadline_sum.saturating_sub(real_count as u128 * u128::from(self.skipped));
        sum.checked_div(count as u128).map(|mean| mean as u64)
    }

    /// Number of a database's keys with a TTL.
    pub(in crate::storage) fn expiring(&self, database: u8) -> usize {
        self.expiring[usize::from(database)].count
    }

    /// Approximate memory use in bytes.
    pub(in crate::storage) fn bytes(&self) -> usize {
        let deadlines =
            self.by_leader_time.len() + self.by_real_time.len() + self.evictable.len() + self.field_timers.len();
        self.by_slot.len() * BY_SLOT_BYTES + deadlines * BY_DEADLINE_BYTES + self.leases.bytes()
    }
}

#[cfg(test)]
mod tests;
