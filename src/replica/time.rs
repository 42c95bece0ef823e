//! Leader time: the milliseconds during which the cluster had a leader. Leases and native TTLs count it, so an outage
//! does not expire them all at once. No wall clock is read, and a key never expires early. Redis's TTLs count the real
//! time of `real_time.rs`, which builds on leader time.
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

use crate::replica::real_time::{ClockOffsets, RealClock, TICK_MAX};
use crate::storage::files::expiry_field::{EVICTABLE, ExpiryTime, REAL, to_leader_time};
use crate::storage::files::record::{Operation, encode_operations};
use crate::storage::files::reserved::{CLOCK, EPOCH, SKIPPED};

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

/// A published leader time, with the real time at the same moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockSample {
    pub(crate) leader: LeaderTimeSample,
    /// `None` if the cluster may not use real time yet.
    pub(crate) offsets: Option<ClockOffsets>,
    /// See [`RealClock::outage_max`].
    pub(crate) outage_max: u64,
}

impl From<LeaderTimeSample> for ClockSample {
    fn from(leader: LeaderTimeSample) -> ClockSample {
        ClockSample { leader, ..ClockSample::default() }
    }
}

impl ClockSample {
    /// Returns the real time minus the leader time. It includes a pause that the Raft thread has yet to notice.
    fn skipped(&self) -> u64 {
        let pause = self.leader.age.saturating_sub(PUBLISHED_MAX);
        self.offsets.map_or(0, |offsets| offsets.skipped) + if pause <= self.outage_max { pause } else { 0 }
    }

    /// Converts a deadline of [`ClockSample::leader`] to the expiry field for a Redis command. A deadline that is
    /// millions of years away stays in leader time.
    pub(crate) fn real_field(&self, deadline: u64) -> u64 {
        let real_time = deadline + self.skipped();
        if self.offsets.is_some() && real_time < EVICTABLE { REAL + real_time } else { deadline }
    }

    /// Converts an expiry field to a deadline of [`ClockSample::leader`].
    pub(crate) fn leader_deadline(&self, field: u64) -> u64 {
        to_leader_time(field, self.skipped())
    }

    /// Returns the Unix time minus the leader time, if the cluster knows the Unix time.
    pub(crate) fn unix_offset(&self) -> Option<u64> {
        self.offsets.filter(|offsets| offsets.epoch > 0).map(|offsets| offsets.epoch + self.skipped())
    }

    /// Returns the time by which keys have expired. `overdue` is another leader time of this term, or 0.
    pub(crate) fn expiry_time(&self, overdue: u64) -> ExpiryTime {
        let LeaderTimeSample { time, age, .. } = self.leader;
        let leader = time.max(overdue);
        let counted_age = if age <= self.outage_max { age } else { 0 };
        ExpiryTime { leader, real: self.offsets.map_or(0, |offsets| offsets.skipped + leader.max(time + counted_age)) }
    }
}

/// The contents of a clock record.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockRecord {
    pub(super) time: u64,
    /// `None` below feature level 4.
    pub(super) offsets: Option<ClockOffsets>,
    /// A Unix time for archives. Until the next clock record, the keys of this term change within the same second.
    pub(super) mark: Option<u64>,
}

impl ClockRecord {
    pub(super) fn encode(&self) -> Vec<u8> {
        let value = self.mark.map_or_else(Vec::new, |unix_ms| unix_ms.to_le_bytes().to_vec());
        let mut operations = vec![Operation::SetWithLife { key: CLOCK, value: &value, life: self.time }];
        if let Some(ClockOffsets { skipped, epoch }) = self.offsets {
            operations.push(Operation::SetWithLife { key: SKIPPED, value: b"", life: skipped });
            operations.push(match epoch {
                0 => Operation::Remove { key: EPOCH },
                _ => Operation::SetWithLife { key: EPOCH, value: b"", life: epoch },
            });
        }
        let mut record = Vec::new();
        encode_operations(&mut record, &operations);
        record
    }
}

/// A replica's leader time, and the state of its clock records.
#[derive(Debug, Default)]
pub(crate) struct LeaderClock {
    pub(crate) time: LeaderTime,
    pub(crate) real: RealClock,
    /// The machine's clock in the turn of the last tick.
    pub(super) ticked_at: u64,
    /// On the leader: the last clock record of this term. Its time is 0 if there is none.
    pub(super) recorded: ClockRecord,
    /// On the leader: the time of the first clock record of this term; 0 if there is none.
    pub(super) first_recorded: u64,
    /// The index of the clock record that was written for a shutdown; 0 if there is none.
    pub(super) shutdown_record: u64,
    pub(super) broadcast_at: u64,
}

impl LeaderClock {
    /// Advances both clocks by `ms`. `now` is the machine's clock.
    pub(super) fn tick(&mut self, ms: u64, now: u64) {
        self.time.tick(ms);
        self.real.tick(ms, self.time.now() > 0);
        self.ticked_at = now;
    }

    /// On the leader: the time by which keys have expired.
    pub(crate) fn expiry_time(&self) -> ExpiryTime {
        ExpiryTime::new(self.time.now(), self.real.offsets.skipped)
    }

    /// Whether TTLs need the clock record `next`.
    pub(super) fn is_due(&self, next: &ClockRecord) -> bool {
        let last = self.recorded.time;
        let interval = ((last - self.first_recorded) / RECORD_INTERVAL_DIVISOR).clamp(RECORD_EVERY_MIN, RECORD_EVERY);
        last == 0 || next.time >= last + interval || next.offsets != self.recorded.offsets
    }

    /// Whether archives need the clock record `next` before a key changes. A record without a mark ends the last mark.
    pub(super) fn is_mark_due(&self, next: &ClockRecord) -> bool {
        let second = |record: &ClockRecord| record.mark.map(|unix_ms| unix_ms / 1_000);
        second(next) != second(&self.recorded)
    }

    /// Records that this clock record is in the log.
    pub(crate) fn note_record(&mut self, record: ClockRecord) {
        self.recorded = record;
        if self.first_recorded == 0 {
            self.first_recorded = record.time;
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
