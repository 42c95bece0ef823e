//! The progress of a *drain*: a node sends its clients away before a planned stop or its removal, while Raft still
//! runs. `src/frontend/drain.rs` sets the phases, and each connection's thread acts on them.

use std::sync::atomic::{AtomicU8, AtomicU32, Ordering::SeqCst};
use std::time::Duration;

/// The longest duration of [`DrainPhase::Dismissing`].
pub(crate) const DISMISSAL_TIME: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DrainPhase {
    None,
    /// Readiness fails, and a leader hands over. All clients are still served.
    Announced,
    /// The listeners are closed. Clients get MOVING or GOAWAY, and quiet connections are closed.
    Dismissing,
    /// Replies are held back, so that a client which waits for them falls quiet.
    Closing,
    /// No further request is read. The requests that have begun are answered.
    Finishing,
    /// All connections are closed.
    Drained,
}

#[derive(Debug, Default)]
pub(crate) struct PublishedDrain {
    phase: AtomicU8,
    id: AtomicU32,
}

impl PublishedDrain {
    pub(crate) fn publish(&self, phase: DrainPhase) {
        if phase == DrainPhase::Announced {
            self.id.store(rand::random_range(1..1 << 31), SeqCst);
        }
        self.phase.store(phase as u8, SeqCst);
    }

    pub(crate) fn phase(&self) -> DrainPhase {
        use DrainPhase::*;
        [None, Announced, Dismissing, Closing, Finishing, Drained][usize::from(self.phase.load(SeqCst))]
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.phase() > DrainPhase::None
    }

    pub(crate) fn dismisses_clients(&self) -> bool {
        self.phase() >= DrainPhase::Dismissing
    }

    /// A random number that names this drain. redis-py ignores a MOVING with an id that it has just seen.
    pub(crate) fn id(&self) -> u32 {
        self.id.load(SeqCst)
    }
}
