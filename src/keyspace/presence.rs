//! Which of the keys that a run has used exist, in key order. It corrects the names and the count of the store.

use crate::keyspace::cells::{Cell, Key};
use crate::keyspace::entry::Names;
use crate::storage::files::reserved::split_database;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// A page of stored names grows by up to this many for those that were removed, so that a small limit does not make
/// skipping them slow.
const SKIPPED_NAMES_PER_PAGE: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct Presence(BTreeMap<u8, DatabasePresence>);

impl Presence {
    /// Takes the present state of a cell.
    pub(super) fn note(&mut self, cell: &Cell) {
        if !cell.key.is_empty()
            && let Some((database, _)) = split_database(&cell.key)
        {
            self.of(database).note(cell);
        }
    }

    pub(super) fn of(&mut self, database: u8) -> &mut DatabasePresence {
        self.0.entry(database).or_default()
    }
}

#[derive(Debug, Default)]
pub(super) struct DatabasePresence {
    existing: BTreeSet<Key>,
    absent: BTreeSet<Key>,
    /// How many more keys exist than are stored.
    pub(super) added: i64,
    /// A prefix, and a key up to which the run has removed all stored keys with it. A script that removes the first
    /// page until none is left would otherwise pass them all each time.
    emptied: Option<(Key, Key)>,
}

impl DatabasePresence {
    fn note(&mut self, cell: &Cell) {
        let was_existing = self.existing.remove(&cell.key);
        let was_absent = self.absent.remove(&cell.key);
        let existed = was_existing || (!was_absent && cell.version > 0);
        let exists = cell.state.entry.is_some();
        let keys = if exists { &mut self.existing } else { &mut self.absent };
        keys.insert(Arc::clone(&cell.key));
        self.added += i64::from(exists) - i64::from(existed);
    }

    /// Returns the first keys after `after` that start with `prefix`: at most `limit`, and fewer if they are long.
    /// `stored` returns up to some number of such keys from the store, after a key.
    pub(super) fn names(
        &mut self,
        prefix: &[u8],
        after: &[u8],
        limit: usize,
        bytes_max: usize,
        mut stored: impl FnMut(&[u8], usize) -> Vec<Box<[u8]>>,
    ) -> Names {
        let mut last: Box<[u8]> = match &self.emptied {
            Some((emptied, end)) if **emptied == *prefix => after.max(&end[..]).into(),
            _ => after.into(),
        };
        let is_from_start = after < prefix || split_database(after).is_some_and(|(_, name)| name.is_empty());
        let mut names = Vec::new();
        let mut bytes = 0;
        let mut skipped = 0;
        let mut more = true;
        while more && names.len() <= limit && bytes < bytes_max {
            let page = stored(&last, limit.saturating_add(1 + skipped.min(SKIPPED_NAMES_PER_PAGE)));
            more = !page.is_empty();
            last = page.last().cloned().unwrap_or(last);
            for name in page {
                let Some(removed) = self.absent.get(&*name) else {
                    bytes += name.len();
                    names.push(name);
                    continue;
                };
                skipped += 1;
                if is_from_start && names.is_empty() {
                    self.emptied = Some((prefix.into(), Arc::clone(removed)));
                }
            }
        }
        let start = if after < prefix { Bound::Included(prefix) } else { Bound::Excluded(after) };
        let own = self.existing.range::<[u8], _>((start, Bound::Unbounded));
        let own = own.take_while(|key| key.starts_with(prefix) && (!more || key[..] <= *last));
        names.extend(own.take(limit.saturating_add(1)).map(|key| Box::from(&key[..])));
        names.sort();
        names.dedup();
        let more = more || names.len() > limit;
        names.truncate(limit);
        (names, more)
    }
}
