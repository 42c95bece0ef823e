//! Whether a node's clients should wait for a leader or try another node. `src/frontend/monitor.rs` decides it.
//!
//! A node keeps its clients while it can tell that no other has a leader: during an election, or when so many nodes
//! refuse connections that no majority is left. Frozen, switched-off or loading nodes look like a partition, and a
//! firewall that rejects connections looks like stopped nodes. A loading node knows nothing of the others, so it sends
//! its clients away even when the whole cluster restarts.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU8};

/// In every standing, a node answers the requests that need no leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// It reaches a leader, or did so a moment ago.
    #[default]
    Serving,
    /// It has just started, or no other node seems to have a leader either. Requests wait.
    Leaderless,
    /// It reaches no leader, but other nodes may. Requests fail at once, in a way that makes their clients move.
    Withdrawn,
}

#[derive(Debug, Default)]
pub(crate) struct PublishedStanding {
    standing: AtomicU8,
    waits_for_other_cluster: AtomicBool,
}

impl PublishedStanding {
    pub(crate) fn publish(&self, standing: Standing) {
        self.standing.store(standing as u8, Relaxed);
    }

    pub(crate) fn get(&self) -> Standing {
        [Standing::Serving, Standing::Leaderless, Standing::Withdrawn][usize::from(self.standing.load(Relaxed))]
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.get() == Standing::Withdrawn
    }

    /// The Raft thread calls this after it has published the age of the state. So a node that says that it has
    /// withdrawn in favour of another cluster answers no stale read either.
    pub(crate) fn set_waiting_for_other_cluster(&self, waits: bool) {
        self.waits_for_other_cluster.store(waits, Release);
    }

    pub(crate) fn waits_for_other_cluster(&self) -> bool {
        self.waits_for_other_cluster.load(Acquire)
    }
}
