//! Takes a node through the [phases of a drain](DrainPhase).

use crate::frontend::accept::Port;
use crate::frontend::listeners::Listeners;
use crate::service::cluster::drain::{DISMISSAL_TIME, DrainPhase};
use crate::service::cluster::standing::Standing;
use std::time::{Duration, Instant};

/// The longest duration of [`DrainPhase::Closing`]. A client that does not fall quiet in this time sends without waiting
/// for its replies.
const CLOSING_TIME: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct Drain<'a> {
    pub(super) port: &'a Port,
    /// Whether the Raft thread has ended.
    pub(super) is_aborted: &'a dyn Fn() -> bool,
}

impl Drain<'_> {
    /// Runs all phases up to [`DrainPhase::Finishing`]. New clients are accepted for `delay`.
    pub(super) fn run(&self, listeners: &mut [Listeners], delay: Duration) {
        let Port { host, connections, protocols, .. } = self.port;
        let shared = &host.node.shared;
        let is_empty = || connections.count() == 0;
        self.run_phase(DrainPhase::Announced, delay, || false);
        for listener in listeners {
            listener.close();
        }
        if !delay.is_zero() || shared.balancer.is_some() {
            self.run_phase(DrainPhase::Dismissing, DISMISSAL_TIME, is_empty);
        }
        self.run_phase(DrainPhase::Closing, CLOSING_TIME, is_empty);
        for connection in connections.all() {
            // The bell does not reach a connection that waits for the first byte of TLS.
            if connection.is_idle() {
                connection.stop_receiving();
            }
        }
        let is_finished = || is_empty() && !protocols.has_pending_removals();
        self.run_phase(DrainPhase::Finishing, shared.limits.request_timeout, is_finished);
    }

    /// Enters a phase, and waits until it `is_done`, at most for `limit`. In an outage, waiting would help no client.
    fn run_phase(&self, phase: DrainPhase, limit: Duration, is_done: impl Fn() -> bool) {
        let shared = &self.port.host.node.shared;
        shared.drain.publish(phase);
        let mut has_rung = shared.bell.ring().is_ok();
        let began = Instant::now();
        let can_serve = || shared.standing.get() == Standing::Serving && !(self.is_aborted)();
        while began.elapsed() < limit && can_serve() && !is_done() {
            std::thread::sleep(POLL_INTERVAL);
            if !has_rung {
                has_rung = shared.bell.ring().is_ok();
            }
        }
    }
}
