//! Admission of connections: starts a thread for each new client, evicting an idle client if necessary.
//!
//! A blocked client, or one with an etcd watch, is not idle. Sentinel's clients go first, as do those that have not
//! logged in within a second. The status link of a proxy has no login, but stays if its address has users.
//! Eight connections are reserved for this machine, so that an operator can always connect.
//! Above three quarters of the limit, only a member's address gets more than half of all connections.

use crate::connection::client::Host;
use crate::connection::handle::Connection;
use crate::connection::receive::serve;
use crate::connection::socket::ClientSocket;
use crate::connection::spare_slot::{SPARE_LOGIN_TIME, SPARE_SLOTS};
use crate::error::Result;
use crate::frontend::protocols::{Listener, Protocols};
use crate::net::accept::Connections;
use crate::net::connection_limit::{OccupiedSlot, SlotDecision, SlotPolicy};
use crate::protocols::etcd;
use crate::runtime::grants::account::trim_heap;
use crate::runtime::grants::audit;
use crate::runtime::memory::{self, census};
use crate::runtime::scheduling::set_batch_policy;
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};
use crate::service::budgets::message_holders::MessageHolder;
use crate::service::replies::flusher::BlockedClient;
use crossbeam_channel::Sender;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How long a new client waits for the slot of an evicted one. Eviction normally takes far less.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(200);
/// The pause before each connection that a loading node accepts only to turn it away. Some libraries reconnect at once,
/// and would take the processors from the recovery.
const LOADING_PAUSE: Duration = Duration::from_millis(2);

/// What the threads of the client port share.
pub(super) struct Port {
    pub(super) host: Arc<Host>,
    pub(super) etcd: Arc<etcd::Services>,
    pub(super) protocols: Protocols,
    pub(super) members: Arc<Mutex<Vec<IpAddr>>>,
    /// The file descriptors that clients may use. A connection with watches takes two, and so does one to the etcd
    /// port.
    pub(super) descriptors: usize,
    pub(super) etcd_metrics: Arc<etcd::EtcdMetrics>,
    pub(super) connections: Arc<Connections<Connection>>,
}

impl Port {
    /// Starts the thread of a client, or hands the client to the overflow thread. Fails if the system has no thread
    /// left.
    pub(super) fn accept(
        self: &Arc<Self>,
        listener: Listener,
        stream: TcpStream,
        overflow: &Sender<(Listener, ClientSocket)>,
    ) -> Result<()> {
        let node = &self.host.node;
        if node.attached.get().is_none() && node.shared.standing.is_withdrawn() {
            std::thread::sleep(LOADING_PAUSE);
        }
        let Ok(socket) = ClientSocket::new(stream) else { return Ok(()) };
        let metrics = &self.host.node.outlet.metrics;
        let is_spare = !self.has_slot(socket.address(), self.lacks_memory_for(socket.address()));
        if is_spare {
            metrics.connections_turned_away.increment();
            if listener != Listener::Client || !self.has_spare_slot() {
                // If the queue is full, the connection is closed without a reply.
                let _ = overflow.try_send((listener, socket));
                return Ok(());
            }
        } else {
            metrics.connections_accepted.increment();
            metrics.connections_open.raise();
        }
        let port = Arc::clone(self);
        let connection = self.connections.open(|id| {
            let mut connection = Connection::new(id, socket, &self.host.node);
            connection.spare_deadline = is_spare.then(|| Instant::now() + SPARE_LOGIN_TIME);
            connection
        });
        let uncount = move |port: &Port| {
            if !is_spare {
                port.host.node.outlet.metrics.connections_open.lower();
            }
        };
        self.connections.report_count(census::set_connections);
        let thread_name = format!("client-{}", connection.replies.id());
        let started = spawn_with_stack(CONNECTION_STACK, &thread_name, move || {
            set_batch_policy();
            audit::enrol();
            match listener {
                Listener::Client => {
                    serve(&connection, &port.host, &|first, session| port.protocols.choose(first, session))
                }
                Listener::Etcd => {
                    let connect = |caller| port.etcd.connect(caller, connection.socket().address());
                    etcd::serve(&connection, &port.host.node, &port.etcd_metrics, connect)
                }
            }
            connection.end(|| uncount(&port));
            port.connections.report_count(census::set_connections);
        });
        if let Err(error) = started {
            uncount(self);
            return Err(error);
        }
        Ok(())
    }

    /// Without users there is no admin to wait for, and without TLS the overflow thread can send the error. An admin that
    /// has become idle in a spare slot is closed. If no spare slot is free, so is the oldest client without a login.
    fn has_spare_slot(&self) -> bool {
        let node = &self.host.node;
        if !node.users.require_login() && node.tls.is_none() {
            return false;
        }
        let mut spare = self.connections.all();
        let open_count = spare.len();
        spare.retain(|connection| connection.spare_deadline.is_some());
        for connection in &spare {
            if connection.is_idle() && connection.spare_deadline < Some(Instant::now()) {
                connection.stop_receiving();
            }
        }
        if spare.len() < SPARE_SLOTS {
            return true;
        }
        spare.retain(|connection| connection.transport.caller.is_unauthenticated());
        let Some(oldest) = spare.iter().min_by_key(|connection| connection.spare_deadline) else { return false };
        oldest.stop_receiving();
        self.connections.wait_until_at_most(open_count - 1, EVICTION_TIMEOUT) < open_count
    }

    fn lacks_memory_for(&self, address: IpAddr) -> bool {
        if memory::is_exhausted() {
            trim_heap();
        }
        // Clients on this machine may take more, so that an operator can still connect.
        let is_spared = address.is_loopback() && !memory::is_overdrawn();
        let bytes = self.connections.count() * memory::connection_bytes(self.host.node.tls.is_some());
        memory::must_yield(bytes) && !is_spared
    }

    /// Whether a new client from `address` gets a connection slot. If another client is evicted for it, waits until
    /// that one has closed.
    fn has_slot(&self, address: IpAddr, lacks_memory: bool) -> bool {
        let limits = &self.host.node.shared.limits;
        let members = self.members.lock();
        let wakes = self.host.watches().map_or(0, |watches| watches.descriptors())
            + self.etcd_metrics.connections.get() as usize;
        let descriptors = self.descriptors.saturating_sub(wakes);
        let count = self.connections.count();
        let affordable =
            if lacks_memory { self.host.node.outlet.metrics.connections_open.get() as usize } else { usize::MAX };
        let rules = SlotPolicy {
            slots: limits.connections_max.get().min(descriptors).min(affordable),
            idle_min: limits.idle_time,
            members: &members,
        };
        if rules.has_plenty(count) {
            return true;
        }
        let mut open = self.connections.all();
        let open_count = open.len();
        open.retain(|connection| connection.spare_deadline.is_none());
        // The full sockets of slow subscribers could keep out, for ever, the workers that would free memory.
        let unread = |open: &Arc<Connection>| if lacks_memory { unread_messages(open) } else { 0 };
        let pause = |open: &Arc<Connection>| if lacks_memory { idle_subscriber(open, limits.idle_time) } else { None };
        let kept = kept_status_links(&open);
        let taken = |open: &Arc<Connection>| OccupiedSlot {
            number: open.replies.id(),
            address: open.socket().address(),
            idle: pause(open).or_else(|| open.idle(limits.idle_time)).filter(|_| !kept.contains(&open.replies.id())),
            unread_bytes: unread(open),
        };
        match rules.decide(address, &open.iter().map(taken).collect::<Vec<_>>()) {
            SlotDecision::Admit => true,
            SlotDecision::Refuse => false,
            SlotDecision::Evict(id) => {
                self.host.node.outlet.metrics.connections_replaced.increment();
                for evicted in open.iter().filter(|connection| connection.replies.id() == id) {
                    // An unauthenticated client may be active and not read its replies, so do not wait for it.
                    if evicted.transport.caller.is_unauthenticated() {
                        evicted.replies.close();
                    } else if pause(evicted).is_some() {
                        evicted.replies.evict(format_args!("the subscriber was behind, and memory was short"));
                    } else {
                        evicted.stop_receiving();
                    }
                }
                let still_open = self.connections.wait_until_at_most(open_count - 1, EVICTION_TIMEOUT);
                still_open < open_count
            }
        }
    }
}

/// Returns the ids of the status links that are not evicted: for each address, at most as many as it has logged-in
/// connections. So strangers cannot keep users out with them.
fn kept_status_links(open: &[Arc<Connection>]) -> BTreeSet<u64> {
    let mut users: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for connection in open.iter().filter(|connection| !connection.transport.caller.is_unauthenticated()) {
        *users.entry(connection.socket().address()).or_default() += 1;
    }
    let mut kept = BTreeSet::new();
    for link in open.iter().filter(|connection| connection.transport.is_status_link.load(Relaxed)) {
        if let Some(left @ 1..) = users.get_mut(&link.socket().address()) {
            *left -= 1;
            kept.insert(link.replies.id());
        }
    }
    kept
}

/// Returns for how long a paused subscriber counts as idle. A client that also pops items is evicted last.
fn idle_subscriber(connection: &Connection, idle_min: Duration) -> Option<Duration> {
    let pause = connection.replies.subscriber_pause()?;
    Some(if connection.replies.is_worker() { pause.min(idle_min) } else { pause })
}

/// Returns by how many bytes a subscriber is behind. A client that also pops items counts as keeping up.
fn unread_messages(connection: &Connection) -> usize {
    let is_behind = connection.replies.subscriber_pause().is_some() && !connection.replies.is_worker();
    if is_behind { Arc::clone(&connection.replies).message_bytes() } else { 0 }
}

#[cfg(test)]
mod tests;
