//! The history: the recent changes of clients' keys in all databases, in memory, for watches and for reads at an
//! earlier revision. A *revision* is a log index. A change holds its key and the locations of the values before and
//! after it, not the values.
//!
//! Each apply slice publishes one immutable chunk, which pins the files that it points into. So readers must not keep a
//! [`Change`], or a [`Located`] from one, while they wait for a client: a full disk could not reclaim that space.
//!
//! All changes from the revision [`History::oldest`] on are present. Earlier revisions are *compacted*.

use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::reserved::split_database;
use crate::storage::files::segment::Segment;
use crate::storage::index::history_codec::{EncodedChange, KeyState, encode};
use crate::storage::index::keydir::ValueEntry;
use crate::storage::index::pieced_strings::{LINK_BYTES, PiecedHead};
use crate::storage::index::state::{AppliedState, Located};
use parking_lot::RwLock;
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// The default memory limit: over a million changes of short keys, if they are applied in groups.
pub(crate) const HISTORY_BYTES: u64 = 64 << 20;
/// The maximum number of chunks that one [`History::trim`] frees.
const FREED_CHUNKS_MAX: usize = 1024;
/// The number of chunks that a reader takes per acquisition of the lock.
const CHUNKS_PER_LOCK: usize = 16;
/// What the allocator and the list of chunks need for a chunk, in addition to its contents.
const CHUNK_OVERHEAD: usize = 80;
/// Up to this many bytes of changes are copied, and the recorder keeps its buffer. More are moved.
const KEPT_BYTES: usize = 256 << 10;

/// The history no longer reaches back to the revision that a read needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Compacted;

/// The changes of one apply slice, in revision order.
#[derive(Debug)]
struct Chunk {
    /// The revision of the first change.
    first: u64,
    changes: Box<[u8]>,
    /// The files that the changes point into, ordered by number.
    files: SmallVec<Arc<Segment>, 2>,
    pieces: Option<Box<PieceChanges>>,
}

/// The changes of one apply slice to strings in pieces.
#[derive(Debug, Default)]
struct PieceChanges {
    /// The position of a change, with the heads before and after it.
    heads: Vec<(usize, [Option<PiecedHead<Located>>; 2])>,
    /// The number of replaced pieces. The heads of this chunk and of earlier ones keep them.
    replaced: usize,
}

impl Chunk {
    fn bytes(&self) -> u64 {
        let pieces = self.pieces.as_ref().map_or(0, |pieces| (pieces.heads.capacity() + pieces.replaced) * LINK_BYTES);
        (pieces + size_of::<Chunk>() + CHUNK_OVERHEAD + self.changes.len() + size_of_val(&*self.files)) as u64
    }

    /// The changes from the byte `position` on.
    fn changes_from(&self, position: usize) -> impl Iterator<Item = Change<'_>> {
        let mut rest = &self.changes[position..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let position = self.changes.len() - rest.len();
            let encoded = EncodedChange::take(&mut rest, self.first);
            Some(Change { chunk: self, position, encoded })
        })
    }
}

/// The change of one key by one entry. An entry changes no key twice.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    chunk: &'a Chunk,
    position: usize,
    encoded: EncodedChange<'a>,
}

/// Names a change without pinning anything.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChangeId {
    revision: u64,
    position: usize,
}

impl<'a> Change<'a> {
    pub(super) fn id(&self) -> ChangeId {
        ChangeId { revision: self.revision(), position: self.position }
    }

    pub(crate) fn revision(&self) -> u64 {
        self.encoded.revision
    }

    pub(crate) fn key(&self) -> &'a [u8] {
        self.encoded.key
    }

    /// The version that the key had before; 0 if it was absent.
    pub(super) fn version_before(&self) -> u64 {
        self.encoded.states()[0].map_or(0, |(value, _)| value.version)
    }

    /// By how much it changed the number of keys.
    pub(super) fn added_keys(&self) -> i64 {
        let [before, after] = self.encoded.states();
        i64::from(after.is_some()) - i64::from(before.is_some())
    }

    /// The previous value; `None` if the key was created.
    pub(crate) fn before(&self) -> Option<Located> {
        self.pin(0)
    }

    /// The new value; `None` if the key was deleted.
    pub(crate) fn after(&self) -> Option<Located> {
        self.pin(1)
    }

    /// `side` is 0 for the value before, and 1 for the value after.
    fn pin(&self, side: usize) -> Option<Located> {
        let (value, expires_at) = self.encoded.states()[side]?;
        let files = &self.chunk.files;
        let position = files
            .binary_search_by_key(&value.location.segment, |file| file.id())
            .expect("a chunk pins the files of its changes");
        let mut located = Located::new(&value, expires_at, Arc::clone(&files[position]));
        if value.is_pieced() {
            located.set_pieces(self.pieced_head(side).expect("the recorder gets each pieced head"));
        }
        Some(located)
    }

    fn pieced_head(&self, side: usize) -> Option<PiecedHead<Located>> {
        let heads = &self.chunk.pieces.as_ref()?.heads;
        let number = heads.binary_search_by_key(&self.position, |(position, _)| *position).ok()?;
        heads[number].1[side].clone()
    }
}

/// Collects the changes of an apply slice.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    /// The revisions of the first and the last change, if there is any.
    revisions: Option<(u64, u64)>,
    changes: Vec<u8>,
    /// The numbers of the files that the changes point into, in order.
    files: Vec<u32>,
    pieces: Option<Box<PieceChanges>>,
    pub(super) time: ExpiryTime,
    /// How many of the changes removed a key after its expiry time.
    expired: u64,
}

impl Recorder {
    /// Records that the entry `revision` changed a key.
    pub(super) fn record(&mut self, revision: u64, key: &[u8], before: KeyState, after: KeyState) {
        if split_database(key).is_none() || (before.is_none() && after.is_none()) {
            return;
        }
        for (value, _) in before.iter().chain(&after) {
            self.add_file_of(value);
        }
        if after.is_none() && before.is_some_and(|(_, expires_at)| self.time.has_passed(expires_at)) {
            self.expired += 1;
        }
        let first = self.add_revision(revision);
        encode(&mut self.changes, first, revision, key, [before, after]);
    }

    /// Must precede [`Recorder::record`] if the key was or is a string in pieces.
    pub(super) fn record_pieced_heads(&mut self, key: &[u8], heads: [Option<PiecedHead<Located>>; 2]) {
        if split_database(key).is_some() {
            self.pieces.get_or_insert_default().heads.push((self.changes.len(), heads));
        }
    }

    /// Accounts for the memory and the file that the history keeps of a replaced piece.
    pub(super) fn record_replaced_piece(&mut self, revision: u64, piece: &ValueEntry) {
        self.pieces.get_or_insert_default().replaced += 1;
        self.add_file_of(piece);
        self.add_revision(revision);
    }

    fn add_file_of(&mut self, value: &ValueEntry) {
        if let Err(position) = self.files.binary_search(&value.location.segment) {
            self.files.insert(position, value.location.segment);
        }
    }

    /// Returns the first revision of the slice.
    fn add_revision(&mut self, revision: u64) -> u64 {
        let first = self.revisions.map_or(revision, |(first, _)| first);
        self.revisions = Some((first, revision));
        first
    }

    /// Adds the recorded changes to `history`. `state` must have been locked since the first of them, so that their
    /// files are still there.
    pub(super) fn publish(&mut self, state: &mut AppliedState, history: &History) {
        let Some((first, last)) = self.revisions.take() else { return };
        if self.expired > 0 {
            history.expired.fetch_add(self.expired, Relaxed);
            self.expired = 0;
        }
        let files = self.files.drain(..).map(|file| state.pin_for_history(file, last)).collect();
        if let Some(pieces) = &mut self.pieces {
            pieces.heads.shrink_to_fit();
        }
        let chunk = Arc::new(Chunk { first, changes: self.take_changes(), files, pieces: self.pieces.take() });
        history.bytes.fetch_add(chunk.bytes(), Relaxed);
        history.chunks.write().list.push_back((last, chunk));
    }

    fn take_changes(&mut self) -> Box<[u8]> {
        if self.changes.len() > KEPT_BYTES {
            return std::mem::take(&mut self.changes).into();
        }
        let copy = self.changes[..].into();
        self.changes.clear();
        copy
    }
}

#[derive(Debug, Default)]
struct Chunks {
    /// Each chunk with its last revision. The first ones may be compacted and wait to be freed.
    list: VecDeque<(u64, Arc<Chunk>)>,
    oldest: u64,
}

impl Chunks {
    /// The chunks with changes from `revision` on.
    fn since(&self, revision: u64) -> Result<impl Iterator<Item = &(u64, Arc<Chunk>)>, Compacted> {
        if revision < self.oldest {
            return Err(Compacted);
        }
        let first = self.list.partition_point(|(last, _)| *last < revision);
        Ok(self.list.range(first..))
    }
}

/// The recent changes. Any thread reads them; only the thread that applies entries changes them.
#[derive(Debug)]
pub(crate) struct History {
    chunks: RwLock<Chunks>,
    bytes: AtomicU64,
    limit: AtomicU64,
    /// Whether compacted chunks may wait to be freed.
    has_compacted: AtomicBool,
    /// The last revision whose chunk pins a file that a merge has dropped.
    pins_dropped: AtomicU64,
    expired: AtomicU64,
}

impl Default for History {
    fn default() -> History {
        History {
            chunks: RwLock::default(),
            bytes: AtomicU64::new(0),
            limit: AtomicU64::new(HISTORY_BYTES),
            has_compacted: AtomicBool::new(false),
            pins_dropped: AtomicU64::new(0),
            expired: AtomicU64::new(0),
        }
    }
}

impl History {
    /// The first revision whose changes are all present. It may be one beyond the last applied entry.
    pub(crate) fn oldest(&self) -> u64 {
        self.chunks.read().oldest
    }

    /// The number of clients' keys that have expired while this node was the leader.
    pub(crate) fn expired(&self) -> u64 {
        self.expired.load(Relaxed)
    }

    /// The allocated memory.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Sets the memory limit. The newest chunk stays even if it exceeds it.
    pub(crate) fn set_limit(&self, bytes: u64) {
        self.limit.store(bytes, Relaxed);
    }

    pub(crate) fn limit(&self) -> u64 {
        self.limit.load(Relaxed)
    }

    /// Visits the changes of the revisions `first ..= last` in order, until `visit` breaks. `last` must be applied. May
    /// fail after some visits, but never in the middle of a revision.
    pub(crate) fn read(
        &self,
        mut first: u64,
        last: u64,
        mut visit: impl FnMut(Change<'_>) -> ControlFlow<()>,
    ) -> Result<(), Compacted> {
        while first <= last {
            let chunks: SmallVec<_, CHUNKS_PER_LOCK> =
                self.chunks.read().since(first)?.take(CHUNKS_PER_LOCK).cloned().collect();
            for (end, chunk) in &chunks {
                for change in chunk.changes_from(0).skip_while(|change| change.revision() < first) {
                    if change.revision() > last || visit(change).is_break() {
                        return Ok(());
                    }
                }
                first = end + 1;
            }
            if chunks.len() < CHUNKS_PER_LOCK {
                break;
            }
        }
        Ok(())
    }

    /// Returns the bytes that a [`History::read`] from `first` on passes over. It stops counting once they exceed
    /// `enough`.
    pub(crate) fn bytes_from(&self, first: u64, enough: usize) -> usize {
        let chunks = self.chunks.read();
        let Ok(later) = chunks.since(first) else { return 0 };
        let mut bytes = 0;
        for (_, chunk) in later {
            bytes += chunk.changes.len();
            if bytes > enough {
                break;
            }
        }
        bytes
    }

    /// Returns [`Change::before`] of a change that was visited earlier.
    pub(super) fn before(&self, id: ChangeId) -> Result<Option<Located>, Compacted> {
        let chunks = self.chunks.read();
        let (_, chunk) = chunks.since(id.revision)?.next().expect("a change is present until it is compacted");
        Ok(chunk.changes_from(id.position).next().and_then(|change| change.before()))
    }

    /// Compacts the revisions up to `last`, which must be applied. Their memory and files are released by
    /// [`History::trim`].
    pub(crate) fn compact(&self, last: u64) {
        let mut chunks = self.chunks.write();
        chunks.oldest = chunks.oldest.max(last + 1);
        self.has_compacted.store(true, Relaxed);
    }

    /// Compacts the changes up to `last`, but not the revisions after the last of them. So entries that change no
    /// client's key cost no watch its position.
    pub(in crate::storage) fn forget_changes(&self, last: u64) {
        let chunks = self.chunks.read();
        let after = chunks.list.partition_point(|(_, chunk)| chunk.first <= last);
        let end = after.checked_sub(1).map(|position| chunks.list[position].0);
        drop(chunks);
        if let Some(end) = end {
            self.compact(end.min(last));
        }
    }

    /// Frees some of the chunks that are compacted or exceed the memory limit. Returns whether more are left to free.
    pub(crate) fn trim(&self) -> bool {
        for _ in 0..FREED_CHUNKS_MAX {
            let is_over_limit = self.bytes() > self.limit.load(Relaxed);
            if !is_over_limit && !self.has_compacted.load(Relaxed) {
                return false;
            }
            let mut chunks = self.chunks.write();
            let must_shrink = is_over_limit && chunks.list.len() > 1;
            let oldest = chunks.oldest;
            let Some((last, chunk)) = chunks.list.pop_front_if(|(last, _)| must_shrink || *last < oldest) else {
                self.has_compacted.store(false, Relaxed);
                return false;
            };
            chunks.oldest = oldest.max(last + 1);
            drop(chunks);
            self.bytes.fetch_sub(chunk.bytes(), Relaxed);
        }
        true
    }

    /// Records that a merge has dropped a file, which the chunks up to revision `last` may pin.
    pub(super) fn note_dropped(&self, last: u64) {
        self.pins_dropped.fetch_max(last, Relaxed);
    }

    /// The revision up to which the history must be compacted, so that it pins none of the files that were dropped so
    /// far.
    pub(crate) fn pins_dropped(&self) -> u64 {
        self.pins_dropped.load(Relaxed)
    }
}
