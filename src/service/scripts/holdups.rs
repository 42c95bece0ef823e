//! The command that the executor is running, and the long runs that have held other clients up. Nothing here waits for
//! the executor.

use crate::service::scripts::long_work::LONG_WORK;
use crate::service::users::caller::Principal;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Long runs hold others up once they have taken the second time within the first.
const WINDOW: Duration = Duration::from_secs(5);
const HELD_MIN: Duration = Duration::from_secs(3);
/// A command that has arrived so long before a run may still wait behind it.
const ARRIVAL_SLACK: Duration = Duration::from_secs(1);
/// A holdup is reported for so long after its end.
const REPORT_TIME: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) principal: Arc<Principal>,
    pub(crate) command: &'static str,
    /// The id of the connection.
    pub(crate) client: u64,
    pub(crate) began: Instant,
}

/// A time in which long runs have kept other clients waiting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holdup {
    /// The user and the command that have taken the most time lately.
    pub(crate) user: String,
    pub(crate) command: &'static str,
    pub(crate) began: Instant,
    pub(crate) until: Instant,
}

#[derive(Default)]
pub(crate) struct Holdups {
    /// The last two different clients that have submitted a command, the latest first.
    arrivals: Mutex<[Option<(u64, Instant)>; 2]>,
    runs: Mutex<Runs>,
}

#[derive(Default)]
struct Runs {
    current: Option<Run>,
    /// The long runs within the window for which others have waited, with their ends.
    recent: VecDeque<(Run, Instant)>,
    last_holdup: Option<Holdup>,
}

impl Holdups {
    pub(crate) fn note_arrival(&self, client: u64, now: Instant) {
        let mut arrivals = self.arrivals.lock();
        if arrivals[0].is_some_and(|(last, _)| last != client) {
            arrivals[1] = arrivals[0];
        }
        arrivals[0] = Some((client, now));
    }

    pub(crate) fn begin(&self, run: Run) {
        self.runs.lock().current = Some(run);
    }

    pub(crate) fn end(&self, now: Instant) {
        let mut runs = self.runs.lock();
        if let Some(run) = runs.current.take().filter(|run| self.holds_others_up(run, now)) {
            runs.recent.push_back((run, now));
            runs.forget_old(now);
        }
    }

    /// Returns the current run, if it is long.
    pub(crate) fn long_run(&self, now: Instant) -> Option<Run> {
        self.runs.lock().current.clone().filter(|run| now >= run.began + LONG_WORK)
    }

    fn holds_others_up(&self, run: &Run, now: Instant) -> bool {
        let waits = |(client, at): &(u64, Instant)| *client != run.client && *at + ARRIVAL_SLACK >= run.began;
        now >= run.began + LONG_WORK && self.arrivals.lock().iter().flatten().any(waits)
    }

    /// Returns the present holdup, which lasts until `now`, or a recent one. Called about once a second.
    pub(crate) fn latest(&self, now: Instant) -> Option<Holdup> {
        let mut runs = self.runs.lock();
        runs.forget_old(now);
        let current = runs.current.as_ref().filter(|run| self.holds_others_up(run, now));
        let all: Vec<_> =
            runs.recent.iter().map(|(run, ended)| (run, *ended)).chain(current.map(|run| (run, now))).collect();
        if let Some(mut holdup) = holdup_of(&all, now) {
            let continued = runs.last_holdup.as_ref().filter(|last| last.until >= holdup.began);
            holdup.began = continued.map_or(holdup.began, |last| last.began.min(holdup.began));
            runs.last_holdup = Some(holdup);
        }
        runs.last_holdup.clone().filter(|holdup| now < holdup.until + REPORT_TIME)
    }
}

impl Runs {
    fn forget_old(&mut self, now: Instant) {
        while self.recent.pop_front_if(|(_, ended)| *ended + WINDOW < now).is_some() {}
    }
}

/// `runs` are in order, each with its end.
fn holdup_of(runs: &[(&Run, Instant)], now: Instant) -> Option<Holdup> {
    let mut times = BTreeMap::<&str, (Duration, &'static str)>::new();
    for (run, ended) in runs {
        let within_window = (*ended - run.began).min(WINDOW.saturating_sub(now - *ended));
        let (time, command) = times.entry(run.principal.user_name()).or_default();
        *time += within_window;
        *command = run.command;
    }
    if times.values().map(|(time, _)| *time).sum::<Duration>() < HELD_MIN {
        return None;
    }
    let (user, (_, command)) = times.into_iter().max_by_key(|(_, (time, _))| *time)?;
    Some(Holdup { user: user.to_owned(), command, began: runs.first()?.0.began, until: runs.last()?.1 })
}

#[cfg(test)]
mod tests;
