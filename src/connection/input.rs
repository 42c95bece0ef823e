//! The receive buffer of one connection. It grows only as bytes arrive, never by an announced length, and gives its
//! memory back when the connection falls idle. Above [`FREE_BYTES`] it grows within the [`InputBudget`] of all
//! connections. In a crowd, it starts at its [`allowance`], and returns to that size whenever it is empty.

use crate::connection::handle::Transport;
use crate::connection::socket::ClientSocket;
use crate::connection::tls::Decryptor;
use crate::runtime::grants::account::{Grant, LASTING_SHORTAGE};
use crate::runtime::memory::{self, Claim, allowance};
use crate::service::budgets::input_budget::{FREE_BYTES, FrameId, InputBudget};
use crate::service::replies::reply_queue::ReplySink;
use apexkv_client::tls::session::RECORD_BYTES;
use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// Buffer bytes that an idle connection keeps, outside a crowd.
pub(crate) const IDLE_BYTES: usize = 16 << 10;
/// How far the buffer grows for pipelined small frames; a single larger frame may need more.
const PIPELINE_BYTES: usize = 256 << 10;
/// A larger buffer is freed as soon as it is empty, not only when the connection is idle.
const KEEP_BYTES: usize = 1 << 20;
/// The unfilled part of a buffer holds a grant, so a large buffer grows in such steps.
const GROWTH_MAX: usize = 4 << 20;
const GRANT_RETRY: Duration = Duration::from_millis(100);

/// Returns the size of a buffer that has no grant.
pub(crate) fn idle_bytes() -> usize {
    allowance::buffer(IDLE_BYTES)
}

/// A buffer of received bytes, of which a prefix has been consumed.
pub(crate) struct ReceiveBuffer {
    transport: Arc<Transport>,
    bytes: Vec<u8>,
    used: usize,
    budget: Arc<InputBudget>,
    /// The part of the budget that this buffer holds.
    held: usize,
    /// The id of the first frame, if it had to queue for memory because the budget was scarce.
    queued_frame: Option<FrameId>,
    /// Covers the capacity that has not been written to.
    grant: Option<Grant>,
    /// Set if the connection uses TLS.
    decryptor: Option<Decryptor>,
    receives: u64,
    /// Whether the first frame has grown within the budget, and may have a large window.
    is_uploading: bool,
}

impl ReceiveBuffer {
    pub(crate) fn new(transport: Arc<Transport>, budget: Arc<InputBudget>) -> ReceiveBuffer {
        ReceiveBuffer {
            transport,
            bytes: Vec::new(),
            used: 0,
            budget,
            held: 0,
            queued_frame: None,
            grant: None,
            decryptor: None,
            receives: 0,
            is_uploading: false,
        }
    }

    pub(crate) fn socket(&self) -> &ClientSocket {
        &self.transport.socket
    }

    pub(crate) fn transport(&self) -> &Arc<Transport> {
        &self.transport
    }

    /// Returns an empty buffer of the same connection, which is filled by [`ReceiveBuffer::append`].
    pub(crate) fn sibling(&self) -> ReceiveBuffer {
        ReceiveBuffer::new(Arc::clone(&self.transport), Arc::clone(&self.budget))
    }

    /// Appends as many of `bytes` as fit, and returns their number. Call [`ReceiveBuffer::reserve`] first.
    pub(super) fn append(&mut self, bytes: &[u8]) -> usize {
        let count = bytes.len().min(self.bytes.capacity() - self.bytes.len());
        self.bytes.extend_from_slice(&bytes[..count]);
        self.spend_grant();
        count
    }

    /// Moves the unconsumed bytes to the front.
    pub(super) fn compact(&mut self) {
        self.bytes.drain(..self.used);
        self.used = 0;
    }

    /// Returns the entry for poll(2) that announces the pushes of a proxied client, or else repeats the entry `other`.
    pub(crate) fn push_entry<'a>(&'a self, other: &PollFd<'a>) -> PollFd<'a> {
        let signal = self.transport.framing.get().and_then(|framing| framing.push_signal.get());
        signal.map_or_else(|| other.clone(), |signal| PollFd::from_borrowed_fd(signal.descriptor(), PollFlags::IN))
    }

    /// Decrypts all input from now on. Fails if the TLS session has already failed.
    pub(crate) fn decrypt_with(&mut self, mut decryptor: Decryptor) -> rustix::io::Result<()> {
        decryptor.decrypt(&mut self.bytes)?;
        self.decryptor = Some(decryptor);
        Ok(())
    }

    /// Returns the bytes that were received and not yet consumed.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[self.used..]
    }

    /// Whether a request has begun to arrive, if only within a large TLS record.
    pub(crate) fn has_partial_request(&self) -> bool {
        !self.bytes().is_empty() || self.needs_room_for_record()
    }

    /// Whether the TLS session has taken in so much without plaintext that the rest of its record needs a grant.
    fn needs_room_for_record(&self) -> bool {
        let idle_bytes = idle_bytes();
        idle_bytes < IDLE_BYTES && self.decryptor.as_ref().is_some_and(|decryptor| decryptor.pending >= idle_bytes / 2)
    }

    /// Returns a number that changes whenever more input may have arrived.
    pub(crate) fn receives(&self) -> u64 {
        self.receives
    }

    /// Consumes the first `count` of [`ReceiveBuffer::bytes`], which must be whole frames or all bytes.
    pub(crate) fn consume(&mut self, count: usize) {
        self.used += count;
        assert!(self.used <= self.bytes.len(), "{} bytes used of {} received", self.used, self.bytes.len());
        self.end_frame();
        if !self.is_grown() {
            return;
        }
        let is_needed_elsewhere = self.held > KEEP_BYTES
            || self.bytes.capacity() > allowance::buffer(usize::MAX)
            || (self.held > 0 && self.budget.is_scarce())
            || self.grant.as_ref().is_some_and(|grant| grant.bytes() > 0)
            || memory::is_short();
        if self.bytes().is_empty() && is_needed_elsewhere {
            self.free();
        }
    }

    /// Receives once; see [`ClientSocket::receive`]. While a frame is incomplete, call [`ReceiveBuffer::reserve`]
    /// first.
    pub(crate) fn receive(&mut self) -> rustix::io::Result<usize> {
        if self.bytes().is_empty() {
            self.bytes.clear();
            self.used = 0;
            self.bytes.reserve_exact(idle_bytes());
        }
        self.receives += 1;
        let received = match &mut self.decryptor {
            None => self.transport.socket.receive(&mut self.bytes),
            Some(decryptor) => decryptor.receive(&mut self.bytes),
        };
        self.spend_grant();
        received
    }

    fn spend_grant(&mut self) {
        if let Some(grant) = &mut self.grant {
            grant.spend(grant.bytes().saturating_sub(self.bytes.capacity() - self.bytes.len()));
        }
    }

    /// Whether the client's input has ended, for a thread that waits for something else. Never blocks.
    ///
    /// Some TLS clients end the session, and keep the socket open until the server does the same. To see that, this
    /// reads ahead.
    pub(crate) fn has_hung_up(&mut self) -> bool {
        while self.may_read_ahead() && self.socket().has_input() {
            self.compact();
            if !matches!(self.receive(), Ok(1..) | Err(Errno::INTR)) {
                return true;
            }
        }
        self.has_received_end() || self.socket().has_hung_up()
    }

    /// Whether [`ReceiveBuffer::has_hung_up`] would consume input of the socket.
    pub(crate) fn may_read_ahead(&self) -> bool {
        (self.decryptor.is_some() || self.transport.framing.get().is_some()) && self.bytes().len() < idle_bytes()
    }

    /// Whether the end of the TLS session, or a proxy's hang-up, has been received.
    pub(crate) fn has_received_end(&self) -> bool {
        // While a command runs, a proxy sends no other frame.
        let has_left_proxy = self
            .transport
            .framing
            .get()
            .is_some_and(|framing| framing.has_hung_up.load(SeqCst) || !self.bytes().is_empty());
        has_left_proxy || self.decryptor.as_ref().is_some_and(|decryptor| decryptor.has_ended)
    }

    /// Makes space for more of an incomplete frame, whose known size is `frame_bytes`. Returns false if there is no
    /// memory by `deadline`.
    ///
    /// The frame moves to the front and stays there until it is complete, so each byte is moved a bounded number of
    /// times. A full buffer is doubled, up to the size that pipelining or this frame can use.
    pub(crate) fn reserve(&mut self, frame_bytes: usize, deadline: Instant) -> bool {
        let capacity = self.bytes.capacity();
        // If the last receive has filled the buffer, more bytes probably wait, and a larger batch costs no more syncs.
        let was_full = self.bytes.len() == capacity && capacity < PIPELINE_BYTES;
        if self.used > 0 {
            self.bytes.drain(..self.used);
            self.used = 0;
        }
        let received = self.bytes.len();
        let idle_bytes = idle_bytes();
        let needs_room_for_record = self.needs_room_for_record();
        let room_min = if needs_room_for_record { RECORD_BYTES } else { idle_bytes / 4 };
        if !was_full && capacity - received >= room_min {
            return true;
        }
        let frame_bytes = if needs_room_for_record { frame_bytes.max(received + RECORD_BYTES) } else { frame_bytes };
        let needs_budget = |target: usize| target > capacity.max(FREE_BYTES);
        let doubled = 2 * if was_full { capacity } else { received };
        let least = received + if needs_room_for_record { RECORD_BYTES } else { 1 };
        let mut target = doubled.clamp(idle_bytes, frame_bytes.max(PIPELINE_BYTES)).max(least);
        target = target.min(received + GROWTH_MAX);
        if memory::is_short() {
            target = target.min(frame_bytes.max(received + 1).next_multiple_of(idle_bytes));
        }
        if needs_budget(target) && !self.budget.try_grow(self.held, target) {
            // The budget is scarce: the buffer gets only what the frame needs, in its turn.
            target = target.min(frame_bytes.max(FREE_BYTES));
            if needs_budget(target) && !self.budget.grow(&mut self.queued_frame, self.held, target, deadline) {
                return false;
            }
        }
        if needs_budget(target) {
            self.held = target;
            *self.transport.charged_budget.lock() = Some(Arc::clone(&self.budget));
        }
        if target > capacity.max(idle_bytes) && !self.take_grant(target - received, deadline) {
            return false;
        }
        if needs_budget(target) {
            self.is_uploading = true;
            self.socket().note_upload(target);
        }
        self.bytes.try_reserve_exact(target.saturating_sub(received)).is_ok()
    }

    /// In a shortage only the oldest frame grows. Otherwise a crowd would fill the memory with frames of which none is
    /// complete.
    fn take_grant(&mut self, bytes: usize, deadline: Instant) -> bool {
        self.grant = None;
        loop {
            self.grant = Grant::try_take(Claim::Client, bytes).ok();
            if self.grant.is_some() {
                return true;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if self.budget.await_turn(&mut self.queued_frame, left.min(GRANT_RETRY)) {
                // All later frames wait behind this one.
                self.grant = Grant::take(Claim::Input, bytes, left.min(LASTING_SHORTAGE)).ok();
                return self.grant.is_some();
            }
            if left.is_zero() {
                return false;
            }
        }
    }

    /// Whether the first frame had to queue for the budget or for a grant.
    pub(crate) fn has_queued_for_memory(&self) -> bool {
        self.queued_frame.is_some()
    }

    /// Whether `bytes` more could arrive without waiting for memory, as far as the buffer can tell.
    pub(crate) fn expects_room_for(&self, bytes: usize) -> bool {
        let is_scarce = self.has_queued_for_memory() || self.budget.is_scarce() || memory::is_short();
        !is_scarce || self.bytes.capacity() - self.bytes().len() >= bytes
    }

    /// Whether the client may pause within its frame. Later frames wait for a frame that has queued.
    pub(super) fn may_pause(&self) -> bool {
        self.transport.may_pause() && !self.has_queued_for_memory() && !memory::is_short()
    }

    pub(super) fn is_half_full(&self) -> bool {
        2 * self.bytes.len() >= self.bytes.capacity()
    }

    /// Whether the buffer holds more memory than an idle connection should.
    pub(crate) fn is_grown(&self) -> bool {
        self.bytes.capacity() > idle_bytes()
    }

    /// Frees a grown buffer, unless it holds unconsumed bytes.
    pub(crate) fn shrink(&mut self) {
        if let Some(decryptor) = &mut self.decryptor {
            decryptor.shrink();
        }
        if self.bytes().is_empty() && self.is_grown() {
            self.free();
        }
    }

    fn free(&mut self) {
        self.bytes = Vec::new();
        if let Some(decryptor) = &mut self.decryptor
            && allowance::get().is_some()
        {
            decryptor.shrink();
        }
        self.grant = None;
        self.used = 0;
        if self.held > 0 {
            self.budget.release(self.held);
            self.held = 0;
            *self.transport.charged_budget.lock() = None;
        }
    }

    fn end_frame(&mut self) {
        if std::mem::take(&mut self.is_uploading) {
            self.socket().note_upload(0);
        }
        if let Some(frame) = self.queued_frame.take() {
            self.budget.complete(frame);
        }
    }
}

impl Drop for ReceiveBuffer {
    fn drop(&mut self) {
        self.end_frame();
        self.free();
    }
}

#[cfg(test)]
mod tests;
