//! Which keys belong to which lease. Plain data, derived from the expiry fields of the keys, so every node has it and a
//! new leader can finish what the previous one began.

use std::collections::BTreeSet;

/// Approximate memory use of one entry of a set.
const LEASE_BYTES: usize = 14;
const KEY_BYTES: usize = 26;
/// Keys in one entry for a lease that is split.
const SPLIT_KEYS_MAX: usize = 64;
/// The search for leases that fit ends after it has passed over this many rounds' worth of keys. It runs on the Raft
/// thread.
const SKIPPED_ROUNDS_MAX: usize = 8;

/// The leases and their keys.
#[derive(Debug, Default)]
pub(in crate::storage) struct Leases {
    granted: BTreeSet<u64>,
    /// The lease id and keydir slot of each leased key.
    keys: BTreeSet<(u64, u32)>,
    /// The ids that have keys but no lease. These keys are *orphans*, which the leader must delete.
    orphaned: BTreeSet<u64>,
}

impl Leases {
    /// Records whether the lease `id` exists.
    pub(super) fn set_granted(&mut self, id: u64, exists: bool) {
        if exists {
            self.granted.insert(id);
        } else {
            self.granted.remove(&id);
        }
        self.update_orphaned(id);
    }

    /// Records whether the key in `slot` belongs to the lease `id`.
    pub(super) fn set_attached(&mut self, id: u64, slot: u32, is_attached: bool) {
        if is_attached {
            self.keys.insert((id, slot));
        } else {
            self.keys.remove(&(id, slot));
        }
        self.update_orphaned(id);
    }

    fn update_orphaned(&mut self, id: u64) {
        let is_orphaned = !self.granted.contains(&id) && self.slots_of(id).next().is_some();
        if is_orphaned {
            self.orphaned.insert(id);
        } else {
            self.orphaned.remove(&id);
        }
    }

    /// The keydir slots of a lease's keys.
    pub(super) fn slots_of(&self, id: u64) -> impl Iterator<Item = u32> {
        self.slots_from(id, 0)
    }

    /// The keydir slots of a lease's keys, from the slot `from` on.
    pub(super) fn slots_from(&self, id: u64, from: u32) -> impl Iterator<Item = u32> {
        self.keys.range((id, from)..=(id, u32::MAX)).map(|(_, slot)| *slot)
    }

    /// The ids that have keys but no lease.
    pub(super) fn orphaned(&self) -> impl Iterator<Item = u64> {
        self.orphaned.iter().copied()
    }

    pub(super) fn count(&self) -> usize {
        self.granted.len()
    }

    /// Approximate memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        (self.granted.len() + self.orphaned.len()) * LEASE_BYTES + self.keys.len() * KEY_BYTES
    }
}

/// Keys whose lease is gone, each with its version.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Orphans {
    pub(crate) lease: u64,
    pub(crate) keys: Vec<(Box<[u8]>, u64)>,
}

impl Orphans {
    fn new(lease: u64, keys: &[(&[u8], u64)]) -> Orphans {
        Orphans { lease, keys: keys.iter().map(|&(key, version)| (key.into(), version)).collect() }
    }
}

/// Chooses the orphans of one round of deletions: at most `keys_max` keys of `bytes_max` bytes in total. Each result
/// becomes one entry. A key that is longer than `bytes_max` is skipped.
///
/// A lease is split only if it does not fit into a round of its own. It then gets what the others leave of the round,
/// so that it delays no lock, and small entries, because one overwritten key makes a whole entry fail.
pub(super) fn choose_orphans<'a>(
    leases: impl Iterator<Item = (u64, impl Iterator<Item = (&'a [u8], u64)>)>,
    keys_max: usize,
    bytes_max: usize,
) -> Vec<Orphans> {
    let mut round = Vec::new();
    let mut keys_left = keys_max;
    let mut bytes_left = bytes_max;
    let mut oversized = None;
    let mut skipped = 0;
    for (lease, keys) in leases {
        let keys: Vec<_> = keys.filter(|(key, _)| key.len() <= bytes_max).take(keys_max + 1).collect();
        let bytes: usize = keys.iter().map(|(key, _)| key.len()).sum();
        if keys.len() <= keys_left && bytes <= bytes_left {
            keys_left -= keys.len();
            bytes_left -= bytes;
            if !keys.is_empty() {
                round.push(Orphans::new(lease, &keys));
            }
            continue;
        }
        skipped += keys.len();
        if keys.len() > keys_max || bytes > bytes_max {
            oversized.get_or_insert((lease, keys));
        }
        if keys_left == 0 || skipped > SKIPPED_ROUNDS_MAX * keys_max {
            break;
        }
    }
    if let Some((lease, keys)) = oversized {
        let mut count = 0;
        for (key, _) in keys.iter().take(keys_left) {
            if key.len() > bytes_left {
                break;
            }
            bytes_left -= key.len();
            count += 1;
        }
        round.extend(keys[..count].chunks(SPLIT_KEYS_MAX).map(|keys| Orphans::new(lease, keys)));
    }
    round
}

#[cfg(test)]
mod tests;
