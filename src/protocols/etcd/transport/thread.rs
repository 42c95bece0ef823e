//! The thread of one connection. It sleeps in poll(2) on the socket and on a [`Wake`], and blocks nowhere else after
//! the TLS handshake. Each turn receives what has arrived, advances the calls, and sends all their output with one
//! system call.

use super::calls::Calls;
use super::carrier::{OUTPUT_BYTES, Turn};
use super::exchange::{earliest, stall_round};
use super::server::{HttpServer, refusal};
use super::wakeups::Wakeups;
use crate::connection::handle::Connection;
use crate::connection::input::{ReceiveBuffer, idle_bytes};
use crate::connection::tls::{self, Opening};
use crate::dispatch::node::NodeContext;
use crate::net::tls::{Alpn, TLS_ONLY};
use crate::protocols::etcd::call::Service;
use crate::protocols::etcd::metrics::EtcdMetrics;
use crate::runtime::bell::BellListener;
use crate::runtime::grants::step::Step;
use crate::runtime::memory::allowance;
use crate::runtime::wake::Wake;
use crate::service::cluster::drain::DrainPhase;
use crate::service::replies::flusher::timespec;
use crate::service::replies::reply_queue::ReplySink;
use crate::service::users::caller::Caller;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// Receives in one turn, if each fills the buffer. More would delay the replies.
const RECEIVES_MAX: usize = 8;
/// The connection's other calls stand still for so long at a time, while a TLS record waits for memory.
const RECORD_WAIT: Duration = Duration::from_millis(100);
/// Nothing is received while this much is unsent. It is more than a long reply takes, so that calls still arrive while
/// one is sent.
const UNSENT_BYTES_MAX: usize = 2 * OUTPUT_BYTES;

/// Serves a connection to the etcd port until it ends. `connect` creates its service.
pub(crate) fn serve(
    connection: &Arc<Connection>,
    node: &NodeContext,
    metrics: &Arc<EtcdMetrics>,
    connect: impl FnOnce(Arc<Caller>) -> Box<dyn Service>,
) {
    let input = ReceiveBuffer::new(Arc::clone(&connection.transport), Arc::clone(&node.outlet.memory.input));
    let mut socket = Socket {
        connection,
        node,
        input,
        output: Vec::new(),
        blocked_since: None,
        is_idle: false,
        upload_bytes: 0,
        bell: BellListener::default(),
    };
    metrics.connections.raise();
    if let Err(error) = socket.serve(metrics, connect) {
        log::debug!("{:?}: {error}", connection.replies);
    }
    metrics.connections.lower();
    connection.replies.close();
}

struct Socket<'a> {
    connection: &'a Arc<Connection>,
    node: &'a NodeContext,
    input: ReceiveBuffer,
    output: Vec<u8>,
    /// Since when the socket has taken none of the output.
    blocked_since: Option<Instant>,
    is_idle: bool,
    /// See [`HttpServer::reserved_bytes`].
    upload_bytes: usize,
    bell: BellListener,
}

impl Socket<'_> {
    fn serve(
        &mut self,
        metrics: &Arc<EtcdMetrics>,
        connect: impl FnOnce(Arc<Caller>) -> Box<dyn Service>,
    ) -> io::Result<()> {
        let opening = tls::open(self.connection, self.node, Alpn::Http);
        self.connection.socket().stream().set_nonblocking(true)?;
        let wakeups = Wakeups::new(Wake::new().map_err(io::Error::other)?);
        match opening {
            Opening::Plain => {}
            Opening::Encrypted(decryptor) => self.input.decrypt_with(decryptor)?,
            Opening::Refused => {
                self.input.receive()?;
                self.output = refusal(self.input.bytes(), TLS_ONLY).unwrap_or_default();
                return self.close_gracefully();
            }
            Opening::Closed => return Ok(()),
        }
        let caller = Arc::clone(&self.connection.transport.caller);
        let service = connect(Arc::clone(&caller));
        let calls = Calls::new(
            service,
            caller,
            Arc::clone(&wakeups),
            &self.node.shared.limits,
            &self.node.outlet.memory,
            Arc::clone(metrics),
        );
        self.run(HttpServer::new(calls), &wakeups)?;
        self.close_gracefully()
    }

    fn run(&mut self, mut server: HttpServer, wakeups: &Arc<Wakeups>) -> io::Result<()> {
        // The first request may have arrived with the end of the handshake.
        self.pass_input(&mut server);
        let mut is_woken = false;
        let mut has_ended = false;
        // A client that has hung up gets no grace, or its retries would pile up behind a long script.
        let hung_up_wait = self.node.shared.limits.request_timeout + Duration::from_millis(500);
        let mut give_up_at = None;
        // Other connections wait behind a TLS record that has queued for memory.
        let mut record_due = None;
        loop {
            if server.has_flow_control() {
                // No exchange has this id.
                self.connection.wake_to_stop.get_or_init(|| wakeups.waker(0));
            }
            self.follow_drain(&mut server);
            let now = Instant::now();
            let step = Step::begin();
            let turn = server.advance(is_woken, now, &mut self.output);
            drop(step);
            self.follow_uploads(&server);
            if has_ended && (give_up_at.is_none() || !self.output.is_empty() || self.blocked_since.is_some()) {
                give_up_at = Some(now + hung_up_wait);
            }
            record_due = record_due
                .or(Some(now + self.node.shared.limits.frame_time))
                .filter(|_| self.input.has_queued_for_memory());
            let retry = self.send(now)?;
            let due = match turn {
                Turn::Close => return Ok(()),
                _ if earliest(give_up_at, record_due).is_some_and(|time| time <= now) => return Ok(()),
                Turn::Full(_) if retry.is_none() => Some(now),
                Turn::Full(due) | Turn::Wait(due) => {
                    let idle_from = self.note_idleness(&mut server, now);
                    [due, retry, idle_from, give_up_at, record_due].into_iter().fold(None, earliest)
                }
            };
            let reading = if !has_ended && server.wants_input() && self.output.len() < UNSENT_BYTES_MAX {
                PollFlags::IN
            } else if server.is_stopping() {
                PollFlags::empty()
            } else {
                PollFlags::RDHUP
            };
            let (events, was_signalled) = self.sleep(reading, Some(&wakeups.wake), due)?;
            is_woken = was_signalled;
            let is_open = if events.contains(PollFlags::IN) {
                self.receive(&mut server)?
            } else {
                !events.contains(PollFlags::RDHUP)
            };
            has_ended |= !is_open;
            if has_ended || self.node.is_stopping.load(SeqCst) {
                server.stop();
            }
        }
    }

    fn follow_uploads(&mut self, server: &HttpServer) {
        let reserved = server.reserved_bytes();
        if std::mem::replace(&mut self.upload_bytes, reserved) != reserved {
            self.connection.socket().note_upload(reserved);
        }
    }

    fn follow_drain(&mut self, server: &mut HttpServer) {
        self.bell.listen(&self.node.shared.bell);
        match self.node.shared.drain.phase() {
            DrainPhase::None | DrainPhase::Announced => {}
            DrainPhase::Dismissing | DrainPhase::Closing => server.drain(),
            DrainPhase::Finishing | DrainPhase::Drained => server.stop(),
        }
    }

    /// Sleeps until the socket has one of the events `reading` or takes blocked output, until a wake-up, or until
    /// `due`. Returns the socket's events, and whether there was a wake-up.
    fn sleep(&self, reading: PollFlags, wake: Option<&Wake>, due: Option<Instant>) -> io::Result<(PollFlags, bool)> {
        let writing = if self.blocked_since.is_some() { PollFlags::OUT } else { PollFlags::empty() };
        let socket = PollFd::new(self.connection.socket(), reading | writing);
        let signal = wake.map_or(socket.clone(), |wake| PollFd::from_borrowed_fd(wake.descriptor(), PollFlags::IN));
        let bell = if wake.is_some() { self.bell.poll_entry(&socket) } else { socket.clone() };
        let mut sources = [socket, signal, bell];
        let timeout = due.map(|due| timespec(due.saturating_duration_since(Instant::now())));
        match poll(&mut sources, timeout.as_ref()) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        if sources[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        Ok((sources[0].revents(), wake.is_some() && !sources[1].revents().is_empty()))
    }

    /// Passes what has arrived to the server. Returns false at the end of the input.
    fn receive(&mut self, server: &mut HttpServer) -> io::Result<bool> {
        let mut received = 0;
        for _ in 0..RECEIVES_MAX {
            if self.input.has_partial_request() && !self.input.reserve(0, Instant::now() + RECORD_WAIT) {
                break;
            }
            let bytes = match self.input.receive() {
                Ok(0) => return Ok(false),
                Ok(bytes) => bytes,
                Err(Errno::AGAIN | Errno::INTR) => break,
                Err(error) => return Err(error.into()),
            };
            self.pass_input(server);
            received += bytes;
            // The server charges the input only in its next turn.
            let has_enough = received >= allowance::buffer(usize::MAX);
            if bytes < idle_bytes() || has_enough || !server.wants_input() || self.output.len() >= UNSENT_BYTES_MAX {
                break;
            }
        }
        Ok(true)
    }

    fn pass_input(&mut self, server: &mut HttpServer) {
        let bytes = self.input.bytes().len();
        self.node.outlet.metrics.client_bytes_in.add(bytes as u64);
        server.receive(self.input.bytes(), &mut self.output);
        self.input.consume(bytes);
    }

    /// Sends as much as the socket takes. If anything is left, returns when to try again even if poll does not say so:
    /// it reports a socket only when much of its buffer is free, but a client that reads any byte is making progress.
    fn send(&mut self, now: Instant) -> io::Result<Option<Instant>> {
        if self.output.is_empty() && self.blocked_since.is_none() {
            return Ok(None);
        }
        let transport = &self.connection.transport;
        let limits = &self.node.shared.limits;
        let (taken, has_progressed) = transport.offer(&self.output)?;
        self.output.drain(..taken);
        // A connection with an open stream never becomes idle, so it would keep its buffer in a shortage.
        if self.output.is_empty() && allowance::must_free_replies(self.output.capacity(), usize::MAX) {
            self.output = Vec::new();
        }
        let is_blocked = !self.output.is_empty() || transport.buffered() > 0;
        if !is_blocked {
            self.blocked_since = None;
        } else if has_progressed || self.blocked_since.is_none() {
            self.blocked_since = Some(now);
        }
        if self.blocked_since.is_some_and(|since| now - since >= limits.stall_time) {
            self.connection.replies.evict(format_args!("it has read none of its replies for {:?}", limits.stall_time));
            return Err(ErrorKind::TimedOut.into());
        }
        Ok(is_blocked.then(|| now + stall_round(limits)))
    }

    /// Frees the memory of a connection that has had no call for a while, and lets it be evicted for another client.
    /// Returns when that is.
    fn note_idleness(&mut self, server: &mut HttpServer, now: Instant) -> Option<Instant> {
        let since = if self.blocked_since.is_none() { server.idle_since() } else { None };
        let idle_from = since.map(|since| since + self.node.shared.limits.idle_time);
        let is_idle = idle_from.is_some_and(|from| from <= now);
        if is_idle != self.is_idle {
            self.is_idle = is_idle;
            self.connection.set_idle_since(if is_idle { since } else { None });
            if is_idle {
                server.shrink();
                self.input.shrink();
                self.output = Vec::new();
            }
        }
        if is_idle { None } else { idle_from }
    }

    /// Sends all output, shuts down the sending side, and discards input for a bounded time. Closing a socket with
    /// unread input would reset the connection and destroy the replies in transit.
    fn close_gracefully(&mut self) -> io::Result<()> {
        while let Some(retry) = self.send(Instant::now())? {
            self.sleep(PollFlags::empty(), None, Some(retry))?;
        }
        self.connection.stop_sending()?;
        let socket = self.connection.socket();
        let mut discarded = Vec::with_capacity(idle_bytes());
        let deadline = Instant::now() + self.node.shared.limits.linger_time;
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            discarded.clear();
            match socket.receive_now(&mut discarded) {
                Ok(1..) => {}
                Err(Errno::AGAIN) => {
                    // Ignore errors: the next receive tells.
                    let _ = poll(&mut [PollFd::new(socket, PollFlags::IN)], Some(&timespec(left)));
                }
                Ok(0) | Err(_) => break,
            }
        }
        Ok(())
    }
}
