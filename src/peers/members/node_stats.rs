//! The newest stats from each peer, and the round-trip time to it.

use crate::peers::wire::node_stats::{NodeStats, StatsExtras};
use crate::raft::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The stats that a peer last sent.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedStats {
    pub(crate) stats: Arc<NodeStats>,
    /// When they arrived, by this node's clock.
    pub(crate) at: Instant,
    /// The round-trip time to the peer; `None` until it has echoed this node's stats.
    pub(crate) round_trip: Option<Duration>,
    pub(crate) extras: Arc<StatsExtras>,
}

impl ReceivedStats {
    /// Whether the peer sent these stats after `moment`. The arrival time alone is not enough, because they may have
    /// been queued.
    pub(crate) fn sent_after(&self, moment: Instant) -> bool {
        self.at >= moment + self.round_trip.unwrap_or_default()
    }
}

/// The newest stats of all peers.
#[derive(Debug)]
pub(crate) struct PeerStats {
    /// The epoch of [`NodeStats::sent`].
    started: Instant,
    received: Mutex<BTreeMap<NodeId, ReceivedStats>>,
    /// The measurements that the Raft thread has not taken yet.
    new_round_trips: Mutex<BTreeMap<NodeId, Duration>>,
}

impl Default for PeerStats {
    fn default() -> PeerStats {
        PeerStats { started: Instant::now(), received: Mutex::default(), new_round_trips: Mutex::default() }
    }
}

impl PeerStats {
    pub(crate) fn record(&self, peer: NodeId, stats: NodeStats, extras: StatsExtras) {
        let now = self.now();
        // The echo may refer to an earlier process of this node, which had a different epoch.
        let round_trip =
            stats.echo.and_then(|(sent, held)| now.checked_sub(sent)?.checked_sub(held)).map(Duration::from_micros);
        // Stats that queued up during a pause of this node all echo the same timestamp, and count as one measurement.
        let echoed = |stats: &NodeStats| stats.echo.map(|(sent, _)| sent);
        if let Some(round_trip) = round_trip
            && self.of(peer).is_none_or(|before| echoed(&before.stats) != echoed(&stats))
        {
            self.new_round_trips.lock().insert(peer, round_trip);
        }
        let received =
            ReceivedStats { stats: Arc::new(stats), at: Instant::now(), round_trip, extras: Arc::new(extras) };
        self.received.lock().insert(peer, received);
    }

    pub(crate) fn take_round_trips(&self) -> BTreeMap<NodeId, Duration> {
        std::mem::take(&mut self.new_round_trips.lock())
    }

    pub(crate) fn of(&self, peer: NodeId) -> Option<ReceivedStats> {
        self.received.lock().get(&peer).cloned()
    }

    /// Returns `stats` with the timestamp and echo for sending to `peer` now.
    pub(crate) fn stamped_for(&self, peer: NodeId, stats: &NodeStats) -> NodeStats {
        let echo = self.of(peer).map(|received| (received.stats.sent, received.at.elapsed().as_micros() as u64));
        NodeStats { sent: self.now(), echo, ..stats.clone() }
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }
}
