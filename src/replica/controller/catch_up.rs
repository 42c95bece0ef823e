//! Decides whether a learner has caught up enough to be promoted (Ongaro's thesis, section 4.2.1). Each catch-up round
//! targets the leader's last index at its start, and ends when the learner has that entry. After two short rounds in a
//! row, no commit will have to wait long for the learner.

const ROUNDS: u8 = 2;

/// The catch-up rounds of one learner.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatchUpRounds {
    /// The index at which the current round ends.
    goal: u64,
    since_ms: u64,
    /// The number of consecutive short rounds.
    short_rounds: u8,
}

impl CatchUpRounds {
    /// Starts the first round.
    pub(crate) fn new(last: u64, now_ms: u64) -> CatchUpRounds {
        CatchUpRounds { goal: last, since_ms: now_ms, short_rounds: 0 }
    }

    /// Records the learner's match index and the leader's `last` index. A round counts as short if it takes less than
    /// `limit_ms`.
    pub(crate) fn update(&mut self, matched: u64, last: u64, now_ms: u64, limit_ms: u64) {
        let is_short = now_ms - self.since_ms < limit_ms;
        if matched >= self.goal {
            self.goal = last;
            self.since_ms = now_ms;
            self.short_rounds = if is_short { self.short_rounds.saturating_add(1) } else { 0 };
        } else if !is_short {
            self.short_rounds = 0;
        }
    }

    /// Returns the percentage of the log that the learner has.
    pub(crate) fn percent(&self, matched: u64) -> u8 {
        (matched.min(self.goal) * 100 / self.goal.max(1)) as u8
    }

    /// Whether the learner may be promoted.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.short_rounds >= ROUNDS
    }
}

#[cfg(test)]
mod tests;
