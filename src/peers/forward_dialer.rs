//! The thread that keeps the forwarding link to one peer open, and logs when the link to the leader fails.

use crate::net::sockets::{WithDeadline, describe, describe_error};
use crate::peers::dialer::{DialedConnection, Dialer};
use crate::peers::forward_link::{ForwardLinks, LinkService, clear_timeouts, is_forward_link};
use crate::peers::wire::handshake::{FORWARD_LINK, LinkClass};
use crate::runtime::notices::Throttle;
use std::io::{ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Minimum interval between log lines about a link that keeps failing.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct ForwardDialer {
    to: Dialer,
    links: Arc<ForwardLinks>,
    service: Arc<dyn LinkService>,
    /// The cause that was last logged. Cleared when the link reopens.
    logged: Option<String>,
    throttle: Throttle,
}

impl ForwardDialer {
    pub(super) fn new(to: Dialer, links: Arc<ForwardLinks>, service: Arc<dyn LinkService>) -> ForwardDialer {
        ForwardDialer { to, links, service, logged: None, throttle: Throttle::new(LOG_INTERVAL) }
    }

    /// Keeps dialing until the peer leaves the cluster or this node stops.
    pub(super) fn run(mut self) {
        let timing = self.to.shared.endpoint.timing;
        let mut pause = timing.pause_min;
        while !self.links.has_ended() {
            if self.links.is_wanted() {
                let cause = match self.serve() {
                    Ok((lasted, cause)) => {
                        // Reset the backoff only if the link stayed open for a while.
                        if lasted > timing.pause_max {
                            pause = timing.pause_min;
                        }
                        cause
                    }
                    Err(cause) => cause,
                };
                self.links.close_dialed(Some(cause));
            }
            let kicked = self.links.pause(pause.mul_f64(rand::random_range(0.5..1.0)));
            pause = if kicked { timing.pause_min } else { timing.pause_max.min(pause * 2) };
            self.log_failure();
        }
    }

    /// Opens a link and hands it to the service. Returns how long it lasted and why it ended; the error says why it did
    /// not open.
    fn serve(&mut self) -> Result<(Duration, String), String> {
        let shared = &self.to.shared;
        let DialedConnection { stream, welcome, .. } =
            self.to.dial_any(&self.addresses(), LinkClass::Repair, FORWARD_LINK, &self.links.socket)?;
        if !is_forward_link(&welcome) {
            return Err("it is starting or stopping".to_owned());
        }
        let acceptance = shared.acceptance().map_err(|error| describe_error(&error))?;
        WithDeadline::new(&*stream, shared.endpoint.timing.handshake)
            .write_all(&acceptance)
            .map_err(|error| describe(&error))?;
        (&*stream).flush().map_err(|error| describe(&error))?;
        clear_timeouts(&stream).map_err(|error| describe(&error))?;
        if !self.links.open_dialed(&welcome, &stream) {
            return Err("it has restarted or left the cluster".to_owned());
        }
        if self.logged.take().is_some() {
            log::info!(target: "forward_restored", "the forwarding link to {} is open again", self.to.id);
        }
        let opened = Instant::now();
        let error = self.service.dialed(self.to.peer, welcome.features, stream);
        let cause = if error.get_ref().is_some() {
            error.to_string()
        } else if error.kind() == ErrorKind::UnexpectedEof {
            "it closed the connection".to_owned()
        } else {
            describe(&error)
        };
        Ok((opened.elapsed(), cause))
    }

    /// Returns the IP address and port that the control link is connected to.
    fn control_address(&self) -> Option<String> {
        let links = self.to.shared.links.of(self.to.peer)?;
        if !links.control.connected.load(Ordering::SeqCst) {
            return None;
        }
        let stream = links.control.socket.lock().clone()?;
        Some(stream.peer_addr().ok()?.to_string())
    }

    /// Returns the addresses to try. The control link's comes first, because it is known to work and needs no DNS
    /// lookup.
    fn addresses(&self) -> Vec<String> {
        let in_use = self.control_address();
        let mut addresses = self.to.shared.addresses_of(self.to.peer);
        if let Some(in_use) = in_use {
            addresses.retain(|address| *address != in_use);
            addresses.insert(0, in_use);
        }
        addresses
    }

    /// Logs each new cause of failure, but only for a live leader: no other link matters to clients, and the Raft links
    /// already report a peer that is down.
    fn log_failure(&mut self) {
        let shared = &self.to.shared;
        let peer = self.to.peer;
        let leads = shared.position.latest().leader == Some(peer) && shared.registry.alive(peer);
        if !leads || self.links.has_ended() {
            return;
        }
        let Some(cause) = self.links.failure() else { return };
        if self.logged.as_ref() != Some(&cause) && self.throttle.allow().is_some() {
            let effect = "Redis and etcd clients of this node are not served until it is open again";
            log::warn!(target: "forward_lost", "no forwarding link to the leader {}: {cause}; {effect}", self.to.id);
            self.logged = Some(cause);
        }
    }
}
