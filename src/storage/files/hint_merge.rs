//! Merges the keys of all hints in one pass, for the index of a starting node.
//!
//! The hints may be larger than the memory, and more than the descriptors. So each hint is verified alone, and cut into
//! *chunks* of whole keys. The merge holds one chunk of each hint. It reads the others again, and checks their CRCs.

use crate::error::{Error, Result};
use crate::runtime::memory::records::note_stored;
use crate::storage::disk::Disk;
use crate::storage::files::hint::{self, Hint, HintKey, hint_name, key_at};
use crate::storage::files::sizing::Sizing;
use std::cmp::Ordering;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};
use std::io;
use std::ops::Range;

/// A chunk ends with the key that reaches this size. It is small in tests, which have small files.
const CHUNK_BYTES_MAX: u64 = if cfg!(test) { 256 } else { 256 << 10 };

enum Chunk {
    Held(Vec<u8>),
    Stored { range: Range<usize>, crc: u32 },
}

/// The remaining keys of one hint.
struct KeyList {
    file: u32,
    /// The number of hints that were added earlier.
    order: usize,
    chunk: Vec<u8>,
    later: VecDeque<Chunk>,
    /// Where the entry of the current key starts in `chunk`.
    at: usize,
    /// Where its key is, with which the entry ends.
    key: Range<usize>,
}

impl KeyList {
    fn current(&self) -> (HintKey<'_>, usize) {
        key_at(&self.chunk, self.at).expect("a chunk has whole, verified keys")
    }

    fn key(&self) -> &[u8] {
        &self.chunk[self.key.clone()]
    }

    /// Moves to the next key. Returns false at the end. An error changes no key, so the list can still be compared.
    fn advance(&mut self, disk: &dyn Disk) -> Result<bool> {
        if self.key.end < self.chunk.len() {
            self.at = self.key.end;
        } else {
            match self.later.pop_front() {
                None => return Ok(false),
                Some(Chunk::Held(bytes)) => self.chunk = bytes,
                Some(Chunk::Stored { range, crc }) => {
                    let doing = format!("read {}/{} again", disk.path(), hint_name(self.file));
                    self.chunk = self.read(disk, range, crc).map_err(Error::io(doing))?;
                }
            }
            self.at = 0;
        }
        let (found, end) = self.current();
        self.key = end - found.key.len()..end;
        Ok(true)
    }

    fn read(&self, disk: &dyn Disk, range: Range<usize>, crc: u32) -> io::Result<Vec<u8>> {
        let mut chunk = vec![0; range.len()];
        disk.open(&hint_name(self.file))?.read_at(&mut chunk, range.start as u64)?;
        if crc32fast::hash(&chunk) != crc {
            return Err(io::Error::other("two reads have returned different bytes; check the disk, and start again"));
        }
        Ok(chunk)
    }

    /// The first bytes of the current key, which decide most comparisons.
    #[allow(clippy::big_endian_bytes, reason = "such numbers sort like their bytes")]
    fn key_start(&self) -> u128 {
        let mut padded = [0; 16];
        let length = self.key.len().min(padded.len());
        padded[..length].copy_from_slice(&self.key()[..length]);
        u128::from_be_bytes(padded)
    }
}

/// The greatest has the lowest key, in its newest version.
struct QueuedList {
    key_start: u128,
    list: Box<KeyList>,
}

impl QueuedList {
    fn compare_keys(&self, other: &QueuedList) -> Ordering {
        let by_key = other.list.key().cmp(self.list.key());
        let version = |list: &KeyList| list.current().0.version;
        let by_version = by_key.then_with(|| version(&self.list).cmp(&version(&other.list)));
        by_version.then(other.list.order.cmp(&self.list.order))
    }
}

impl Ord for QueuedList {
    #[inline]
    fn cmp(&self, other: &QueuedList) -> Ordering {
        if self.key_start == other.key_start { self.compare_keys(other) } else { other.key_start.cmp(&self.key_start) }
    }
}

impl PartialOrd for QueuedList {
    fn partial_cmp(&self, other: &QueuedList) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for QueuedList {
    fn eq(&self, other: &QueuedList) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for QueuedList {}

pub(in crate::storage) struct HintMerge<'a> {
    disk: &'a dyn Disk,
    chunk_bytes: usize,
    /// So many more bytes of rebuilt hints may stay in memory.
    rebuilt_bytes_left: u64,
    lists: BinaryHeap<QueuedList>,
}

impl<'a> HintMerge<'a> {
    /// Prepares for at most so many `hints`.
    pub(in crate::storage) fn new(disk: &'a dyn Disk, hints: usize, sizing: Sizing) -> HintMerge<'a> {
        let budget = sizing.plan().hint_buffer_bytes_max();
        let chunk_bytes = CHUNK_BYTES_MAX.min(budget / hints.max(1) as u64) as usize;
        HintMerge { disk, chunk_bytes, rebuilt_bytes_left: budget, lists: BinaryHeap::new() }
    }

    /// Adds the hint of the file with this number.
    pub(in crate::storage) fn add(&mut self, file: u32, hint: &Hint) -> Result<()> {
        let is_stored = hint.is_stored || self.spill(file, hint);
        let later = self.cut(hint, is_stored);
        let mut list = Box::new(KeyList { file, order: self.lists.len(), chunk: Vec::new(), later, at: 0, key: 0..0 });
        if list.advance(self.disk)? {
            self.lists.push(QueuedList { key_start: list.key_start(), list });
        }
        Ok(())
    }

    /// Once rebuilt hints take too much memory, writes each in place of its unusable file. Returns whether it has.
    fn spill(&mut self, file: u32, hint: &Hint) -> bool {
        self.rebuilt_bytes_left = self.rebuilt_bytes_left.saturating_sub(hint.bytes() as u64);
        // The disk may be full or read-only, and the hint may still fit the memory.
        self.rebuilt_bytes_left == 0 && hint::write(self.disk, file, hint.encoded()).is_ok()
    }

    fn cut(&self, hint: &Hint, is_stored: bool) -> VecDeque<Chunk> {
        let mut chunks = VecDeque::new();
        let mut keys = hint.keys();
        let mut start = keys.at;
        while let Some(found) = keys.next() {
            // Snapshots and the scrub read overwritten records too.
            note_stored(found.record_bytes.into());
            if keys.at - start < self.chunk_bytes && keys.at < keys.bytes.len() {
                continue;
            }
            let bytes = &keys.bytes[start..keys.at];
            if is_stored && !chunks.is_empty() {
                chunks.push_back(Chunk::Stored { range: start..keys.at, crc: crc32fast::hash(bytes) });
            } else {
                chunks.push_back(Chunk::Held(bytes.to_vec()));
            }
            start = keys.at;
        }
        chunks
    }

    /// Visits the newest state of each key with the number of its file, in key order.
    pub(in crate::storage) fn run(mut self, mut visit: impl FnMut(u32, HintKey<'_>)) -> Result<()> {
        let mut visited: Option<Vec<u8>> = None;
        while let Some(mut first) = self.lists.peek_mut() {
            if visited.as_deref() != Some(first.list.key()) {
                first.list.key().clone_into(visited.get_or_insert_default());
                visit(first.list.file, first.list.current().0);
            }
            if first.list.advance(self.disk)? {
                first.key_start = first.list.key_start();
            } else {
                PeekMut::pop(first);
            }
        }
        Ok(())
    }
}
