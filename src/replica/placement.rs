//! Decides when a leader hands over to a voter that would commit much faster. A node's *figure* is the round trip to its
//! nearest majority. All times are in milliseconds.

use crate::raft::NodeId;
use std::collections::BTreeMap;

/// The leader compares the figures this often, as often as they are reported.
const INTERVAL_MS: u64 = 1_000;
/// A voter must have been faster for this long.
const LASTING_MS: u64 = 15_000;
/// Its figure must be at most half of the leader's, and less by at least this much.
const GAIN_MIN_MS: u32 = 10;
/// The pause after a first attempt. It doubles with each further one, because the load may slow down any leader.
const PAUSE_MIN_MS: u64 = 600_000;
/// The longest pause. So long a time without an attempt also resets the pause.
const DAY_MS: u64 = 86_400_000;

/// What a node tells the others in its stats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PlacementReport {
    /// The node's figure; `None` until it has measured a majority.
    pub(crate) round_trip_ms: Option<u32>,
    /// The term that an admin's last transfer at this node was to start, and the voter that the admin chose.
    pub(crate) chosen: Option<(u64, NodeId)>,
}

/// A voter that has been faster than the leader for long enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FasterVoter {
    pub(crate) voter: NodeId,
    pub(crate) round_trip_ms: u32,
    pub(crate) leader_round_trip_ms: u32,
}

/// What the Raft thread publishes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PlacementStatus {
    pub(crate) report: PlacementReport,
    pub(crate) faster: Option<FasterVoter>,
}

#[derive(Debug, Default)]
pub(crate) struct Placement {
    pub(super) chosen: Option<(u64, NodeId)>,
    /// The term in which an admin has chosen this node to lead.
    pub(super) held_term: u64,
    compared_at: u64,
    /// Since when each voter has been faster.
    faster_since: BTreeMap<NodeId, u64>,
    pub(super) faster: Option<FasterVoter>,
    /// The time of the last attempt, and the pause after it.
    last_attempt: Option<(u64, u64)>,
}

impl Placement {
    pub(super) fn is_due(&self, now: u64) -> bool {
        now >= self.compared_at + INTERVAL_MS
    }

    /// Takes the figures of the voters that could lead now.
    pub(super) fn compare(&mut self, own_ms: Option<u32>, figures: &BTreeMap<NodeId, u32>, now: u64) {
        self.compared_at = now;
        let own_ms = own_ms.unwrap_or(0);
        let is_faster = |ms: u32| ms <= own_ms / 2 && ms + GAIN_MIN_MS <= own_ms;
        let before = std::mem::take(&mut self.faster_since);
        for (voter, _) in figures.iter().filter(|(_, ms)| is_faster(**ms)) {
            self.faster_since.insert(*voter, before.get(voter).copied().unwrap_or(now));
        }
        let lasting = self.faster_since.iter().filter(|(_, since)| now >= **since + LASTING_MS);
        let fastest = lasting.map(|(voter, _)| (figures[voter], *voter)).min();
        self.faster =
            fastest.map(|(round_trip_ms, voter)| FasterVoter { voter, round_trip_ms, leader_round_trip_ms: own_ms });
    }

    pub(super) fn is_paused(&self, now: u64) -> bool {
        self.last_attempt.is_some_and(|(attempted_at, pause_ms)| now < attempted_at + pause_ms)
    }

    pub(super) fn note_attempt(&mut self, now: u64) {
        let recent = self.last_attempt.filter(|(attempted_at, pause_ms)| now < attempted_at + pause_ms + DAY_MS);
        let pause_ms = recent.map_or(PAUSE_MIN_MS, |(_, pause_ms)| DAY_MS.min(2 * pause_ms));
        self.last_attempt = Some((now, pause_ms));
    }
}

#[cfg(test)]
mod tests;
