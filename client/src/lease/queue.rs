//! The queue of a lock: one key `NAME/<lease id in hex>` for each holder and waiter, ordered by creation. Keys and
//! order are those of etcd's Go client. Does no I/O.

use crate::lease_id::LeaseId;
use crate::watch::WatchItem;

/// A client's place in a queue.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    Holder,
    /// The keys that precede it, in order. New keys only ever join behind it.
    Behind(Vec<Vec<u8>>),
    /// Its key was deleted or overwritten.
    Gone,
}

pub(super) fn prefix(name: &[u8]) -> Vec<u8> {
    [name, b"/"].concat()
}

pub(super) fn key(name: &[u8], lease: LeaseId) -> Vec<u8> {
    [name, format!("/{lease}").as_bytes()].concat()
}

/// Returns the queue among the keys that start with `prefix`. Other keys, such as those of the lock `NAME/other`, are
/// not part of it.
pub(super) fn in_order(prefix: &[u8], mut items: Vec<WatchItem>) -> Vec<WatchItem> {
    let is_lease_id = |rest: &[u8]| (1..=16).contains(&rest.len()) && rest.iter().all(u8::is_ascii_hexdigit);
    items.retain(|item| item.key.strip_prefix(prefix).is_some_and(is_lease_id));
    items.sort_by(|a, b| (a.created, &a.key).cmp(&(b.created, &b.key)));
    items
}

/// Finds the key with the version `token` in a queue of which the first `slots` hold the lock.
pub(super) fn place(queue: Vec<WatchItem>, key: &[u8], token: u64, slots: usize) -> Place {
    match queue.iter().position(|item| item.key == key && item.version == token) {
        None => Place::Gone,
        Some(position) if position < slots => Place::Holder,
        Some(position) => Place::Behind(queue.into_iter().take(position).map(|item| item.key).collect()),
    }
}

#[cfg(test)]
mod tests;
