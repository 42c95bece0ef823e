//! Reads the elements of a large collection: those in the index, corrected by a [`Delta`].
//!
//! **Each access to the index checks, under the same lock, that the head which named the id still has its version.**
//! Entries are applied while a command runs, and the ranks in a delta hold only for that version.

mod cache;
pub(crate) mod delta;
mod prefix_sums;

use crate::keyspace::elements::cache::CheckedState;
use crate::keyspace::elements::delta::{BLOCK_MAX, Delta, ElementChange, abbreviate};
use crate::keyspace::entry::{EntryValue, Key};
use crate::keyspace::stop::Stop;
use crate::service::replies::reply::{Reply, StoredValue};
use crate::storage::files::reserved::{IdKey, element_prefix};
use crate::storage::index::element_page::ElementPage;
use crate::storage::index::guard::IndexGuard;
use crate::storage::index::state::Located;
use crate::storage::index::store::Store;
use smallvec::SmallVec;
use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

/// The number of elements that are taken from the index while its lock is held once.
const ELEMENTS_PER_LOCK: usize = 512;

/// An element of a collection. Its value is read only on demand.
#[derive(Clone, Debug)]
pub(crate) struct Element {
    /// The key with its [`element_prefix`].
    pub(super) stored_key: Vec<u8>,
    pub(super) value: EntryValue,
}

impl Element {
    pub(crate) fn key(&self) -> &[u8] {
        &self.stored_key[size_of::<IdKey>()..]
    }

    /// Returns the length of the value.
    pub(crate) fn len(&self) -> usize {
        self.value.len()
    }

    /// Converts the value into a reply, without reading it.
    pub(crate) fn reply(self) -> Reply<'static> {
        let len = self.len();
        self.reply_range(0..len)
    }

    /// Like [`Element::reply`], for a part of the value.
    pub(crate) fn reply_range(self, range: Range<usize>) -> Reply<'static> {
        match self.value {
            EntryValue::InMemory(bytes) if range.len() < bytes.len() => Reply::bytes(&bytes[range]),
            EntryValue::InMemory(bytes) => Reply::Bytes(Arc::unwrap_or_clone(bytes).into()),
            EntryValue::Stored(located) => {
                let range = range.start as u32..range.end as u32;
                Reply::Stored(StoredValue { key: self.stored_key.into(), range, located })
            }
        }
    }
}

/// The stored head from which a command has learnt the id of a collection.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub(crate) store: &'a Store,
    pub(crate) key: &'a Key,
    pub(crate) version: u64,
}

pub(crate) struct Elements<'a> {
    pub(crate) id: u64,
    /// `None` if the id is new, and so has no stored elements.
    pub(crate) origin: Option<Origin<'a>>,
    pub(crate) delta: &'a Delta,
}

/// A key that is built for a lookup. Most need no allocation.
pub(crate) type ShortKey = SmallVec<u8, 96>;

pub(crate) fn join_key<const N: usize>(parts: [&[u8]; N]) -> ShortKey {
    let mut key = ShortKey::new();
    for part in parts {
        key.extend_from_slice_copy(part);
    }
    key
}

/// Consecutive elements of a visit.
pub(super) enum PagePart {
    /// One element of the delta, with its stored key and its value.
    Changed(Key, Arc<Vec<u8>>),
    /// These positions in the page.
    Stored(Range<usize>),
}

/// Consecutive elements.
enum Part<'a> {
    /// One element of the delta, with its stored key and its value.
    Changed(&'a Key, &'a Arc<Vec<u8>>),
    /// The stored elements with these ranks among the stored ones.
    Stored(Range<u64>),
}

impl Elements<'_> {
    /// Reads the index, or returns the default if nothing is stored. If the head has changed, the command must run
    /// again.
    fn read<T: Default>(&self, read: impl FnOnce(&IndexGuard<'_>) -> T) -> Result<T, Stop> {
        let Some(Origin { store, key, version }) = self.origin else { return Ok(T::default()) };
        let index = store.index();
        let applied = store.applied();
        if self.delta.checked.get().is_none_or(|checked| checked.applied != applied) {
            let is_current = index.version(key) == version;
            if !is_current {
                return Err(Stop::KeyBusy(Arc::clone(key)));
            }
            self.delta.checked.set(Some(CheckedState { applied, start: None }));
        }
        Ok(read(&index))
    }

    /// Within [`Elements::read`]: returns the rank of the first element among all keys.
    fn start(&self, index: &IndexGuard<'_>) -> u64 {
        let mut checked = self.delta.checked.get().expect("the read has checked the head");
        let start = *checked.start.get_or_insert_with(|| index.rank(&element_prefix(self.id)));
        self.delta.checked.set(Some(checked));
        start
    }

    /// Returns the number of stored elements with lesser keys.
    fn stored_rank(&self, stored_key: &[u8]) -> Result<u64, Stop> {
        self.read(|index| index.rank(stored_key) - self.start(index))
    }

    fn stored_rank_of(&self, change: &ElementChange) -> Result<u64, Stop> {
        if let Some(rank) = change.stored_rank.get() {
            return Ok(u64::from(*rank));
        }
        let rank = self.stored_rank(&change.stored_key)?;
        change.stored_rank.get_or_init(|| rank as u32);
        Ok(rank)
    }

    fn stored_key(&self, key: &[u8]) -> ShortKey {
        join_key([&element_prefix(self.id), key])
    }

    fn stored_len(&self) -> Result<u64, Stop> {
        let mut cache = self.delta.stored.borrow_mut();
        if let Some(len) = cache.len {
            return Ok(len);
        }
        let len = self.read(|index| index.element_count(self.id))?;
        cache.len = Some(len);
        Ok(len)
    }

    /// Returns the keys and locations of the stored elements with these ranks, which must exist.
    fn stored_range(&self, ranks: Range<u64>) -> Result<Vec<(Vec<u8>, Located)>, Stop> {
        let found: Vec<_> = self.read(|index| {
            let before = self.start(index);
            index
                .range(before + ranks.start..before + ranks.end)
                .map(|entry| (entry.key().to_vec(), entry.pin()))
                .collect()
        })?;
        assert_eq!(
            found.len() as u64,
            ranks.end - ranks.start,
            "collection {} has the elements that it has counted",
            self.id
        );
        Ok(found)
    }

    /// Like [`Elements::stored_range`] for one element, through the cache.
    fn stored_at(&self, rank: u64) -> Result<(Vec<u8>, Located), Stop> {
        let len = self.stored_len()?;
        let mut cache = self.delta.stored.borrow_mut();
        if cache.select(rank).is_none() {
            let ranks = cache.ranks_to_read(rank, len);
            cache.keep(ranks.start, self.stored_range(ranks)?, len);
        }
        Ok(cache.select(rank).expect("it has just been read").clone())
    }

    pub(super) fn len(&self) -> Result<u64, Stop> {
        Ok(self.stored_len()?.strict_add_signed(self.delta.weight()))
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Element>, Stop> {
        let stored_key = self.stored_key(key);
        let value = match self.delta.get(&stored_key) {
            Some(change) => change.value.clone().map(EntryValue::InMemory),
            None => self.read(|index| index.lookup(&stored_key))?.map(EntryValue::Stored),
        };
        Ok(value.map(|value| Element { stored_key: stored_key.to_vec(), value }))
    }

    pub(super) fn contains(&self, key: &[u8]) -> Result<bool, Stop> {
        let stored_key = self.stored_key(key);
        match self.delta.get(&stored_key) {
            Some(change) => Ok(change.value.is_some()),
            None => self.read(|index| index.stored_bytes(&stored_key).is_some()),
        }
    }

    pub(super) fn rank(&self, key: &[u8]) -> Result<u64, Stop> {
        let stored_key = self.stored_key(key);
        let rank = self.stored_rank(&stored_key)?;
        Ok(rank.strict_add_signed(self.delta.weight_before(&stored_key)))
    }

    /// Passes `count` elements from rank `first` on to `take`. They must exist.
    fn walk(&self, first: u64, count: u64, mut take: impl FnMut(Part<'_>) -> Result<(), Stop>) -> Result<(), Stop> {
        if count == 0 {
            return Ok(());
        }
        let stored_rank = |change: &ElementChange| self.stored_rank_of(change);
        let (mut next_stored, mut changes) = self.delta.seek(first, stored_rank)?;
        let mut taken = 0;
        let mut removals = 0;
        while taken < count {
            // A script that reads a range again and again must not pass all that it has removed there each time.
            if removals == BLOCK_MAX {
                (next_stored, changes) = self.delta.seek(first + taken, stored_rank)?;
                removals = 0;
            }
            let unchanged = match changes.peek() {
                Some(change) => stored_rank(change)? - next_stored,
                None => u64::MAX,
            };
            if let Some(change) = changes.next_if(|_| unchanged == 0) {
                if let Some(value) = &change.value {
                    take(Part::Changed(&change.stored_key, value))?;
                    taken += 1;
                } else {
                    removals += 1;
                }
                next_stored += u64::from(change.is_stored);
                continue;
            }
            let size = unchanged.min(count - taken).min(ELEMENTS_PER_LOCK as u64);
            take(Part::Stored(next_stored..next_stored + size))?;
            next_stored += size;
            taken += size;
        }
        Ok(())
    }

    /// Returns `count` elements from rank `first` on. They must exist.
    pub(super) fn range(&self, first: u64, count: usize) -> Result<Vec<Element>, Stop> {
        let mut found = Vec::with_capacity(count);
        let element = |(stored_key, located)| Element { stored_key, value: EntryValue::Stored(located) };
        self.walk(first, count as u64, |part| {
            match part {
                Part::Changed(key, value) => {
                    found.push(Element { stored_key: key.to_vec(), value: EntryValue::InMemory(Arc::clone(value)) })
                }
                Part::Stored(ranks) if ranks.end - ranks.start == 1 => {
                    found.push(element(self.stored_at(ranks.start)?))
                }
                Part::Stored(ranks) => found.extend(self.stored_range(ranks)?.into_iter().map(element)),
            }
            Ok(())
        })?;
        Ok(found)
    }

    /// Fills `page` with the stored elements among these ranks, which must exist. Returns the order of all elements.
    pub(super) fn fill(&self, ranks: Range<u64>, page: &mut ElementPage) -> Result<SmallVec<PagePart, 2>, Stop> {
        page.clear();
        let mut parts = SmallVec::new();
        self.walk(ranks.start, ranks.end - ranks.start, |part| {
            parts.push(match part {
                Part::Changed(key, value) => PagePart::Changed(Arc::clone(key), Arc::clone(value)),
                Part::Stored(ranks) => PagePart::Stored(self.read(|index| {
                    let before = self.start(index);
                    page.extend(index, before + ranks.start..before + ranks.end)
                })?),
            });
            Ok(())
        })?;
        Ok(parts)
    }

    /// Prepares the change that gives an element this value. Also returns the length of its present value, if it
    /// exists.
    pub(crate) fn prepare(
        &self,
        key: &[u8],
        value: Option<Vec<u8>>,
        run: u64,
    ) -> Result<(ElementChange, Option<usize>), Stop> {
        let stored_key = self.stored_key(key);
        let value = value.map(Arc::new);
        if let Some(change) = self.delta.get(&stored_key) {
            let length = change.value.as_ref().map(|value| value.len());
            return Ok((ElementChange { run, value, ..change.clone() }, length));
        }
        let length = |located: &Located| located.value_bytes as usize;
        let (stored_rank, length) = match self.delta.stored.borrow().find(&stored_key) {
            Some((rank, located)) => (OnceCell::from(rank as u32), located.map(length)),
            None => (OnceCell::new(), self.read(|index| index.stored_bytes(&stored_key))?),
        };
        Ok((
            ElementChange {
                stored_key: stored_key[..].into(),
                abbreviation: abbreviate(&stored_key),
                stored_rank,
                is_stored: length.is_some(),
                run,
                value,
            },
            length,
        ))
    }
}
