//! Which nodes a proxy can open new connections to. An open status link proves nothing about that: the CA, a
//! certificate or a firewall may have changed since.

use super::link::Link;
use super::shared::Proxy;
use super::view::{ClusterView, Route, SILENCE_MAX, Target};
use crate::net::sockets::describe;
use crate::raft::NodeId;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

/// How often the leader is dialled while that fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Why a leader takes no new connection.
#[derive(Clone)]
pub(super) struct Failure {
    route: Route,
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
    /// Set if the last check of the leader has failed.
    failure: Mutex<Option<Failure>>,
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

    fn wait_for_doubt(&self) {
        let mut is_in_doubt = self.is_in_doubt.lock();
        self.doubted.wait_while(&mut is_in_doubt, |is_in_doubt| !*is_in_doubt);
        *is_in_doubt = false;
    }
}

/// Dials the leader after each doubt, until that succeeds. Never returns.
pub(super) fn check_leader(proxy: &Proxy) {
    loop {
        if proxy.reach.failure.lock().is_none() {
            proxy.reach.wait_for_doubt();
        }
        let route = proxy.route();
        let before = proxy.reach.failure_of(&route);
        let failure = dial_leader(proxy, route, before.is_some());
        if let Some(Failure { problem, .. }) = &failure
            && before.is_none_or(|before| before.problem != *problem)
        {
            log::error!(target: "proxy_unreachable", "{problem}");
        }
        *proxy.reach.failure.lock() = failure;
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Returns the failure, if a node still leads and takes no connection.
fn dial_leader(proxy: &Proxy, route: Route, has_failed: bool) -> Option<Failure> {
    let Target::Leader(address) = &route.target else { return None };
    let tls = proxy.tls.lock().clone();
    let is_wanted = || proxy.route() == route;
    let error = Link::dial(address, tls, SILENCE_MAX, &is_wanted).err().filter(|_| is_wanted())?;
    let (is_rejected, remedy) = match error.kind() {
        ErrorKind::InvalidData => (true, "check ca.pem in --tls-dir"),
        // With TLS, a full node closes the connection without a handshake.
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => (true, "if it is full, raise its --max-connections"),
        _ => (false, "check the network"),
    };
    let problem =
        format!("new connections do not reach the leader at {}: {}; {remedy}", address.name, describe(&error));
    let is_direct = proxy.look(ClusterView::has_direct_leader);
    Some(Failure { route, problem, is_lasting: has_failed && is_rejected && is_direct })
}
