//! Direct sends: the Raft thread writes small messages to the socket itself, without blocking, because waking the
//! link's worker would take longer.
//!
//! Whichever thread writes holds the connection's lock. Order is preserved: while any message is queued for the worker,
//! later ones are queued too. After a partial write, the worker sends the rest.

use crate::net::stream::Stream;
use crate::peers::wire::crash_report;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// The result of a direct send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendOutcome {
    /// The socket took the whole message.
    Complete,
    /// The socket took only a part. The rest counts as one queued message, and the caller must wake the worker.
    Partial,
    /// Nothing was written.
    Nothing,
}

/// The write side of a link's connection, shared by the worker and direct senders.
#[derive(Debug, Default)]
pub(crate) struct DirectSend {
    /// Number of messages that are queued for the worker or being sent by it.
    waiting: AtomicUsize,
    connection: Mutex<WriteState>,
}

#[derive(Debug, Default)]
struct WriteState {
    stream: Option<Arc<Stream>>,
    /// The unsent tail of a partially written message. With TLS, the session buffers most of it instead.
    rest: Vec<u8>,
    scratch: Vec<u8>,
}

impl DirectSend {
    /// Allows direct sends on a new connection.
    pub(crate) fn open(&self, stream: &Arc<Stream>) {
        let mut connection = self.connection.lock();
        connection.stream = Some(stream.clone());
        // A crashing node may be unable to allocate.
        connection.scratch.reserve(crash_report::FRAME_BYTES);
    }

    /// Forgets the closed connection, and the tail of any partially written message.
    pub(crate) fn close(&self) {
        *self.connection.lock() = WriteState::default();
    }

    /// Must be called before a message is queued for the worker.
    pub(crate) fn add_queued(&self) {
        self.waiting.fetch_add(1, Ordering::SeqCst);
    }

    /// Records that the worker has written or dropped `count` messages.
    pub(crate) fn remove_queued(&self, count: usize) {
        self.waiting.fetch_sub(count, Ordering::SeqCst);
    }

    /// Writes the bytes that `encode` appends, unless another message is queued or the lock is held. `encode` returns
    /// false on failure.
    pub(crate) fn try_send(&self, encode: impl FnOnce(&mut Vec<u8>) -> bool) -> SendOutcome {
        let Some(mut connection) = self.connection.try_lock() else { return SendOutcome::Nothing };
        let WriteState { stream: Some(stream), rest, scratch } = &mut *connection else { return SendOutcome::Nothing };
        if self.waiting.load(Ordering::SeqCst) > 0 {
            return SendOutcome::Nothing;
        }
        scratch.clear();
        if !encode(scratch) {
            return SendOutcome::Nothing;
        }
        let taken = match stream.offer(scratch) {
            Ok((_, true)) => return SendOutcome::Complete,
            Ok((taken, false)) => taken,
            // The worker will hit the same error and handle it.
            Err(_) => return SendOutcome::Nothing,
        };
        rest.extend_from_slice(&scratch[taken..]);
        self.add_queued();
        SendOutcome::Partial
    }

    /// Writes the tail of any partially written message, then `bytes`. Blocks on the socket.
    pub(crate) fn write(&self, mut stream: &Stream, bytes: &[u8]) -> io::Result<()> {
        let mut connection = self.connection.lock();
        stream.write_all(&connection.rest)?;
        connection.rest = Vec::new();
        stream.write_all(bytes)?;
        stream.flush()
    }
}

#[cfg(test)]
mod tests;
