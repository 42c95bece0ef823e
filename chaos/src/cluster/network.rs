//! The network between the nodes of a scratch cluster: one TCP proxy for each ordered pair of nodes. A proxy can hold
//! back data, delay it or break the connection, separately for each direction. It forwards bytes and does not parse
//! messages.
//!
//! Data and connection closes that are held back are delivered when the fault ends. TCP behaves the same way when a
//! real network drops packets for a while, and this is harder on the nodes than a clean disconnect.

use crate::error::Error;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// Maximum number of bytes forwarded in one chunk.
const CHUNK_BYTES: usize = 16 << 10;
/// Timeout for connecting to a node, which is always local.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// One direction of a link: the indexes of the sending and the receiving node.
pub(crate) type Direction = (usize, usize);

/// A fault that affects one direction of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    /// Data and connection closes wait until the fault ends, like lost packets that are retransmitted.
    Held,
    /// Each chunk is delayed by this duration.
    Slow(Duration),
    /// Once a connection is this old, it is closed in the middle of the next chunk.
    Breaking(Duration),
}

/// The proxies of one cluster. Dropping it closes all connections.
pub(crate) struct Network {
    shared: Arc<SharedNetwork>,
    /// The proxies' addresses.
    addresses: BTreeMap<Direction, SocketAddr>,
}

/// The state that all proxy threads share.
#[derive(Default)]
struct SharedNetwork {
    state: Mutex<NetworkState>,
    changed: Condvar,
}

#[derive(Default)]
struct NetworkState {
    /// The directions that currently have a fault.
    faults: BTreeMap<Direction, LinkFault>,
    stopped: bool,
    /// Open connections by number.
    connections: BTreeMap<u64, ProxiedConnection>,
    next_connection: u64,
}

/// An open connection between two nodes.
struct ProxiedConnection {
    /// The direction in which it was dialed.
    direction: Direction,
    /// The socket of the node that dialed.
    near: Arc<TcpStream>,
    /// The socket of the other node.
    far: Arc<TcpStream>,
}

impl ProxiedConnection {
    fn close(&self) {
        close(&self.near);
        close(&self.far);
    }
}

/// How much of a chunk is forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Forward {
    Whole,
    /// Half of it; then the connection is closed.
    Half,
    /// Nothing, because the `Network` was dropped.
    None,
}

impl Network {
    /// Starts the proxies between the nodes with these peer addresses, without any faults.
    pub(crate) fn start(peers: &[String]) -> Result<Network, Error> {
        let mut network = Network { shared: Arc::default(), addresses: BTreeMap::new() };
        let failed = |error| Error::local("start a proxy between two nodes", error);
        for from in 0..peers.len() {
            for to in (0..peers.len()).filter(|to| *to != from) {
                let listener = TcpListener::bind("127.0.0.1:0").map_err(failed)?;
                network.addresses.insert((from, to), listener.local_addr().map_err(failed)?);
                let target = peers[to].parse().map_err(|error| failed(std::io::Error::other(error)))?;
                let shared = Arc::clone(&network.shared);
                let name = format!("proxy-{from}-{to}");
                thread::Builder::new()
                    .name(name)
                    .spawn(move || accept(&shared, &listener, (from, to), target))
                    .map_err(failed)?;
            }
        }
        Ok(network)
    }

    /// Returns the address at which `from` reaches `to`.
    pub(crate) fn address(&self, from: usize, to: usize) -> SocketAddr {
        self.addresses[&(from, to)]
    }

    /// Replaces the current faults with `faults`. Directions that are not listed work normally.
    pub(crate) fn set(&self, faults: &[(Direction, LinkFault)]) {
        self.shared.state.lock().faults = faults.iter().copied().collect();
        self.shared.changed.notify_all();
    }

    /// Closes every connection that uses one of these directions.
    pub(crate) fn disconnect(&self, faults: &[(Direction, LinkFault)]) {
        let uses = |(from, to): Direction| faults.iter().any(|(way, _)| *way == (from, to) || *way == (to, from));
        let state = self.shared.state.lock();
        for connection in state.connections.values() {
            if uses(connection.direction) {
                connection.close();
            }
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let connections = {
            let mut state = self.shared.state.lock();
            state.stopped = true;
            std::mem::take(&mut state.connections)
        };
        self.shared.changed.notify_all();
        for connection in connections.values() {
            connection.close();
        }
        for address in self.addresses.values() {
            // Wake the accepting thread. Ignore errors: the thread may have exited.
            let _ = TcpStream::connect_timeout(address, CONNECT_TIMEOUT);
        }
    }
}

/// Accepts connections until the `Network` is dropped.
fn accept(shared: &Arc<SharedNetwork>, listener: &TcpListener, direction: Direction, target: SocketAddr) {
    for near in listener.incoming() {
        if shared.state.lock().stopped {
            return;
        }
        let Ok(near) = near else { continue };
        let shared = Arc::clone(shared);
        // If no thread can be started, the connection closes, which is one more fault for the nodes.
        let _ = thread::Builder::new()
            .name(format!("link-{}-{}", direction.0, direction.1))
            .spawn(move || shared.proxy(near, direction, target));
    }
}

/// Closes both directions. Ignores errors: the connection may be closed already.
fn close(stream: &TcpStream) {
    let _ = stream.shutdown(Shutdown::Both);
}

impl SharedNetwork {
    /// Forwards one connection until it closes. As with a TCP handshake, opening it requires both directions to pass
    /// data.
    fn proxy(self: &Arc<Self>, near: TcpStream, direction: Direction, target: SocketAddr) {
        let back = (direction.1, direction.0);
        let opened = Instant::now();
        for way in [direction, back] {
            if self.wait_for_link(way, opened) == Forward::None {
                return;
            }
        }
        let Ok(far) = TcpStream::connect_timeout(&target, CONNECT_TIMEOUT) else { return };
        if near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).is_err() {
            return;
        }
        let near = Arc::new(near);
        let far = Arc::new(far);
        let connection = ProxiedConnection { direction, near: Arc::clone(&near), far: Arc::clone(&far) };
        let Some(number) = self.register(connection) else { return };
        let opened = Instant::now();
        let pump = {
            let shared = Arc::clone(self);
            let near = Arc::clone(&near);
            let far = Arc::clone(&far);
            thread::Builder::new()
                .name(format!("link-{}-{}-back", direction.0, direction.1))
                .spawn(move || shared.pump(&far, &near, back, opened))
        };
        if let Ok(pump) = pump {
            self.pump(&near, &far, direction, opened);
            pump.join().expect("a panic aborts the process, so the other direction returns");
        }
        self.state.lock().connections.remove(&number);
    }

    fn register(&self, connection: ProxiedConnection) -> Option<u64> {
        let mut state = self.state.lock();
        if state.stopped {
            return None;
        }
        state.next_connection += 1;
        let number = state.next_connection;
        state.connections.insert(number, connection);
        Some(number)
    }

    /// Forwards one direction. Closing the connection is subject to the same faults as the data.
    fn pump(&self, from: &Arc<TcpStream>, to: &Arc<TcpStream>, direction: Direction, opened: Instant) {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let Ok(count @ 1..) = from.as_ref().read(&mut chunk) {
            let forward = self.wait_for_link(direction, opened);
            let length = match forward {
                Forward::Whole => count,
                Forward::Half => count / 2,
                Forward::None => 0,
            };
            if to.as_ref().write_all(&chunk[..length]).is_err() || forward != Forward::Whole {
                break;
            }
        }
        self.wait_for_link(direction, opened);
        close(from);
        close(to);
    }

    /// Waits until data may pass in this direction, on a connection that was opened at `opened`.
    fn wait_for_link(&self, direction: Direction, opened: Instant) -> Forward {
        let arrived = Instant::now();
        let mut state = self.state.lock();
        while !state.stopped {
            match state.faults.get(&direction) {
                None => return Forward::Whole,
                Some(LinkFault::Held) => self.changed.wait(&mut state),
                Some(LinkFault::Slow(delay)) if arrived.elapsed() >= *delay => return Forward::Whole,
                Some(LinkFault::Slow(delay)) => {
                    let until = arrived + *delay;
                    self.changed.wait_until(&mut state, until);
                }
                Some(LinkFault::Breaking(max_age)) if opened.elapsed() < *max_age => return Forward::Whole,
                Some(LinkFault::Breaking(_)) => return Forward::Half,
            }
        }
        Forward::None
    }
}

#[cfg(test)]
mod tests;
