//! The expiry times of values, by keydir slot and in order of expiry. Plain data that decides nothing: a value expires only when a log
//! entry removes it.

use std::collections::{BTreeMap, BTreeSet};

/// Expiry times from here on are reserved: such a value has no deadline of its own.
const DEADLINES: u64 = 1 << 63;
/// Approximate memory use of one entry in each of the two collections.
const LIFE_BYTES: usize = 22;
const END_BYTES: usize = 26;

/// The expiry times of all values that have one.
#[derive(Debug, Default)]
pub(in crate::storage) struct Expiry {
    /// Not a hash table, which would move all entries at once when it grows.
    lives: BTreeMap<u32, u64>,
    /// Deadline and slot of each value that expires.
    ends: BTreeSet<(u64, u32)>,
    /// The sum of all deadlines in `by_deadline`.
    deadline_sum: u128,
}

impl Expiry {
    /// Sets the expiry time of the value in `slot`; 0 clears it. Unless `expires` is set, the time is stored but the value never expires.
    pub(in crate::storage) fn set(&mut self, slot: u32, life: u64, ends: bool) {
        let before = if life > 0 { self.lives.insert(slot, life) } else { self.lives.remove(&slot) };
        if let Some(before) = before
            && self.ends.remove(&(before, slot))
        {
            self.deadline_sum -= u128::from(before);
        }
        if ends && (1..DEADLINES).contains(&life) {
            self.ends.insert((life, slot));
            self.deadline_sum += u128::from(life);
        }
    }

    /// The expiry time of the value in `slot`; 0 if it has none.
    pub(in crate::storage) fn life(&self, slot: u32) -> u64 {
        self.lives.get(&slot).copied().unwrap_or(0)
    }

    /// The deadlines and slots of all expiring values, earliest first.
    pub(in crate::storage) fn ends(&self) -> impl Iterator<Item = (u64, u32)> {
        self.ends.iter().copied()
    }

    /// The mean deadline of the expiring values; `None` if there are none.
    pub(in crate::storage) fn mean_deadline(&self) -> Option<u64> {
        self.deadline_sum.checked_div(self.ends.len() as u128).map(|mean| mean as u64)
    }

    /// Number of expiring values.
    pub(in crate::storage) fn ending(&self) -> usize {
        self.ends.len()
    }

    /// Approximate memory use in bytes.
    pub(in crate::storage) fn bytes(&self) -> usize {
        self.lives.len() * LIFE_BYTES + self.ends.len() * END_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_has_one_life_and_stands_once_in_the_order() {
        let mut expiry = Expiry::default();
        for (slot, life) in [(1, 30), (2, 20), (1, 10), (3, 5), (3, 0), (4, DEADLINES), (2, 20)] {
            expiry.set(slot, life, true);
        }
        expiry.set(5, 1, false);
        assert!(expiry.ends().eq([(10, 1), (20, 2)]));
        assert_eq!([1, 2, 3, 4, 5].map(|slot| expiry.life(slot)), [10, 20, 0, DEADLINES, 1]);
        [1, 2, 4, 5].iter().for_each(|slot| expiry.set(*slot, 0, true));
        assert!(expiry.lives.is_empty() && expiry.ends.is_empty());
    }
}
