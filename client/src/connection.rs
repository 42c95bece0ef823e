//! One TCP connection that sends requests and receives their responses in order. Handles framing and deadlines, but not
//! redirects or retries. The input buffer grows with the bytes actually received, never with an announced length.

use crate::endpoint;
use crate::protocol::{
    Command, EXTENDED, EXTENDED_RESPONSE_HEADER, ResponseHeader, Status, encode_request, response_crc,
};
use crate::tls::{ClientSession, Tls};
use std::io::{self, Read, Write};
use std::net::TcpStream;
#[cfg(not(windows))]
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};
use std::{error, fmt};

/// The maximum accepted payload. A scan page has up to 4 MiB, plus one pair with the largest key (1 MiB) and value (64
/// MiB).
pub const MAX_RESPONSE_PAYLOAD: usize = 72 << 20;

/// Initial size of the input buffer.
const INPUT_BYTES: usize = 64 << 10;
/// A larger input buffer is freed when it is empty.
const INPUT_BYTES_KEPT: usize = 1 << 20;
/// After this long without progress, a blocked send reads the responses that have arrived.
const SEND_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A connection to one node. No method blocks past its deadline.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    /// `None` on a plain connection.
    session: Option<ClientSession>,
    endpoint: String,
    input: Vec<u8>,
    /// `input[start..end]` holds the bytes that are received but not yet consumed.
    start: usize,
    end: usize,
    read_timeout: Duration,
    /// No response has arrived yet, so the endpoint may not be an ApexKV client port at all.
    awaits_first_response: bool,
}

/// The response to one request. The payload borrows the connection's buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Response<'a> {
    /// The status. One that this release does not know becomes [`Status::Unknown`].
    pub status: Status,
    /// The status byte as received, without the extended bit.
    pub status_byte: u8,
    /// The payload, which depends on the command and the status; see [`crate::protocol`].
    pub payload: &'a [u8],
    /// The request id, if this is an extended response. Its CRC has been verified.
    pub request_id: Option<u64>,
}

/// A send that failed.
#[derive(Debug)]
pub struct SendError {
    /// The number of bytes that the kernel accepted and may have sent. 0 means that the node has received nothing.
    pub accepted: usize,
    /// The cause.
    pub source: io::Error,
}

impl fmt::Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sending failed after {} bytes: {}", self.accepted, self.source)
    }
}

impl error::Error for SendError {
    fn source(&self) -> Option<&(dyn error::Error + 'static)> {
        Some(&self.source)
    }
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the node closed the connection")
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Adds a hint to a failed TLS handshake: the endpoint may be the wrong kind of port.
fn explain_handshake(endpoint: &str, error: io::Error) -> io::Error {
    let hint = endpoint::client_port_hint(endpoint, -1000);
    let text = if is_timeout(&error) {
        "the TLS handshake timed out; the node is hung, or this server does not use TLS".to_owned()
    } else if error.kind() == io::ErrorKind::ConnectionReset {
        format!("{error} in the TLS handshake; if this is a node's peer port, {hint}")
    } else {
        return error;
    };
    io::Error::new(error.kind(), text)
}

/// Returns the socket timeout for a wait of `remaining`, rounded down to a power of two in milliseconds, so that
/// consecutive operations rarely need a system call to change it. The caller loops until `remaining` has passed.
fn wait_slice(remaining: Duration) -> Duration {
    let milliseconds = remaining.as_millis().clamp(1, 1 << 16);
    Duration::from_millis(1 << milliseconds.ilog2())
}

impl Connection {
    /// Connects to `endpoint` (`host:port`). Tries each of its addresses for up to `per_address`, and gives up at
    /// `deadline`.
    pub fn open(endpoint: &str, per_address: Duration, deadline: Instant) -> io::Result<Connection> {
        Connection::open_with(None, endpoint, per_address, deadline)
    }

    /// Like [`Connection::open`], but over TLS if `tls` is given. The node's certificate must be valid for the host of
    /// `endpoint`.
    pub(crate) fn open_with(
        tls: Option<&Tls>,
        endpoint: &str,
        per_address: Duration,
        deadline: Instant,
    ) -> io::Result<Connection> {
        let stream = endpoint::connect(endpoint, per_address, deadline)?;
        let session = match tls {
            Some(tls) => Some(
                ClientSession::handshake(tls, endpoint, &stream, deadline)
                    .map_err(|error| explain_handshake(endpoint, error))?,
            ),
            None => None,
        };
        stream.set_write_timeout(Some(SEND_POLL_INTERVAL))?;
        let read_timeout = Duration::from_millis(1);
        stream.set_read_timeout(Some(read_timeout))?;
        Ok(Connection {
            stream,
            session,
            endpoint: endpoint.to_owned(),
            input: vec![0; INPUT_BYTES],
            start: 0,
            end: 0,
            read_timeout,
            awaits_first_response: true,
        })
    }

    /// Whether the node's address is a loopback address.
    pub(crate) fn is_loopback(&self) -> bool {
        self.stream.peer_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback())
    }

    /// The endpoint that was connected to.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Sends one plain request; see [`Connection::send`].
    pub fn request(
        &mut self,
        command: Command,
        key: &[u8],
        value: &[&[u8]],
        deadline: Instant,
    ) -> Result<(), SendError> {
        let mut frame = Vec::new();
        encode_request(&mut frame, command, key, value);
        self.send(&frame, deadline)
    }

    /// Sends `bytes`, which must be whole frames. While the socket is full, buffers incoming responses, so that a long
    /// pipeline cannot deadlock with its own responses. After an error, do not send further requests on the connection.
    pub fn send(&mut self, bytes: &[u8], deadline: Instant) -> Result<(), SendError> {
        let mut accepted = 0;
        while accepted < bytes.len() {
            let written = match &mut self.session {
                None => self.stream.write(&bytes[accepted..]),
                Some(session) => session.write(&self.stream, &bytes[accepted..]),
            };
            let source = match written {
                Ok(0) => io::Error::from(io::ErrorKind::WriteZero),
                Ok(count) => {
                    accepted += count;
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) if is_timeout(&error) && Instant::now() < deadline => match self.read_available() {
                    // The end of the stream is left for `receive` to report.
                    Ok(_) => continue,
                    Err(error) => error,
                },
                Err(error) if is_timeout(&error) => io::Error::new(io::ErrorKind::TimedOut, "timed out while sending"),
                Err(error) => error,
            };
            return Err(SendError { accepted, source });
        }
        Ok(())
    }

    /// Buffers the bytes that have arrived, without blocking. Returns false at the end of the stream.
    fn read_available(&mut self) -> io::Result<bool> {
        self.reserve_input()?;
        self.stream.set_nonblocking(true)?;
        let result = self.read();
        self.stream.set_nonblocking(false)?;
        match result {
            Ok(0) => return Ok(false),
            Ok(count) => self.end += count,
            Err(error) if is_timeout(&error) || error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    /// Reads once from the socket into the free end of the input buffer.
    fn read(&mut self) -> io::Result<usize> {
        let free = &mut self.input[self.end..];
        match &mut self.session {
            None => self.stream.read(free),
            Some(session) => session.read(&self.stream, free),
        }
    }

    /// Waits for the next response until `deadline`. After an error the connection must be dropped.
    pub fn receive(&mut self, deadline: Instant) -> io::Result<Response<'_>> {
        self.receive_while_alive(deadline, Duration::MAX)
    }

    /// Like [`Connection::receive`], but also fails if no byte arrives for `idle_timeout`.
    pub fn receive_while_alive(&mut self, deadline: Instant, idle_timeout: Duration) -> io::Result<Response<'_>> {
        let header = loop {
            match self.complete_response().map_err(|error| self.explain(error))? {
                Some(header) => break header,
                None => self.fill(deadline, idle_timeout).map_err(|error| self.explain(error))?,
            }
        };
        self.awaits_first_response = false;
        let payload_start = self.start + header.header_bytes();
        let frame_end = payload_start + header.payload_length as usize;
        let frame = &self.input[self.start..frame_end];
        if header.extended.is_some_and(|(_, crc)| response_crc(frame) != crc) {
            return Err(invalid("an extended response has a wrong CRC".to_owned()));
        }
        let status_byte = frame[0] & !EXTENDED;
        self.start = frame_end;
        let payload = &self.input[payload_start..frame_end];
        Ok(Response { status: header.status, status_byte, payload, request_id: header.extended.map(|(id, _)| id) })
    }

    /// If the very first response fails, adds a hint about what kind of port the endpoint seems to be.
    #[cold]
    fn explain(&self, error: io::Error) -> io::Error {
        if !self.awaits_first_response {
            return error;
        }
        let hint = |offset| endpoint::client_port_hint(&self.endpoint, offset);
        let arrived = &self.input[self.start..self.end];
        let line = arrived.split(|byte| !(b' '..=b'~').contains(byte)).next().unwrap_or_default();
        let line = String::from_utf8_lossy(&line[..line.len().min(60)]);
        let text = match arrived {
            // A peer port requires a node certificate.
            [] if error.kind() == io::ErrorKind::InvalidData => {
                format!("{error}; if this is a node's peer port, {}", hint(-1000))
            }
            [] => format!(
                "{error}; if this is a node's peer port, {}; Redis and HTTP servers may not respond either",
                hint(-1000)
            ),
            [0x15, 3, ..] => "this port speaks TLS only: see --tls-dir".to_owned(),
            _ if line.starts_with("HTTP/") => {
                format!(
                    "this port speaks HTTP; if it is a node's admin port, {}; an etcd port serves only etcd clients",
                    hint(1000)
                )
            }
            [b'-' | b'+', ..] if line.len() > 3 => {
                format!("this port speaks only the Redis protocol, and is not an ApexKV node: {line:?}")
            }
            _ if line.len() > 4 => format!("this port speaks another protocol, and is not an ApexKV node: {line:?}"),
            _ => return error,
        };
        io::Error::new(error.kind(), text)
    }

    /// Waits until a whole response has arrived, and returns false if none has by `deadline` or after `idle_timeout`
    /// without a byte. The connection then stays usable. Bytes that have already arrived count even if the deadline has
    /// passed.
    pub(crate) fn await_response(&mut self, deadline: Instant, idle_timeout: Duration) -> io::Result<bool> {
        while !self.has_response() {
            let before = self.buffered();
            match self.fill(deadline, idle_timeout) {
                Ok(()) => {}
                Err(error) if is_timeout(&error) => {
                    let is_open = self.read_available()?;
                    if !is_open {
                        return Err(self.explain(closed()));
                    }
                    if self.buffered() == before {
                        return Ok(false);
                    }
                }
                Err(error) => return Err(self.explain(error)),
            }
        }
        Ok(true)
    }

    /// The number of bytes that are received but not yet consumed.
    pub(crate) fn buffered(&self) -> usize {
        self.end - self.start
    }

    /// Whether a whole response has arrived, so that [`Connection::receive`] does not wait.
    pub fn has_response(&self) -> bool {
        matches!(self.complete_response(), Ok(Some(_)) | Err(_))
    }

    /// Returns the header of the next response once all of it has arrived. Rejects an oversized payload as soon as the
    /// header is known.
    fn complete_response(&self) -> io::Result<Option<ResponseHeader>> {
        let Some(header) = ResponseHeader::parse(&self.input[self.start..self.end]) else {
            return Ok(None);
        };
        let payload = header.payload_length as usize;
        if payload > MAX_RESPONSE_PAYLOAD {
            return Err(invalid(format!(
                "a response announces {payload} bytes, but the maximum is {MAX_RESPONSE_PAYLOAD}"
            )));
        }
        Ok((self.end - self.start >= header.header_bytes() + payload).then_some(header))
    }

    /// Waits for at least one more byte.
    fn fill(&mut self, deadline: Instant, idle_timeout: Duration) -> io::Result<()> {
        self.reserve_input()?;
        let started = Instant::now();
        loop {
            let remaining =
                deadline.saturating_duration_since(Instant::now()).min(idle_timeout.saturating_sub(started.elapsed()));
            if remaining.is_zero() {
                return Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    format!("nothing arrived for {} ms", started.elapsed().as_millis()),
                ));
            }
            let slice = wait_slice(remaining);
            if slice != self.read_timeout {
                self.stream.set_read_timeout(Some(slice))?;
                self.read_timeout = slice;
            }
            match self.read() {
                Ok(0) => return Err(closed()),
                Ok(count) => {
                    self.end += count;
                    return Ok(());
                }
                Err(error) if is_timeout(&error) || error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Ensures free space after `end` for one read, by moving the buffered bytes to the front or doubling the buffer.
    fn reserve_input(&mut self) -> io::Result<()> {
        if self.start == self.end {
            self.start = 0;
            self.end = 0;
            if self.input.len() > INPUT_BYTES_KEPT {
                self.input = vec![0; INPUT_BYTES];
            }
        }
        let min_free = if self.session.is_some() { ClientSession::READ_MIN } else { 1 };
        if self.input.len() - self.end >= min_free {
            return Ok(());
        }
        if self.start > 0 {
            self.input.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        let size_max = 2 * (MAX_RESPONSE_PAYLOAD + EXTENDED_RESPONSE_HEADER);
        if self.end > self.input.len() / 2 || self.input.len() - self.end < min_free {
            if self.end + min_free > size_max {
                return Err(invalid(format!(
                    "{} bytes of responses are unread; read them before sending more",
                    self.end
                )));
            }
            self.input.resize((2 * self.input.len()).min(size_max), 0);
        }
        Ok(())
    }

    /// Whether the connection can take a new request: it has no leftover bytes, and the node has not closed it. The
    /// node may still die right after this check.
    pub(crate) fn is_reusable(&self) -> bool {
        if self.start != self.end || self.stream.set_nonblocking(true).is_err() {
            return false;
        }
        let peeked = self.stream.peek(&mut [0]);
        // Unexpected bytes, the end of the stream and errors all make the connection unusable.
        let quiet = peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        let is_blocking_again = self.stream.set_nonblocking(false).is_ok();
        quiet && is_blocking_again
    }
}

/// The socket, for waiting with `poll`. The caller must not read from it or write to it.
#[cfg(not(windows))]
impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

#[cfg(test)]
mod tests;
