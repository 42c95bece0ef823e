//! Connections over the limit. Each gets an error for its first request and is closed. One thread handles them all, a
//! bounded number at a time and each only briefly, so that refused clients cannot tie up resources.

use crate::connection::socket::ClientSocket;
use crate::frontend::protocols::{HEAD_BYTES, Listener, refusal};
use crate::service::limits::Limits;
use crate::service::replies::flusher::timespec;
use crossbeam_channel::Receiver;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use std::net::Shutdown;
use std::time::{Duration, Instant};

/// How many connections are handled at a time; as many again may queue.
pub(crate) const HANDLED_MAX: usize = 64;
/// How soon a new connection is noticed while others are handled.
const ROUND: Duration = Duration::from_millis(20);

/// A connection that is being refused.
struct RefusedClient {
    listener: Listener,
    socket: ClientSocket,
    head: Vec<u8>,
    answered: bool,
    discarded: usize,
    deadline: Instant,
}

/// Runs the overflow thread until all senders of `arrivals` are dropped.
pub(crate) fn run(arrivals: &Receiver<(Listener, ClientSocket)>, limits: &Limits) {
    let mut refused: Vec<RefusedClient> = Vec::new();
    loop {
        if refused.is_empty() {
            let Ok((listener, socket)) = arrivals.recv() else { return };
            refused.push(RefusedClient::new(listener, socket, limits));
        }
        while refused.len() < HANDLED_MAX
            && let Ok((listener, socket)) = arrivals.try_recv()
        {
            refused.push(RefusedClient::new(listener, socket, limits));
        }
        let mut descriptors: Vec<_> =
            refused.iter().map(|connection| PollFd::new(&connection.socket, PollFlags::IN)).collect();
        // Ignore errors: receiving does not wait, so trying all sockets does no harm.
        let _ = poll(&mut descriptors, Some(&timespec(ROUND)));
        let now = Instant::now();
        refused.retain_mut(|connection| connection.deadline > now && connection.step(limits));
    }
}

impl RefusedClient {
    fn new(listener: Listener, socket: ClientSocket, limits: &Limits) -> RefusedClient {
        RefusedClient {
            listener,
            socket,
            head: Vec::new(),
            answered: false,
            discarded: 0,
            deadline: Instant::now() + limits.linger_time,
        }
    }

    /// Handles the bytes that have arrived. Returns false when the connection can be dropped.
    fn step(&mut self, limits: &Limits) -> bool {
        let mut bytes = Vec::with_capacity(4096);
        match self.socket.receive_now(&mut bytes) {
            Ok(0) => return false,
            Ok(received) => {
                self.discarded += received;
                let wanted = HEAD_BYTES.saturating_sub(self.head.len()).min(received);
                self.head.extend_from_slice(&bytes[..wanted]);
            }
            Err(Errno::AGAIN) => return true,
            Err(_) => return false,
        }
        if !self.answered
            && let Some(reply) = refusal(self.listener, &self.head, limits.connections_max.get())
        {
            self.answered = true;
            self.deadline = Instant::now() + limits.linger_time;
            if reply.is_empty() || self.socket.send(&reply).is_err() || self.socket.shut_down(Shutdown::Write).is_err()
            {
                return false;
            }
        }
        self.discarded < limits.linger_bytes
    }
}
