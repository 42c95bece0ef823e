//! Ordered views of the keys of queues and of locks, so that the data browser finds them among millions of others.
//! Plain data, derived from the keys. A string without a lease is in neither.

use crate::storage::files::reserved::lease_in;
use crate::storage::files::value_type::ValueType;
use crate::storage::index::ordered::Ordered;

/// The keys that have an ordered view of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subset {
    /// Lists, sorted sets and streams.
    Queues,
    /// The keys of holders and waiters; see [`lock_prefix`].
    Locks,
}

impl Subset {
    /// Returns the subset of a key, given its type and its expiry field.
    pub(super) fn of(key: &[u8], typed: Option<ValueType>, expires_at: u64) -> Option<Subset> {
        if matches!(typed, Some(ValueType::List | ValueType::SortedSet | ValueType::Stream)) {
            return Some(Subset::Queues);
        }
        lock_prefix(key, lease_in(expires_at)?).map(|_| Subset::Locks)
    }
}

/// Returns `NAME/` if `key` is `NAME/` and the id of its own lease in hexadecimal. The lock recipes of ApexKV and etcd
/// make such keys.
pub(crate) fn lock_prefix(key: &[u8], lease: u64) -> Option<&[u8]> {
    let digits = lease.checked_ilog(16)? as usize + 1;
    let (prefix, id) = key.split_at(key.len().checked_sub(digits)?);
    if !prefix.ends_with(b"/") {
        return None;
    }
    let id = u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok()?;
    (id == lease).then_some(prefix)
}

/// The keydir slots of each subset, in the order of their keys.
#[derive(Debug, Default)]
pub(super) struct Subsets([Ordered; 2]);

impl Subsets {
    pub(super) fn get(&self, subset: Subset) -> &Ordered {
        &self.0[subset as usize]
    }

    /// Moves the key in `slot` from one subset to another.
    pub(super) fn change<'a>(
        &mut self,
        slot: u32,
        from: Option<Subset>,
        to: Option<Subset>,
        key_of: &impl Fn(u32) -> &'a [u8],
    ) {
        if from == to {
            return;
        }
        if let Some(from) = from {
            self.0[from as usize].remove(key_of(slot), key_of);
        }
        if let Some(to) = to {
            self.0[to as usize].insert(slot, key_of);
        }
    }

    /// Approximate memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(Ordered::bytes).sum()
    }
}

#[cfg(test)]
mod tests;
