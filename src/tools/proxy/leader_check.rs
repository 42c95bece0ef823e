//! The thread that finds out why new connections do not reach the leader.

use super::link::Link;
use super::reach::Failure;
use super::shared::Proxy;
use super::view::{ClusterView, Route, SILENCE_MAX, Target};
use crate::net::sockets::describe;
use std::io::ErrorKind;
use std::time::Duration;

/// How often the leader is dialled while that fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Dials the leader after each doubt, until that succeeds. Never returns.
pub(super) fn run(proxy: &Proxy) {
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
