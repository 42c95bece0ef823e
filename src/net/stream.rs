//! Blocking connections, used between nodes and on the admin port.

use crate::net::closed_ports;
use crate::net::sockets::{NonBlocking, Timing, WithDeadline, connect_by_name, describe};
use crate::net::tls::{Callers, HANDSHAKE_BYTE, Mode, Tls, names};
use apexkv_client::tls::session::{TlsSession, invalid};
use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};
use rustls::Connection;
use rustls::pki_types::CertificateDer;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Size of the receive buffer of a TLS connection.
const RECEIVE_BYTES: usize = 64 << 10;
/// Poll interval while waiting for the rest of the first three bytes. Well-behaved clients send them together.
const PEEK_INTERVAL: Duration = Duration::from_millis(10);

/// The connection that a thread is using, shared so that another thread can close it.
pub type SocketInUse = Arc<Mutex<Option<Arc<Stream>>>>;

/// A blocking TCP connection with optional, transparent TLS. At most one thread may read and one may write at a time.
/// As with [`TcpStream`], reads and writes work on a shared reference.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    tls: Option<Arc<Tls>>,
    /// Unset while the connection is plain.
    session: OnceLock<TlsState>,
}

#[derive(Debug)]
struct TlsState {
    /// Never held during a blocking receive.
    tls: Mutex<TlsSession>,
    /// Used only by the reading thread.
    input: Mutex<ReadBuffer>,
}

#[derive(Debug)]
struct ReadBuffer {
    received: Vec<u8>,
    plaintext: Vec<u8>,
    /// How many bytes of `plaintext` have been read.
    used: usize,
    /// The other side has closed its sending direction.
    ended: bool,
}

impl Stream {
    /// Wraps a connection on which nothing has been sent yet.
    pub fn new(socket: TcpStream, tls: Option<Arc<Tls>>) -> Stream {
        Stream { socket, tls, session: OnceLock::new() }
    }

    /// Connects to the node `id` at `address`. With TLS, the node's certificate must be valid for the host in its id,
    /// whatever the address is.
    ///
    /// `begin` gets each connection before the handshake blocks, so that another thread can close it; an error from
    /// `begin` aborts the attempt. The error is a short text for the log that does not vary between attempts.
    pub fn dial(
        address: &str,
        id: &str,
        tls: Option<&Arc<Tls>>,
        timing: &Timing,
        begin: impl Fn(&Arc<Stream>) -> Result<(), String>,
    ) -> Result<Arc<Stream>, String> {
        let open = || {
            let socket = connect_by_name(address, timing);
            closed_ports::note(id, socket.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused));
            let stream = Arc::new(Stream::from(socket.map_err(|error| describe(&error))?));
            begin(&stream)?;
            Ok(stream)
        };
        let stream = open()?;
        let Some(tls) = tls else { return Ok(stream) };
        let handshake =
            tls.session_to(names::host_of(id)).and_then(|session| stream.handshake(session, timing.handshake));
        let Err(error) = handshake else {
            tls.notices.settled(id);
            return Ok(stream);
        };
        let (is_plain, reason) = match error.kind() {
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof => {
                (true, "it aborts the handshake: does it speak TLS, too?".to_owned())
            }
            kind => (kind == ErrorKind::Unsupported, describe(&error)),
        };
        // Do not fall back to plaintext after a timeout: the link to a node that is merely slow would stay unencrypted
        // for as long as it lasts.
        if tls.mode() == Mode::Require || matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) {
            return Err(reason);
        }
        if !is_plain && tls.notices.changed(id, &reason) {
            log::warn!(
                target: "certificates",
                "no TLS with {id}: {reason}; the link is plain, which only --tls-mode allow permits"
            );
        }
        open()
    }

    /// On the accepting side, does the TLS handshake if the other side starts one. Returns false if the connection is
    /// plain and must be refused.
    pub fn accept(&self, callers: Callers, timeout: Duration) -> io::Result<bool> {
        let Some(tls) = &self.tls else { return Ok(true) };
        if !self.starts_tls(timeout)? {
            return Ok(tls.allows_plain(callers));
        }
        let from = self.peer_addr();
        let handshake = tls.shake_hands(callers, &mut WithDeadline::new(&self.socket, timeout));
        if let Err(error) = &handshake {
            tls.log_failure(callers, from, error);
        }
        self.install_session(handshake?)?;
        Ok(true)
    }

    /// Checks that the other side's certificate allows it to call itself `id`. A plain connection passes, because
    /// [`Stream::accept`] has already allowed it.
    pub fn check_name(&self, id: &str) -> Result<(), String> {
        let Some(session) = self.session.get() else { return Ok(()) };
        names::check(session.tls.lock().certificate(), id)
    }

    /// Returns the certificate that the other side presented.
    pub(crate) fn certificate(&self) -> Option<CertificateDer<'static>> {
        self.session.get().and_then(|session| session.tls.lock().certificate().cloned())
    }

    /// Whether the other side presented a certificate with the URI of the node `id`.
    pub(crate) fn names_node(&self, id: &str) -> bool {
        self.certificate().is_some_and(|certificate| names::names_node(&certificate, id))
    }

    /// Returns the user that the other side's certificate names, if any, and whether the connection is encrypted.
    pub fn user(&self) -> (Option<String>, bool) {
        let Some(session) = self.session.get() else { return (None, false) };
        let user = session.tls.lock().certificate().and_then(names::user_of);
        (user, true)
    }

    /// Whether the other side starts a TLS handshake: 0x16, 3, and a nonzero third byte. No HTTP request starts that
    /// way, and neither does a peer frame, whose head would be longer than 64 KiB.
    fn starts_tls(&self, timeout: Duration) -> io::Result<bool> {
        let until = Instant::now() + timeout;
        let mut first = [0; 3];
        loop {
            let left = until.saturating_duration_since(Instant::now());
            self.socket.set_read_timeout(Some(left.max(Duration::from_millis(1))))?;
            let count = match self.socket.peek(&mut first) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                other => other?,
            };
            match &first[..count] {
                [HANDSHAKE_BYTE, 3, third] => return Ok(*third != 0),
                [] => return Err(io::Error::new(ErrorKind::UnexpectedEof, "it was closed before its first byte")),
                [HANDSHAKE_BYTE] | [HANDSHAKE_BYTE, 3] if Instant::now() < until => std::thread::sleep(PEEK_INTERVAL),
                _ => return Ok(false),
            }
        }
    }

    fn handshake(&self, session: Connection, timeout: Duration) -> io::Result<()> {
        let mut socket = WithDeadline::new(&self.socket, timeout);
        let session = TlsSession::shake_hands(session, Connection::process_new_packets, &mut socket)?;
        self.install_session(session)
    }

    fn install_session(&self, mut tls: TlsSession) -> io::Result<()> {
        let mut plaintext = Vec::new();
        // The first application bytes may have arrived with the end of the handshake.
        let is_open = tls.open(&[], |bytes| plaintext.extend_from_slice(bytes))?;
        let input = ReadBuffer { received: vec![0; RECEIVE_BYTES], plaintext, used: 0, ended: !is_open };
        let session = TlsState { tls: Mutex::new(tls), input: Mutex::new(input) };
        self.session.set(session).map_err(|_| invalid("a connection has one session"))
    }

    /// Writes without blocking. Returns how many bytes were consumed, and whether everything has reached the kernel. A
    /// TLS session buffers what it has encrypted but not sent until the next write or flush.
    pub fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        if let Some(session) = self.session.get() {
            let mut tls = session.tls.lock();
            let (encrypted, _) = tls.offer(bytes, &mut NonBlocking(&self.socket))?;
            return Ok((encrypted, encrypted == bytes.len() && !tls.has_unsent()));
        }
        loop {
            match send(&self.socket, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(taken) => return Ok((taken, taken == bytes.len())),
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return Ok((0, false)),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Whether decrypted bytes are waiting to be read.
    pub(crate) fn has_buffered_plaintext(&self) -> bool {
        self.session.get().is_some_and(|session| {
            let input = session.input.lock();
            input.used < input.plaintext.len()
        })
    }

    /// Whether the connection is open and has no unread input.
    pub(crate) fn is_silent(&self) -> bool {
        if self.has_buffered_plaintext() {
            return false;
        }
        let peeked = recv(&self.socket, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT);
        matches!(peeked, Err(Errno::AGAIN))
    }

    /// Blocks until the connection closes. The other side must send nothing more: any byte, even a TLS record, counts
    /// as the end.
    pub fn await_end(&self) {
        let _ = (&self.socket).read(&mut [0]);
    }

    /// Like [`TcpStream::shutdown`]. With TLS, shutting down the write side sends a close_notify alert first.
    pub fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        if how == Shutdown::Write
            && let Some(session) = self.session.get()
        {
            let mut tls = session.tls.lock();
            tls.end();
            tls.offer(&[], &mut NonBlocking(&self.socket))?;
        }
        self.socket.shutdown(how)
    }

    /// See [`TcpStream::peer_addr`].
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.socket.peer_addr()
    }

    /// Returns the socket, for setting options.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }
}

/// [`ErrorKind::Interrupted`] means that only part of a TLS record has arrived. The caller retries, and can check its
/// deadline first.
impl Read for &Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(session) = self.session.get() else { return (&self.socket).read(buffer) };
        let ReadBuffer { received, plaintext, used, ended } = &mut *session.input.lock();
        if *used == plaintext.len() && !*ended {
            plaintext.clear();
            *used = 0;
            let count = (&self.socket).read(received)?;
            if count == 0 {
                *ended = true;
            } else {
                let is_open =
                    session.tls.lock().open(&received[..count], |bytes| plaintext.extend_from_slice(bytes))?;
                *ended = !is_open;
            }
            if plaintext.is_empty() && !*ended {
                return Err(ErrorKind::Interrupted.into());
            }
        }
        let count = (&plaintext[*used..]).read(buffer)?;
        *used += count;
        Ok(count)
    }
}

impl Write for &Stream {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        match self.session.get() {
            None => (&self.socket).write(buffer),
            Some(session) => session.tls.lock().offer(buffer, &mut &self.socket).map(|(encrypted, _)| encrypted),
        }
    }

    /// Writes what the TLS session has buffered.
    fn flush(&mut self) -> io::Result<()> {
        match self.session.get() {
            None => Ok(()),
            Some(session) => session.tls.lock().flush(&mut &self.socket),
        }
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Stream {
        Stream::new(socket, None)
    }
}

#[cfg(test)]
mod tests;
