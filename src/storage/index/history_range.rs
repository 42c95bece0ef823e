//! Reads a range of keys as it was at one revision, page by page, while writes go on. Each page is taken from the current state, and the
//! changes since that revision are undone with the [`history`](super::history).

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
}

impl KeyRange {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeyRange::Key(only) => key == &**only,
            KeyRange::Prefix(prefix) => key.starts_with(prefix) && !is_reserved(key),
        }
    }

    /// The bytes with which all its keys start.
    pub(crate) fn prefix(&self) -> &[u8] {
        match self {
            KeyRange::Key(bytes) | KeyRange::Prefix(bytes) => bytes,
        }
    }
}

/// The last key that a page covers.
#[derive(Debug)]
pub(crate) struct PageEnd(Box<[u8]>);

/// The progress of reading one range at one revision. It pins no file.
#[derive(Debug)]
pub(crate) struct RangeAt {
    revision: u64,
    /// The keys up to this one have been returned. Empty before the first page.
    cursor: Box<[u8]>,
    /// For the keys after the cursor that existed at `revision`: their first change after it, if that is not after `undone`.
    undo: BTreeMap<Box<[u8]>, ChangeId>,
    undo_bytes: usize,
    undone: u64,
}

impl RangeAt {
    /// Starts a read at `revision`, which must be applied.
    pub(crate) fn new(revision: u64) -> RangeAt {
        RangeAt { revision, cursor: Box::default(), undo: BTreeMap::new(), undo_bytes: 0, undone: revision }
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Approximate memory use in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.cursor.len() + self.undo_bytes
    }

    /// Returns the next page, and its end for [`RangeAt::advance`]. The limits are those of [`Store::scan`]. A page may be empty although
    /// more follow.
    pub(crate) fn peek(
        &mut self,
        store: &Store,
        range: &KeyRange,
        max_keys: usize,
        max_bytes: usize,
        keys_only: bool,
    ) -> Result<(Page, PageEnd), Compacted> {
        let current = match range {
            KeyRange::Key(key) => Page { entries: store.lookup(key).map(|found| (key.clone(), found)).into_iter().collect(), more: false },
            KeyRange::Prefix(prefix) => store.scan(prefix, &self.cursor, max_keys, max_bytes, keys_only),
        };
        // After the scan, so that every change that it has seen is undone.
        self.extend_undo(store, range)?;
        // The scan says nothing about the keys after this one.
        let end = current.entries.last().filter(|_| current.more).map(|(key, _)| key.clone());
        let is_unchanged = |version| version <= self.revision;
        let mut unchanged = current.entries.into_iter().filter(|(_, found)| is_unchanged(found.version)).peekable();
        let mut changed = self.undo.iter().take_while(|(key, _)| end.as_ref().is_none_or(|end| *key <= end)).peekable();
        let (mut page, mut bytes) = (Page { entries: Vec::new(), more: current.more }, 0);
        loop {
            // A key that has changed after the scan is in both lists, with the same value.
            let (key, found) = match unchanged.next_if(|(key, _)| changed.peek().is_none_or(|(changed, _)| key <= *changed)) {
                Some(entry) => {
                    changed.next_if(|(key, _)| **key == entry.0);
                    entry
                }
                None => {
                    let Some((key, change)) = changed.next() else { break };
                    (key.clone(), store.history().before(*change)?.expect("only changes of existing keys are undone"))
                }
            };
            bytes += 16 + key.len() + if keys_only { 0 } else { found.value_bytes as usize };
            if let Some((last, _)) = page.entries.last().filter(|_| page.entries.len() >= max_keys || bytes > max_bytes) {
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
            self.undo_bytes -= UNDO_ENTRY_BYTES + entry.remove_entry().0.len();
        }
        self.cursor = end;
    }

    /// Returns the next page, and moves past it.
    #[cfg(test)]
    pub(crate) fn page(&mut self, store: &Store, range: &KeyRange, keys: usize, bytes: usize, keys_only: bool) -> Result<Page, Compacted> {
        let (page, end) = self.peek(store, range, keys, bytes, keys_only)?;
        self.advance(end);
        Ok(page)
    }

    /// Adds the changes that were applied since the last page. Keys that were created since `revision` need no entry: their versions tell.
    fn extend_undo(&mut self, store: &Store, range: &KeyRange) -> Result<(), Compacted> {
        let applied = store.applied();
        store.history().read(self.undone + 1, applied, |change| {
            let key = change.key();
            if (1..=self.revision).contains(&change.version_before()) && range.contains(key) && *key > *self.cursor {
                self.undo.insert(key.into(), change.id());
                self.undo_bytes += UNDO_ENTRY_BYTES + key.len();
            }
            ControlFlow::Continue(())
        })?;
        self.undone = applied;
        Ok(())
    }
}
