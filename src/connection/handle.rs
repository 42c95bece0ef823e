//! A connection as other threads see it.

use crate::connection::attachment::framing::Framing;
use crate::connection::attachment::must_withhold;
use crate::connection::socket::ClientSocket;
use crate::dispatch::node::NodeContext;
use crate::net::sockets::NonBlocking;
use crate::runtime::metrics::Metrics;
use crate::runtime::promise::Waker;
use crate::service::budgets::input_budget::InputBudget;
use crate::service::replies::reply_queue::{ReplyQueue, ReplySink};
use crate::service::replies::slots::ReplySlots;
use crate::service::users::caller::Caller;
use apexkv_client::tls::session::TlsSession;
use parking_lot::Mutex;
use std::io;
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// A client that has not logged in after this long is the first to be evicted.
const LOGIN_TIME: Duration = Duration::from_secs(1);
/// Added to the idle time of unauthenticated clients after that, so they are evicted first.
const UNAUTHENTICATED_IDLE: Duration = Duration::from_secs(1 << 32);
/// The most that a TLS session buffers ahead of the socket. The actual amount is not known, so this is what is charged.
const ENCRYPTED_BYTES: usize = 64 << 10;

/// A client's socket as the sink of its replies.
pub(crate) struct Transport {
    pub(crate) socket: ClientSocket,
    /// Locked only under the lock of the reply queue, which the Raft thread merely tries, or by a connection's own
    /// thread if that sends all its replies.
    pub(super) tls: OnceLock<Mutex<TlsSession>>,
    pub(crate) caller: Arc<Caller>,
    /// Set if the connection is a proxy's attachment.
    pub(crate) framing: OnceLock<Arc<Framing>>,
    /// Whether the connection is a proxy's status link.
    pub(crate) is_status_link: AtomicBool,
    /// `None` if the client is active, or has been idle only briefly.
    pub(crate) idle_since: Mutex<Option<Instant>>,
    metrics: Arc<Metrics>,
    /// Whether the client's protocol allows long pauses. Redis has no limit on them.
    pub(super) allows_pauses: AtomicBool,
    /// The input budget, while the receive buffer holds a part of it.
    pub(super) charged_budget: Mutex<Option<Arc<InputBudget>>>,
}

impl Transport {
    pub(super) fn new(socket: ClientSocket, caller: Arc<Caller>, metrics: Arc<Metrics>) -> Transport {
        Transport {
            socket,
            tls: OnceLock::new(),
            framing: OnceLock::new(),
            is_status_link: AtomicBool::new(false),
            idle_since: Mutex::new(None),
            caller,
            metrics,
            allows_pauses: AtomicBool::new(false),
            charged_budget: Mutex::default(),
        }
    }

    /// Sends the TLS close notification, as far as the socket accepts it without blocking.
    fn end_tls(&self) {
        if let Some(mut tls) = self.tls.get().map(Mutex::lock) {
            tls.end();
            // Ignore errors: the client may have disconnected.
            let _ = tls.offer(&[], &mut NonBlocking(&self.socket));
        }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        let send = |piece: &[u8]| match self.tls.get() {
            None => Ok(self.socket.send(piece).map(|taken| (taken, taken))?),
            Some(tls) => tls.lock().offer(piece, &mut NonBlocking(&self.socket)),
        };
        let (taken, sent) = self.socket.send_queue.offer(self.socket.stream(), bytes, send)?;
        self.metrics.client_bytes_out.add(sent as u64);
        Ok((taken, sent > 0))
    }
}

impl ReplySink for Transport {
    fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        match self.framing.get() {
            None => self.send(bytes),
            Some(framing) => framing.offer(bytes, &|frames| self.send(frames)),
        }
    }

    fn note_push(&self) {
        if let Some(framing) = self.framing.get() {
            framing.note_push();
        }
    }

    fn add_checkpoint(&self, frames: &[u8], slots: &ReplySlots) -> bool {
        let framing = self.framing.get().expect("only a proxy's attachment has checkpoints");
        let is_returned = slots.returned.first().is_some();
        if is_returned || must_withhold(|status| slots.statuses().contains(status), || framing.is_current()) {
            framing.detach();
            return false;
        }
        framing.add_frames(|out| out.extend_from_slice(frames));
        true
    }

    fn buffered(&self) -> usize {
        let framed = self.framing.get().map_or(0, |framing| framing.buffered());
        framed + if self.tls.get().is_some_and(|tls| tls.lock().has_unsent()) { ENCRYPTED_BYTES } else { 0 }
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        Some(self.socket.as_fd())
    }

    fn may_pause(&self) -> bool {
        let lacks_slots = self.metrics.connections_open.get() > self.metrics.connections_limit.get() / 4 * 3;
        let holds_scarce_input = self.charged_budget.lock().as_ref().is_some_and(|budget| budget.is_scarce());
        self.allows_pauses.load(Relaxed) && !self.is_unauthenticated() && !lacks_slots && !holds_scarce_input
    }

    fn has_input(&self) -> bool {
        !self.is_unauthenticated() && self.socket.has_input()
    }

    fn is_unauthenticated(&self) -> bool {
        self.caller.is_unauthenticated()
    }

    fn has_hung_up(&self) -> bool {
        // A proxy keeps its link open, and sends a frame. While a command runs, it sends no other frame.
        let has_left_proxy =
            self.framing.get().is_some_and(|framing| framing.has_hung_up.load(Relaxed) || self.socket.has_input());
        has_left_proxy || self.socket.has_hung_up()
    }

    fn close(&self) {
        if let Some(framing) = self.framing.get() {
            framing.close(&|frames| self.send(frames));
        }
        self.end_tls();
        // Wakes the connection's thread from a blocking receive. Ignore errors: the client may have disconnected.
        let _ = self.socket.shut_down(Shutdown::Both);
    }
}

pub(crate) struct Connection {
    pub(crate) transport: Arc<Transport>,
    pub(crate) replies: Arc<ReplyQueue>,
    opened: Instant,
    /// For a connection in a [spare slot](crate::connection::spare_slot): until when it must have logged an admin in.
    pub(crate) spare_deadline: Option<Instant>,
    /// Wakes the connection's thread, if it must receive in order to send. That thread notices by itself that the node
    /// is stopping.
    pub(crate) wake_to_stop: OnceLock<Waker>,
}

impl Connection {
    /// Creates the connection. `id` must be unique within the process.
    pub(crate) fn new(id: u64, socket: ClientSocket, node: &NodeContext) -> Connection {
        let caller = Arc::new(Caller::new(Arc::clone(&node.users), socket.peer));
        let transport = Arc::new(Transport::new(socket, caller, Arc::clone(&node.outlet.metrics)));
        let replies =
            Arc::new(ReplyQueue::new(id, Arc::clone(&transport) as Arc<dyn ReplySink>, Arc::clone(&node.outlet)));
        Connection { transport, replies, opened: Instant::now(), spare_deadline: None, wake_to_stop: OnceLock::new() }
    }

    pub(crate) fn socket(&self) -> &ClientSocket {
        &self.transport.socket
    }

    /// Returns how long the client has been idle, if it is. Unauthenticated clients must not be able to keep users out,
    /// whatever they send. So they always count as idle for at least `minimum`, and after [`LOGIN_TIME`] for longer
    /// than any user.
    pub(crate) fn idle(&self, minimum: Duration) -> Option<Duration> {
        if self.transport.caller.is_unauthenticated() {
            let age = self.opened.elapsed();
            return Some(age + if age > LOGIN_TIME { UNAUTHENTICATED_IDLE } else { minimum });
        }
        self.transport.idle_since.lock().map(|since| since.elapsed())
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.transport.idle_since.lock().is_some()
    }

    /// Takes a lock, so it should not be called for every request.
    pub(crate) fn set_idle_since(&self, since: Option<Instant>) {
        *self.transport.idle_since.lock() = since;
    }

    /// Shuts down the receiving side, which wakes the connection's thread. Requests that have arrived are still
    /// answered.
    pub(crate) fn stop_receiving(&self) {
        if let Some(wake) = self.wake_to_stop.get()
            && !self.is_idle()
        {
            wake();
            return;
        }
        // Ignore errors: the client may have disconnected.
        let _ = self.socket().shut_down(Shutdown::Read);
    }

    /// Shuts down the sending side. All replies must have been sent.
    pub(crate) fn stop_sending(&self) -> io::Result<()> {
        self.replies.with(|_| self.transport.end_tls());
        self.socket().shut_down(Shutdown::Write)
    }
}

#[cfg(test)]
mod tests;
