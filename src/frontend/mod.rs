//! The client port as a whole: its listeners and threads, from start to stop.
//!
//! | file | contents |
//! |---|---|
//! | this file | starts and stops the request path |
//! | `accept` | connection slots: admits, evicts or refuses |
//! | `overflow` | sends refused clients an error |
//! | `protocols` | the list of protocols |

mod accept;
mod overflow;
mod protocols;

use crate::connection::client::Host;
use crate::dispatch::node::{Attached, NodeContext};
use crate::error::Result;
use crate::executor::inbox::{Message, RaftInbox};
use crate::executor::thread::Executor;
use crate::forward::forwarder::Forwarder;
use crate::frontend::accept::Port;
use crate::frontend::protocols::Listener;
use crate::net::accept::{Acceptor, Connections};
use crate::net::tls::Tls;
use crate::peers::Peers;
use crate::protocols::etcd;
use crate::replica::position::PublishedPosition;
use crate::runtime::mailbox::two_lanes;
use crate::runtime::metrics::Metrics;
use crate::runtime::system;
use crate::runtime::threads::{join_thread, spawn};
use crate::service::cluster::NodeView;
use crate::service::flusher::Flusher;
use crate::service::memory::ClientMemory;
use crate::service::reply_queue::Outlet;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::service::values::Values;
use crate::storage::compaction::snapshot::SnapshotMaker;
use crate::watch::node::{WatchLimits, Watches};
use crate::watch::notifier::Notifier;
use parking_lot::Mutex;
use std::net::{IpAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::thread::JoinHandle;

pub(crate) use crate::protocols::etcd::EtcdMetrics;
pub(crate) use protocols::Protocols;

pub(crate) struct FrontendConfig {
    pub(crate) listeners: Vec<TcpListener>,
    pub(crate) etcd_listeners: Vec<TcpListener>,
    pub(crate) protocols: Protocols,
    /// `None` if the client port has no TLS.
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) users: Arc<Users>,
    /// Addresses of the cluster's members, which may take more than half of the connection slots.
    pub(crate) members: Arc<Mutex<Vec<IpAddr>>>,
    pub(crate) shared: SharedState,
    pub(crate) memory: ClientMemory,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) cluster: Arc<dyn NodeView>,
}

/// The running client port. Dropping it stops it.
pub(crate) struct Frontend {
    port: Arc<Port>,
    acceptors: Vec<Acceptor>,
    redelivery: Option<protocols::Redelivery>,
    forwarded_calls: Option<etcd::ForwardedCalls>,
    threads: Vec<JoinHandle<()>>,
}

impl Frontend {
    /// Starts to serve. Until [`Frontend::attach`], only requests that need no leader succeed.
    pub(crate) fn start(config: FrontendConfig) -> Result<Frontend> {
        let FrontendConfig { listeners, etcd_listeners, protocols, tls, users, members, shared, memory, metrics, cluster } = config;
        metrics.connections_limit.set(shared.limits.connections_max as u64);
        let (limits, outlet) = (shared.limits.clone(), Arc::new(Outlet { metrics, cluster, memory, flusher: Flusher::new()? }));
        let (attached, backups, is_stopping, forwarder, watches) = Default::default();
        let node =
            Arc::new(NodeContext { shared: Arc::new(shared), outlet: Arc::clone(&outlet), users, tls, attached, backups, is_stopping });
        let (host, descriptors) = (Arc::new(Host { node, forwarder, watches }), system::client_files().max(limits.connections_max));
        let (etcd, etcd_metrics) = (etcd::Services::new(Arc::clone(&host)), Arc::default());
        let port = Arc::new(Port { host, etcd, protocols, members, descriptors, etcd_metrics, connections: Connections::new() });
        let (acceptors, redelivery, forwarded_calls, threads) = Default::default();
        let mut frontend = Frontend { port: Arc::clone(&port), acceptors, redelivery, forwarded_calls, threads };
        let stall_time = limits.stall_time;
        frontend.threads.push(spawn("client-flusher", move || outlet.flusher.run(stall_time, || outlet.memory.output.is_exhausted()))?);
        let (overflow, arrivals) = crossbeam_channel::bounded(overflow::HANDLED_MAX);
        frontend.threads.push(spawn("client-overflow", move || overflow::run(&arrivals, &limits))?);
        for (name, listener, sockets) in [("client", Listener::Client, listeners), ("etcd", Listener::Etcd, etcd_listeners)] {
            let (port, overflow) = (Arc::clone(&port), overflow.clone());
            if !sockets.is_empty() {
                frontend.acceptors.push(Acceptor::start(name, &sockets, move |stream| port.accept(listener, stream, &overflow))?);
            }
        }
        Ok(frontend)
    }

    pub(crate) fn node(&self) -> &Arc<NodeContext> {
        &self.port.host.node
    }

    pub(crate) fn etcd(&self) -> &Arc<etcd::Services> {
        &self.port.etcd
    }

    pub(crate) fn etcd_metrics(&self) -> Arc<EtcdMetrics> {
        Arc::clone(&self.port.etcd_metrics)
    }

    /// Connects the port to the Raft thread and the store, and starts the executor.
    pub(crate) fn attach(&mut self, raft: RaftInbox, values: Values, is_embedded: bool) -> Result<()> {
        let (node, (answers, commands, inbox), contested) = (self.node(), two_lanes(), Arc::default());
        node.users.attach(Arc::clone(&values.store));
        let attached =
            Attached { raft: raft.clone(), executor: commands, contested: Arc::clone(&contested), values: values.clone(), is_embedded };
        assert!(node.attached.set(attached).is_ok(), "the client port is attached to a Raft thread already");
        let executor = Executor {
            inbox: (answers, inbox),
            raft,
            values,
            contested,
            shared: Arc::clone(&node.shared),
            outlet: Arc::clone(&node.outlet),
        };
        self.threads.push(spawn("executor", move || executor.run())?);
        Ok(())
    }

    /// Starts forwarding requests to other nodes, and serving theirs. It must follow [`Frontend::attach`].
    pub(crate) fn forward(&mut self, peers: &Arc<Peers>, position: Arc<PublishedPosition>, cluster: u128) -> Result<Arc<Forwarder>> {
        let store = Arc::clone(&self.node().attached.get().expect("the port is attached").values.store);
        self.etcd().attach(etcd::Headers::new(cluster, peers.own(), Arc::clone(&position), store));
        let (calls, serve_calls) = etcd::ForwardedCalls::start(Arc::clone(self.etcd()))?;
        self.forwarded_calls = Some(calls);
        let start = || Forwarder::start(Arc::clone(self.node()), peers, position, protocols::DECODE_FORWARDED, serve_calls);
        Ok(Arc::clone(self.port.host.forwarder.get_or_init(start)))
    }

    /// Enables backups, which are refused until then.
    pub(crate) fn serve_backups(&self, snapshots: SnapshotMaker) {
        assert!(self.node().backups.maker.set(snapshots).is_ok(), "the client port serves backups already");
    }

    /// Enables watches, which are refused until then. The Raft thread must tell the returned notifier when it has applied entries.
    pub(crate) fn serve_watches(&self, values: Values, cluster: u128) -> Result<Notifier> {
        let watches = Arc::new(Watches::new(values, cluster, self.node().outlet.memory.watch.clone(), WatchLimits::default()));
        assert!(self.port.host.watches.set(Arc::clone(&watches)).is_ok(), "the client port serves watches already");
        Notifier::start(watches)
    }

    /// Starts to redeliver popped items whose replies were lost.
    pub(crate) fn redeliver(&mut self, values: &Values) -> Result<()> {
        self.redelivery = Some(protocols::Redelivery::start(self.node(), values)?);
        Ok(())
    }

    /// Closes the listeners, lets open requests be answered for a short while, closes all connections and waits for their threads. Calling
    /// it again does nothing.
    pub(crate) fn stop(&mut self) {
        let Port { host, connections, .. } = &*self.port;
        let (node, timeout) = (&host.node, host.node.shared.limits.stop_time);
        node.is_stopping.store(true, SeqCst);
        node.outlet.memory.input.close();
        self.acceptors.drain(..).for_each(Acceptor::stop);
        connections.all().iter().for_each(|connection| connection.stop_receiving());
        if connections.wait_until_ended(timeout) > 0 {
            connections.all().iter().for_each(|connection| connection.replies.close());
            let left = connections.wait_until_ended(timeout);
            if left > 0 {
                log::warn!(target: "clients_left", "{left} client connections did not close in time");
            }
        }
        host.forwarder.get().filter(|_| !self.threads.is_empty()).into_iter().for_each(|forwarder| forwarder.flush(timeout));
        (self.redelivery, self.forwarded_calls) = (None, None);
        node.outlet.flusher.stop();
        // Ignore errors: the executor has stopped already.
        let _ = node.attached.get().map(|attached| attached.executor.send(Message::Stop));
        self.threads.drain(..).for_each(join_thread);
    }
}

impl Drop for Frontend {
    fn drop(&mut self) {
        self.stop();
    }
}
