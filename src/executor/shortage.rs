//! A command that has run out of the node's memory waits for a moment. It runs again if clearly more memory becomes
//! free, and otherwise ends with its error. So a command that can never fit does not occupy the executor repeatedly.

use crate::runtime::grants::account::{totals, trim_heap};
use crate::runtime::grants::run::{self, COMMAND_BYTES_MIN};
use crate::service::fault::Fault;
use std::time::{Duration, Instant};

/// Entries in flight and the request's own input are freed within this time.
pub(super) const WAIT: Duration = Duration::from_millis(250);
/// The wait while other work holds large grants.
const CROWDED_WAIT: Duration = Duration::from_secs(4);
/// A run is repeated once the memory has grown by this part.
const GAIN_PART: usize = 8;

#[derive(Debug)]
pub(super) struct Shortage {
    fault: Fault,
    /// The most memory with which the command has failed.
    insufficient_bytes: usize,
    /// The first look after the first failure.
    since: Option<Instant>,
    state: ShortageState,
}

#[derive(Debug, PartialEq, Eq)]
enum ShortageState {
    Waiting,
    Relieved,
    Lasting,
}

impl Shortage {
    pub(super) fn after(earlier: Option<&Shortage>, fault: Fault, insufficient_bytes: usize) -> Shortage {
        Shortage {
            fault,
            insufficient_bytes: insufficient_bytes.max(earlier.map_or(0, |earlier| earlier.insufficient_bytes)),
            since: earlier.and_then(|earlier| earlier.since),
            state: ShortageState::Waiting,
        }
    }

    /// Looks at the memory, and returns whether the command must still wait.
    pub(super) fn persists(&mut self, now: Instant) -> bool {
        if self.state != ShortageState::Waiting {
            return false;
        }
        if self.since.is_none() {
            trim_heap();
        }
        let waited = now.saturating_duration_since(*self.since.get_or_insert(now));
        let available = run::available();
        let is_crowded = || totals().granted_bytes > COMMAND_BYTES_MIN as i64;
        if available > (self.insufficient_bytes + self.insufficient_bytes / GAIN_PART).max(COMMAND_BYTES_MIN) {
            self.insufficient_bytes = available;
            self.state = ShortageState::Relieved;
        } else if waited >= CROWDED_WAIT || (waited >= WAIT && !is_crowded()) {
            self.state = ShortageState::Lasting;
        }
        self.state == ShortageState::Waiting
    }

    /// Returns the command's error, once the wait has been in vain.
    pub(super) fn verdict(&self) -> Option<&Fault> {
        (self.state == ShortageState::Lasting).then_some(&self.fault)
    }
}
