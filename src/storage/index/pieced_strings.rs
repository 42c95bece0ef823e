//! The heads of strings in pieces, and the pieces that readers of earlier heads still need.
//!
//! The keydir has only the current pieces. Apply appends each piece that it overwrites or removes to a linked list of
//! that string, and the state keeps only the end of the list. A reader takes that end together with the head. So the
//! reader finds each piece of its version in the keydir or in its list, however late it reads, and a replaced piece is
//! freed with the last reader of an earlier head. The history is such a reader. It relies on an entry changing its
//! heads before their elements.
//!
//! `APPEND`, `SETRANGE`, `SETBIT` and `BITFIELD` cut a string above 16 KiB into *pieces* of 4 KiB. Later changes write
//! only the pieces that they touch. Each piece takes the memory of a key. If eviction is off and the index is half
//! full, further strings stay whole.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// Approximate memory use of a head besides its key, and of one link of a list.
const HEAD_BYTES: usize = 100;
pub(super) const LINK_BYTES: usize = 128;

/// A piece that the entry `revision` has overwritten or removed. `L` is its location.
pub(super) struct ReplacedPiece<L> {
    pub(super) revision: u64,
    pub(super) offset: u32,
    pub(super) location: L,
}

/// The pieces of one string that are replaced from some moment on.
#[derive(Clone)]
pub(super) struct ReplacedPieces<L>(Arc<Link<L>>);

struct Link<L>(OnceLock<(ReplacedPiece<L>, Arc<Link<L>>)>);

impl<L> Drop for Link<L> {
    fn drop(&mut self) {
        // Recursion would overflow the stack.
        let mut next = self.0.take();
        while let Some((_, link)) = next {
            next = Arc::into_inner(link).and_then(|mut link| link.0.take());
        }
    }
}

impl<L> fmt::Debug for ReplacedPieces<L> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} replaced pieces", self.iter().count())
    }
}

impl<L> ReplacedPieces<L> {
    fn new() -> ReplacedPieces<L> {
        ReplacedPieces(Arc::new(Link(OnceLock::new())))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ReplacedPiece<L>> {
        std::iter::successors(self.0.0.get(), |(_, link)| link.0.get()).map(|(piece, _)| piece)
    }
}

/// A head, with all that its reader needs.
#[derive(Clone, Debug)]
pub(super) struct PiecedHead<L> {
    pub(super) id: u64,
    pub(super) length: u32,
    pub(super) replaced: ReplacedPieces<L>,
}

#[derive(Debug)]
pub(super) struct PiecedStrings<L> {
    /// The id and the length in each head.
    heads: BTreeMap<Box<[u8]>, (u64, u32)>,
    key_bytes: usize,
    /// The end of each string's list. It outlives the head until the last piece is collected.
    ends: BTreeMap<u64, ReplacedPieces<L>>,
}

impl<L> Default for PiecedStrings<L> {
    fn default() -> PiecedStrings<L> {
        PiecedStrings { heads: BTreeMap::new(), key_bytes: 0, ends: BTreeMap::new() }
    }
}

impl<L: Clone> PiecedStrings<L> {
    pub(super) fn head(&self, key: &[u8]) -> Option<PiecedHead<L>> {
        let &(id, length) = self.heads.get(key)?;
        Some(PiecedHead { id, length, replaced: self.ends.get(&id)?.clone() })
    }

    pub(super) fn add_head(&mut self, key: &[u8], id: u64, length: u32) {
        self.ends.entry(id).or_insert_with(ReplacedPieces::new);
        if self.heads.insert(key.into(), (id, length)).is_none() {
            self.key_bytes += key.len();
        }
    }

    pub(super) fn remove_head(&mut self, key: &[u8]) -> Option<PiecedHead<L>> {
        let head = self.head(key)?;
        self.heads.remove(key);
        self.key_bytes -= key.len();
        Some(head)
    }

    /// Whether the elements with this id are pieces that a reader may need.
    pub(super) fn contains(&self, id: u64) -> bool {
        self.ends.contains_key(&id)
    }

    pub(super) fn note_replaced(&mut self, id: u64, piece: ReplacedPiece<L>) {
        let Some(end) = self.ends.get_mut(&id) else { return };
        let last = std::mem::replace(end, ReplacedPieces::new());
        last.0.0.get_or_init(|| (piece, Arc::clone(&end.0)));
    }

    /// Forgets a string that has neither a head nor pieces.
    pub(super) fn forget(&mut self, id: u64) {
        self.ends.remove(&id);
    }

    /// Approximate memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.key_bytes + self.heads.len() * HEAD_BYTES + self.ends.len() * LINK_BYTES
    }
}
