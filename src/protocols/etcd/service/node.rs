//! What the etcd calls of a node share.

use crate::connection::client::Host;
use crate::dispatch::node::{Attached, NodeContext};
use crate::forward::forwarder::Route;
use crate::protocols::etcd::header::Headers;
use crate::protocols::etcd::service::token::Tokens;
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::notices::Throttle;
use crate::runtime::workers::{BoxedTask, WorkerPool};
use crate::service::budgets::memory::Share;
use crate::service::cluster::standing::Standing;
use crate::service::limits::{ETCD_LEASE_THREADS_MAX, ETCD_UNAUTHENTICATED_PART};
use crate::service::users::caller::Principal;
use apexkv_client::user::Need;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The bounds of the number of threads that build large replies; between them, one for each CPU.
const READERS_MIN: usize = 2;
const READERS_MAX: usize = 8;
const LEAVERS_MAX: usize = 32;

/// Every node has the services, because any node may become the leader and get the calls of the others.
pub(crate) struct Services {
    pub(super) host: Arc<Host>,
    /// Empty until this node is a member, and has recovered its log.
    pub(super) headers: OnceLock<Arc<Headers>>,
    pub(super) readers: Arc<WorkerPool<BoxedTask>>,
    /// How many large replies wait for output memory. A reply that does not fit takes none, so the share itself does
    /// not show that.
    pub(super) waiting_readers: AtomicUsize,
    pub(super) lease_workers: Arc<WorkerPool<BoxedTask>>,
    /// Takes the keys of abandoned calls out of the queues of locks.
    pub(super) leavers: Arc<WorkerPool<BoxedTask>>,
    pub(super) tokens: Arc<Tokens>,
    pub(super) refused_certificates: Throttle,
    unauthenticated: Share,
    /// Until when new gRPC connections from an address fail.
    pub(super) shunned: Mutex<HashMap<IpAddr, Instant>>,
}

impl Services {
    pub(crate) fn new(host: Arc<Host>) -> Arc<Services> {
        let readers = std::thread::available_parallelism().map_or(1, usize::from).clamp(READERS_MIN, READERS_MAX);
        let unauthenticated = host.node.outlet.memory.session.separate_part(ETCD_UNAUTHENTICATED_PART);
        let tokens = Arc::new(Tokens::new(host.node.shared.limits.token_ttl));
        Arc::new(Services {
            host,
            headers: OnceLock::new(),
            readers: WorkerPool::new("etcd-reader", readers),
            waiting_readers: AtomicUsize::new(0),
            lease_workers: WorkerPool::new("etcd-lease", ETCD_LEASE_THREADS_MAX),
            leavers: WorkerPool::new("etcd-leaver", LEAVERS_MAX),
            tokens,
            refused_certificates: Throttle::new(Duration::from_secs(10)),
            unauthenticated,
            shunned: Mutex::default(),
        })
    }

    /// Sets the URL that MemberList shows for this node. It must be called before the forwarding links open.
    pub(crate) fn advertise(&self, url: String) {
        self.node().shared.etcd_urls.advertise(url);
    }

    /// For calls that no leader checks. Fails if this node would let anybody in, and the leader would not.
    pub(super) fn require_known_logins(&self) -> Result<(), Status> {
        const UNCHECKED: &str = "this node cannot check logins: give it the --root-secret-file that the leader has";
        let is_unchecked = self.host.requires_login() == Some(true) && !self.node().users.require_login();
        if is_unchecked { Err(Status::new(Code::PermissionDenied, UNCHECKED)) } else { Ok(()) }
    }

    /// Starts to answer calls. Until then they wait, as for a leader.
    pub(crate) fn attach(&self, headers: Headers) {
        assert!(self.headers.set(Arc::new(headers)).is_ok(), "a server joins its cluster once");
    }

    pub(super) fn node(&self) -> &Arc<NodeContext> {
        &self.host.node
    }

    pub(super) fn standing(&self) -> Standing {
        self.node().shared.standing.get()
    }

    /// Returns the memory that holds the requests of `principal`.
    pub(super) fn share_of(&self, principal: &Principal) -> &Share {
        if principal.permissions().include(Need::User) {
            &self.node().outlet.memory.session
        } else {
            &self.unauthenticated
        }
    }

    /// Returns the state of this node and its headers, once it has them.
    pub(super) fn member(&self) -> Option<(&Attached, &Arc<Headers>)> {
        self.node().attached.get().zip(self.headers.get())
    }

    /// Whether a leader of a later term is known.
    pub(super) fn is_deposed(&self, term: u64) -> bool {
        self.host.forwarder().is_some_and(|forwarder| forwarder.is_deposed(term))
    }

    /// Returns the route to the leader. [`Route::Relay`] means that the leader runs release 0.1.0.
    pub(super) fn route(&self) -> Route {
        if self.host.forwarder().is_some() { self.host.route() } else { Route::None }
    }
}
