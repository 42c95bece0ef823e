//! Which keys belong to which lease. Plain data, derived from the expiry fields of the keys, so every node has it and a new leader can
//! finish what the previous one began.

use std::collections::BTreeSet;

/// Approximate memory use of one entry of a set.
const LEASE_BYTES: usize = 14;
const KEY_BYTES: usize = 26;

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
        _ = if exists { self.granted.insert(id) } else { self.granted.remove(&id) };
        self.update_orphaned(id);
    }

    /// Records whether the key in `slot` belongs to the lease `id`.
    pub(super) fn set_attached(&mut self, id: u64, slot: u32, is_attached: bool) {
        _ = if is_attached { self.keys.insert((id, slot)) } else { self.keys.remove(&(id, slot)) };
        self.update_orphaned(id);
    }

    fn update_orphaned(&mut self, id: u64) {
        let is_orphaned = !self.granted.contains(&id) && self.slots_of(id).next().is_some();
        _ = if is_orphaned { self.orphaned.insert(id) } else { self.orphaned.remove(&id) };
    }

    /// The keydir slots of a lease's keys.
    pub(super) fn slots_of(&self, id: u64) -> impl Iterator<Item = u32> {
        self.keys.range((id, 0)..=(id, u32::MAX)).map(|(_, slot)| *slot)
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

/// Chooses the orphans of one round of deletions: at most `keys_max` keys of `bytes_max` bytes in total. A lease is split only if it does
/// not fit into a round of its own. A key that is longer than `bytes_max` is skipped.
pub(super) fn choose_orphans<'a>(
    leases: impl Iterator<Item = (u64, impl Iterator<Item = (&'a [u8], u64)>)>,
    keys_max: usize,
    bytes_max: usize,
) -> Vec<Orphans> {
    let (mut round, mut count, mut bytes) = (Vec::new(), 0, 0);
    for (lease, keys) in leases {
        let mut fitting = keys.filter(|(key, _)| key.len() <= bytes_max).take_while(|(key, _)| {
            (count, bytes) = (count + 1, bytes + key.len());
            count <= keys_max && bytes <= bytes_max
        });
        let keys: Vec<_> = fitting.by_ref().map(|(key, version)| (key.into(), version)).collect();
        let is_full = count > keys_max || bytes > bytes_max;
        if !keys.is_empty() && (!is_full || round.is_empty()) {
            round.push(Orphans { lease, keys });
        }
        if is_full {
            break;
        }
    }
    round
}

#[cfg(test)]
mod tests;
