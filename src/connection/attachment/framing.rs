//! An attachment as all threads see it. It wraps the replies in frames, and keeps short output until the next
//! checkpoint, so that both share a system call.

use crate::connection::attachment::frames::{FrameKind, HEADER_BYTES};
use crate::dispatch::node::NodeContext;
use crate::runtime::memory::allowance;
use crate::runtime::wake::Wake;
use crate::service::cluster::drain::DrainPhase;
use parking_lot::Mutex;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

/// So much output is sent without waiting for a checkpoint, or less in a crowd.
const CHUNK_BYTES: usize = 32 << 10;
const CLOSED_BY_NODE: &str = "CLIENT KILL has named the connection, or the leader has dropped its replies or messages";

/// Writes to the socket, with the result of a reply sink's `offer`.
type SendBytes<'a> = &'a dyn Fn(&[u8]) -> io::Result<(usize, bool)>;

pub(crate) struct Framing {
    node: Arc<NodeContext>,
    pub(crate) term: u64,
    /// Locked only under the lock of the reply queue.
    output: Mutex<UnsentFrames>,
    /// Closing the socket ends only the attachment, and the proxy resumes the connection.
    is_detached: AtomicBool,
    /// Whether the application has closed its side.
    pub(crate) has_hung_up: AtomicBool,
    /// Whether messages or invalidations wait for a checkpoint.
    pub(super) has_pushes: AtomicBool,
    /// Tells the connection's thread of pushes. Only a client that awaits them spends a descriptor on this.
    pub(crate) push_signal: OnceLock<Wake>,
}

#[derive(Default)]
struct UnsentFrames {
    bytes: Vec<u8>,
    sent: usize,
    /// The bytes from here on wait for a checkpoint.
    due: usize,
}

impl UnsentFrames {
    /// Returns whether any byte was sent.
    fn flush(&mut self, send: SendBytes<'_>) -> io::Result<bool> {
        let (taken, has_sent) = send(&self.bytes[self.sent..self.due])?;
        self.sent += taken;
        if self.sent == self.due {
            self.bytes.drain(..self.due);
            self.bytes.shrink_to(allowance::buffer(2 * CHUNK_BYTES));
            self.sent = 0;
            self.due = 0;
        }
        Ok(has_sent)
    }
}

impl Framing {
    pub(crate) fn new(node: Arc<NodeContext>, term: u64) -> Framing {
        Framing {
            node,
            term,
            output: Mutex::default(),
            is_detached: true.into(),
            has_hung_up: false.into(),
            has_pushes: false.into(),
            push_signal: OnceLock::new(),
        }
    }

    /// Whether this node still serves the attachment.
    pub(crate) fn is_current(&self) -> bool {
        let is_leaving = self.node.shared.drain.phase() >= DrainPhase::Dismissing || self.node.is_stopping.load(SeqCst);
        self.node.serving() == self.term && !is_leaving
    }

    /// Until now, the node could take the attachment for a stranger, and evict it.
    pub(crate) fn note_resumed(&self) {
        self.is_detached.store(false, SeqCst);
    }

    pub(crate) fn detach(&self) {
        self.is_detached.store(true, SeqCst);
    }

    pub(crate) fn note_push(&self) {
        self.has_pushes.store(true, SeqCst);
        if let Some(signal) = self.push_signal.get() {
            signal.signal();
        }
    }

    /// Accepts replies, as a reply sink does.
    pub(crate) fn offer(&self, bytes: &[u8], send: SendBytes<'_>) -> io::Result<(usize, bool)> {
        let output = &mut *self.output.lock();
        let mut has_sent = false;
        if output.due > 0 || bytes.is_empty() {
            has_sent = output.flush(send)?;
        }
        let mut taken = 0;
        let chunk_bytes = allowance::buffer(CHUNK_BYTES);
        while taken < bytes.len() && output.due == 0 {
            let room = chunk_bytes.saturating_sub(output.bytes.len() + HEADER_BYTES).max(1);
            let chunk = &bytes[taken..bytes.len().min(taken + room)];
            FrameKind::Output.put(chunk, &mut output.bytes);
            taken += chunk.len();
            if output.bytes.len() >= chunk_bytes {
                output.due = output.bytes.len();
                has_sent |= output.flush(send)?;
            }
        }
        Ok((taken, has_sent))
    }

    /// Returns the bytes that wait for the socket.
    pub(crate) fn buffered(&self) -> usize {
        self.output.lock().due
    }

    /// Appends frames after the replies that were accepted so far. The reply queue sends them when it is unlocked.
    pub(crate) fn add_frames(&self, put: impl FnOnce(&mut Vec<u8>)) {
        let output = &mut *self.output.lock();
        put(&mut output.bytes);
        output.due = output.bytes.len();
    }

    pub(crate) fn shrink(&self) {
        self.output.lock().bytes.shrink_to_fit();
    }

    /// Tells the proxy if the node means to close the connection itself. If the socket is full, the proxy resumes.
    pub(crate) fn close(&self, send: SendBytes<'_>) {
        if self.is_current() && !self.is_detached.load(SeqCst) {
            self.add_frames(|out| FrameKind::End.put(CLOSED_BY_NODE.as_bytes(), out));
            // Ignore errors: the proxy may have disconnected.
            let _ = self.output.lock().flush(send);
        }
    }
}
