//! Decides when a follower stops stretching its election timeout for a leader that stays slow. Pre-vote then replaces
//! the leader if a majority has decided the same. All times are in milliseconds.

use std::collections::VecDeque;

/// A leader is lastingly slow if its long silences fill half of this time.
const WINDOW_MS: u64 = 20_000;
/// After a slow leader was replaced, its successors are tolerated for this long: the load may slow down any leader.
const TOLERANCE_MS: u64 = 300_000;

#[derive(Clone, Copy, Debug)]
struct Silence {
    end: u64,
    length: u64,
}

#[derive(Debug, Default)]
pub(super) struct SlowLeaderDetector {
    term: u64,
    /// The long silences of this term that ended within the window. Oldest first.
    silences: VecDeque<Silence>,
    tolerates_until: u64,
}

impl SlowLeaderDetector {
    /// Records a silence that has just ended, and that only a timeout stretched for the leader would tolerate.
    pub(super) fn record(&mut self, length: u64, now: u64) {
        // One long outage is no lasting slowness.
        if !self.is_tolerant(now) && length < WINDOW_MS / 10 {
            self.silences.push_back(Silence { end: now, length });
        }
    }

    /// Forgets the silences that are old, or of an earlier term.
    pub(super) fn advance(&mut self, term: u64, now: u64) {
        if term != self.term {
            if self.is_leader_slow() {
                self.tolerates_until = now + TOLERANCE_MS;
            }
            self.term = term;
            self.silences.clear();
        }
        self.silences.retain(|silence| now < silence.end + WINDOW_MS);
    }

    /// Whether a slow leader was replaced only a short time ago.
    pub(super) fn is_tolerant(&self, now: u64) -> bool {
        now < self.tolerates_until
    }

    pub(super) fn is_leader_slow(&self) -> bool {
        self.silences.iter().map(|silence| silence.length).sum::<u64>() >= WINDOW_MS / 2
    }
}
