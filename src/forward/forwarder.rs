//! All forwarding links of a node, and the route to the leader.

use crate::dispatch::node::NodeContext;
use crate::forward::call::ServeCalls;
use crate::forward::inbound::{DecodeBatch, ForwardServer};
use crate::forward::outbound::Outbound;
use crate::forward::outcomes::Outcomes;
use crate::net::stream::Stream;
use crate::peers::Peers;
use crate::peers::forward_link::{LinkService, LinkState};
use crate::raft::NodeId;
use crate::replica::position::PublishedPosition;
use crate::runtime::threads::spawn;
use crate::service::pubsub::Leader;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Where to run the requests of a client that does not follow redirects.
pub(crate) enum Route {
    /// This node serves in this term.
    Local(u64),
    /// The leader of this term is at the end of this link.
    Link(Arc<Outbound>, u64),
    /// Forwarding links are not available: the leader runs release 0.1.0, or this node is embedded in another
    /// application.
    Relay,
    /// No leader is known, or the link to it is not open.
    None,
}

pub(crate) struct Forwarder {
    node: Arc<NodeContext>,
    pub(crate) position: Arc<PublishedPosition>,
    /// Weak, because `Peers` owns this service.
    peers: Weak<Peers>,
    links: RwLock<BTreeMap<NodeId, Arc<Outbound>>>,
    last_link: AtomicU64,
    server: ForwardServer,
    /// The Raft thread reports to it what it applies.
    pub(crate) outcomes: Arc<Mutex<Outcomes>>,
}

impl Forwarder {
    /// Starts to dial and accept links.
    pub(crate) fn start(
        node: Arc<NodeContext>,
        peers: &Arc<Peers>,
        position: Arc<PublishedPosition>,
        decode: DecodeBatch,
        serve_calls: ServeCalls,
    ) -> Arc<Forwarder> {
        let server = ForwardServer::new(Arc::clone(&node), Arc::clone(&position), decode, serve_calls);
        let forwarder = Arc::new(Forwarder {
            node,
            position,
            peers: Arc::downgrade(peers),
            links: RwLock::default(),
            last_link: AtomicU64::new(0),
            outcomes: Arc::new(Mutex::new(Outcomes::with_random_source())),
            server,
        });
        peers.serve_forwarding(Arc::clone(&forwarder) as Arc<dyn LinkService>);
        forwarder
    }

    /// Returns the route to the leader, assuming that this node does not serve.
    pub(crate) fn route(&self) -> Route {
        let position = self.position.latest();
        let Some(leader) = position.leader else { return Route::None };
        if let Some(link) = self.links.read().get(&leader) {
            return Route::Link(Arc::clone(link), position.term);
        }
        let is_old = self
            .peers
            .upgrade()
            .is_some_and(|peers| peers.own() != leader && peers.forward_link(leader) == LinkState::Unsupported);
        if is_old { Route::Relay } else { Route::None }
    }

    /// Returns this node's number, unless the node has stopped.
    pub(crate) fn own(&self) -> Option<NodeId> {
        self.peers.upgrade().map(|peers| peers.own())
    }

    /// See [`Peers::hides_from_proxies`].
    pub(crate) fn hides_from_proxies(&self) -> bool {
        self.peers.upgrade().is_some_and(|peers| peers.hides_from_proxies())
    }

    /// Whether a leader of a later term is known.
    pub(crate) fn is_deposed(&self, term: u64) -> bool {
        let position = self.position.latest();
        position.term > term && position.leader.is_some()
    }

    /// Asks the leader of `term`, if it still leads, for a fence against the requests of the links that have broken.
    /// The request may get lost, so it must be repeated until the log shows their fates.
    pub(crate) fn ask_for_fence(&self, term: u64) {
        if let Route::Link(link, current) = self.route()
            && current == term
        {
            link.ask_for_fence(term);
        }
    }

    /// Sends the end markers, after the Raft thread has quiesced and stepped down from `term`. Never blocks.
    pub(crate) fn end_term(&self, term: u64) {
        self.server.end_term(term);
        let channels = Arc::clone(&self.node.shared.channels);
        // This needs its own thread, because it takes subscriber locks. If the thread cannot start, the subscribers are
        // closed later.
        let _ = spawn("handover", move || channels.end_term(Leader::this_node(term)));
    }

    /// Tells the other nodes that their batches may be waiting for long work. Never blocks.
    pub(crate) fn announce_progress(&self) {
        self.server.announce_progress();
    }

    /// Waits up to `timeout` until all replies to other nodes have been sent. Called at shutdown.
    pub(crate) fn flush(&self, timeout: Duration) {
        let began = Instant::now();
        while !self.server.is_idle() && began.elapsed() < timeout {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

impl LinkService for Forwarder {
    fn dialed(&self, peer: NodeId, features: u64, stream: Arc<Stream>) -> io::Error {
        let link = Arc::new(Outbound::new(
            peer,
            features,
            Arc::clone(&self.node),
            Arc::clone(&self.position),
            Arc::clone(&self.outcomes),
        ));
        self.links.write().insert(peer, Arc::clone(&link));
        let cause = link.run(self.last_link.fetch_add(1, Relaxed), &stream);
        self.links.write().remove(&peer);
        cause
    }

    fn accepted(&self, peer: NodeId, features: u64, stream: Arc<Stream>) -> io::Error {
        self.server.serve(self.last_link.fetch_add(1, Relaxed), peer, features, &stream)
    }
}

#[cfg(test)]
mod fixture;
