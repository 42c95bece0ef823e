//! The services: they run each call on the right node, and never hold up the thread that polls it.
//!
//! | call | runs |
//! |---|---|
//! | Watch, Status, Alarm, MemberList, serializable reads | on the client's node |
//! | other reads, Authenticate | at the leader, after ReadIndex |
//! | KV writes | in the leader's executor |
//! | leases | at the leader, on a pool of threads that wait for their entries |
//!
//! The polling thread builds small replies itself, and leaves large ones to a second, small pool.
//!
//! | file | contents |
//! |---|---|
//! | `connection`, `login` | the calls of a connection, and who makes them |
//! | `operation` | a decoded unary call |
//! | `unary` | finds the leader, and tries again while that is safe |
//! | `attempt` | one try on this node |
//! | `forwarded` | calls on the forwarding link, and the thread that polls those of other nodes |
//! | `lease`, `keep_alive`, `cluster` | the Lease service; Status, MemberList, Alarm and health |

mod attempt;
mod cluster;
mod connection;
mod forwarded;
mod keep_alive;
mod lease;
mod login;
mod operation;
mod unary;

use crate::connection::client::Host;
use crate::dispatch::node::{Attached, NodeContext};
use crate::forward::forwarder::Route;
use crate::protocols::etcd::call::{Client, Service};
use crate::protocols::etcd::header::Headers;
use crate::runtime::workers::{BoxedTask, WorkerPool};
use crate::service::limits::ETCD_LEASE_THREADS_MAX;
use std::sync::{Arc, OnceLock};

pub(crate) use forwarded::ForwardedCalls;

/// The bounds of the number of threads that build large replies; between them, one for each CPU.
const READERS_MIN: usize = 2;
const READERS_MAX: usize = 8;

/// What the etcd calls of a node share. Every node has it, because any node may become the leader and get the calls of the others.
pub(crate) struct Services {
    host: Arc<Host>,
    /// Empty until this node is a member, and has recovered its log.
    headers: OnceLock<Arc<Headers>>,
    readers: Arc<WorkerPool<BoxedTask>>,
    lease_workers: Arc<WorkerPool<BoxedTask>>,
}

impl Services {
    pub(crate) fn new(host: Arc<Host>) -> Arc<Services> {
        let readers = std::thread::available_parallelism().map_or(1, usize::from).clamp(READERS_MIN, READERS_MAX);
        let (readers, lease_workers) = (WorkerPool::new("etcd-reader", readers), WorkerPool::new("etcd-lease", ETCD_LEASE_THREADS_MAX));
        Arc::new(Services { host, headers: OnceLock::new(), readers, lease_workers })
    }

    /// Sets the URL that MemberList shows for this node. It must be called before the forwarding links open.
    pub(crate) fn advertise(&self, url: String) {
        self.node().shared.etcd_urls.advertise(url);
    }

    /// Starts to answer calls. Until then they wait, as for a leader.
    pub(crate) fn attach(&self, headers: Headers) {
        assert!(self.headers.set(Arc::new(headers)).is_ok(), "a server joins its cluster once");
    }

    /// Returns the service for a new connection.
    pub(crate) fn connect(self: &Arc<Self>, client: Client) -> Box<dyn Service> {
        Box::new(connection::Connection::new(Arc::clone(self), client))
    }

    fn node(&self) -> &Arc<NodeContext> {
        &self.host.node
    }

    /// Returns the state of this node and its headers, once it has them.
    fn member(&self) -> Option<(&Attached, &Arc<Headers>)> {
        self.node().attached.get().zip(self.headers.get())
    }

    /// Returns the route to the leader. [`Route::Relay`] means that the leader runs release 0.1.0.
    fn route(&self) -> Route {
        if self.host.forwarder.get().is_some() { self.host.route() } else { Route::None }
    }
}

#[cfg(test)]
mod tests;
