//! By how much deadlines are put off because the leader is busy with long work. The host measures it.

use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Grace {
    /// For the requests of clients that cannot set a deadline of their own.
    pub(crate) timeouts: Duration,
    /// For the expiry of leases, whose renewals may be waiting.
    pub(crate) leases: Duration,
}

impl Grace {
    /// Returns what is left after some time without long work.
    pub(crate) fn after(self, time: Duration) -> Grace {
        Grace { timeouts: self.timeouts.saturating_sub(time), leases: self.leases.saturating_sub(time) }
    }
}
