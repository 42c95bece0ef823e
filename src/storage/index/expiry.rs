//! The expiry times of values, by keydir slot and in order of expiry. Plain data that decides nothing: a value expires only when a log
//! entry removes it.

use std::collections::{BTreeMap, BTreeSet};

/// Expiry times from here on are reserved: such a value has no deadline of its own.
const RESERVED_FROM: u64 = 1 << 63;
/// Approximate memory use of one entry in each of the two collections.
const BY_SLOT_BYTES: usize = 22;
const BY_DEADLINE_BYTES: usize = 26;

/// The expiry times of all values that have one.
#[derive(Debug, Default)]
pub(in crate::storage) struct Expiry {
    /// Not a hash table, which would move all entries at once when it grows.
    by_slot: BTreeMap<u32, u64>,
    /// Deadline and slot of each value that expires.
    by_deadline: BTreeSet<(u64, u32)>,
    /// The sum of all deadlines in `by_deadline`.
    deadline_sum: u128,
}

impl Expiry {
    /// Sets the expiry time of the value in `slot`; 0 clears it. Unless `expires` is set, the time is stored but the value never expires.
    pub(in crate::storage) fn set(&mut self, slot: u32, expires_at: u64, expires: bool) {
        let before = if expires_at > 0 { self.by_slot.insert(slot, expires_at) } else { self.by_slot.remove(&slot) };
        if let Some(before) = before
            && self.by_deadline.remove(&(before, slot))
        {
            self.deadline_sum -= u128::from(before);
        }
        if expires && (1..RESERVED_FROM).contains(&expires_at) {
            self.by_deadline.insert((expires_at, slot));
            self.deadline_sum += u128::from(expires_at);
        }
    }

    /// The expiry time of the value in `slot`; 0 if it has none.
    pub(in crate::storage) fn expires_at(&self, slot: u32) -> u64 {
        self.by_slot.get(&slot).copied().unwrap_or(0)
    }

    /// The deadlines and slots of all expiring values, earliest first.
    pub(in crate::storage) fn by_deadline(&self) -> impl Iterator<Item = (u64, u32)> {
        self.by_deadline.iter().copied()
    }

    /// The mean deadline of the expiring values; `None` if there are none.
    pub(in crate::storage) fn mean_deadline(&self) -> Option<u64> {
        self.deadline_sum.checked_div(self.by_deadline.len() as u128).map(|mean| mean as u64)
    }

    /// Number of expiring values.
    pub(in crate::storage) fn expiring(&self) -> usize {
        self.by_deadline.len()
    }

    /// Approximate memory use in bytes.
    pub(in crate::storage) fn bytes(&self) -> usize {
        self.by_slot.len() * BY_SLOT_BYTES + self.by_deadline.len() * BY_DEADLINE_BYTES
    }
}

#[cfg(test)]
mod tests;
