//! Adaptive batching for a thread that commits its clients' requests in groups.
//!
//! Clients that wait for each reply answer a commit with a burst of new requests. Taken as they come, the first few
//! start a commit of their own, and all others wait for it. So under load the thread leaves requests in its inbox while
//! a commit is in flight, and afterwards until most of the answered clients are back. That takes a fraction of the
//! syncs, messages and wake-ups.
//!
//! Nothing is delayed while few requests are in flight. Nor does the thread keep waiting for requests that arrive at
//! their own pace: it notices that no burst follows its replies, and stops gathering for a while.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Gathering starts when this many requests are in flight.
const CROWD: usize = 8;
/// Requests wait for a commit in flight three times as long as recent commits took, within these bounds. Commits above
/// the upper bound gain nothing from larger groups, and are better overlapped.
const COMMIT_WAIT_MIN: Duration = Duration::from_millis(4);
/// Before gathering begins, a commit waits for the sync in progress and for its own. This allows for syncs of 10 ms.
const COMMIT_WAIT_MAX: Duration = Duration::from_millis(25);
/// The recent commit time is the median of so many, so that one stalled sync changes nothing.
const COMMIT_SAMPLES: usize = 5;
/// How long requests wait for the answered clients.
const RETURN_WAIT_MAX: Duration = Duration::from_millis(2);
/// The share of the answered clients that is waited for.
const RETURN_PERCENT: usize = 90;
/// The last tenth of the clients is then awaited for at most this part of the commit time. Each saves a whole commit.
const STRAGGLER_WAIT_PART: u32 = 10;
/// The score of [`Gatherer::doubt`] at which gathering pauses. A wait that ends with a burst takes one away, and any
/// other adds one.
const DOUBT_MAX: u32 = 4;
/// The first pause. Each further one is twice as long, until a wait pays again.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(640);

/// Leave the requests in the inbox until there are `count` of them, or until the deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gather {
    pub(crate) count: usize,
    pub(crate) until: Instant,
}

/// What happened in one turn of the thread, up to the moment before it sends its replies.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Turn {
    /// The requests that it took from the inbox, and those that are still there.
    pub(crate) taken: usize,
    pub(crate) queued: usize,
    /// The number of the last entry that it has submitted, and of the last up to which all are answered.
    pub(crate) submitted: u64,
    pub(crate) answered: u64,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    /// Requests are taken as they come.
    Open,
    Committing {
        since: Instant,
        requests: usize,
    },
    /// The commit took `commit_time`, during which `queued` requests arrived.
    Returning {
        since: Instant,
        commit_time: Duration,
        queued: usize,
        gather: Gather,
        /// The answered clients that `gather` does not count yet.
        stragglers: usize,
    },
}

/// Decides when requests stay in the inbox. It reads no clock.
#[derive(Debug)]
pub(crate) struct Gatherer {
    phase: Phase,
    /// For each turn whose requests are not answered: its last entry, the number of requests, and its time.
    turns: VecDeque<(u64, usize, Instant)>,
    commit_times: [Duration; COMMIT_SAMPLES],
    commit_wait: Duration,
    in_flight: usize,
    doubt: u32,
    pause: Duration,
    paused_until: Option<Instant>,
}

impl Default for Gatherer {
    fn default() -> Gatherer {
        Gatherer {
            phase: Phase::Open,
            turns: VecDeque::new(),
            commit_times: [Duration::ZERO; COMMIT_SAMPLES],
            commit_wait: COMMIT_WAIT_MIN,
            in_flight: 0,
            doubt: 0,
            pause: PAUSE_MIN,
            paused_until: None,
        }
    }
}

impl Gatherer {
    /// Records a turn, and returns what the next one waits for.
    pub(crate) fn after(&mut self, turn: Turn, now: Instant) -> Option<Gather> {
        self.count_in_flight(turn, now);
        self.phase = match self.phase {
            Phase::Committing { since, requests } if self.in_flight == 0 && turn.taken == 0 => {
                let awaited = requests * RETURN_PERCENT / 100;
                let gather = Gather { count: turn.queued + awaited, until: now + RETURN_WAIT_MAX };
                let stragglers = requests - awaited;
                Phase::Returning { since: now, commit_time: now - since, queued: turn.queued, gather, stragglers }
            }
            _ if turn.taken == 0 && self.gather().is_some_and(|gather| now < gather.until) => self.phase,
            Phase::Returning { since, commit_time, queued, .. } => {
                // Requests that do not depend on replies arrive at the same rate before and after them.
                let returned = (turn.taken + turn.queued).saturating_sub(queued) as u128;
                let is_burst =
                    2 * returned * commit_time.as_nanos() >= 3 * queued.max(1) as u128 * (now - since).as_nanos();
                self.note_wait(is_burst, now);
                self.begin(now)
            }
            Phase::Committing { .. } => {
                self.note_wait(false, now);
                Phase::Open
            }
            Phase::Open if turn.taken == 0 => Phase::Open,
            Phase::Open => self.begin(now),
        };
        self.gather()
    }

    /// Returns what the requests still wait for, now that `queued` of them are in the inbox.
    pub(crate) fn poll(&mut self, queued: usize, now: Instant) -> Option<Gather> {
        if let Phase::Returning { commit_time, gather, stragglers, .. } = &mut self.phase
            && queued >= gather.count
        {
            gather.count += std::mem::take(stragglers);
            gather.until = gather.until.min(now + *commit_time / STRAGGLER_WAIT_PART);
        }
        self.gather().filter(|gather| queued < gather.count && now < gather.until)
    }

    fn gather(&self) -> Option<Gather> {
        match self.phase {
            Phase::Open => None,
            Phase::Committing { since, .. } => Some(Gather { count: usize::MAX, until: since + self.commit_wait }),
            Phase::Returning { gather, .. } => Some(gather),
        }
    }

    fn count_in_flight(&mut self, Turn { taken, submitted, answered, .. }: Turn, now: Instant) {
        if taken > 0 {
            // Turns that add no entry share an element. A node that is cut off may refuse requests for days with an
            // entry unanswered.
            let earlier =
                self.turns.pop_back_if(|(last, ..)| *last == submitted).map_or(0, |(_, requests, _)| requests);
            self.turns.push_back((submitted, earlier + taken, now));
            self.in_flight += taken;
        }
        let mut newest = now;
        // Entries that a new leader has replaced are never answered.
        while let Some((_, requests, began)) =
            self.turns.pop_front_if(|(last, ..)| *last <= answered || *last > submitted)
        {
            self.in_flight -= requests;
            newest = began;
        }
        if newest < now {
            self.note_commit_time(now - newest);
        }
    }

    fn note_commit_time(&mut self, time: Duration) {
        self.commit_times.rotate_right(1);
        self.commit_times[0] = time;
        let mut sorted = self.commit_times;
        sorted.sort_unstable();
        let median = sorted[COMMIT_SAMPLES / 2];
        self.commit_wait = if median > COMMIT_WAIT_MAX {
            COMMIT_WAIT_MIN
        } else {
            (3 * median).clamp(COMMIT_WAIT_MIN, COMMIT_WAIT_MAX)
        };
    }

    fn begin(&mut self, now: Instant) -> Phase {
        if self.paused_until.is_some_and(|until| until <= now) {
            self.paused_until = None;
        }
        if self.in_flight >= CROWD && self.paused_until.is_none() {
            Phase::Committing { since: now, requests: self.in_flight }
        } else {
            Phase::Open
        }
    }

    fn note_wait(&mut self, has_paid: bool, now: Instant) {
        self.doubt = if has_paid { self.doubt.saturating_sub(1) } else { self.doubt + 1 };
        if self.doubt == 0 {
            self.pause = PAUSE_MIN;
        } else if self.doubt == DOUBT_MAX {
            self.paused_until = Some(now + self.pause);
            self.doubt = DOUBT_MAX / 2;
            self.pause = PAUSE_MAX.min(2 * self.pause);
        }
    }
}

#[cfg(test)]
mod tests;
