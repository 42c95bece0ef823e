//! Large replies for threads that must not wait for a disk. They ask for one chunk at a time, and a pool copies it.

use crate::error::OnCorruption;
use crate::runtime::memory::reply_buffer;
use crate::runtime::promise::{Promise, Waker};
use crate::runtime::workers::{BoxedTask, WorkerPool};
use crate::service::budgets::excess::ExcessMemory;
use crate::service::budgets::memory::Reservation;
use crate::service::replies::streamed::{Streamed, is_read_slowly};
use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::Instant;

/// Each chunk costs two thread switches.
pub(crate) const REPLY_CHUNK_BYTES: usize = 256 << 10;
/// They wait for the disk, but never for a client.
const THREADS_MAX: usize = 8;

static POOL: LazyLock<Arc<WorkerPool<BoxedTask>>> = LazyLock::new(|| WorkerPool::new("reply-reader", THREADS_MAX));

/// The result of [`ReplyChunks::poll`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NextChunk {
    Ready(Vec<u8>),
    /// Poll again after the wake-up.
    Pending,
    /// The reply must be cut off.
    Failed,
}

/// The bytes of a reply that are not in memory yet. No method blocks.
pub(crate) trait ReplyChunks: Send {
    /// Returns how many bytes have not been taken.
    fn remaining(&self) -> usize;

    /// Returns the memory that its owner must account for.
    fn memory(&self) -> usize;

    /// Takes the next bytes, of which some must remain.
    fn poll(&mut self, wake: &Waker) -> NextChunk;

    /// Whether it must be cut off, because it is read slowly while others need what it pins.
    fn is_evicted(&self) -> bool {
        false
    }
}

impl fmt::Debug for dyn ReplyChunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} more bytes of a reply", self.remaining())
    }
}

/// What a streamed reply needs of its node.
#[derive(Clone)]
pub(crate) struct Streamer {
    pub(crate) on_damage: OnCorruption,
    /// Whether memory for replies or disk space is short.
    pub(crate) is_short: Arc<dyn Fn() -> bool + Send + Sync>,
    pub(in crate::service) excess: ExcessMemory,
}

impl Streamer {
    /// The owner of the result accounts for all of its memory.
    pub(crate) fn chunks(&self, streamed: Streamed) -> Box<dyn ReplyChunks> {
        self.pooled(streamed, self.excess.hold(0))
    }

    /// Like [`Streamer::chunks`], but the result accounts for its excess itself.
    pub(super) fn chunks_with_excess(&self, streamed: Streamed) -> Box<dyn ReplyChunks> {
        let excess = self.excess.hold(streamed.memory());
        self.pooled(streamed, excess)
    }

    fn pooled(&self, streamed: Streamed, excess: Reservation) -> Box<dyn ReplyChunks> {
        Box::new(PooledChunks {
            streamer: self.clone(),
            length: streamed.remaining(),
            taken: 0,
            memory: streamed.memory() - excess.bytes() + REPLY_CHUNK_BYTES,
            excess,
            began: None,
            idle: Some(streamed),
            copying: None,
        })
    }

    /// Like [`Streamed::next_chunk`], but reports a failure. Returns whether `out` may be sent.
    #[must_use]
    pub(crate) fn copy(&self, streamed: &mut Streamed, out: &mut Vec<u8>, limit: usize) -> bool {
        let Err(error) = streamed.next_chunk(out, limit) else { return true };
        log::error!(target: "client_cut", "a reply was cut off, a stored value changed while it was sent: {error}");
        (self.on_damage)(&error);
        false
    }
}

/// What the pool returns.
struct CopiedChunk {
    chunk: NextChunk,
    rest: Streamed,
}

struct PooledChunks {
    streamer: Streamer,
    length: usize,
    taken: usize,
    memory: usize,
    excess: Reservation,
    /// When the first chunk was asked for.
    began: Option<Instant>,
    /// `None` while the pool has it.
    idle: Option<Streamed>,
    copying: Option<Arc<Promise<CopiedChunk>>>,
}

impl PooledChunks {
    fn ask_pool(&mut self, mut rest: Streamed, wake: &Waker) {
        self.began.get_or_insert_with(Instant::now);
        let promise = Promise::new(wake);
        self.copying = Some(Arc::clone(&promise));
        let streamer = self.streamer.clone();
        let copy = move || {
            let length = reply_buffer(REPLY_CHUNK_BYTES);
            let mut bytes = Vec::with_capacity(length);
            let is_intact = streamer.copy(&mut rest, &mut bytes, length);
            let chunk = if is_intact { NextChunk::Ready(bytes) } else { NextChunk::Failed };
            promise.fulfil(CopiedChunk { chunk, rest });
        };
        POOL.submit([Box::new(copy) as BoxedTask]);
    }
}

impl ReplyChunks for PooledChunks {
    fn remaining(&self) -> usize {
        self.length - self.taken
    }

    fn memory(&self) -> usize {
        self.memory
    }

    fn poll(&mut self, wake: &Waker) -> NextChunk {
        if let Some(rest) = self.idle.take() {
            self.ask_pool(rest, wake);
            return NextChunk::Pending;
        }
        let copied = self.copying.as_ref().and_then(|promise| promise.take());
        let Some(CopiedChunk { chunk, rest }) = copied else { return NextChunk::Pending };
        self.taken = self.length - rest.remaining();
        self.idle = Some(rest);
        chunk
    }

    fn is_evicted(&self) -> bool {
        let is_slow = self.began.is_some_and(|began| is_read_slowly(self.length, self.taken, began));
        let holds_scarce_excess = || self.excess.bytes() > 0 && self.streamer.excess.is_short();
        is_slow && ((self.streamer.is_short)() || holds_scarce_excess())
    }
}

impl Drop for PooledChunks {
    /// The last pin of a deleted file unmaps it, and this may be the Raft thread.
    fn drop(&mut self) {
        let pins = (self.idle.take(), self.copying.take());
        POOL.submit([Box::new(move || drop(pins)) as BoxedTask]);
    }
}

#[cfg(test)]
pub(crate) mod fixture;
