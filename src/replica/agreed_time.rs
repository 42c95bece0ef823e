//! The *agreed time*: the Unix time on which the wall clocks of a majority of voters agree. A minority of wrong clocks
//! cannot move it by more than [`SPREAD_MAX_MS`].
//!
//! Commands need a Unix time also while no majority agrees. This *cluster time* is the first of these that exists:
//!
//! 1. the agreed time;
//! 2. the voter's clock that is nearest to the [`CarriedTime`], or the carried time itself while only a minority of the
//!    clocks is known;
//! 3. the earliest voter's clock that is not before the last clock record, since a slow clock deletes nothing;
//! 4. this node's clock.
//!
//! Each time here is an offset: Unix time minus this node's monotonic clock, in milliseconds.
//!
//! Without an agreed time, a minority of wrong clocks moves the cluster time by at most a second, unless the leader's
//! machine was paused with all its clocks. A restart of all nodes loses the carried time. If the earliest clock is
//! slow, dates are then reached late, and the jobs delivered meanwhile later seem idle for too long.

use crate::raft::quorum;

/// Clocks agree if they lie within so many milliseconds.
pub(crate) const SPREAD_MAX_MS: u64 = 500;
/// A wrong clock can move the agreed time once when a clock record is written, and once when the record is used.
pub(super) const MARGIN_MS: u64 = 2 * SPREAD_MAX_MS;
/// A slower exchange with a peer gives no reading. This leaves room in the margin of an outage for a drifted epoch.
pub(crate) const ROUND_TRIP_MAX_MS: u64 = 450;

/// The bounds for a wall clock minus this node's monotonic clock, in milliseconds. They are a round trip apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockReading {
    pub(crate) earliest: i64,
    pub(crate) latest: i64,
}

impl ClockReading {
    pub(crate) fn exact(offset: i64) -> ClockReading {
        ClockReading { earliest: offset, latest: offset }
    }

    /// Returns by how much the clock is certainly ahead of `other`. The result is negative if the clock is behind.
    pub(crate) fn lead_over(self, other: i64) -> i64 {
        other.clamp(self.earliest, self.latest) - other
    }
}

/// The wall clocks as one node knows them.
#[derive(Clone, Debug)]
pub(crate) struct KnownClocks {
    /// The voters' clocks, as far as they are known.
    pub(crate) readings: Vec<ClockReading>,
    pub(crate) voters: usize,
    pub(crate) own: i64,
    /// The time of the last clock record, if that record has an epoch.
    pub(crate) recorded: Option<i64>,
}

impl KnownClocks {
    /// Wall clocks are preferred to the carried time, because a monotonic clock drifts, and may stop with its machine.
    fn nearest_to(&self, carried: i64) -> i64 {
        if self.readings.len() < quorum::majority(self.voters) {
            // All known clocks may be wrong.
            return carried;
        }
        let leads = self.readings.iter().map(|clock| clock.lead_over(carried));
        carried + leads.min_by_key(|lead| lead.abs()).unwrap_or(0)
    }

    fn earliest_since_record(&self) -> Option<i64> {
        let floor = self.recorded.map_or(i64::MIN, |recorded| recorded - MARGIN_MS as i64);
        let plausible = self.readings.iter().filter(|clock| clock.latest >= floor);
        plausible.map(|clock| self.own + clock.lead_over(self.own)).min()
    }
}

/// The Unix time of all commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterTime {
    pub(crate) offset: i64,
    pub(crate) is_agreed: bool,
}

/// The last agreed time, carried forward on the monotonic clock. A restarted node inherits the time from its peers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CarriedTime {
    witnessed: Option<i64>,
    inherited: Option<i64>,
}

impl CarriedTime {
    pub(crate) fn offset(&self) -> Option<i64> {
        self.witnessed.or(self.inherited)
    }

    /// Notes a peer's carried time. Each report is behind by its delay, so the latest time is the best.
    pub(crate) fn inherit(&mut self, offset: i64) {
        self.inherited = self.inherited.max(Some(offset));
    }

    /// Returns the cluster time, and carries that time from now on if a majority agrees.
    pub(crate) fn compare(&mut self, clocks: &KnownClocks) -> ClusterTime {
        if let Some(offset) = agreed_offset(&clocks.readings, clocks.voters, clocks.own) {
            self.witnessed = Some(offset);
            return ClusterTime { offset, is_agreed: true };
        }
        let offset = match self.offset() {
            Some(carried) => clocks.nearest_to(carried),
            None => clocks.earliest_since_record().unwrap_or(clocks.own),
        };
        ClusterTime { offset, is_agreed: false }
    }
}

/// Returns the earliest clock of a majority that agrees. As far as its bounds allow, a clock counts as equal to this
/// node's `own`, so the result does not follow the delays of the network.
fn agreed_offset(readings: &[ClockReading], voters: usize, own: i64) -> Option<i64> {
    let majority_from = |first: &ClockReading| {
        let window = first.earliest..=first.earliest + SPREAD_MAX_MS as i64;
        let agreeing =
            readings.iter().filter(|clock| window.contains(&clock.earliest) && window.contains(&clock.latest));
        let is_majority = agreeing.clone().count() >= quorum::majority(voters);
        agreeing.map(|clock| own + clock.lead_over(own)).min().filter(|_| is_majority)
    };
    // The clocks of a majority that includes this node's are preferred to a minority that is a little behind.
    readings.iter().filter_map(majority_from).min_by_key(|offset| offset.abs_diff(own))
}

#[cfg(test)]
mod tests;
