//! The newest stats from each peer, with the round-trip time to the peer and its wall clock.

use crate::peers::wire::node_stats::{NodeStats, StatsExtras};
use crate::raft::NodeId;
use crate::replica::agreed_time::{CarriedTime, ClockReading, ROUND_TRIP_MAX_MS, SPREAD_MAX_MS};
use crate::runtime::clocks::{machine_clock, machine_time, unix_ms};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A reading of a wall clock counts for this long, so that the clock of a dead leader still helps its successor.
const READING_AGE_MAX_MS: u64 = 60_000;

/// The stats that a node last sent.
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
    started: Duration,
    /// This node's newest stats.
    own: Mutex<Option<ReceivedStats>>,
    /// The wall clock of each peer, and the [`machine_time`] of the reading.
    clocks: Mutex<BTreeMap<NodeId, (ClockReading, u64)>>,
    pub(crate) carried: Mutex<CarriedTime>,
    received: Mutex<BTreeMap<NodeId, ReceivedStats>>,
    /// The measurements that the Raft thread has not taken yet.
    new_round_trips: Mutex<BTreeMap<NodeId, Duration>>,
}

impl Default for PeerStats {
    fn default() -> PeerStats {
        PeerStats {
            started: machine_clock(),
            own: Mutex::default(),
            clocks: Mutex::default(),
            carried: Mutex::default(),
            received: Mutex::default(),
            new_round_trips: Mutex::default(),
        }
    }
}

impl PeerStats {
    /// Returns whether to answer at once. After a start, both nodes then soon have a round trip and a clock reading.
    pub(crate) fn record(&self, peer: NodeId, stats: NodeStats, extras: StatsExtras) -> bool {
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
        if let Some((unix_ms, round_trip)) = extras.unix_ms.zip(round_trip) {
            self.record_clock(peer, unix_ms, self.started + Duration::from_micros(now), round_trip);
        }
        if let Some(carried_ms) = extras.carried_ms {
            // The arrival is rounded up, or two nodes would keep advancing each other's time.
            self.carried.lock().inherit(carried_ms as i64 - (machine_time() as i64 + 1));
        }
        let received =
            ReceivedStats { stats: Arc::new(stats), at: Instant::now(), round_trip, extras: Arc::new(extras) };
        let before = self.received.lock().insert(peer, received);
        // An answer is due only at a change, so two nodes cannot keep answering each other.
        before.is_none_or(|before| before.round_trip.is_some() != round_trip.is_some())
    }

    /// `arrived` is a [`machine_clock`].
    fn record_clock(&self, peer: NodeId, unix_ms: u64, arrived: Duration, round_trip: Duration) {
        if round_trip <= Duration::from_millis(ROUND_TRIP_MAX_MS) {
            let offset = unix_ms as i64 - arrived.as_millis() as i64;
            // The three times are rounded down.
            let reading = ClockReading { earliest: offset - 1, latest: offset + round_trip.as_millis() as i64 + 2 };
            let mut clocks = self.clocks.lock();
            // After a jump, this node's own monotonic clock may have stood still, which spoils all readings.
            if clocks.get(&peer).is_some_and(|(before, _)| before.earliest.abs_diff(offset) > SPREAD_MAX_MS) {
                clocks.clear();
            }
            clocks.insert(peer, (reading, arrived.as_millis() as u64));
        }
    }

    pub(crate) fn clock_of(&self, peer: NodeId) -> Option<ClockReading> {
        let (reading, read_at) = *self.clocks.lock().get(&peer)?;
        (machine_time() < read_at + READING_AGE_MAX_MS).then_some(reading)
    }

    pub(crate) fn set_own(&self, stats: &NodeStats, extras: &StatsExtras) {
        let stats = Arc::new(stats.clone());
        let extras = Arc::new(extras.clone());
        *self.own.lock() = Some(ReceivedStats { stats, at: Instant::now(), round_trip: None, extras });
    }

    pub(crate) fn own(&self) -> Option<ReceivedStats> {
        self.own.lock().clone()
    }

    pub(crate) fn take_round_trips(&self) -> BTreeMap<NodeId, Duration> {
        std::mem::take(&mut self.new_round_trips.lock())
    }

    pub(crate) fn of(&self, peer: NodeId) -> Option<ReceivedStats> {
        self.received.lock().get(&peer).cloned()
    }

    /// Returns this node's stats, with the timestamps and the echo for sending them to `peer` now.
    pub(crate) fn stamped_for(&self, peer: NodeId) -> Option<(NodeStats, StatsExtras)> {
        let own = self.own()?;
        let stats = NodeStats::clone(&own.stats);
        let extras = StatsExtras::clone(&own.extras);
        let echo = self.of(peer).map(|received| (received.stats.sent, received.at.elapsed().as_micros() as u64));
        let carried_ms = self.carried.lock().offset().map(|offset| machine_time().saturating_add_signed(offset));
        let stats = NodeStats { sent: self.now(), echo, ..stats };
        Some((stats, StatsExtras { unix_ms: Some(unix_ms()), carried_ms, ..extras }))
    }

    fn now(&self) -> u64 {
        (machine_clock() - self.started).as_micros() as u64
    }
}
