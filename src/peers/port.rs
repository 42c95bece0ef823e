//! The peer port: starts a thread for each connection. The number of unauthenticated connections is limited, so a flood
//! of them cannot exhaust threads or memory. This module reads nothing from a connection.

use std::net::{Shutdown, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use crate::error::Result;
use crate::net::accept::{Acceptor, Connections, OpenConnection};
use crate::net::stream::Stream;
use crate::net::tls::Tls;
use crate::runtime::notices::Throttle;
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};

/// Maximum number of unauthenticated connections. A new one evicts another, so that silent connections cannot lock
/// peers out.
pub(crate) const PENDING_MAX: usize = 64;
/// How long a new connection waits for the evicted one to close.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(200);
/// How long `stop` waits for the connections' threads.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves one connection until it closes.
pub(crate) type Serve = dyn Fn(&Arc<Stream>, &mut PendingSlot) + Send + Sync;

/// Counts a connection against [`PENDING_MAX`] until it is released or dropped.
pub(crate) struct PendingSlot(Option<OpenConnection<Arc<Stream>>>);

impl PendingSlot {
    /// Called once the connection is authenticated.
    pub(crate) fn release(&mut self) {
        self.0 = None;
    }
}

/// The running port. Dropping it stops it.
pub(crate) struct PeerPort {
    acceptor: Option<Acceptor>,
    connections: Arc<Connections<Stream>>,
}

impl PeerPort {
    /// Starts accepting. The caller keeps the listeners and may pass them to another port after this one has stopped;
    /// connections that arrive in between wait in the backlog.
    pub(crate) fn start(listeners: &[TcpListener], tls: Option<&Arc<Tls>>, serve: Arc<Serve>) -> Result<PeerPort> {
        let connections = Connections::new();
        let open = Arc::clone(&connections);
        let unauthenticated = Connections::<Arc<Stream>>::new();
        let log_throttle = Throttle::new(Duration::from_secs(1));
        let tls = tls.cloned();
        let take = move |socket| {
            if unauthenticated.count() >= PENDING_MAX
                && let Some(left_out) = log_throttle.allow()
            {
                let reason = format!("{PENDING_MAX} connections have not completed the handshake");
                log::warn!(target: "stranger_closed", "peer port: a connection is evicted, because {reason}{left_out}");
            }
            if !unauthenticated.evict_if_full(PENDING_MAX, EVICTION_TIMEOUT, |_| false) {
                return Ok(());
            }
            let stream = open.open(|_| Stream::new(socket, tls.clone()));
            let serve = Arc::clone(&serve);
            let mut pending = PendingSlot(Some(unauthenticated.open(|_| Arc::clone(&stream))));
            spawn_with_stack(CONNECTION_STACK, "peer-in", move || serve(&stream, &mut pending))?;
            Ok(())
        };
        Ok(PeerPort { acceptor: Some(Acceptor::start("peer", listeners, take)?), connections })
    }

    /// Stops accepting, closes all connections and waits for their threads.
    pub(crate) fn stop(&mut self) {
        let Some(acceptor) = self.acceptor.take() else { return };
        acceptor.stop();
        for stream in self.connections.all() {
            let _ = stream.shutdown(Shutdown::Both);
        }
        self.connections.wait_until_ended(STOP_TIMEOUT);
    }
}

impl Drop for PeerPort {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests;
