//! The 16 Redis databases. A key of database 0 is stored under its name, so that every protocol sees it; the others get
//! a reserved prefix. [`Txn`](crate::keyspace::txn::Txn) translates, so commands use names and views use stored keys.

use crate::keyspace::entry::Names;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::{self, database_key, is_reserved};
use crate::storage::index::store::{Store, prefix_end};

/// Returns the operation with another key.
pub(super) fn with_key<'a>(mut operation: Operation<'a>, stored_key: &'a [u8]) -> Operation<'a> {
    let (Operation::Set { key, .. }
    | Operation::Delete { key }
    | Operation::CompareAndSet { key, .. }
    | Operation::Check { key, .. }
    | Operation::Present { key }
    | Operation::SetWithLife { key, .. }
    | Operation::Remove { key }
    | Operation::End { key, .. }) = &mut operation;
    *key = stored_key;
    operation
}

/// Returns the first stored keys after `after` that start with `prefix`, which selects the database: at most `limit`,
/// of about `bytes_max`.
pub(crate) fn stored_keys(store: &Store, prefix: &[u8], after: &[u8], limit: usize, bytes_max: usize) -> Names {
    let mut keys = Vec::new();
    let has_more = copy_keys(store, prefix, after, limit, bytes_max, &mut |key| keys.push(key.into()));
    (keys, has_more)
}

/// Like [`stored_keys`], but lends the keys to `copy`, under the lock of the index. Returns whether more follow.
pub(super) fn copy_keys(
    store: &Store,
    prefix: &[u8],
    after: &[u8],
    limit: usize,
    bytes_max: usize,
    copy: &mut dyn FnMut(&[u8]),
) -> bool {
    let mut count = 0;
    let mut bytes = 0;
    store.visit_keys(prefix, after, |key| {
        count += 1;
        bytes += size_of::<Box<[u8]>>() + key.len();
        let fits = count == 1 || (count <= limit && bytes <= bytes_max);
        if fits {
            copy(key);
        }
        fits
    })
}

/// Returns the number of keys that [`stored_keys`] would find without limits.
pub(super) fn count_after(store: &Store, prefix: &[u8], after: &[u8]) -> u64 {
    let successor = [after, &[0]].concat();
    let start = prefix.max(&successor);
    let end = prefix_end(prefix);
    if !is_reserved(prefix) {
        let (_, count) = store.count_between(start, end.as_deref());
        return count;
    }
    let index = store.index();
    index.rank_in(None, end.as_deref()).saturating_sub(index.rank(start))
}

/// Returns the last key that [`stored_keys`] would find without limits.
pub(super) fn last_key(store: &Store, prefix: &[u8]) -> Option<Box<[u8]>> {
    let index = store.index();
    let last_before = |end: Option<&[u8]>| {
        let rank = index.rank_in(None, end).checked_sub(1)?;
        index.range(rank..rank + 1).next().map(|entry| Box::<[u8]>::from(entry.key()))
    };
    let last = last_before(prefix_end(prefix).as_deref())?;
    let last = if is_reserved(&last) && !is_reserved(prefix) { last_before(Some(reserved::PREFIX))? } else { last };
    last.starts_with(prefix).then_some(last)
}

/// Returns the number of keys in a database.
pub(crate) fn key_count(store: &Store, database: u8) -> u64 {
    if database == 0 {
        return store.keys();
    }
    let index = store.index();
    index.rank(&database_key(database + 1, &[])) - index.rank(&database_key(database, &[]))
}
