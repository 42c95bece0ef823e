//! Picks the node for an operation's next attempt, and the backoff before it. Uses no sockets and no clock; the caller
//! sleeps.
//!
//! An operation tries the nodes in rounds. Within a round there is no pause and no node is tried twice: first the known
//! leader, then any leader that a node redirects to, then the other endpoints in turn. After a failed round the client
//! backs off, doubling the pause each time, because an election takes time and nodes that redirect to each other must
//! not make the client spin.

use std::time::Duration;

pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(5);
pub(crate) const PAUSE_MAX: Duration = Duration::from_millis(50);
/// A node that returns `BUSY` is retried after a pause. After this many in a row, the client tries another node, which
/// may know a newer leader.
const BUSY_IN_A_ROW_MAX: u32 = 3;

#[derive(Debug)]
pub(crate) struct Router {
    endpoints: Vec<String>,
    /// The index of the endpoint to try if no leader is known.
    turn: usize,
    leader: Option<String>,
    /// The nodes already tried in this round.
    tried: Vec<String>,
    pause: Duration,
    busy_in_a_row: u32,
}

impl Router {
    /// `endpoints` must not be empty.
    pub(crate) fn new(endpoints: Vec<String>) -> Router {
        assert!(!endpoints.is_empty(), "the builder refuses an empty list of endpoints");
        Router { endpoints, turn: 0, leader: None, tried: Vec::new(), pause: PAUSE_MIN, busy_in_a_row: 0 }
    }

    /// Returns a router that starts at the same node.
    pub(crate) fn fork(&self) -> Router {
        Router { turn: self.turn, leader: self.leader.clone(), ..Router::new(self.endpoints.clone()) }
    }

    pub(crate) fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// Starts the first round of a new operation. Keeps the known leader.
    pub(crate) fn begin(&mut self) {
        self.tried.clear();
        self.pause = PAUSE_MIN;
        self.busy_in_a_row = 0;
    }

    /// The node to try now.
    pub(crate) fn target(&self) -> &str {
        self.leader.as_deref().unwrap_or(&self.endpoints[self.turn])
    }

    /// Records that the target handled the request, so the next operation starts there.
    pub(crate) fn succeeded(&mut self) {
        self.leader = Some(self.target().to_owned());
    }

    /// Records that the target is not the leader, and which node it redirects to. Returns the pause before the next
    /// attempt.
    pub(crate) fn redirected(&mut self, leader: Option<&str>) -> Duration {
        let is_untried = |leader: &&str| *leader != self.target() && !self.tried.iter().any(|tried| tried == leader);
        let Some(leader) = leader.filter(is_untried) else { return self.failed() };
        self.tried.push(self.target().to_owned());
        self.leader = Some(leader.to_owned());
        self.busy_in_a_row = 0;
        Duration::ZERO
    }

    /// Records that the target failed. Returns the pause before the next attempt.
    pub(crate) fn failed(&mut self) -> Duration {
        self.busy_in_a_row = 0;
        self.tried.push(self.target().to_owned());
        self.leader = None;
        let count = self.endpoints.len();
        let next = (1..=count)
            .map(|step| (self.turn + step) % count)
            .find(|turn| !self.tried.contains(&self.endpoints[*turn]));
        match next {
            Some(turn) => {
                self.turn = turn;
                Duration::ZERO
            }
            None => {
                self.turn = (self.turn + 1) % count;
                self.end_round()
            }
        }
    }

    /// Records that the target is overloaded or cannot confirm its leadership. Returns the pause before the next
    /// attempt.
    pub(crate) fn busy(&mut self) -> Duration {
        self.busy_in_a_row += 1;
        if self.busy_in_a_row < BUSY_IN_A_ROW_MAX {
            return self.end_round();
        }
        self.tried.clear();
        let pause = self.failed();
        pause.max(self.pause)
    }

    fn end_round(&mut self) -> Duration {
        self.tried.clear();
        let pause = self.pause;
        self.pause = (2 * pause).min(PAUSE_MAX);
        pause
    }
}

#[cfg(test)]
mod tests;
