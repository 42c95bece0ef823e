//! The shared state of the probes that confirm a peer's process. `members/presence` decides, and `dialer` dials. A
//! probe runs on the thread of the connection that needs the result.

use crate::net::stream::SocketInUse;
use crate::peers::members::presence::ProcessId;
use crate::peers::registry::Severable;
use crate::raft::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The state of the probes of one peer.
#[derive(Default)]
pub(crate) struct ProbeState {
    /// Held during a probe.
    pub(crate) running: Mutex<()>,
    pub(crate) socket: SocketInUse,
    /// The process that last answered at the peer's address.
    pub(crate) confirmed: Mutex<Option<ProcessId>>,
}

/// The probes of all peers.
#[derive(Default)]
pub(crate) struct Probes(Mutex<BTreeMap<NodeId, Arc<ProbeState>>>);

impl Probes {
    pub(crate) fn of(&self, peer: NodeId) -> Arc<ProbeState> {
        Arc::clone(self.0.lock().entry(peer).or_default())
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
