//! TLS on client connections: the handshake, and decryption of the input. The first byte of a connection tells whether
//! the client uses TLS; the first decrypted byte then selects the protocol.

use crate::connection::handle::Connection;
use crate::dispatch::node::NodeContext;
use crate::net::sockets::WithDeadline;
use crate::net::tls::{Alpn, Callers, HANDSHAKE_BYTE, Tls, names};
use crate::runtime::memory::allowance;
use crate::service::users::caller::{Caller, is_certifiable};
use apexkv_client::tls::session::RECORD_BYTES;
use parking_lot::Mutex;
use rustix::io::Errno;
use rustls::pki_types::CertificateDer;
use std::sync::Arc;
use std::time::Instant;

/// How a connection starts.
pub(crate) enum Opening {
    Plain,
    Encrypted(Decryptor),
    /// The client does not use TLS, but this port requires it.
    Refused,
    /// The connection has ended, or the handshake has failed.
    Closed,
}

/// Waits for the first byte, and performs the TLS handshake if that byte starts one. Until it arrives, the client
/// counts as idle. The whole handshake has the same timeout as a request, however slowly its bytes arrive.
pub(crate) fn open(connection: &Arc<Connection>, node: &NodeContext, alpn: Alpn) -> Opening {
    let Some(tls) = &node.tls else { return Opening::Plain };
    let socket = connection.socket();
    let time_left = || connection.spare_deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
    if time_left().is_some() && socket.set_receive_timeout(time_left()).is_err() {
        return Opening::Closed;
    }
    connection.set_idle_since(Some(Instant::now()));
    let first = socket.first_byte();
    connection.set_idle_since(None);
    match first {
        Ok(Some(HANDSHAKE_BYTE)) => {}
        Ok(Some(_)) if tls.requires_certificate(alpn) => return Opening::Refused,
        Ok(Some(_)) => return if tls.allows_plain(Callers::Clients) { Opening::Plain } else { Opening::Refused },
        Ok(None) | Err(_) => return Opening::Closed,
    }
    // Get the address now: it is unavailable after the client resets the connection.
    let from = socket.stream().peer_addr();
    let handshake = tls.shake_hands_with(
        Callers::Clients,
        alpn,
        &mut WithDeadline::new(socket.stream(), time_left().unwrap_or(node.shared.limits.frame_time)),
    );
    match handshake.and_then(|session| socket.set_receive_timeout(None).map(|()| session)) {
        Ok(session) => {
            identify(&connection.transport.caller, session.certificate(), tls, alpn);
            connection.replies.with(|_| {
                connection.transport.tls.get_or_init(|| Mutex::new(session));
            });
            let connection = Arc::clone(connection);
            Opening::Encrypted(Decryptor { connection, received: Vec::new(), pending: 0, has_ended: false })
        }
        Err(error) => {
            node.outlet.metrics.handshakes_failed.increment();
            tls.log_failure(Callers::Clients, from, &error);
            Opening::Closed
        }
    }
}

/// Logs in the user that a client's certificate names.
fn identify(caller: &Caller, certificate: Option<&CertificateDer<'_>>, tls: &Tls, alpn: Alpn) {
    let is_node = certificate.is_some_and(|shown| tls.is_node(shown));
    let mut user = certificate.and_then(names::user_of);
    if let Some(name) = certificate.filter(|_| alpn == Alpn::Http && !is_node).and_then(names::common_name) {
        if tls.requires_certificate(alpn) && is_certifiable(&name) {
            user = Some(name);
        } else {
            caller.note_unused_common_name(name);
        }
    }
    caller.encrypt(user, is_node);
}

/// Decrypts the input of a TLS connection.
pub(crate) struct Decryptor {
    connection: Arc<Connection>,
    received: Vec<u8>,
    /// The bytes that the session has taken in since its last plaintext.
    pub(super) pending: usize,
    /// Whether the client has closed the TLS session.
    pub(super) has_ended: bool,
}

impl Decryptor {
    /// Like [`ClientSocket::receive`](crate::connection::socket::ClientSocket::receive), but appends decrypted bytes.
    /// They may exceed the capacity of `buffer` by one TLS record. [`Errno::INTR`] means that no plaintext is available
    /// yet, and the caller must check its timeouts.
    pub(super) fn receive(&mut self, buffer: &mut Vec<u8>) -> rustix::io::Result<usize> {
        if self.has_ended {
            return Ok(0);
        }
        self.received.clear();
        // The room in a large buffer has a grant, which also covers this one.
        let capacity = allowance::buffer(RECORD_BYTES).max((buffer.capacity() - buffer.len()).min(RECORD_BYTES));
        self.received.shrink_to(capacity);
        self.received.reserve_exact(capacity);
        // This blocks, so it must not hold the lock.
        if self.connection.socket().receive(&mut self.received)? == 0 {
            return Ok(0);
        }
        let count = self.decrypt(buffer)?;
        self.pending = if count == 0 { self.pending + self.received.len() } else { 0 };
        if count == 0 && !self.has_ended { Err(Errno::INTR) } else { Ok(count) }
    }

    /// Appends the available plaintext, and returns its length. The first request may arrive together with the end of
    /// the handshake, so this is also called once before the first receive.
    pub(super) fn decrypt(&mut self, buffer: &mut Vec<u8>) -> rustix::io::Result<usize> {
        let Connection { transport, replies, .. } = &*self.connection;
        let before = buffer.len();
        let is_open = replies.with(|_| {
            transport.tls.get().expect("the connection keeps its session").lock().open(&self.received, |bytes| {
                buffer.reserve_exact(bytes.len());
                buffer.extend_from_slice(bytes);
            })
        });
        match is_open {
            Ok(is_open) => self.has_ended = !is_open,
            Err(error) => {
                log::debug!("{replies:?}: {error}");
                return Err(Errno::PROTO);
            }
        }
        Ok(buffer.len() - before)
    }

    /// Frees the memory of an idle connection.
    pub(super) fn shrink(&mut self) {
        self.received = Vec::new();
        let Connection { transport, replies, .. } = &*self.connection;
        replies.with(|_| transport.tls.get().expect("the connection keeps its session").lock().shrink());
    }
}
