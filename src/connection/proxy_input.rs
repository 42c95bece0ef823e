//! Receives the frames of a proxy. Their payloads move to a second buffer as they arrive, so that only requests take
//! memory, as on any connection.

use crate::connection::attachment::frames::{FrameKind, HEADER_BYTES, read_header};
use crate::connection::attachment::{CHECKPOINT_INTERVAL, Exit};
use crate::connection::client::{ConnectedClient, QUIET_TIME};
use crate::connection::frame_clock::FrameClock;
use crate::connection::input::ReceiveBuffer;
use crate::runtime::grants::step;
use crate::service::budgets::input_budget::FREE_BYTES;
use crate::service::replies::flusher::timespec;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;

const LATE: Exit = Exit::End("the application has paused too long within a request, or with unread replies");
const NO_MEMORY: Exit =
    Exit::End("the leader has too little receive memory left; send smaller requests, or give the nodes more memory");
const NO_LOGIN: Exit = Exit::End("the application has sent a large request before its login");

/// How a thread waits for the proxy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sleep {
    /// For [`QUIET_TIME`] in a plain receive, which saves a system call.
    Brief,
    /// For a second.
    Long,
    /// For a second, or until the bell rings or a push is queued.
    Idle,
}

pub(crate) struct ProxyInput<'a> {
    pub(crate) wire: &'a mut ReceiveBuffer,
    /// Runs while input waits for the proxy.
    clock: Option<FrameClock>,
}

impl<'a> ProxyInput<'a> {
    pub(crate) fn new(wire: &'a mut ReceiveBuffer) -> io::Result<ProxyInput<'a>> {
        wire.socket().set_receive_timeout(Some(QUIET_TIME))?;
        Ok(ProxyInput { wire, clock: None })
    }

    /// Restarts the time limit of the buffered input.
    pub(crate) fn note_progress(&mut self) {
        self.clock = None;
    }

    /// Returns until when the `buffered` input may wait for the proxy. Fails once that time has passed.
    pub(crate) fn deadline(&mut self, client: &ConnectedClient, buffered: &ReceiveBuffer) -> Result<Instant, Exit> {
        let limits = &client.node().shared.limits;
        let may_pause = buffered.may_pause();
        let now = Instant::now();
        let began = self.clock.get_or_insert(FrameClock::start(now)).advance(now, may_pause, None, limits);
        let deadline = began + limits.frame_timeout(buffered.bytes().len());
        if now < deadline { Ok(deadline) } else { Err(LATE) }
    }

    /// Sleeps in poll(2), and returns whether input has arrived.
    fn poll_input(&self, client: &ConnectedClient, sleep: Sleep) -> bool {
        let socket = PollFd::new(self.wire.socket(), PollFlags::IN);
        let mut sources = [socket.clone(), client.bell.poll_entry(&socket), self.wire.push_entry(&socket)];
        let count = if sleep == Sleep::Idle { sources.len() } else { 1 };
        // Ignore errors: after an interruption, nothing is reported as ready.
        let _ = poll(&mut sources[..count], Some(&timespec(CHECKPOINT_INTERVAL)));
        !sources[0].revents().is_empty()
    }

    /// Sleeps, and receives what has arrived.
    fn receive(&mut self, client: &ConnectedClient, sleep: Sleep) -> Result<(), Exit> {
        step::pause();
        if sleep != Sleep::Brief && !self.poll_input(client, sleep) {
            return Ok(());
        }
        if !self.wire.bytes().is_empty() {
            self.wire.compact();
        }
        match self.wire.receive() {
            Ok(bytes @ 1..) => client.node().outlet.metrics.client_bytes_in.add(bytes as u64),
            Err(Errno::INTR | Errno::AGAIN) => {}
            Ok(0) | Err(_) => return Err(Exit::Detach),
        }
        Ok(())
    }

    /// Returns the kind and the length of the next frame, or `None` after one sleep.
    pub(crate) fn poll_header(
        &mut self,
        client: &ConnectedClient,
        sleep: Sleep,
    ) -> Result<Option<(FrameKind, usize)>, Exit> {
        if self.wire.bytes().len() < HEADER_BYTES {
            self.receive(client, sleep)?;
        }
        let Some(header) = read_header(self.wire.bytes())? else { return Ok(None) };
        self.wire.consume(HEADER_BYTES);
        if let Some(attachment) = &client.attachment
            && header == (FrameKind::HangUp, 0)
        {
            attachment.framing.has_hung_up.store(true, SeqCst);
            return Ok(None);
        }
        Ok(Some(header))
    }

    /// Takes a hang-up that has arrived together with the last frame. Other threads see only the socket.
    pub(crate) fn take_hang_up(&mut self, client: &ConnectedClient) -> Result<(), Exit> {
        if read_header(self.wire.bytes())? == Some((FrameKind::HangUp, 0)) {
            self.poll_header(client, Sleep::Long)?;
        }
        Ok(())
    }

    /// Waits for a frame that the proxy owes.
    pub(crate) fn next_header(
        &mut self,
        client: &ConnectedClient,
        buffered: &ReceiveBuffer,
    ) -> Result<(FrameKind, usize), Exit> {
        loop {
            self.deadline(client, buffered)?;
            if let Some(header) = self.poll_header(client, Sleep::Long)? {
                return Ok(header);
            }
            if client.attachment.as_ref().is_some_and(|attachment| !attachment.framing.is_current()) {
                return Err(Exit::Detach);
            }
        }
    }

    /// Appends a payload of `length` bytes to `buffer`, whose incomplete request has at least `request_bytes`.
    pub(crate) fn read_payload(
        &mut self,
        client: &ConnectedClient,
        length: usize,
        buffer: &mut ReceiveBuffer,
        request_bytes: usize,
    ) -> Result<(), Exit> {
        let end = buffer.bytes().len() + length;
        let needed = end.max(request_bytes);
        if needed > FREE_BYTES && client.session.caller.is_unauthenticated() {
            return Err(NO_LOGIN);
        }
        while buffer.bytes().len() < end {
            let deadline = self.deadline(client, buffer)?;
            if self.wire.bytes().is_empty() {
                self.receive(client, Sleep::Long)?;
                continue;
            }
            if !buffer.reserve(needed, deadline) {
                return Err(if client.node().is_stopping.load(SeqCst) { Exit::Detach } else { NO_MEMORY });
            }
            let arrived = self.wire.bytes();
            let taken = buffer.append(&arrived[..arrived.len().min(end - buffer.bytes().len())]);
            self.wire.consume(taken);
        }
        Ok(())
    }
}
