//! An in-memory node for testing applications. It runs inside the test process, speaks the native protocol with
//! watches, leases and sessions, and looks like a healthy single-node cluster. Nothing is replicated or durable, so
//! never use it for real data.

mod connection;
mod memory;
mod node;
mod reply;
mod sessions;
mod watches;

use crate::LeaseId;
use node::Node;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// An in-memory node on a free loopback port. Dropping it stops the listener. Its methods cause the faults that an
/// application must survive: a lost lease, a watch that has to resynchronize, broken connections and a cluster without
/// a leader.
///
/// ```
/// use apexkv_client::{Client, testing::MemoryNode};
///
/// let node = MemoryNode::start()?;
/// let mut client = Client::builder().endpoints([node.endpoint()]).build()?;
/// let version = client.set(b"greeting", b"hello")?;
/// assert_eq!(client.get_versioned(b"greeting")?, Some((version, b"hello".to_vec())));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct MemoryNode {
    address: SocketAddr,
    stopped: Arc<AtomicBool>,
    node: Arc<Node>,
}

impl MemoryNode {
    /// Starts the node. Fails only if no port is free.
    pub fn start() -> io::Result<MemoryNode> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        let stopped = Arc::new(AtomicBool::new(false));
        let node = Arc::new(Node::new(address));
        let stop = stopped.clone();
        let shared = node.clone();
        thread::spawn(move || {
            for (number, socket) in (0..).zip(listener.incoming().flatten()) {
                if stop.load(Ordering::SeqCst) {
                    return;
                }
                let node = shared.clone();
                // Ignore errors: the client notices a broken connection itself.
                thread::spawn(move || connection::serve(&node, number, &socket));
            }
        });
        Ok(MemoryNode { address, stopped, node })
    }

    /// Returns the node's address as `host:port`.
    pub fn endpoint(&self) -> String {
        self.address.to_string()
    }

    /// Returns the ids of all leases, in ascending order.
    pub fn leases(&self) -> Vec<LeaseId> {
        self.node.with(|state| state.store.lease_ids()).into_iter().filter_map(LeaseId::new).collect()
    }

    /// Expires a lease now and deletes its keys, as if its holder had been paused for the whole TTL. Returns whether
    /// the lease existed.
    pub fn expire_lease(&self, lease: LeaseId) -> bool {
        self.node.with(|state| state.store.end_lease(lease.get()))
    }

    /// Expires all sessions of exactly-once writes, as if their clients had been idle for the whole TTL.
    pub fn expire_sessions(&self) {
        self.node.with(|state| state.sessions.clear());
    }

    /// Returns the number of open watches.
    pub fn watches(&self) -> usize {
        self.node.with(|state| state.watches.count())
    }

    /// Forgets all changes so far, as a restart of a real node does. The keys stay. A watch that has not been sent one
    /// of these changes must resynchronize; to arrange that, make the changes while the watches are
    /// [paused](MemoryNode::pause_watches).
    pub fn drop_history(&self) {
        self.node.with(|state| state.watches.compact(state.store.revision()));
    }

    /// Sets whether watches are paused. They then get no responses, and fall behind.
    pub fn pause_watches(&self, paused: bool) {
        self.node.with(|state| state.are_watches_paused = paused);
    }

    /// Sets whether the node serves requests. An unavailable node acts like one without a leader: it returns
    /// `NOT_LEADER` to everything but PING, STATUS and stale reads, and ends watches with `BUSY`. Keys and leases that
    /// become due expire when it is available again.
    pub fn set_available(&self, available: bool) {
        self.node.with(|state| state.is_available = available);
    }

    /// Closes all open connections. Clients can connect again.
    pub fn disconnect(&self) {
        self.node.with(|state| {
            for socket in state.sockets.values() {
                // Ignore errors: the client may have closed the connection already.
                let _ = socket.shutdown(Shutdown::Both);
            }
        });
    }
}

impl Drop for MemoryNode {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::SeqCst);
        // Wakes the listener, which then stops.
        let _ = TcpStream::connect(self.address);
    }
}
