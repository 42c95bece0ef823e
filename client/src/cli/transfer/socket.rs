//! A blocking connection, with or without TLS.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

const BUFFER_BYTES: usize = 64 << 10;

pub(super) trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

pub(super) type Socket = BufReader<Box<dyn Stream>>;

/// Connects to `host:port` within `connect_timeout`. Each later read and write may take `timeout`.
pub(super) fn connect(address: &str, tls: Option<&Arc<ClientConfig>>, connect_timeout: Duration, timeout: Duration) -> io::Result<Socket> {
    let mut connected = Err(io::Error::new(ErrorKind::NotFound, "the name resolves to no address"));
    for address in address.to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, connect_timeout));
    }
    let mut socket = connected?;
    let set_timeouts = |socket: &TcpStream, timeout| socket.set_read_timeout(Some(timeout)).and(socket.set_write_timeout(Some(timeout)));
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
        session.complete_io(&mut socket).map_err(|error| io::Error::other(format!("the TLS handshake failed: {}", describe(&error))))?;
    }
    set_timeouts(&socket, timeout)?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, Box::new(StreamOwned::new(session, socket))))
}

pub(super) fn send(socket: &mut Socket, bytes: &[u8]) -> io::Result<()> {
    socket.get_mut().write_all(bytes).and_then(|()| socket.get_mut().flush())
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
