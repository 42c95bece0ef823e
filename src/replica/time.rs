//! Leader time: the milliseconds during which the cluster had a leader. Expiry times are in leader time, so an outage
//! does not expire all keys at once. No wall clock is read, and a key never expires early.
//!
//! * The leader counts its own ticks, each as at most one second: a machine that was paused for minutes adds one
//!   second.
//! * It broadcasts its time every 50 ms. A node remembers that time only if its last log entry is from that leader's
//!   term, and forgets it when it appends entries from another leader.
//! * After a failover, the new leader continues from the later of two times: the last one broadcast by the leader that
//!   wrote its last log entry, and the latest *clock record* in the state. Both are known once its no-op is applied.
//!   Until then, it accepts no TTLs.
//! * The clock record is a reserved key whose expiry field holds the time at which a leader wrote it. It is at most 10
//!   s old when an expiry time enters the log. The leader refreshes it while any key has a TTL: often at first, and
//!   once more when it stops. A restart of all nodes loses only the time since the last record, so even leaders that
//!   last just a second count most of their time.
//!
//! The leader proposes the expiry of each key as an entry of its own, on the condition that the key's version is
//! unchanged. The key is gone when that entry is applied.

use crate::storage::files::record::{Operation, encode_operation};
use crate::storage::files::reserved::CLOCK;

/// Maximum number of keys, and of key bytes, that the leader expires in one group. Each group waits for the previous
/// one, so with smaller groups clients could write keys faster than they expire.
pub(crate) const EXPIRY_GROUP_MAX: (usize, usize) = (4096, 1 << 20);
/// The maximum that one tick adds, in milliseconds.
const TICK_MAX: u64 = 1_000;
/// A new clock record is written when the latest one is this far behind the leader time.
const RECORD_EVERY: u64 = 10_000;
/// A new leader writes clock records more often: the interval is its time in office divided by this, but at least
/// `RECORD_EVERY_MIN`.
const RECORD_INTERVAL_DIVISOR: u64 = 4;
const RECORD_EVERY_MIN: u64 = 100;
/// Upper bound on how far the published time lags the leader time. The time is republished once it has advanced by a
/// tenth of a second, and the tick in between adds at most a second.
const PUBLISHED_MAX: u64 = 2 * TICK_MAX;

/// The leader time as a node knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderTime {
    /// On the leader: the current time; 0 while it is unknown.
    now: u64,
    heard: HeardTime,
}

/// The remembered term, and the highest time that its leader broadcast; both 0 for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct HeardTime {
    term: u64,
    time: u64,
}

impl LeaderTime {
    /// On the leader: the current time; 0 while it is unknown.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The current time on the leader, and elsewhere the last one that was broadcast; 0 while it is unknown.
    pub(crate) fn known(&self) -> u64 {
        self.now.max(self.heard.time)
    }

    /// On the leader: advances the time by `ms`.
    pub fn tick(&mut self, ms: u64) {
        if self.now > 0 {
            self.now += ms.min(TICK_MAX);
        }
    }

    /// Records the time that the leader of `term` broadcast. `last_term` is the term of this node's last log entry.
    pub fn hear(&mut self, term: u64, time: u64, last_term: u64) {
        if time > 0 && term == last_term {
            let before = if self.heard.term == term { self.heard.time } else { 0 };
            self.heard = HeardTime { term, time: before.max(time) };
        }
    }

    /// Records that entries from the leader of `term` were appended to the log.
    pub fn appended(&mut self, term: u64) {
        if self.heard.term != term {
            self.heard = HeardTime::default();
        }
    }

    /// Called when this node becomes leader. `last_term` is the term of the last entry before its no-op.
    pub fn lead(&mut self, last_term: u64) {
        if self.heard.term != last_term {
            self.heard = HeardTime::default();
        }
        self.now = 0;
    }

    /// Initializes the time once this leader's no-op is applied. `record` is the time of the clock record in the state,
    /// 0 if there is none. The time is never below that of a record in the log: otherwise a later leader could continue
    /// from the older record, and expire keys early.
    pub fn learn(&mut self, record: u64) {
        self.now = self.heard.time.max(record).max(1);
    }

    /// Called when this node is no longer the leader of `term`. `last_term` is the term of its last log entry.
    pub fn step_down(&mut self, term: u64, last_term: u64) {
        if self.now > 0 && term == last_term {
            self.heard = HeardTime { term, time: self.now };
        }
        self.now = 0;
    }
}

/// A term that no leader has.
pub const NO_TERM: u64 = u64::MAX;

/// A published leader time, and its age.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderTimeSample {
    /// The leader's term; 0 if the time is unknown.
    pub term: u64,
    /// The leader time.
    pub time: u64,
    /// Milliseconds since it was published.
    pub age: u64,
}

impl LeaderTimeSample {
    /// Returns the expiry time for a TTL of `ttl` milliseconds from now. It is never too early.
    pub fn deadline(&self, ttl: u64) -> u64 {
        self.time + self.age.min(PUBLISHED_MAX) + 1 + ttl
    }

    /// Returns the value of [`ClientBatch::timed`](crate::replica::event::ClientBatch::timed) for expiry times computed
    /// from this sample.
    pub fn timed(&self) -> u64 {
        if self.term == 0 { NO_TERM } else { self.term }
    }

    /// Whether a key with this expiry time has certainly expired.
    pub fn is_over(&self, expires_at: u64) -> bool {
        expires_at > 0 && expires_at <= self.time
    }

    /// Returns the remaining TTL in milliseconds: 0 if the key does not expire, otherwise at least 1.
    pub fn left(&self, expires_at: u64) -> u64 {
        if expires_at == 0 { 0 } else { expires_at.saturating_sub(self.time + self.age.min(PUBLISHED_MAX)).max(1) }
    }
}

/// A replica's leader time, and the state of its clock records and key expiry.
#[derive(Debug, Default)]
pub(crate) struct LeaderClock {
    pub(crate) time: LeaderTime,
    /// On the leader: the time of the last clock record of this term; 0 if there is none.
    pub(super) recorded: u64,
    /// On the leader: the time of the first clock record of this term; 0 if there is none.
    pub(super) first_recorded: u64,
    /// The index of the clock record that was written for a shutdown; 0 if there is none.
    pub(super) shutdown_record: u64,
    /// On the leader: the index of the last entry that expires a key.
    pub(super) last_expiry: u64,
    /// When to retry clock and expiry records for which the log had no space.
    pub(super) retry_at: u64,
    pub(super) broadcast_at: u64,
}

impl LeaderClock {
    /// Schedules the retry of records for which the log had no space for the next flush.
    pub(crate) fn retry_now(&mut self) {
        self.retry_at = 0;
    }

    /// Whether a new clock record is due.
    pub(super) fn is_due(&self) -> bool {
        let interval =
            ((self.recorded - self.first_recorded) / RECORD_INTERVAL_DIVISOR).clamp(RECORD_EVERY_MIN, RECORD_EVERY);
        self.recorded == 0 || self.time.now() >= self.recorded + interval
    }

    /// Returns a clock record with the current time.
    pub(super) fn record(&self) -> Vec<u8> {
        let mut record = Vec::new();
        encode_operation(&mut record, &Operation::SetWithLife { key: CLOCK, value: b"", life: self.time.now() });
        record
    }

    /// Records that a clock record with the current time is in the log.
    pub(crate) fn note_record(&mut self) {
        self.recorded = self.time.now();
        if self.first_recorded == 0 {
            self.first_recorded = self.recorded;
        }
    }
}

/// The error for writes with a TTL, and for procedures that depend on all keys, when the leader has changed.
pub(crate) const TIME_UNKNOWN: &str =
    "the leader has changed, and the new one is not ready for TTLs or whole-keyspace commands yet; try again";
/// The error for writes during a leadership transfer.
pub(crate) const HANDOVER: &str = "leadership is being transferred; try again";

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::LeaderTimeSample as Moment;

#[cfg(test)]
mod tests;
