//! The URLs at which the members serve the etcd API. The forwarding links carry them, so a node knows those of the
//! voters, and a voter also those of the learners. A member that is down keeps the URL that it last announced.

use crate::raft::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::OnceLock;

#[derive(Debug, Default)]
pub(crate) struct EtcdUrls {
    own: OnceLock<String>,
    others: Mutex<BTreeMap<NodeId, String>>,
}

impl EtcdUrls {
    /// Sets this node's URL. It must be called before the forwarding links open.
    pub(crate) fn advertise(&self, url: String) {
        assert!(self.own.set(url).is_ok(), "a node advertises one URL");
    }

    pub(crate) fn own(&self) -> Option<&str> {
        self.own.get().map(String::as_str)
    }

    /// Records what another member has announced: its URL, or nothing.
    pub(crate) fn learn(&self, node: NodeId, url: &[u8]) {
        self.others.lock().insert(node, String::from_utf8_lossy(url).into_owned());
    }

    /// Returns the URL of another member.
    pub(crate) fn of(&self, node: NodeId) -> Option<String> {
        self.others.lock().get(&node).filter(|url| !url.is_empty()).cloned()
    }
}
