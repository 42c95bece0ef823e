//! Bounds the output that the kernel holds for a connection of a crowd, which a cgroup of version 2 charges to the process.
//!
//! `TCP_NOTSENT_LOWAT` alone lets the last segment grow to 64 KiB. So a crowd sends in pieces, and asks poll(2) before
//! each piece.

use crate::runtime::memory::{self, allowance};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::SockRef;
use std::io;
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Only one thread may send at a time.
#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    /// The size of a piece, or 0 outside a crowd.
    piece_bytes: AtomicUsize,
    /// The bytes that may be sent before the next poll.
    credit: AtomicUsize,
}

impl SendQueue {
    /// Passes `bytes` to `send`, which returns how many it has taken, and how many the socket has taken. Returns the
    /// sums of both. `send` is called at least once, so that it can flush.
    #[inline]
    pub(crate) fn offer(
        &self,
        socket: &TcpStream,
        bytes: &[u8],
        mut send: impl FnMut(&[u8]) -> io::Result<(usize, usize)>,
    ) -> io::Result<(usize, usize)> {
        let piece_bytes = allowance::buffer_in_crowd().unwrap_or(0);
        if self.piece_bytes.load(Relaxed) != piece_bytes {
            self.resize(socket, piece_bytes);
        }
        if piece_bytes == 0 {
            return send(bytes);
        }
        let mut all_taken = 0;
        let mut all_sent = 0;
        loop {
            let rest = &bytes[all_taken..];
            if self.credit.load(Relaxed) < rest.len().min(piece_bytes) {
                self.credit.store(if is_writable(socket) { piece_bytes } else { 0 }, Relaxed);
            }
            let piece = &rest[..rest.len().min(self.credit.load(Relaxed))];
            let (taken, sent) = send(piece)?;
            self.credit.fetch_sub(taken, Relaxed);
            all_taken += taken;
            all_sent += sent;
            if taken == 0 || taken < piece.len() || all_taken == bytes.len() {
                return Ok((all_taken, all_sent));
            }
        }
    }

    #[cold]
    fn resize(&self, socket: &TcpStream, piece_bytes: usize) {
        self.piece_bytes.store(piece_bytes, Relaxed);
        self.credit.store(0, Relaxed);
        let usual = memory::socket_unsent_max();
        let in_crowd = (piece_bytes > 0).then_some(piece_bytes as u32);
        // 0 selects the system's default. Ignore errors: some sandboxes lack this option.
        let _ = SockRef::from(socket).set_tcp_notsent_lowat(usual.into_iter().chain(in_crowd).min().unwrap_or(0));
    }
}

/// A socket that has failed counts as writable, so that the send returns its error.
fn is_writable(socket: &TcpStream) -> bool {
    poll(&mut [PollFd::new(socket, PollFlags::OUT)], Some(&Timespec::default())) != Ok(0)
}
