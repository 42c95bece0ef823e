//! The newest stats from each peer, and the round-trip time to it. Not used by the Raft thread.

use crate::peers::wire::vitals::Vitals;
use crate::raft::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The stats that a peer last sent.
#[derive(Clone, Debug)]
pub(crate) struct Heard {
    pub(crate) vitals: Arc<Vitals>,
    /// When they arrived, by this node's clock.
    pub(crate) at: Instant,
    /// The round-trip time to the peer; `None` until it has echoed this node's stats.
    pub(crate) round_trip: Option<Duration>,
}

impl Heard {
    /// Whether the peer sent these stats after `moment`. The arrival time alone is not enough, because they may have been queued.
    pub(crate) fn sent_after(&self, moment: Instant) -> bool {
        self.at >= moment + self.round_trip.unwrap_or_default()
    }
}

/// The newest stats of all peers.
#[derive(Debug)]
pub(crate) struct VitalsSlot {
    /// The epoch of [`NodeStats::sent`].
    started: Instant,
    heard: Mutex<BTreeMap<NodeId, Heard>>,
}

impl Default for VitalsSlot {
    fn default() -> VitalsSlot {
        VitalsSlot { started: Instant::now(), heard: Mutex::default() }
    }
}

impl VitalsSlot {
    pub(crate) fn note(&self, peer: NodeId, vitals: Vitals) {
        let now = self.now();
        // The echo may refer to an earlier process of this node, which had a different epoch.
        let round_trip = vitals.echo.and_then(|(sent, held)| now.checked_sub(sent)?.checked_sub(held)).map(Duration::from_micros);
        self.heard.lock().insert(peer, Heard { vitals: Arc::new(vitals), at: Instant::now(), round_trip });
    }

    pub(crate) fn of(&self, peer: NodeId) -> Option<Heard> {
        self.heard.lock().get(&peer).cloned()
    }

    /// Returns `stats` with the timestamp and echo for sending to `peer` now.
    pub(crate) fn addressed(&self, peer: NodeId, vitals: &Vitals) -> Vitals {
        let echo = self.of(peer).map(|heard| (heard.vitals.sent, heard.at.elapsed().as_micros() as u64));
        Vitals { sent: self.now(), echo, ..vitals.clone() }
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }
}
