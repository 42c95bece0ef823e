//! Stretches the election timeout on a busy machine, where a silent leader is more likely late than dead.
//!
//! *Lateness* is how long the Raft thread overslept, or how long after its heartbeat was due the leader (at the leader,
//! a majority) was heard again. Safety depends on none of this. All times are in milliseconds.

use std::collections::VecDeque;

/// This much lateness is normal on a calm machine, and does not count.
const NORMAL_MS: u64 = 10;
/// More lateness is a freeze or a partition, which no timeout should wait for.
const LATENESS_MAX_MS: u64 = 1_000;
/// The timeout grows by this multiple of the largest lateness, because the next delay may be the longest yet.
const MARGIN: u64 = 4;
/// The timeout is not stretched beyond this, so an election begins within twice as long.
const TIMEOUT_MAX_MS: u64 = 1_000;
const HALF_LIFE_SECONDS: f64 = 30.0;
/// A new term drops the samples of this much time before it.
const RECENT_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: u64,
    late_ms: u64,
}

impl Sample {
    /// Decays once a second, so that the timeout seldom changes.
    fn left_at(self, now: u64) -> u64 {
        let seconds = now.saturating_sub(self.at) / 1_000;
        let share = (-(seconds as f64) / HALF_LIFE_SECONDS).exp2();
        (self.late_ms as f64 * share) as u64
    }
}

/// The largest lateness that this node has seen lately.
#[derive(Debug, Default)]
pub(crate) struct Lateness {
    /// Each was the largest when it was taken. Oldest first.
    peaks: VecDeque<Sample>,
    term: u64,
}

impl Lateness {
    pub(crate) fn record(&mut self, late_ms: u64, now: u64) {
        if late_ms <= NORMAL_MS || late_ms > LATENESS_MAX_MS || late_ms <= self.largest(now) {
            return;
        }
        self.peaks.push_back(Sample { at: now, late_ms });
        // Of the peaks that can no longer be dropped, only the newest matters.
        while self.peaks.get(1).is_some_and(|peak| peak.at + RECENT_MS < now) {
            self.peaks.pop_front();
        }
    }

    /// Drops the recent samples if the term is a new one. A leader that was replaced during a freeze would otherwise
    /// delay the next failover.
    pub(crate) fn note_term(&mut self, term: u64, now: u64) {
        if term != self.term {
            self.term = term;
            self.peaks.retain(|peak| peak.at + RECENT_MS < now);
        }
    }

    /// Returns what to add to the `configured` election timeout.
    pub(crate) fn stretch(&self, configured: u64, now: u64) -> u64 {
        let wanted = MARGIN * self.largest(now).saturating_sub(NORMAL_MS);
        wanted.min(TIMEOUT_MAX_MS.saturating_sub(configured))
    }

    fn largest(&self, now: u64) -> u64 {
        self.peaks.back().map_or(0, |peak| peak.left_at(now))
    }
}

#[cfg(test)]
mod tests;
