//! Replication progress and flow control for one follower: its match index, the appends in flight, and when it was last
//! heard from. Decides what may be sent, but sends nothing.

use crate::raft::settings::allowance_ticks;
use std::collections::VecDeque;

/// Maximum bytes of entries in a probe, unless its first entry is larger. Probes are small because the follower may be
/// unable to use the entries, or may have a full disk with little space for them.
pub(super) const PROBE_BYTES: u64 = 16 << 10;
/// Maximum number of appends in flight to one follower. Later proposals go into fewer, larger appends, so that a queue
/// of fixed length can hold them all, however slow the link is.
pub const APPENDS_UNDER_WAY_MAX: usize = 128;

/// For this many ticks after an append, small appends are batched until its reply arrives. The limit keeps a slow reply
/// from delaying them by a whole round trip.
const BATCHING_TICKS: u32 = 2;

/// A narrowed window grows by one part in so many of the bytes that the follower acknowledges.
const WINDOW_GROWTH_DIVISOR: u64 = 8;

/// How the leader sends entries to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum ProgressMode {
    /// The leader searches for the match index, one append at a time. The next is sent after a reply or a pause.
    Probe,
    /// The match index is known. Appends are pipelined, within a window of bytes.
    Replicate,
    /// The follower needs entries that were compacted, so it gets a snapshot.
    Snapshot,
}

/// The leader's replication state for one follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FollowerProgress {
    pub(super) mode: ProgressMode,
    /// The match index: up to here, the follower's log is durable and matches the leader's.
    pub(super) matched: u64,
    /// The next index to send.
    pub(super) next: u64,
    /// The latest ReadIndex round that the follower has acknowledged.
    pub(super) round: u64,
    /// Highest index that the follower reported as verified, durable or not.
    pub(super) verified: u64,
    /// The follower reported that it could accept a leadership transfer.
    pub(super) can_lead: bool,
    /// Ticks since the follower's last message in this term.
    pub(super) silent_ticks: u32,
    /// The highest `matched` in this term. Unlike `matched`, it is not reset when the follower restarts.
    highest_matched: u64,
    /// Ticks for which the follower has been behind without accepting an entry.
    pub(super) stalled_ticks: u32,
    /// Ticks for which appends have been in flight and neither `matched` nor `verified` advanced.
    unacknowledged_ticks: u32,
    /// Ticks to wait before the next probe.
    pause: u32,
    /// How many probes have found no space since the match index last advanced.
    refusals: u32,
    /// Ticks for which the follower's last `Arriving` message stays valid.
    arriving_ticks: u32,
    /// Ticks for which the last progress of a snapshot for the follower still counts.
    pub(super) snapshot_ticks: u32,
    /// Ticks for which small appends are still batched.
    batching_ticks: u32,
    /// Unacknowledged appends, as (last index, bytes).
    inflight: VecDeque<(u64, u64)>,
    inflight_bytes: u64,
    /// This follower's own limit for `inflight_bytes`, which applies beside the general window.
    narrowed_window: u64,
    /// The extra time for the largest append that is not acknowledged, and the last index of those that get any.
    pub(super) allowance_ticks: u32,
    allowance_until: u64,
}

impl FollowerProgress {
    /// The state for a follower about which nothing is known. Probing starts at `next`.
    pub(super) fn new(next: u64) -> FollowerProgress {
        FollowerProgress {
            mode: ProgressMode::Probe,
            matched: 0,
            next,
            round: 0,
            verified: 0,
            can_lead: true,
            silent_ticks: 0,
            highest_matched: 0,
            stalled_ticks: 0,
            unacknowledged_ticks: 0,
            pause: 0,
            refusals: 0,
            arriving_ticks: 0,
            snapshot_ticks: 0,
            batching_ticks: 0,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            narrowed_window: u64::MAX,
            allowance_ticks: 0,
            allowance_until: 0,
        }
    }

    /// Whether an append may be sent now. `last` is the leader's last index, and `window` the maximum bytes in flight.
    pub(super) fn may_send(&self, last: u64, window: u64) -> bool {
        match self.mode {
            ProgressMode::Probe | ProgressMode::Snapshot => self.pause == 0 && self.arriving_ticks == 0,
            ProgressMode::Replicate => {
                let window = window.min(self.narrowed_window);
                self.next <= last && self.inflight_bytes < window && self.inflight.len() < APPENDS_UNDER_WAY_MAX
            }
        }
    }

    /// Whether a small append should wait for later proposals, because another append is in flight and its reply is
    /// expected soon.
    pub(super) fn is_batching(&self) -> bool {
        !self.inflight.is_empty() && self.batching_ticks > 0
    }

    /// Returns the ticks until a batched append is sent even without a reply. `last` is the leader's last index.
    pub(super) fn batching_deadline(&self, last: u64) -> Option<u32> {
        (self.mode == ProgressMode::Replicate && self.next <= last && self.batching_ticks > 0)
            .then_some(self.batching_ticks)
    }

    /// Records that an append with `count` entries of about `bytes` was sent. After a probe, the next one waits `pause`
    /// ticks.
    pub(super) fn sent(&mut self, count: u64, bytes: u64, pause: u32) {
        let allowance = allowance_ticks(bytes);
        if allowance > 0 {
            self.allowance_ticks = self.allowance_ticks.max(allowance);
            self.allowance_until = self.allowance_until.max(self.next + count - 1);
        }
        match self.mode {
            ProgressMode::Replicate => {
                self.next += count;
                self.inflight.push_back((self.next - 1, bytes));
                self.inflight_bytes += bytes;
                self.batching_ticks = BATCHING_TICKS;
            }
            ProgressMode::Probe | ProgressMode::Snapshot => self.pause = pause.saturating_add(allowance),
        }
    }

    /// Records an acknowledgement up to `matched`, and returns whether the match index advanced. `last` is the leader's
    /// last index.
    ///
    /// If the reply to a probe advances nothing although there is more to send, the follower has no space, and the next
    /// probe waits for its pause.
    pub(super) fn acknowledge(&mut self, matched: u64, last: u64) -> bool {
        let advanced = matched > self.matched;
        self.matched = self.matched.max(matched);
        while let Some((_, bytes)) = self.inflight.pop_front_if(|(last, _)| *last <= self.matched) {
            self.inflight_bytes -= bytes;
            self.narrowed_window = self.narrowed_window.saturating_add(bytes.div_ceil(WINDOW_GROWTH_DIVISOR));
        }
        if self.matched >= self.allowance_until {
            self.allowance_ticks = 0;
        }
        self.next = self.next.max(self.matched + 1);
        let settled = self.mode == ProgressMode::Probe && matched + 1 >= self.next && self.next > last;
        if self.mode != ProgressMode::Replicate && (advanced || settled) {
            self.mode = ProgressMode::Replicate;
            self.next = self.matched + 1;
            self.pause = 0;
        }
        if advanced {
            self.unacknowledged_ticks = 0;
            self.refusals = 0;
        }
        if matched > self.highest_matched {
            self.highest_matched = matched;
            self.stalled_ticks = 0;
        }
        advanced
    }

    /// Records that the follower has verified the entries up to `verified`. Any advance restarts the resend timer.
    pub(super) fn note_verified(&mut self, verified: u64) {
        if verified > self.verified {
            self.verified = verified;
            self.unacknowledged_ticks = 0;
        }
    }

    /// Records that an append is still arriving at the follower. For `ticks`, no append in flight counts as lost.
    pub(super) fn note_arriving(&mut self, ticks: u32) {
        self.arriving_ticks = ticks;
        self.unacknowledged_ticks = 0;
    }

    /// Whether the follower has recently reported that entries are arriving.
    pub(super) fn is_receiving(&self) -> bool {
        self.arriving_ticks > 0
    }

    /// Records that the probe's entries found no space. The pause begins at `pause` ticks and doubles each time, up to
    /// that of an unanswered probe. So a large entry follows soon once its segment is prepared, but does not flood the
    /// link to a full disk.
    pub(super) fn note_refused(&mut self, pause: u32) {
        self.note_dropped(pause.saturating_mul(2_u32.saturating_pow(self.refusals)));
        self.refusals = self.refusals.saturating_add(1);
    }

    /// Records that the probe was dropped. The next one is sent within `pause` ticks.
    pub(super) fn note_dropped(&mut self, pause: u32) {
        self.pause = self.pause.min(pause);
        self.arriving_ticks = 0;
    }

    /// Halves the window, because the follower has rejected an append and with it all later ones in flight.
    ///
    /// A follower takes only as much at once as its prepared segments hold. If most of each window were sent in vain, a
    /// follower with small segments would never catch up with a fast writer.
    pub(super) fn narrow_window(&mut self, window: u64, append_bytes: u64) {
        self.narrowed_window = (window.min(self.narrowed_window) / 2).max(append_bytes).max(1);
    }

    /// Goes back to probing from `next`. The first probe is sent after `pause` ticks.
    pub(super) fn probe(&mut self, next: u64, pause: u32) {
        self.mode = ProgressMode::Probe;
        self.next = next.max(self.matched + 1);
        self.inflight.clear();
        self.inflight_bytes = 0;
        self.unacknowledged_ticks = 0;
        self.pause = pause;
        self.arriving_ticks = 0;
    }

    /// Switches to sending a snapshot.
    pub(super) fn snapshot(&mut self) {
        self.probe(self.next, 0);
        self.mode = ProgressMode::Snapshot;
    }

    /// See [`crate::raft::Node::normalise_for_search`]; a pause lasts `heartbeat` ticks.
    pub(super) fn normalise_for_search(&mut self, heartbeat: u32) {
        self.silent_ticks = 0;
        self.stalled_ticks = 0;
        self.highest_matched = 0;
        self.refusals = 0;
        self.narrowed_window = u64::MAX;
        self.unacknowledged_ticks = 0;
        self.arriving_ticks = 0;
        self.snapshot_ticks = 0;
        self.batching_ticks = 0;
        self.pause = if self.pause > 0 { heartbeat } else { 0 };
    }

    /// Allows the next probe immediately.
    pub(super) fn resume(&mut self) {
        self.pause = 0;
        self.arriving_ticks = 0;
    }

    /// Advances the timers by `ticks`. Appends that the follower does not verify within `resend` ticks count as lost
    /// and are resent. The exception is an append that is still arriving: the link is slow then, and resending would
    /// slow it down further.
    pub(super) fn tick(&mut self, ticks: u32, resend: u32) {
        self.silent_ticks = self.silent_ticks.saturating_add(ticks);
        self.pause = self.pause.saturating_sub(ticks);
        let receiving = self.is_receiving();
        self.arriving_ticks = self.arriving_ticks.saturating_sub(ticks);
        self.snapshot_ticks = self.snapshot_ticks.saturating_sub(ticks);
        self.batching_ticks = self.batching_ticks.saturating_sub(ticks);
        let waiting = self.mode == ProgressMode::Replicate
            && !self.inflight.is_empty()
            && self.verified + 1 < self.next
            && !receiving;
        self.unacknowledged_ticks = if waiting { self.unacknowledged_ticks.saturating_add(ticks) } else { 0 };
        if self.unacknowledged_ticks >= resend.saturating_add(self.allowance_ticks) {
            self.probe(self.matched + 1, 0);
        }
    }
}

#[cfg(test)]
mod tests;
