//! Statistics over all failover rounds. No I/O.

use crate::arguments::FailureMode;
use crate::screen::short_time;
use serde_json::{Value, json};
use std::time::Duration;

/// The result of one round.
#[derive(Clone, Debug)]
pub(super) struct FailoverRound {
    /// From the signal to the first acknowledged write that was sent after it.
    pub(super) outage: Duration,
    /// The number of new terms until all nodes agreed on a leader again.
    pub(super) elections: u64,
    /// The node that was killed or paused.
    pub(super) old_leader: String,
    /// The node that acknowledged the first write after that.
    pub(super) acknowledged_by: String,
}

/// Outages sorted by length and by round, and the number of elections.
#[derive(Clone, Debug)]
pub(super) struct FailoverSummary {
    outages: Vec<Duration>,
    in_order_of_rounds: Vec<Duration>,
    elections: u64,
}

impl FailoverSummary {
    /// Returns `None` if there are no rounds.
    pub(super) fn of(rounds: &[FailoverRound]) -> Option<FailoverSummary> {
        if rounds.is_empty() {
            return None;
        }
        let in_order_of_rounds: Vec<Duration> = rounds.iter().map(|round| round.outage).collect();
        let mut outages = in_order_of_rounds.clone();
        outages.sort();
        let elections = rounds.iter().map(|round| round.elections).sum();
        Some(FailoverSummary { outages, in_order_of_rounds, elections })
    }

    /// Returns the shortest outage that this fraction of the rounds did not exceed.
    fn quantile(&self, share: f64) -> Duration {
        let rank = (self.outages.len() as f64 * share).ceil() as usize;
        self.outages[rank.clamp(1, self.outages.len()) - 1]
    }

    /// Formats the summary as one line.
    pub(super) fn text(&self, how: FailureMode) -> String {
        let [best, median, p90, worst] = [0.0, 0.5, 0.9, 1.0].map(|share| short_time(self.quantile(share)));
        let rounds = self.outages.len();
        let elections = self.elections;
        let outages = format!("median {median}, p90 {p90}, worst {worst}, best {best}");
        format!("{rounds} leaders {how}, to the next acknowledged write: {outages}; {elections} elections")
    }

    /// Formats the summary as a JSON object that includes the outage of every round.
    pub(super) fn json(&self, how: FailureMode, nodes: usize) -> Value {
        let milliseconds = |outage: Duration| (outage.as_secs_f64() * 1e6).round() / 1e3;
        let all: Vec<f64> = self.in_order_of_rounds.iter().copied().map(milliseconds).collect();
        json!({
            "how": how.name(),
            "nodes": nodes,
            "rounds": self.outages.len(),
            "median_ms": milliseconds(self.quantile(0.5)),
            "p90_ms": milliseconds(self.quantile(0.9)),
            "worst_ms": milliseconds(self.quantile(1.0)),
            "best_ms": milliseconds(self.quantile(0.0)),
            "elections": self.elections,
            "outages_ms": all,
        })
    }
}

#[cfg(test)]
mod tests;
