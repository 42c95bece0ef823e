//! The client port, for applications that embed it. It serves the native protocol and the Redis protocol.

#[doc(hidden)]
pub mod fuzzing;
pub mod limits;

/// The native protocol. It has no public items; `apexkv_client::protocol` describes its bytes.
pub mod apex {}

/// The path of read-modify-write commands through the executor.
pub mod evaluating {
    /// The recipients of the Raft thread's outcomes.
    pub mod asker {
        pub use crate::executor::inbox::{Commands, Message, ReplyTo, respond};

        // The name in release 0.1.0.
        #[doc(hidden)]
        pub use self::ReplyTo as Asker;
    }
}

/// What the threads of the port share. It has no public items.
pub mod port {}

/// The Redis protocol. It has no public items.
pub mod resp {
    /// Transactions and scripts. It has no public items.
    pub mod programs {
        /// EVAL and SCRIPT. It has no public items; see [`crate::evaluator::scripts`].
        pub mod scripts {}
    }
}

/// Authentication and permissions.
pub mod users {
    pub use crate::service::users::Users;
}

#[cfg(any(test, fuzzing))]
pub(crate) mod fixture;

use crate::compat::clients::limits::ClientLimits;
use crate::error::Result;
use crate::executor::inbox::{RaftInbox, ReplyTo};
use crate::frontend::{Frontend, FrontendConfig, Protocols};
use crate::net::tls::Tls;
use crate::replica::event::Event;
use crate::replica::reads::ReadIndexQueue;
use crate::runtime::mailbox::Sender;
use crate::runtime::metrics::Metrics;
use crate::service::cluster::node_view::{NodeView, RedisPersona};
use crate::service::replies::values::Values;
use crate::storage::compaction::snapshot::SnapshotMaker;
use std::net::TcpListener;
use std::sync::Arc;

/// Configuration of the port.
pub struct ClientPortConfig {
    /// Listeners for clients; see [`crate::net::accept::listen`].
    pub listeners: Vec<TcpListener>,
    /// The limits of clients.
    pub limits: ClientLimits,
    /// `None` if the port has no TLS.
    pub tls: Option<Arc<Tls>>,
    /// The node's counters.
    pub metrics: Arc<Metrics>,
}

/// The running client port. Dropping it stops it.
pub struct ClientPort(Frontend);

impl ClientPort {
    /// Starts to serve. Until [`ClientPort::attach`], only requests that need no leader succeed, like PING and STATUS.
    pub fn start(config: ClientPortConfig, view: Arc<dyn NodeView>) -> Result<ClientPort> {
        let ClientPortConfig { listeners, limits, tls, metrics } = config;
        let shared = limits.shared();
        let memory = limits.memory();
        let ClientLimits { sentinel, users, members, .. } = limits;
        let protocols = Protocols::new(sentinel, RedisPersona::default());
        Frontend::start(FrontendConfig {
            listeners,
            etcd_listeners: Vec::new(),
            protocols,
            tls,
            users,
            members,
            shared,
            memory,
            metrics,
            cluster: view,
        })
        .map(ClientPort)
    }

    /// Connects the port to the Raft thread and the store. `reads` notifies the Raft thread of reads in `gate`, the
    /// ReadIndex queue. It may overtake `inbox`, because such reads come from connections without pending writes.
    pub fn attach(
        &mut self,
        inbox: Sender<Event<ReplyTo>>,
        reads: Sender<Event<ReplyTo>>,
        gate: Arc<ReadIndexQueue<ReplyTo>>,
        values: Values,
    ) -> Result<()> {
        self.0.attach(RaftInbox { events: inbox, reads, read_index: gate, direct: None, gate: Arc::default() }, values)
    }

    /// Serves backups. Until this is called, they are answered BUSY.
    pub fn serve_backups(&self, snapshots: SnapshotMaker) {
        self.0.serve_backups(snapshots);
    }

    /// Closes the listeners, lets open requests be answered for a short while (see [`ClientLimits::stop_time`]), closes
    /// all connections and waits for their threads. Calling it again does nothing.
    pub fn stop(&mut self) {
        self.0.stop();
    }
}
