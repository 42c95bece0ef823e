//! Which nodes a proxy can open new connections to. An open status link proves nothing about that: the CA, a
//! certificate or a firewall may have changed since.

use super::choice::Choice;
use super::view::Route;
use crate::raft::NodeId;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeSet;

/// Why a leader takes no new connection.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) route: Route,
    pub(super) problem: String,
    /// Whether the leader's own address has rejected two handshakes in a row. A node that dies may reject one.
    pub(super) is_lasting: bool,
}

#[derive(Default)]
pub(super) struct Reach {
    /// The members with an open status link.
    pub(super) linked_members: Mutex<BTreeSet<NodeId>>,
    /// The endpoints whose last check has failed.
    pub(super) failed_endpoints: Mutex<BTreeSet<String>>,
    pub(super) choice: Mutex<Choice>,
    /// Set while the proxy refuses to choose between two clusters.
    pub(super) conflict: Mutex<Option<String>>,
    /// Set if the last check of the leader has failed.
    pub(super) failure: Mutex<Option<Failure>>,
    is_in_doubt: Mutex<bool>,
    doubted: Condvar,
}

impl Reach {
    /// Has the leader checked. The failed dial of one connection is no verdict, since thousands may dial at once.
    pub(super) fn doubt_leader(&self) {
        *self.is_in_doubt.lock() = true;
        self.doubted.notify_one();
    }

    pub(super) fn failure_of(&self, route: &Route) -> Option<Failure> {
        self.failure.lock().clone().filter(|failure| failure.route == *route)
    }

    pub(super) fn wait_for_doubt(&self) {
        let mut is_in_doubt = self.is_in_doubt.lock();
        self.doubted.wait_while(&mut is_in_doubt, |is_in_doubt| !*is_in_doubt);
        *is_in_doubt = false;
    }
}
