//! A forwarder for tests of a node without peers.

use super::*;

impl Forwarder {
    pub(crate) fn without_peers(node: Arc<NodeContext>, decode: DecodeBatch) -> Arc<Forwarder> {
        Arc::new(Forwarder {
            server: ForwardServer::new(
                Arc::clone(&node),
                Arc::default(),
                decode,
                Box::new(|_| panic!("no peer sends calls")),
            ),
            node,
            position: Arc::default(),
            peers: Weak::new(),
            links: RwLock::default(),
            last_link: AtomicU64::new(0),
            outcomes: Arc::new(Mutex::new(Outcomes::with_random_source())),
        })
    }
}
