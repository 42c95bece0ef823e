//! The shared state of the probes that confirm a peer's process. `members/presence` decides, and `dialer` dials. A
//! probe runs on the thread of the connection that needs the result.

use crate::net::stream::SocketInUse;
use crate::peers::members::presence::ProcessId;
use crate::peers::registry::Severable;
use crate::raft::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A refused clone keeps dialing, so it has stopped if it stays away for this long.
const CLONE_GONE_AFTER: Duration = Duration::from_secs(10);

/// The state of the probes of one peer.
#[derive(Default)]
pub(crate) struct ProbeState {
    /// Held during a probe.
    pub(crate) running: Mutex<()>,
    pub(crate) socket: SocketInUse,
    /// The process that last answered at the peer's address.
    pub(crate) confirmed: Mutex<Option<ProcessId>>,
    /// When a second process of the peer was last refused.
    pub(crate) clone_refused_at: Mutex<Option<Instant>>,
}

/// The probes of all peers.
#[derive(Default)]
pub(crate) struct Probes(Mutex<BTreeMap<NodeId, Arc<ProbeState>>>);

impl Probes {
    pub(crate) fn of(&self, peer: NodeId) -> Arc<ProbeState> {
        Arc::clone(self.0.lock().entry(peer).or_default())
    }

    /// Returns a peer of which a clone is running.
    pub(crate) fn cloned_peer(&self) -> Option<NodeId> {
        let has_clone =
            |state: &ProbeState| state.clone_refused_at.lock().is_some_and(|at| at.elapsed() < CLONE_GONE_AFTER);
        self.0.lock().iter().find(|(_, state)| has_clone(state)).map(|(peer, _)| *peer)
    }

    /// Closes the connections of the running probes.
    pub(crate) fn sever(&self) {
        for state in self.0.lock().values() {
            if let Some(stream) = &*state.socket.lock() {
                stream.sever();
            }
        }
    }
}
