//! A TCP connection with or without TLS, for the clients of the Redis protocol and of HTTP.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

/// Opens connections; by default without TLS.
#[derive(Clone, Debug, Default)]
pub struct Connector(Option<Arc<ClientConfig>>);

impl Connector {
    /// Its connections use TLS.
    pub fn with_tls(config: ClientConfig) -> Connector {
        Connector(Some(Arc::new(config)))
    }

    /// Connects, and completes the handshake. `timeout` applies to connecting, and to each read and write.
    pub fn connect(&self, address: &str, timeout: Duration) -> Result<Transport> {
        let mut socket = connect_to_any(address, timeout)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        let Some(config) = &self.0 else { return Ok(Transport::Plain(socket)) };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(Error::other)?;
        let mut session = ClientConnection::new(Arc::clone(config), name).map_err(Error::other)?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }
        Ok(Transport::Tls(Box::new(StreamOwned::new(session, socket))))
    }
}

fn connect_to_any(address: &str, timeout: Duration) -> Result<TcpStream> {
    let mut failure = ErrorKind::NotFound.into();
    for resolved in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&resolved, timeout) {
            Ok(socket) => return Ok(socket),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// An open connection.
#[derive(Debug)]
pub enum Transport {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Transport {
    /// Whether it is encrypted, or stays on this machine.
    pub fn is_private(&self) -> bool {
        matches!(self, Transport::Tls(_)) || self.socket().peer_addr().is_ok_and(|peer| peer.ip().is_loopback())
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        match self {
            Transport::Plain(socket) => socket,
            Transport::Tls(stream) => &stream.sock,
        }
    }
}

impl Read for Transport {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        match self {
            Transport::Plain(socket) => socket.read(buffer),
            Transport::Tls(stream) => stream.read(buffer),
        }
    }
}

impl Write for Transport {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        match self {
            Transport::Plain(socket) => socket.write(bytes),
            Transport::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> Result<()> {
        match self {
            Transport::Plain(socket) => socket.flush(),
            Transport::Tls(stream) => stream.flush(),
        }
    }
}

// The public etcd client holds these, and must stay unwind safe. The trait objects of rustls do not declare that.
impl UnwindSafe for Connector {}
impl RefUnwindSafe for Connector {}
impl UnwindSafe for Transport {}
impl RefUnwindSafe for Transport {}
