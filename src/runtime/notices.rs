//! Suppresses repeated log lines. A node dials an absent peer many times a second, and unknown peers may connect just
//! as often. [`Notices`] allows one line per change, and [`Throttle`] one line per interval.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The last log line about each subject, and since when each subject has been suspect.
#[derive(Debug, Default)]
pub struct Notices {
    last_lines: Mutex<BTreeMap<String, String>>,
    suspect_since: Mutex<BTreeMap<String, Instant>>,
}

impl Notices {
    /// Returns whether `text` differs from the last line about `subject`, in which case the caller logs it. Every
    /// subject is kept in memory, so subjects must never come from untrusted input.
    pub fn changed(&self, subject: &str, text: &str) -> bool {
        let mut last_lines = self.last_lines.lock();
        if last_lines.get(subject).is_some_and(|last| last == text) {
            return false;
        }
        last_lines.insert(subject.to_owned(), text.to_owned());
        true
    }

    /// Marks `subject` as suspect, and returns how long it has been so without interruption.
    pub fn doubt(&self, subject: &str) -> Duration {
        self.suspect_since.lock().entry(subject.to_owned()).or_insert_with(Instant::now).elapsed()
    }

    /// Clears the suspicion that [`Notices::doubt`] recorded.
    pub fn trust(&self, subject: &str) {
        self.suspect_since.lock().remove(subject);
    }

    /// Forgets the last line about `subject`; returns whether there was one.
    pub fn settled(&self, subject: &str) -> bool {
        self.last_lines.lock().remove(subject).is_some()
    }
}

/// The number of lines suppressed since the last one. Displays as a suffix for the next line.
#[derive(Debug)]
pub struct LeftOut(u64);

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { Ok(()) } else { write!(f, " ({} similar lines suppressed)", self.0) }
    }
}

/// A rate limit of one log line per interval.
#[derive(Debug)]
pub struct Throttle {
    interval: Duration,
    state: Mutex<ThrottleState>,
}

#[derive(Debug, Default)]
struct ThrottleState {
    last_line: Option<Instant>,
    suppressed: u64,
}

impl Throttle {
    /// Allows one line per `interval`.
    pub const fn new(interval: Duration) -> Throttle {
        Throttle { interval, state: Mutex::new(ThrottleState { last_line: None, suppressed: 0 }) }
    }

    /// If a line may be logged now, returns the number of lines suppressed since the last one.
    pub fn allow(&self) -> Option<LeftOut> {
        let mut state = self.state.lock();
        let now = Instant::now();
        if state.last_line.is_some_and(|last| now.duration_since(last) < self.interval) {
            state.suppressed += 1;
            return None;
        }
        state.last_line = Some(now);
        Some(LeftOut(std::mem::take(&mut state.suppressed)))
    }

    /// Resets the throttle, so that the next line is allowed immediately. Returns whether a line was logged since the
    /// last reset.
    pub fn settled(&self) -> bool {
        std::mem::take(&mut *self.state.lock()).last_line.is_some()
    }
}
