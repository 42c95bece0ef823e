//! Clocks for the request path: the leader time that the Raft thread publishes, and the machine's boot clock.

use crate::replica::age::age_at;
use crate::replica::time::LeaderTimeSample;
use apexkv_client::protocol::TXN_LIFE_MAX;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// The leader time and the freshness of the applied state, as published by the Raft thread.
#[derive(Debug, Default)]
pub struct PublishedTime {
    /// The latest leader time, and the instant at which it was current. Kept after leadership is lost.
    moment: Mutex<Option<(LeaderTimeSample, Instant)>>,
    fresh_at: AtomicU64,
    /// Takes the place of a leader's `fresh_at` when that runs out because the Raft thread is late. 0 if it is unknown.
    last_fresh_at: AtomicU64,
    /// The [`machine_time`] at which an entry was last applied.
    applied_at: AtomicU64,
    /// The milliseconds by which the election timeout is stretched.
    stretch_ms: AtomicU64,
    /// See [`PublishedTime::known`]; 0 if there is none.
    known: AtomicU64,
    /// Wall clock minus leader time, in milliseconds. See [`PublishedTime::wall_offset`].
    wall_offset: AtomicI64,
}

/// A node whose state is older than this serves no watches, and is not healthy.
pub(crate) const AGE_MAX_MS: u64 = 5_000;
/// The cached offset is refreshed once the wall clock has drifted by more than this many milliseconds.
const DRIFT_MAX: i64 = 10;

impl PublishedTime {
    /// Records that this node leads `term`, and that its leader time was `time` at `since`.
    pub fn publish(&self, term: u64, time: u64, since: Instant) {
        *self.moment.lock() = Some((LeaderTimeSample { term, time, age: 0 }, since));
    }

    /// Returns the latest leader time, with its age.
    pub fn moment(&self) -> LeaderTimeSample {
        let newest = *self.moment.lock();
        let Some((moment, since)) = newest else { return LeaderTimeSample::default() };
        LeaderTimeSample { age: since.elapsed().as_millis() as u64, ..moment }
    }

    /// Returns the wall clock minus the leader time `now`, in milliseconds. Small drift is ignored, so that a client
    /// reads back exactly the expiry time that it set.
    fn wall_offset(&self, now: u64) -> i64 {
        let wall = unix_ms() as i64;
        let present = wall - now as i64;
        let known = self.wall_offset.load(Ordering::Relaxed);
        if (present - known).abs() <= DRIFT_MAX {
            return known;
        }
        self.wall_offset.store(present, Ordering::Relaxed);
        present
    }

    /// Converts Unix time in milliseconds to leader time. Returns `None` if that time has passed.
    pub(crate) fn leader_time_at(&self, unix_ms: u64, now: &LeaderTimeSample) -> Option<u64> {
        let now = now.deadline(0);
        let deadline = unix_ms.min(TXN_LIFE_MAX) as i64 - self.wall_offset(self.moment().deadline(0));
        u64::try_from(deadline).ok().filter(|deadline| *deadline > now)
    }

    /// Converts leader time to Unix time in milliseconds.
    pub(crate) fn unix_ms_at(&self, leader_time: u64) -> i64 {
        (leader_time as i64).saturating_add(self.wall_offset(self.moment().deadline(0)))
    }

    /// Publishes the result of [`Replica::fresh_at`](crate::replica::Replica::fresh_at).
    pub fn publish_fresh(&self, at: u64) {
        self.fresh_at.store(at, Ordering::Release);
    }

    pub(crate) fn publish_last_fresh(&self, at: u64) {
        self.last_fresh_at.store(at, Ordering::Release);
    }

    pub(crate) fn note_applied(&self, at: u64) {
        self.applied_at.store(at, Ordering::Relaxed);
    }

    /// Whether the state is too old, and does not advance either. In a bulk load it may be old, but advances.
    pub(crate) fn is_stuck(&self) -> bool {
        let unchanged_ms = machine_time().saturating_sub(self.applied_at.load(Ordering::Relaxed));
        unchanged_ms > AGE_MAX_MS && self.age().is_some_and(|age| age > AGE_MAX_MS)
    }

    pub(crate) fn publish_stretch(&self, ms: u64) {
        self.stretch_ms.store(ms, Ordering::Relaxed);
    }

    /// Returns how much later than on a calm machine an election may begin. A wait for a leader must allow for that.
    pub(crate) fn election_delay(&self) -> Duration {
        Duration::from_millis(2 * self.stretch_ms.load(Ordering::Relaxed))
    }

    pub(crate) fn publish_known(&self, time: u64) {
        self.known.store(time, Ordering::Relaxed);
    }

    /// Returns the latest leader time that this node knows, also as a follower. It is only good for showing TTLs.
    pub(crate) fn known(&self) -> Option<u64> {
        let time = self.known.load(Ordering::Relaxed);
        (time > 0).then_some(time)
    }

    /// Returns an upper bound for the staleness of the applied state, in milliseconds (see [`age_at`]). Call it before
    /// the lookup.
    pub fn age(&self) -> Option<u64> {
        let fresh_at = self.fresh_at.load(Ordering::Acquire);
        let last_fresh_at = self.last_fresh_at.load(Ordering::Acquire);
        let now = machine_time();
        let age = age_at(now, fresh_at)?;
        Some(age.min(age_at(now, last_fresh_at).unwrap_or(u64::MAX)))
    }
}

/// Returns the milliseconds since 1970.
pub(crate) fn unix_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// Returns the time since boot. Unlike [`Instant`], this clock keeps running while the machine is suspended.
pub fn machine_clock() -> Duration {
    let now = clock_gettime(ClockId::Boottime);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// Returns [`machine_clock`] in milliseconds.
pub fn machine_time() -> u64 {
    machine_clock().as_millis() as u64
}

#[cfg(test)]
mod tests;
