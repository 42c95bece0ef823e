//! Clocks for the request path: the times that the Raft thread publishes.

use crate::replica::age::age_at;
use crate::replica::agreed_time::ClusterTime;
use crate::replica::real_time::{DRIFT_MAX_MS, UncountedOutage};
use crate::replica::time::{ClockSample, LeaderTimeSample};
use crate::runtime::clocks;
use apexkv_client::protocol::TXN_LIFE_MAX;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

pub(crate) use crate::runtime::clocks::unix_ms;
pub use crate::runtime::clocks::{machine_clock, machine_time};

/// The leader time and the freshness of the applied state, as published by the Raft thread.
#[derive(Debug, Default)]
pub struct PublishedTime {
    /// The latest sample, and the [`machine_clock`] at which it was current. Kept after leadership is lost.
    sample: Mutex<Option<(ClockSample, Duration)>>,
    /// The real time of that sample minus its [`machine_time`].
    real_offset: AtomicI64,
    /// The agreed time minus [`machine_time`]; 0 if the voters agree on none.
    agreed_offset: AtomicI64,
    /// The cluster time minus [`machine_time`]; 0 until the clocks have been compared.
    cluster_offset: AtomicI64,
    /// The last outage that TTLs have not counted, and when it ended.
    pub(crate) uncounted_outage: Mutex<Option<(UncountedOutage, Instant)>>,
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

impl PublishedTime {
    /// Records that this node leads `term`, and that its leader time was `time` at `since`.
    pub fn publish(&self, term: u64, time: u64, since: Instant) {
        let now = Instant::now();
        let at = (machine_clock() + since.saturating_duration_since(now))
            .saturating_sub(now.saturating_duration_since(since));
        self.publish_sample(LeaderTimeSample { term, time, age: 0 }.into(), at);
    }

    /// Publishes a sample that was current at this [`machine_clock`].
    pub(crate) fn publish_sample(&self, sample: ClockSample, at: Duration) {
        *self.sample.lock() = Some((sample, at));
        self.real_offset.store(sample.expiry_time(0).real as i64 - at.as_millis() as i64, Ordering::SeqCst);
    }

    /// Returns the latest leader time, with its age.
    pub fn moment(&self) -> LeaderTimeSample {
        self.sample().leader
    }

    pub(crate) fn sample(&self) -> ClockSample {
        let newest = *self.sample.lock();
        let Some((mut sample, at)) = newest else { return ClockSample::default() };
        sample.leader.age += machine_clock().saturating_sub(at).as_millis() as u64;
        sample
    }

    /// Whether a sample may show this real time as passed. Takes no lock.
    pub(crate) fn may_have_reached(&self, real_time: u64) -> bool {
        machine_time().saturating_add_signed(self.real_offset.load(Ordering::SeqCst)) >= real_time
    }

    /// Returns the Unix time minus the leader time, in milliseconds. If the sample has no Unix time, small drift is
    /// ignored, so that a client reads back exactly the expiry time that it set.
    fn wall_offset(&self, now: &ClockSample) -> i64 {
        if let Some(offset) = now.unix_offset() {
            return offset as i64;
        }
        let present = self.unix_ms() as i64 - self.moment().deadline(0) as i64;
        let known = self.wall_offset.load(Ordering::Relaxed);
        if present.abs_diff(known) <= DRIFT_MAX_MS {
            return known;
        }
        self.wall_offset.store(present, Ordering::Relaxed);
        present
    }

    /// Converts Unix time in milliseconds to leader time. Returns `None` if that time has passed.
    pub(crate) fn leader_time_at(&self, unix_ms: u64, now: &ClockSample) -> Option<u64> {
        let deadline = unix_ms.min(TXN_LIFE_MAX) as i64 - self.wall_offset(now);
        u64::try_from(deadline).ok().filter(|deadline| *deadline > now.leader.deadline(0))
    }

    /// Converts leader time to Unix time in milliseconds.
    pub(crate) fn unix_ms_at(&self, leader_time: u64, now: &ClockSample) -> i64 {
        (leader_time as i64).saturating_add(self.wall_offset(now))
    }

    pub(crate) fn publish_cluster_time(&self, time: ClusterTime) {
        self.cluster_offset.store(time.offset, Ordering::Relaxed);
        self.agreed_offset.store(if time.is_agreed { time.offset } else { 0 }, Ordering::Relaxed);
    }

    /// Returns the agreed time minus [`machine_time`], if a majority of voters agrees on a time.
    pub(crate) fn agreed_offset(&self) -> Option<i64> {
        Some(self.agreed_offset.load(Ordering::Relaxed)).filter(|offset| *offset != 0)
    }

    /// Returns the [cluster time](crate::replica::agreed_time). Commands read no other Unix time.
    pub(crate) fn unix_time(&self) -> Duration {
        self.unix_time_at(UNIX_EPOCH.elapsed().unwrap_or_default(), machine_clock())
    }

    /// Returns the cluster time at the moment when this machine's wall clock is `own`, and its boot clock is `machine`.
    pub(crate) fn unix_time_at(&self, own: Duration, machine: Duration) -> Duration {
        let offset = self.cluster_offset.load(Ordering::Relaxed);
        let cluster_us = (machine.as_micros() as u64).saturating_add_signed(offset.saturating_mul(1_000));
        let cluster = Duration::from_micros(cluster_us);
        if offset == 0 || cluster.abs_diff(own) <= Duration::from_millis(DRIFT_MAX_MS) { own } else { cluster }
    }

    /// Returns the date of a backup. Without an agreed time, the cluster time may follow a slow clock, and a restore
    /// would then end all TTLs early.
    pub(crate) fn backup_unix_ms(&self) -> u64 {
        if self.agreed_offset().is_some() { self.unix_ms() } else { self.unix_ms().max(clocks::unix_ms()) }
    }

    /// Returns [`PublishedTime::unix_time`] in milliseconds.
    pub(crate) fn unix_ms(&self) -> u64 {
        self.unix_time().as_millis() as u64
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

#[cfg(test)]
mod fixture;
#[cfg(test)]
mod tests;
