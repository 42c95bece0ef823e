//! The pub/sub messages that one client has not read, and the replies between them. Those replies count against the
//! client's limits as usual, but messages do not: a client may go on subscribing long before it reads.

use crate::replica::event::Slot as SlotId;
use crate::service::budgets::memory::{Reservation, Share};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// The slot of a message that has no place among the replies yet.
pub(super) const HELD: SlotId = SlotId::MAX;
/// A message up to this size is copied. Sharing it would more than double the memory of a single subscriber.
const COPIED_BYTES_MAX: usize = 256;
/// Shorter chunks are joined, in memory if they are copies, and otherwise for one system call.
const CHUNK_BYTES: usize = 16 << 10;
/// One call of [`UnsentMessages::send`] ends after this many bytes, because its thread serves other clients too.
const TURN_BYTES: usize = 1 << 20;
/// The memory of a [`SharedMessage`] besides its bytes.
const MESSAGE_OVERHEAD: usize = 96;
/// The memory of a place in a queue, whose capacity may be twice its length.
const PLACE_BYTES: usize = 2 * size_of::<UnsentChunk>();

/// An encoded message. It is charged once, however many subscribers wait for it.
#[derive(Debug)]
pub(crate) struct SharedMessage {
    bytes: Box<[u8]>,
    memory: Reservation,
}

impl SharedMessage {
    pub(super) fn new(bytes: Vec<u8>, share: &Share) -> Arc<SharedMessage> {
        let mut memory = share.reservation();
        memory.resize(MESSAGE_OVERHEAD + bytes.len());
        Arc::new(SharedMessage { bytes: bytes.into(), memory })
    }

    pub(crate) fn memory(&self) -> usize {
        self.memory.bytes()
    }
}

#[derive(Debug)]
enum UnsentChunk {
    Replies(Box<[u8]>),
    Copied(Vec<u8>),
    Shared(Arc<SharedMessage>),
}

impl UnsentChunk {
    fn bytes(&self) -> &[u8] {
        match self {
            UnsentChunk::Replies(bytes) => bytes,
            UnsentChunk::Copied(bytes) => bytes,
            UnsentChunk::Shared(message) => &message.bytes,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct UnsentMessages {
    /// Each is due once all slots before its id are answered, so it is never sent in the middle of a reply.
    waiting: VecDeque<(SlotId, Arc<SharedMessage>)>,
    /// What is sent before the client's other replies.
    chunks: VecDeque<UnsentChunk>,
    /// The bytes of the first chunk that the sink has accepted.
    sent: usize,
    reply_bytes: usize,
    copied_bytes: usize,
    shared_bytes: usize,
}

impl UnsentMessages {
    /// Adds a message that follows the replies of the slots before `slot`, and precedes the messages of later slots.
    pub(super) fn push(&mut self, slot: SlotId, message: Arc<SharedMessage>) {
        self.shared_bytes += message.memory();
        let at = self.waiting.partition_point(|(other, _)| *other <= slot);
        self.waiting.insert(at, (slot, message));
    }

    /// Gives the held messages a `slot`, which must not precede that of any other message.
    pub(super) fn place_held(&mut self, slot: SlotId) {
        for (place, _) in self.waiting.iter_mut().rev().take_while(|(place, _)| *place == HELD) {
            *place = slot;
        }
    }

    pub(crate) fn drop_held(&mut self) {
        while let Some((_, message)) = self.waiting.pop_back_if(|(slot, _)| *slot == HELD) {
            self.shared_bytes -= message.memory();
        }
    }

    /// Whether a message is due, now that the slots before `front` are answered.
    pub(super) fn has_due(&self, front: SlotId) -> bool {
        self.waiting.front().is_some_and(|(slot, _)| *slot <= front)
    }

    /// Makes the due messages sendable, after these earlier `replies`.
    pub(super) fn release(&mut self, front: SlotId, replies: Vec<u8>) {
        if !replies.is_empty() {
            self.reply_bytes += replies.len();
            self.push_chunk(UnsentChunk::Replies(replies.into()));
        }
        while let Some((_, message)) = self.waiting.pop_front_if(|(slot, _)| *slot <= front) {
            if message.bytes.len() > COPIED_BYTES_MAX {
                self.push_chunk(UnsentChunk::Shared(message));
                continue;
            }
            self.shared_bytes -= message.memory();
            self.copied_bytes += message.bytes.len();
            match self.chunks.back_mut() {
                Some(UnsentChunk::Copied(bytes)) if bytes.len() < CHUNK_BYTES => {
                    bytes.extend_from_slice(&message.bytes)
                }
                _ => self.push_chunk(UnsentChunk::Copied(message.bytes.to_vec())),
            }
        }
        shrink_if_sparse(&mut self.waiting);
    }

    /// Appends the due messages to `replies` instead, which cannot be moved here.
    pub(super) fn release_into(&mut self, front: SlotId, replies: &mut Vec<u8>) {
        while let Some((_, message)) = self.waiting.pop_front_if(|(slot, _)| *slot <= front) {
            self.shared_bytes -= message.memory();
            replies.extend_from_slice(&message.bytes);
        }
    }

    fn push_chunk(&mut self, chunk: UnsentChunk) {
        if let Some(UnsentChunk::Copied(bytes)) = self.chunks.back_mut() {
            bytes.shrink_to_fit();
        }
        self.chunks.push_back(chunk);
    }

    pub(super) fn has_sendable(&self) -> bool {
        !self.chunks.is_empty()
    }

    /// Passes bytes to `offer`, which is that of a `ReplySink`, until it blocks. Returns whether it has sent any.
    pub(super) fn send(&mut self, offer: impl Fn(&[u8]) -> io::Result<(usize, bool)>) -> io::Result<bool> {
        let mut has_progressed = false;
        let mut total = 0;
        let mut joined = Vec::new();
        while self.has_sendable() && total < TURN_BYTES {
            let bytes = self.next_bytes(&mut joined);
            let (taken, has_sent) = offer(bytes)?;
            let is_blocked = taken < bytes.len();
            has_progressed |= has_sent;
            total += taken;
            self.mark_sent(taken);
            if is_blocked {
                break;
            }
        }
        shrink_if_sparse(&mut self.chunks);
        Ok(has_progressed)
    }

    /// Returns the bytes for one system call. There must be a chunk.
    fn next_bytes<'a>(&'a self, joined: &'a mut Vec<u8>) -> &'a [u8] {
        let first = &self.chunks[0].bytes()[self.sent..];
        if first.len() >= CHUNK_BYTES || self.chunks.len() == 1 {
            return first;
        }
        joined.clear();
        joined.extend_from_slice(first);
        for chunk in self.chunks.range(1..) {
            if joined.len() + chunk.bytes().len() > 4 * CHUNK_BYTES {
                break;
            }
            joined.extend_from_slice(chunk.bytes());
        }
        joined
    }

    fn mark_sent(&mut self, count: usize) {
        self.sent += count;
        while let Some(chunk) = self.chunks.pop_front_if(|chunk| chunk.bytes().len() <= self.sent) {
            self.sent -= chunk.bytes().len();
            match chunk {
                UnsentChunk::Replies(bytes) => self.reply_bytes -= bytes.len(),
                UnsentChunk::Copied(bytes) => self.copied_bytes -= bytes.len(),
                UnsentChunk::Shared(message) => self.shared_bytes -= message.memory(),
            }
        }
    }

    /// Returns the bytes of the replies between the messages.
    pub(super) fn reply_bytes(&self) -> usize {
        self.reply_bytes
    }

    /// Returns the memory of the messages that no [`SharedMessage`] is charged with.
    pub(super) fn own_memory(&self) -> usize {
        self.copied_bytes + (self.waiting.len() + self.chunks.len()) * PLACE_BYTES
    }

    /// Returns the memory of the messages, including those that other clients hold too.
    pub(crate) fn memory(&self) -> usize {
        self.own_memory() + self.shared_bytes
    }
}

fn shrink_if_sparse<T>(queue: &mut VecDeque<T>) {
    if queue.capacity() > 4 * queue.len().max(64) {
        queue.shrink_to(2 * queue.len());
    }
}
