//! The measurements that are taken of both ApexKV and etcd, and their parameters.

use std::io::Result;
use std::time::Duration;

pub(super) const VALUE_BYTES: usize = 256;
/// The pause before each write of the latency measurement. No later write helps to announce a commit.
pub(super) const LATENCY_PAUSE: Duration = Duration::from_millis(1);
pub(super) const FAN_OUT: Watches = Watches { connections: 50, each: 100 };
pub(super) const IDLE: Watches = Watches { connections: 100, each: 1_000 };
pub(super) const LOCK_CLIENTS: usize = 16;

/// A number of watches.
#[derive(Clone, Copy)]
pub(super) struct Watches {
    pub(super) connections: usize,
    pub(super) each: usize,
}

/// The times from sending a write to its reply and to its event, in seconds.
pub(super) struct WriteTimes {
    pub(super) reply: f64,
    pub(super) event: f64,
}

/// A cluster of three nodes. Writes go to the leader.
pub(super) trait System {
    /// Writes a key that is watched at a follower, and waits for the event before the next write.
    fn latency(&self, time: Duration) -> Result<Vec<WriteTimes>>;

    /// Writes a key that has [`FAN_OUT`] watches at a follower, up to `window` writes ahead of them. Returns the events per second.
    fn fan_out(&self, window: usize, time: Duration) -> Result<f64>;

    /// Lets [`LOCK_CLIENTS`] clients acquire and release one lock, each with one lease. Returns the handovers per second.
    fn handovers(&self, time: Duration) -> Result<f64>;

    /// Returns by how many bytes the leader's resident memory has grown, `time` after [`IDLE`] watches were opened there.
    fn idle_memory(&self, time: Duration) -> Result<f64>;
}
