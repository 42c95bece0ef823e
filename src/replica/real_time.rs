//! Real time: the clock of the TTLs that Redis commands set. Unlike [leader time](super::time), it counts outages.
//!
//! ```text
//! real time = leader time + skipped          Unix time = real time + epoch
//! ```
//!
//! **Real time never gains on the time that has truly passed, so no key expires early.** A leader raises `skipped` by:
//!
//! * the part of a long tick that leader time leaves out;
//! * the silence since it last heard its predecessor, by its own monotonic clock;
//! * the outage that the [agreed time](super::agreed_time) shows, less a margin, if it cannot vouch for that silence.
//!
//! An outage is skipped only before the leader serves, because keys of its own term would expire early. From then on,
//! `epoch` follows the agreed time, so setting the clocks expires nothing. A clock record with both numbers precedes
//! each deadline that was computed from them.
//!
//! After a restart of all nodes, the new leader measures the outage by the clocks of a majority that agree within 500
//! ms. The leader subtracts a second, so keys expire late by up to a second for each restart of all nodes.
//!
//! Redis's TTLs pause if no majority agreed when the outage began, if none agrees within 2 s of its end, or if the
//! outage seems longer than `--ttl-outage-max` (7 days). The leader then reports the problem `paused_ttls` for 15
//! minutes. With `--ttl-outage-max 0`, they always pause.

use crate::replica::agreed_time::MARGIN_MS;

/// The most that one tick adds to the leader time, in milliseconds.
pub(super) const TICK_MAX: u64 = 1_000;
/// A new leader waits this long for an agreed time.
const AGREEMENT_WAIT_MS: u64 = 2_000;
/// Smaller differences between two Unix times are ignored, so that a client reads back the expiry date that it has set.
pub(crate) const DRIFT_MAX_MS: u64 = 10;
/// A node vouches for its silence once it has heard a leader for this long, without a pause of either. Until then, the
/// leader's clock record may be missing from its log, and messages may have waited in its sockets.
const LISTENED_MIN_MS: u64 = 1_000;

/// The differences between the three clocks, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockOffsets {
    pub(crate) skipped: u64,
    /// 0 while the Unix time is unknown.
    pub(crate) epoch: u64,
}

/// Why TTLs have paused during an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UncountedOutage {
    NoAgreedTime,
    /// There was no agreed time when the last clock record was written.
    NoEpoch,
    TooLong {
        ms: u64,
    },
}

/// The state of a new leader whose no-op is applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct Succession {
    pub(super) leader_time: u64,
    pub(super) stored: ClockOffsets,
    pub(super) has_heard_predecessor: bool,
    pub(super) has_real_deadlines: bool,
    /// The clock record comes from a backup. The restore has aged the TTLs, and left the epoch out.
    pub(super) is_restored: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RealClock {
    /// `--ttl-outage-max`. With 0, real time pauses like leader time.
    pub(crate) outage_max: u64,
    /// The agreed Unix time at the last tick. The host sets it after each tick.
    pub(crate) agreed: Option<u64>,
    /// The host takes it, and reports a problem.
    pub(crate) uncounted: Option<UncountedOutage>,
    /// Valid while the leader time is known.
    pub(super) offsets: ClockOffsets,
    /// For how long this new leader has been waiting for an agreed time, if it waits.
    waited: Option<u64>,
    heard_term: u64,
    listened: u64,
    silence: u64,
    /// The message may have arrived at any moment of the next tick, so that tick is no silence.
    has_just_heard: bool,
}

impl RealClock {
    /// Notes a message with the time or the entries of the leader of `term`.
    pub(super) fn hear(&mut self, term: u64) {
        if term != self.heard_term {
            self.heard_term = term;
            self.listened = 0;
        }
        self.has_just_heard = true;
    }

    pub(super) fn tick(&mut self, ms: u64, knows_leader_time: bool) {
        self.silence += ms;
        if std::mem::take(&mut self.has_just_heard) || knows_leader_time {
            self.listened = if self.silence > TICK_MAX { 0 } else { self.listened + self.silence };
            self.silence = 0;
        }
        if let Some(waited) = &mut self.waited {
            *waited += ms.min(TICK_MAX);
        }
        if ms > TICK_MAX {
            self.listened = 0;
            if knows_leader_time {
                self.skip(ms - TICK_MAX);
            }
        }
    }

    fn skip(&mut self, ms: u64) {
        if ms <= self.outage_max {
            self.offsets.skipped += ms;
            return;
        }
        // With the old epoch, a later leader could skip this gap.
        self.offsets.epoch = 0;
        if self.outage_max > 0 {
            self.uncounted = Some(UncountedOutage::TooLong { ms });
        }
    }

    pub(super) fn change_leadership(&mut self) {
        self.waited = None;
    }

    /// Whether this new leader must not serve yet.
    pub(super) fn is_waiting(&self) -> bool {
        self.waited.is_some()
    }

    /// Sets the offsets of a new term, or begins to wait for an agreed time.
    pub(super) fn succeed(&mut self, succession: Succession) {
        let Succession { leader_time, stored, has_heard_predecessor, has_real_deadlines, is_restored } = succession;
        let knows_silence = has_heard_predecessor && !self.has_just_heard;
        // Ticks are rounded to milliseconds.
        let mut outage = if knows_silence { self.silence.saturating_sub(1) } else { 0 };
        let vouches = knows_silence && self.listened >= LISTENED_MIN_MS;
        let must_measure = !vouches && has_real_deadlines && self.outage_max > 0;
        if must_measure && stored.epoch > 0 {
            let last_unix_ms = leader_time + stored.skipped + stored.epoch;
            match self.agreed {
                Some(agreed) => outage = outage.max(agreed.saturating_sub(last_unix_ms + MARGIN_MS)),
                None if *self.waited.get_or_insert(0) < AGREEMENT_WAIT_MS => return,
                None => self.uncounted = Some(UncountedOutage::NoAgreedTime),
            }
        } else if must_measure && !is_restored {
            self.uncounted = Some(UncountedOutage::NoEpoch);
        }
        self.waited = None;
        self.listened = 0;
        // An expiry field cannot hold 0.
        self.offsets = ClockOffsets { skipped: stored.skipped.max(1), ..stored };
        if has_real_deadlines {
            self.skip(outage);
        }
        self.follow_agreed_time(leader_time);
    }

    /// Without an agreed time, the epoch is dropped: nothing would notice if real time fell behind.
    pub(super) fn follow_agreed_time(&mut self, leader_time: u64) {
        let epoch = self.agreed.map_or(0, |agreed| agreed.saturating_sub(leader_time + self.offsets.skipped));
        if epoch.abs_diff(self.offsets.epoch) > DRIFT_MAX_MS {
            self.offsets.epoch = epoch;
        }
    }
}

#[cfg(test)]
mod tests;
