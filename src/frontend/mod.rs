//! The client port as a whole: its listeners and threads, from start to stop.
//!
//! | file | contents |
//! |---|---|
//! | this file | starts and stops the request path |
//! | `accept` | connection slots: admits, evicts or refuses |
//! | `listeners`, `drain` | the listening sockets; sends the clients away before a stop or a removal |
//! | `messenger`, `invalidator` | deliver the pub/sub messages of the log; keep the clients' caches current |
//! | `monitor` | decides whether clients are sent to other nodes |
//! | `overflow` | sends refused clients an error |
//! | `protocols` | the list of protocols |

mod accept;
mod drain;
#[cfg(test)]
mod fixture;
mod invalidator;
mod listeners;
mod messenger;
mod monitor;
mod overflow;
mod protocols;

use crate::connection::client::{Host, MemberServices};
use crate::dispatch::node::{Attached, Backups, NodeContext};
use crate::error::Result;
use crate::executor::inbox::{Message, RaftInbox};
use crate::executor::loader;
use crate::executor::thread::{ExecutorThread, GatePassage};
use crate::executor::turn::ExecutorCore;
use crate::forward::forwarder::Forwarder;
use crate::frontend::accept::Port;
use crate::frontend::drain::Drain;
use crate::frontend::listeners::Listeners;
use crate::frontend::monitor::MonitoredNode;
use crate::frontend::protocols::Listener;
use crate::net::accept::Connections;
use crate::net::tls::Tls;
use crate::peers::Peers;
use crate::protocols::etcd;
use crate::replica::position::PublishedPosition;
use crate::runtime::allocator;
use crate::runtime::mailbox::{two_lanes, unbounded};
use crate::runtime::metrics::Metrics;
use crate::runtime::system;
use crate::runtime::threads::{StoppableThread, join_thread, spawn};
use crate::service::budgets::memory::ClientMemory;
use crate::service::cluster::drain::DrainPhase;
use crate::service::cluster::node_view::NodeView;
use crate::service::replies::flusher::Flusher;
use crate::service::replies::reply_queue::Outlet;
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::ExecutorKind;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::storage::compaction::snapshot::SnapshotMaker;
use crate::watch::node::{WatchLimits, Watches};
use crate::watch::notifier::Notifier;
use parking_lot::Mutex;
use std::net::{IpAddr, TcpListener};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

pub(crate) use crate::protocols::etcd::EtcdMetrics;
pub(crate) use messenger::Messenger;
pub(crate) use protocols::{Protocols, begins_with_blocking_pop};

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

/// The parts of a cluster member that exist once its log has been recovered.
pub(crate) struct RecoveredNode {
    pub(crate) raft: RaftInbox,
    pub(crate) values: Values,
    pub(crate) snapshots: SnapshotMaker,
    pub(crate) peers: Arc<Peers>,
    pub(crate) position: Arc<PublishedPosition>,
    pub(crate) cluster: u128,
}

/// What the Raft thread must keep informed.
pub(crate) struct RaftObservers {
    /// Is told when entries have been applied.
    pub(crate) notifier: Notifier,
    /// Gets the applied entries with pub/sub messages.
    pub(crate) messenger: Messenger,
    /// Is told when this node has handed leadership over.
    pub(crate) forwarder: Arc<Forwarder>,
}

/// The threads that only a cluster member runs. Dropping it stops them, in the order of the fields.
struct MemberThreads {
    _sweepers: protocols::Sweepers,
    _forwarded_calls: etcd::ForwardedCalls,
}

/// The running client port. Dropping it stops it.
pub(crate) struct Frontend {
    port: Arc<Port>,
    listeners: Vec<Listeners>,
    member_threads: Option<MemberThreads>,
    monitor: Option<StoppableThread>,
    threads: Vec<JoinHandle<()>>,
}

impl Frontend {
    /// Starts to serve. Until [`Frontend::serve_member`] or [`Frontend::attach`], only requests that need no leader
    /// succeed.
    pub(crate) fn start(config: FrontendConfig) -> Result<Frontend> {
        let FrontendConfig {
            listeners,
            etcd_listeners,
            protocols,
            tls,
            users,
            members,
            shared,
            memory,
            metrics,
            cluster,
        } = config;
        metrics.connections_limit.set(shared.limits.connections_max.get() as u64);
        users.metrics.get_or_init(|| Arc::clone(&metrics));
        let limits = shared.limits.clone();
        let outlet = Arc::new(Outlet { metrics, cluster, memory, flusher: Flusher::new()? });
        let node = Arc::new(NodeContext {
            shared: Arc::new(SharedState {
                cluster: Some(Arc::clone(&outlet.cluster)),
                users: Some(Arc::clone(&users)),
                ..shared
            }),
            outlet: Arc::clone(&outlet),
            users,
            tls,
            attached: OnceLock::new(),
            backups: Backups::default(),
            is_stopping: AtomicBool::new(false),
        });
        // The first ring creates the descriptor on which connections listen.
        node.shared.bell.ring()?;
        let host = Arc::new(Host::new(node));
        let port = Arc::new(Port {
            etcd: etcd::Services::new(Arc::clone(&host)),
            host,
            protocols,
            members,
            descriptors: system::client_files().max(limits.connections_max.get()),
            etcd_metrics: Arc::default(),
            // Behind one address, an id from another node must not name a connection of this one.
            connections: Connections::numbered_after(rand::random_range(0..1 << 30)),
        });
        // From here on, an error drops the frontend, which stops the threads that have started.
        let mut frontend = Frontend {
            port: Arc::clone(&port),
            listeners: Vec::new(),
            member_threads: None,
            monitor: None,
            threads: Vec::new(),
        };
        let shared = Arc::clone(&port.host.node.shared);
        let flush = move || outlet.flusher.run(|| shared.stall_limits(), &outlet.memory.output);
        frontend.threads.push(spawn("client-flusher", flush)?);
        let (overflow, arrivals) = crossbeam_channel::bounded(overflow::HANDLED_MAX);
        frontend.threads.push(spawn("client-overflow", move || overflow::run(&arrivals, &limits))?);
        for (kind, sockets) in [(Listener::Client, listeners), (Listener::Etcd, etcd_listeners)] {
            if !sockets.is_empty() {
                frontend.listeners.push(Listeners::start(kind, &sockets, Arc::clone(&port), overflow.clone())?);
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

    /// From now on, sends clients to other nodes while this one cannot serve them. `others` are the ids of those nodes.
    pub(crate) fn monitor(&mut self, position: Arc<PublishedPosition>, others: Vec<String>) -> Result<()> {
        self.monitor = Some(monitor::start(MonitoredNode { host: Arc::clone(&self.port.host), position, others })?);
        Ok(())
    }

    /// Serves all requests of a cluster member: reads and writes, backups, watches, and forwarding to and from other
    /// nodes. Also starts to redeliver popped items whose replies were lost. Called once, before the node can lead.
    pub(crate) fn serve_member(&mut self, recovered: RecoveredNode) -> Result<RaftObservers> {
        let RecoveredNode { raft, values, snapshots, peers, position, cluster } = recovered;
        self.serve_backups(snapshots);
        self.start_executor(raft, values.clone(), false)?;
        let node = Arc::clone(self.node());
        let sweepers = protocols::Sweepers::start(&self.port.host, &values, &self.port.protocols)?;

        let watch_memory = node.outlet.memory.watch.clone();
        let watches = Arc::new(Watches::new(values.clone(), cluster, watch_memory, WatchLimits::default()));
        let notifier = Notifier::start(Arc::clone(&watches))?;

        self.etcd().attach(etcd::Headers::new(cluster, peers.own(), Arc::clone(&position), Arc::clone(&values.store)));
        let (forwarded_calls, serve_calls) = etcd::ForwardedCalls::start(Arc::clone(self.etcd()))?;
        let forwarder = Forwarder::start(node, &peers, position, protocols::DECODE_FORWARDED, serve_calls);

        let services = MemberServices { forwarder: Arc::clone(&forwarder), watches };
        assert!(self.port.host.member.set(services).is_ok(), "the client port serves a member already");
        self.member_threads = Some(MemberThreads { _sweepers: sweepers, _forwarded_calls: forwarded_calls });
        let messenger = Messenger::start(Arc::clone(&self.port.host), values)?;
        Ok(RaftObservers { notifier, messenger, forwarder })
    }

    /// Connects the port to the Raft thread and the store of a program that embeds it. Such a port forwards no
    /// requests and has no watches.
    pub(crate) fn attach(&mut self, raft: RaftInbox, values: Values) -> Result<()> {
        self.start_executor(raft, values, true)
    }

    pub(crate) fn start_executor(&mut self, raft: RaftInbox, values: Values, is_embedded: bool) -> Result<()> {
        let node = Arc::clone(self.node());
        let (answers, commands, inbox) = two_lanes();
        let (solo_answers, solo_jobs, solo_inbox) = two_lanes();
        let reserved = Arc::default();
        node.users.attach(Arc::clone(&values.store));
        let attached = Attached {
            raft: raft.clone(),
            executor: commands,
            solo_executor: solo_jobs,
            reserved: Arc::clone(&reserved),
            values: values.clone(),
            is_embedded,
        };
        assert!(node.attached.set(attached).is_ok(), "the client port is attached to a Raft thread already");
        for (name, loader_name, kind, answers, inbox) in [
            ("executor", "loader", ExecutorKind::Commands, answers, inbox),
            ("etcd-executor", "etcd-loader", ExecutorKind::Solo, solo_answers, solo_inbox),
        ] {
            let shared = Arc::clone(&node.shared);
            let outlet = Arc::clone(&node.outlet);
            let streamer = shared.streamer(&values, &outlet.memory.output);
            let core = ExecutorCore::new(kind, shared, values.clone(), Arc::clone(&reserved), Instant::now());
            let (loader, loads) = unbounded();
            let waker = inbox.waker();
            self.threads.push(spawn(loader_name, move || loader::run(&loads, &waker))?);
            let thread = ExecutorThread {
                loader,
                cached_pages: Default::default(),
                answers,
                raft: raft.clone(),
                values: values.clone(),
                outlet,
                streamer,
                long_after: None,
                passage: GatePassage::default(),
            };
            let run = move || {
                if matches!(kind, ExecutorKind::Commands) {
                    allocator::favour_speed();
                }
                thread.run(kind, core, &inbox);
            };
            self.threads.push(spawn(name, run)?);
        }
        Ok(())
    }

    /// Enables backups, which are refused until then.
    pub(crate) fn serve_backups(&self, snapshots: SnapshotMaker) {
        assert!(self.node().backups.maker.set(snapshots).is_ok(), "the client port serves backups already");
    }

    /// Closes the listeners after `delay`, and then each connection between two commands. The Raft thread must run,
    /// unless the drain `is_aborted`. Connections that outlast the request timeout stay open.
    pub(crate) fn drain(&mut self, delay: Duration, is_aborted: &dyn Fn() -> bool) {
        Drain { port: &self.port, is_aborted }.run(&mut self.listeners, delay);
    }

    /// Closes the connections that have outlasted a drain.
    pub(crate) fn complete_drain(&self) {
        for connection in self.port.connections.all() {
            connection.replies.close();
        }
        self.node().shared.drain.publish(DrainPhase::Drained);
    }

    /// Serves clients again after a drain.
    pub(crate) fn reopen(&mut self) -> Result<()> {
        for listeners in &mut self.listeners {
            listeners.reopen()?;
        }
        self.node().shared.drain.publish(DrainPhase::None);
        Ok(())
    }

    /// Closes the listeners, lets open requests be answered for a short while, closes all connections and waits for
    /// their threads. Calling it again does nothing.
    pub(crate) fn stop(&mut self) {
        let Port { host, connections, .. } = &*self.port;
        let node = &host.node;
        let timeout = host.node.shared.limits.stop_time;
        node.is_stopping.store(true, SeqCst);
        self.monitor = None;
        node.outlet.memory.input.close();
        self.listeners.clear();
        for connection in connections.all() {
            connection.stop_receiving();
        }
        if connections.wait_until_ended(timeout) > 0 {
            for connection in connections.all() {
                connection.replies.close();
            }
            let left = connections.wait_until_ended(timeout);
            if left > 0 {
                log::warn!(target: "clients_left", "{left} client connections did not close in time");
            }
        }
        let was_running = !self.threads.is_empty();
        if was_running && let Some(forwarder) = host.forwarder() {
            forwarder.flush(timeout);
        }
        self.member_threads = None;
        node.outlet.flusher.stop();
        node.shared.running_script.close();
        if let Some(attached) = node.attached.get() {
            // Ignore errors: the executor has stopped already.
            let _ = attached.executor.send(Message::Stop);
            let _ = attached.solo_executor.send(Message::Stop);
        }
        for thread in self.threads.drain(..) {
            join_thread(thread);
        }
    }
}

impl Drop for Frontend {
    fn drop(&mut self) {
        self.stop();
    }
}
