//! A blocking connection, with or without TLS.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::fmt;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

const BUFFER_BYTES: usize = 64 << 10;

pub(super) trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

pub(super) type Socket = BufReader<Box<dyn Stream>>;

/// A failed step of [`connect`] that the kind of an [`io::Error`] does not tell.
#[derive(Debug)]
pub(super) enum ConnectError {
    Lookup(io::Error),
    Handshake(io::Error),
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConnectError::Lookup(error) => f.write_str(&describe(error)),
            ConnectError::Handshake(error) => write!(f, "the TLS handshake failed: {}", describe(error)),
        }
    }
}

impl std::error::Error for ConnectError {}

/// Returns the error that `error` wraps, if it has this type.
pub(super) fn cause<E: std::error::Error + 'static>(error: &io::Error) -> Option<&E> {
    error.get_ref()?.downcast_ref()
}

/// Connects to `host:port` within `connect_timeout`. Each later read and write may take `timeout`.
pub(super) fn connect(
    address: &str,
    tls: Option<&Arc<ClientConfig>>,
    connect_timeout: Duration,
    timeout: Duration,
) -> io::Result<Socket> {
    let mut socket = connect_tcp(address, connect_timeout)?;
    socket.set_nodelay(true)?;
    let Some(tls) = tls else {
        set_timeouts(&socket, timeout)?;
        return Ok(BufReader::with_capacity(BUFFER_BYTES, Box::new(socket)));
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let mut session = ClientConnection::new(Arc::clone(tls), name).map_err(io::Error::other)?;
    set_timeouts(&socket, connect_timeout)?;
    while session.is_handshaking() {
        session.complete_io(&mut socket).map_err(|error| io::Error::other(ConnectError::Handshake(error)))?;
    }
    set_timeouts(&socket, timeout)?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, Box::new(StreamOwned::new(session, socket))))
}

fn connect_tcp(address: &str, timeout: Duration) -> io::Result<TcpStream> {
    let addresses = address.to_socket_addrs().map_err(|error| io::Error::other(ConnectError::Lookup(error)))?;
    let mut last_error = io::Error::new(ErrorKind::NotFound, "the name resolves to no address");
    for address in addresses {
        match TcpStream::connect_timeout(&address, timeout) {
            Ok(socket) => return Ok(socket),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

fn set_timeouts(socket: &TcpStream, timeout: Duration) -> io::Result<()> {
    socket.set_read_timeout(Some(timeout))?;
    socket.set_write_timeout(Some(timeout))
}

pub(super) fn send(socket: &mut Socket, bytes: &[u8]) -> io::Result<()> {
    socket.get_mut().write_all(bytes)?;
    socket.get_mut().flush()
}

/// Describes an error of a connection, in place of the system's misleading texts.
pub(super) fn describe(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "no response in time".to_owned(),
        ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        _ => error.to_string(),
    }
}

pub(super) fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason.into())
}
