//! The keys of one database that a user may read. **The browser finds and counts keys only through a [`Scope`]**, so it
//! cannot reveal others, nor reserved ones.
//!
//! A scope is a few ranges of the keydir, and each operation costs a few ranks for each. The index lock is held for one
//! range at a time.

use crate::replica::permissions::Permissions;
use crate::storage::files::reserved::{DATABASES, PREFIX, database_key};
use crate::storage::index::guard::IndexGuard;
use crate::storage::index::state::Located;
use crate::storage::index::store::Store;
use crate::storage::index::subsets::Subset;
use apexkv_client::user::Need;
use std::ops::Range;

/// A key and the location of its value.
pub(super) struct Found {
    /// Without the prefix of its database.
    pub(super) name: Vec<u8>,
    pub(super) located: Located,
}

/// The stored keys from `start` up to `end`, which is excluded.
#[derive(Clone)]
struct KeyRange {
    start: Vec<u8>,
    end: Option<Vec<u8>>,
}

impl KeyRange {
    fn of_prefix(prefix: &[u8]) -> KeyRange {
        KeyRange { start: prefix.to_vec(), end: successor(prefix) }
    }

    fn intersect(&self, other: &KeyRange) -> Option<KeyRange> {
        let start = (&self.start).max(&other.start);
        let end = self.end.iter().chain(&other.end).min();
        end.is_none_or(|end| start < end).then(|| KeyRange { start: start.clone(), end: end.cloned() })
    }
}

/// Returns the least key after all that start with `prefix`, if there is one.
fn successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut key = prefix[..=last].to_vec();
    key[last] += 1;
    Some(key)
}

/// Returns the prefixes of the keys that a user may read.
fn readable_prefixes(permissions: &Permissions) -> Vec<&[u8]> {
    if permissions.include(Need::ReadAll(b"")) {
        return vec![b""];
    }
    let Permissions::User(record) = permissions else { return Vec::new() };
    match &record.user {
        Some(user) if !user.disabled => {
            user.grants.iter().filter(|grant| grant.read).map(|grant| &grant.prefix[..]).collect()
        }
        _ => Vec::new(),
    }
}

#[derive(Clone)]
pub(super) struct Scope<'a> {
    store: &'a Store,
    pub(super) database: u8,
    subset: Option<Subset>,
    /// Ascending and disjoint.
    ranges: Vec<KeyRange>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(store: &'a Store, permissions: &Permissions, database: u8) -> Scope<'a> {
        let mut prefixes = readable_prefixes(permissions);
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        let mut ranges: Vec<_> =
            prefixes.iter().map(|prefix| KeyRange::of_prefix(&database_key(database, prefix))).collect();
        if database == 0 {
            let below = KeyRange { start: Vec::new(), end: Some(PREFIX.to_vec()) };
            let above = KeyRange { start: successor(PREFIX).expect("it does not end with 255"), end: None };
            ranges =
                ranges.iter().flat_map(|range| [range.intersect(&below), range.intersect(&above)]).flatten().collect();
        }
        Scope { store, database, subset: None, ranges }
    }

    /// Restricts it to a subset, or with `None` lifts that restriction.
    pub(super) fn with_subset(self, subset: Option<Subset>) -> Scope<'a> {
        Scope { subset, ..self }
    }

    pub(super) fn stored_key(&self, name: &[u8]) -> Vec<u8> {
        database_key(self.database, name).into_owned()
    }

    fn within(&self, other: &KeyRange) -> Scope<'a> {
        Scope { ranges: self.ranges.iter().filter_map(|range| range.intersect(other)).collect(), ..*self }
    }

    pub(super) fn with_prefix(&self, prefix: &[u8]) -> Scope<'a> {
        self.within(&KeyRange::of_prefix(&self.stored_key(prefix)))
    }

    pub(super) fn before(&self, name: &[u8]) -> Scope<'a> {
        self.within(&KeyRange { start: Vec::new(), end: Some(self.stored_key(name)) })
    }

    pub(super) fn starting_at(&self, name: &[u8]) -> Scope<'a> {
        self.within(&KeyRange { start: self.stored_key(name), end: None })
    }

    pub(super) fn after(&self, name: &[u8]) -> Scope<'a> {
        self.starting_at(&[name, &[0]].concat())
    }

    /// Keeps the keys after all that start with `prefix`.
    pub(super) fn after_prefix(&self, prefix: &[u8]) -> Scope<'a> {
        match successor(&self.stored_key(prefix)) {
            Some(start) => self.within(&KeyRange { start, end: None }),
            None => Scope { ranges: Vec::new(), ..*self },
        }
    }

    /// Whether a key of this name would be in one of its ranges.
    pub(super) fn covers(&self, name: &[u8]) -> bool {
        let key = self.stored_key(name);
        self.ranges.iter().any(|range| range.start <= key && range.end.as_ref().is_none_or(|end| key < *end))
    }

    fn ranks(&self, index: &IndexGuard<'_>, range: &KeyRange) -> Range<u64> {
        index.rank_in(self.subset, Some(&range.start))..index.rank_in(self.subset, range.end.as_deref())
    }

    fn at(&self, index: &IndexGuard<'_>, rank: u64) -> Option<Found> {
        let hidden = if self.database == 0 { 0 } else { DATABASES.len() + 1 };
        let entry = index.range_in(self.subset, rank..rank + 1).next()?;
        Some(Found { name: entry.key()[hidden..].to_vec(), located: entry.pin() })
    }

    pub(super) fn count(&self) -> u64 {
        self.ranges
            .iter()
            .map(|range| self.ranks(&self.store.index(), range))
            .map(|ranks| ranks.end - ranks.start)
            .sum()
    }

    /// Returns the key that `skipped` others precede.
    pub(super) fn nth(&self, mut skipped: u64) -> Option<Found> {
        for range in &self.ranges {
            let index = self.store.index();
            let ranks = self.ranks(&index, range);
            match skipped.checked_sub(ranks.end - ranks.start) {
                Some(rest) => skipped = rest,
                None => return self.at(&index, ranks.start + skipped),
            }
        }
        None
    }

    pub(super) fn first(&self) -> Option<Found> {
        self.nth(0)
    }

    pub(super) fn last(&self) -> Option<Found> {
        self.ranges.iter().rev().find_map(|range| {
            let index = self.store.index();
            self.at(&index, self.ranks(&index, range).next_back()?)
        })
    }
}
