//! Decides when the leader sends a heartbeat only to announce its commit index, which the watches of a follower wait
//! for.
//!
//! Under load the next append carries the index, so the leader waits for one. When writes are far apart, that wait only
//! delays events. So after waiting in vain a few times in a row, the leader announces immediately for a while, and then
//! tries waiting again. That while starts short and grows with each further vain wait, so that the pause of a busy
//! client causes few heartbeats after it.
//!
//! A client that keeps writing earns a longer wait. Otherwise each of its hiccups would cost heartbeats, and each write
//! a short timer.

use crate::raft::NodeId;
use std::collections::BTreeMap;

/// How long a new commit index waits for a message that carries it, in milliseconds.
const WAIT_MS: u64 = 2;
/// The wait after [`STREAK`] waits that each ended within [`WAIT_MS`].
const LONG_WAIT_MS: u64 = 10;
const STREAK: u32 = 32;
/// A streak counts up to twice its length, and a wait that ends later than [`WAIT_MS`] takes this much away.
const LATE_PENALTY: u32 = 8;
/// After this many vain waits in a row, a burst of announcements is sent without one.
const VAIN_WAITS_MAX: u32 = 2;
/// A burst is this many times as long as the one before. A successful wait shortens the next burst by the same factor.
const BURST_GROWTH: u32 = 8;
const BURST_MAX: u32 = 512;

#[derive(Debug, Default)]
struct Follower {
    /// The highest index that the messages to it allow it to apply.
    announced: u64,
    /// When it gets a heartbeat, unless another message reaches it first.
    due_at: Option<u64>,
    /// When that wait began.
    since: u64,
}

/// What the leader has announced to each follower. Lost messages are made up for by the regular heartbeats.
#[derive(Debug, Default)]
pub(crate) struct CommitAnnouncer {
    followers: BTreeMap<NodeId, Follower>,
    streak: u32,
    vain_waits: u32,
    /// When the last vain wait ended. Followers that have waited together count once.
    vain_at: u64,
    /// The length of the last burst, and what is left of it.
    burst: u32,
    immediate_left: u32,
    /// Whether writes are being gathered. Their append, or the end of the gathering, comes within a few milliseconds.
    pub(crate) expects_append: bool,
    /// Whether the followers wait for that append, and so need no timer.
    is_postponed: bool,
}

impl CommitAnnouncer {
    /// Records a message that lets `peer` apply the entries up to `index`.
    pub(crate) fn note_sent(&mut self, peer: NodeId, index: u64, now: u64) {
        let follower = self.followers.entry(peer).or_default();
        if index > follower.announced {
            follower.announced = index;
            if follower.due_at.is_some() {
                follower.due_at = None;
                let is_quick = now <= follower.since + WAIT_MS;
                self.streak =
                    if is_quick { (self.streak + 1).min(2 * STREAK) } else { self.streak.saturating_sub(LATE_PENALTY) };
                self.vain_waits = 0;
                self.burst /= BURST_GROWTH;
                self.immediate_left = 0;
            }
        }
    }

    /// Whether `peer`, which could apply the entries up to `index`, must be sent a heartbeat now. `is_idle`: no write
    /// is in flight.
    pub(crate) fn is_due(&mut self, peer: NodeId, index: u64, is_idle: bool, now: u64) -> bool {
        let follower = self.followers.entry(peer).or_default();
        if index <= follower.announced {
            follower.due_at = None;
            return false;
        }
        if follower.due_at.is_none() {
            follower.since = now;
        }
        let wait = if self.streak >= STREAK { LONG_WAIT_MS } else { WAIT_MS };
        self.is_postponed = is_idle && self.expects_append;
        if is_idle && self.immediate_left > 0 && !self.is_postponed {
            self.immediate_left -= 1;
        } else {
            let due_at = *follower.due_at.get_or_insert(now + wait);
            if now < due_at || self.is_postponed {
                return false;
            }
            if now >= self.vain_at + WAIT_MS {
                self.streak = 0;
                self.vain_waits = VAIN_WAITS_MAX.min(self.vain_waits + 1);
                self.vain_at = now;
                if self.vain_waits == VAIN_WAITS_MAX {
                    self.burst = BURST_MAX.min(self.burst.max(1) * BURST_GROWTH);
                    self.immediate_left = self.burst;
                }
            }
        }
        *follower = Follower { announced: index, due_at: None, since: now };
        true
    }

    /// Forgets the followers for which `is_follower` is false.
    pub(crate) fn retain(&mut self, is_follower: impl Fn(NodeId) -> bool) {
        self.followers.retain(|peer, _| is_follower(*peer));
    }

    /// Milliseconds until the next heartbeat is due.
    pub(crate) fn ms_to_deadline(&self, now: u64) -> u64 {
        if self.is_postponed && self.expects_append {
            return u64::MAX;
        }
        self.followers
            .values()
            .filter_map(|follower| follower.due_at)
            .min()
            .map_or(u64::MAX, |at| at.saturating_sub(now))
    }
}

#[cfg(test)]
mod tests;
