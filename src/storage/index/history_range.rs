//! Reads a range of keys as it was at one revision, page by page, while writes go on. Each page is taken from the
//! current state, and the changes since that revision are undone with the [`history`](super::history).

use crate::storage::files::reserved::is_reserved;
use crate::storage::index::history::{ChangeId, Compacted};
use crate::storage::index::store::{Page, Store};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Approximate memory use of an entry of the undo map, without its key.
const UNDO_ENTRY_BYTES: usize = 80;

/// Some of the clients' keys. A prefix covers only database 0, although the history also has the keys of the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyRange {
    Key(Box<[u8]>),
    Prefix(Box<[u8]>),
    /// The keys from `start` up to `end`, which is excluded.
    Span {
        start: Box<[u8]>,
        end: Option<Box<[u8]>>,
    },
}

impl KeyRange {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeyRange::Key(only) => key == &**only,
            KeyRange::Prefix(prefix) => key.starts_with(prefix) && !is_reserved(key),
            KeyRange::Span { start, end } => *key >= **start && is_before(key, end.as_deref()) && !is_reserved(key),
        }
    }

    /// The length of its key, prefix or bounds.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            KeyRange::Key(bytes) | KeyRange::Prefix(bytes) => bytes.len(),
            KeyRange::Span { start, end } => start.len() + end.as_ref().map_or(0, |end| end.len()),
        }
    }

    /// The bytes with which all its keys start.
    pub(crate) fn prefix(&self) -> &[u8] {
        match self {
            KeyRange::Key(bytes) | KeyRange::Prefix(bytes) => bytes,
            KeyRange::Span { start, end } => covering_prefix(start, end.as_deref()),
        }
    }
}

fn is_before(key: &[u8], end: Option<&[u8]>) -> bool {
    end.is_none_or(|end| key < end)
}

/// Returns the longest prefix of all keys in a span: `/a/` for the one from `/a/` to `/a0`.
fn covering_prefix<'a>(start: &'a [u8], end: Option<&[u8]>) -> &'a [u8] {
    let with_highest_bytes = |length: usize| {
        let highest = start[length..].iter().take_while(|byte| **byte == u8::MAX).count();
        &start[..length + highest]
    };
    let Some(end) = end else { return with_highest_bytes(0) };
    let common = start.iter().zip(end).take_while(|(one, other)| one == other).count();
    match (start.get(common), &end[common..]) {
        (Some(low), [high]) if low.checked_add(1) == Some(*high) => with_highest_bytes(common + 1),
        _ => &start[..common],
    }
}

/// The last key that a page covers.
#[derive(Debug)]
pub(crate) struct PageEnd(Box<[u8]>);

/// The progress of reading one range at one revision. It pins no file.
#[derive(Debug)]
pub(crate) struct RangeAt {
    revision: u64,
    /// The keys that are read at `revision + 1` instead.
    ahead: Vec<KeyRange>,
    /// The reader needs no more than the first this many keys.
    wanted: usize,
    /// The keys up to this one have been returned. Empty before the first page.
    cursor: Box<[u8]>,
    /// For the keys after the cursor that existed at `revision`: their first change after it, if that is not after
    /// `undone`.
    undo: BTreeMap<Box<[u8]>, ChangeId>,
    undo_bytes: usize,
    undone: u64,
}

impl RangeAt {
    /// Starts a read at `revision`, which must be applied.
    pub(crate) fn new(revision: u64) -> RangeAt {
        RangeAt {
            revision,
            ahead: Vec::new(),
            wanted: usize::MAX,
            cursor: Box::default(),
            undo: BTreeMap::new(),
            undo_bytes: 0,
            undone: revision,
        }
    }

    /// Reads the keys in `ahead` at the next revision, which must be applied. That shows the state in the middle of a
    /// transaction.
    pub(crate) fn with_ahead(self, ahead: Vec<KeyRange>) -> RangeAt {
        RangeAt { ahead, ..self }
    }

    /// Bounds the memory of a reader that ignores all but the first `wanted` keys.
    pub(crate) fn with_limit(self, wanted: usize) -> RangeAt {
        RangeAt { wanted, ..self }
    }

    /// Whether the read shows what the entry `revision` did to a key.
    fn shows(&self, key: &[u8], revision: u64) -> bool {
        revision <= self.revision
            || (revision == self.revision + 1 && self.ahead.iter().any(|range| range.contains(key)))
    }

    /// Returns the number of clients' keys from `start` up to `end`. It comes from ranks, so it costs nothing for
    /// unchanged keys.
    pub(crate) fn count(&self, store: &Store, start: &[u8], end: Option<&[u8]>) -> Result<u64, Compacted> {
        let (applied, count) = store.count_between(start, end);
        let mut added = 0;
        store.history().read(self.revision + 1, applied, |change| {
            let key = change.key();
            if key >= start && is_before(key, end) && !is_reserved(key) && !self.shows(key, change.revision()) {
                added += change.added_keys();
            }
            ControlFlow::Continue(())
        })?;
        Ok(count.strict_sub_signed(added))
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Approximate memory use in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.cursor.len() + self.undo_bytes
    }

    /// Returns the next page, and its end for [`RangeAt::advance`]. The limits are those of [`Store::scan`]. A page may
    /// be empty although more follow.
    pub(crate) fn peek(
        &mut self,
        store: &Store,
        range: &KeyRange,
        max_keys: usize,
        max_bytes: usize,
        keys_only: bool,
    ) -> Result<(Page, PageEnd), Compacted> {
        let current = match range {
            KeyRange::Key(key) => match store.lookup(key) {
                Some(found) => Page { entries: vec![(key.clone(), found)], more: false },
                None => Page::default(),
            },
            KeyRange::Prefix(prefix) => store.scan(prefix, &self.cursor, max_keys, max_bytes, keys_only),
            KeyRange::Span { start, end } => store.scan_while(
                start,
                |key| is_before(key, end.as_deref()),
                &self.cursor,
                max_keys,
                max_bytes,
                keys_only,
            ),
        };
        // After the scan, so that every change that it has seen is undone.
        self.extend_undo(store, range)?;
        // The scan says nothing about the keys after this one.
        let end = if current.more { current.entries.last().map(|(key, _)| key.clone()) } else { None };
        let mut unchanged =
            current.entries.into_iter().filter(|(key, found)| self.shows(key, found.version)).peekable();
        let mut changed = self.undo.iter().take_while(|(key, _)| end.as_ref().is_none_or(|end| *key <= end)).peekable();
        let mut page = Page { entries: Vec::new(), more: current.more };
        let mut bytes = 0;
        loop {
            let next_changed = changed.peek().map(|(key, _)| *key);
            let next_unchanged = unchanged.next_if(|(key, _)| next_changed.is_none_or(|changed| key <= changed));
            let (key, found) = match next_unchanged {
                Some((key, found)) => {
                    // A key that has changed after the scan is in both lists, with the same value.
                    if next_changed == Some(&key) {
                        changed.next();
                    }
                    (key, found)
                }
                None => {
                    let Some((key, change)) = changed.next() else { break };
                    let found = store.history().before(*change)?.expect("only changes of existing keys are undone");
                    (key.clone(), found)
                }
            };
            let value_bytes = if keys_only { 0 } else { found.value_bytes as usize };
            bytes += 16 + key.len() + value_bytes;
            let is_full = page.entries.len() >= max_keys || bytes > max_bytes;
            if is_full && let Some((last, _)) = page.entries.last() {
                let end = PageEnd(last.clone());
                return Ok((Page { more: true, ..page }, end));
            }
            page.entries.push((key, found));
        }
        Ok((page, PageEnd(end.clone().unwrap_or_default())))
    }

    /// Moves past the page that [`RangeAt::peek`] has just returned.
    pub(crate) fn advance(&mut self, PageEnd(end): PageEnd) {
        while let Some(entry) = self.undo.first_entry().filter(|entry| *entry.key() <= end) {
            let (key, _) = entry.remove_entry();
            self.undo_bytes -= UNDO_ENTRY_BYTES + key.len();
        }
        self.cursor = end;
    }

    /// Returns the next page, and moves past it.
    #[cfg(test)]
    pub(crate) fn page(
        &mut self,
        store: &Store,
        range: &KeyRange,
        keys: usize,
        bytes: usize,
        keys_only: bool,
    ) -> Result<Page, Compacted> {
        let (page, end) = self.peek(store, range, keys, bytes, keys_only)?;
        self.advance(end);
        Ok(page)
    }

    /// Adds the changes that were applied since the last page. Keys that were created since `revision` need no entry:
    /// their versions tell.
    fn extend_undo(&mut self, store: &Store, range: &KeyRange) -> Result<(), Compacted> {
        let applied = store.applied();
        store.history().read(self.undone + 1, applied, |change| {
            let key = change.key();
            let is_first = || matches!(change.version_before(), before @ 1.. if self.shows(key, before));
            if range.contains(key) && *key > *self.cursor && !self.shows(key, change.revision()) && is_first() {
                self.undo.insert(key.into(), change.id());
                self.undo_bytes += UNDO_ENTRY_BYTES + key.len();
            }
            if self.undo.len() > self.wanted
                && let Some((last, _)) = self.undo.pop_last()
            {
                self.undo_bytes -= UNDO_ENTRY_BYTES + last.len();
            }
            ControlFlow::Continue(())
        })?;
        self.undone = applied;
        Ok(())
    }
}
