//! Proposes evictions, and holds the writes for which they make room.

use crate::raft::EntryId;
use crate::replica::Replica;
use crate::replica::eviction::{DataSize, EvictionRules};
use crate::replica::handlers::time::RETRY_AFTER;
use crate::replica::hold::{RefusalReason, WriteRefusal};
use crate::storage::files::space_use::SpaceUse;
use crate::storage::files::summary;
use ahash::RandomState;
use std::collections::HashSet;

/// The keys of one entry, and the bytes of these keys. On full disks, the log continues in small segments.
const GROUP_MAX: (usize, usize) = (4_000, 128 << 10);
const GROUP_MAX_DISK_FULL: (usize, usize) = (64, 4 << 10);
/// Orphans count as data, and evicting for them would empty the cache. Only so many are ignored, while their removal is
/// in flight, because a busy queue always leaves a few.
const ORPHANS_MAX: u64 = 256;
/// Held writes also hold up consumers and deletes. So writes are refused once nothing has been evicted for this long.
const STALL_MS_MAX: u64 = 10_000;
/// Writes that still fit wait for merges only this long after an eviction, because renewals of locks wait behind them.
const MERGE_WAIT_MS_MAX: u64 = 500;
/// An emptied cache is a problem for this long.
const CROWDED_MS: u64 = 60_000;

const MERGES_BEHIND: &str = "writes wait until merges have freed the space of evicted keys; try again";

impl<C: Clone> Replica<C> {
    /// Returns how much to evict, if [`Replica::evict`] has work to do.
    fn due_eviction(&self) -> Option<DataSize> {
        self.surroundings.eviction_rules.as_ref()?;
        let store = self.applier.store();
        let ignored_orphans = if self.collector.last_entry > self.applier.applied() { ORPHANS_MAX } else { 0 };
        let may_evict = self.leader_time().is_some()
            && self.evictor.in_flight.is_none()
            && self.evictor.retry_at <= self.now
            && store.orphaned_elements() <= ignored_orphans
            && !self.applier.has_large_pending();
        if may_evict { self.excess_data() } else { None }
    }

    fn excess_data(&self) -> Option<DataSize> {
        let store = self.applier.store();
        let index = self.evictor.index_room.bytes(self.applier.index_bytes(), self.space().index_limit);
        let room = DataSize { index, disk: self.surroundings.disk_room.unwrap_or(u64::MAX) };
        // Free space would be a poor measure, because it follows only after merges.
        DataSize { index: store.index_bytes(), disk: store.live_bytes() }.excess_in(room)
    }

    /// Whether this leader has lately had to evict every key that it may.
    pub(crate) fn is_cache_crowded_out(&self) -> bool {
        self.surroundings.eviction_rules.is_some() && self.node.is_leader() && self.now < self.evictor.crowded_until
    }

    /// Must follow apply. Returns whether [`Replica::evict`] has work to do.
    pub(crate) fn finish_eviction(&mut self) -> bool {
        if self.surroundings.eviction_rules.is_some() {
            self.evictor.index_room.observe(self.applier.index_bytes(), self.space().index_limit);
        }
        let is_over = |entry: &EntryId| entry.index <= self.applier.applied() || entry.term != self.node.term();
        if let Some((entry, victims)) = self.evictor.in_flight.filter(|(entry, _)| is_over(entry)) {
            self.evictor.in_flight = None;
            if entry.term == self.node.term() {
                self.evictor.evicted += victims;
            }
        }
        self.due_eviction().is_some()
    }

    /// On the leader: proposes the eviction of the next keys. One entry is in flight at a time.
    pub(crate) fn evict(&mut self) {
        let Some(rules) = self.surroundings.eviction_rules.clone() else { return };
        if !self.node.is_leader() || !self.space().refuses_producers() {
            self.evictor.progress_at = self.now;
        }
        let Some(excess) = self.due_eviction() else { return };
        self.evictor.retry_at = self.now + RETRY_AFTER;
        let Some(victims) = self.next_victims(&rules, excess) else { return };
        if self.evictor.search.has_ended {
            self.evictor.crowded_until = self.now + CROWDED_MS;
        }
        if victims.is_empty() {
            if self.evictor.search.is_under_way() && !self.evictor.search.is_exhausted {
                self.evictor.retry_at = 0;
            }
            return;
        }
        if let Ok(entry) = self.record_clock(true).and_then(|()| self.propose_own(rules.record(&victims), 1)) {
            self.evictor.in_flight = Some((entry, victims.len() as u64));
            self.evictor.progress_at = self.now;
            self.evictor.evicted_at = Some(self.now);
            self.evictor.retry_at = 0;
        }
    }

    /// Returns `None` if the rules are outdated. No pending entry changes a victim, so the conditions will hold.
    fn next_victims(&mut self, rules: &EvictionRules, excess: DataSize) -> Option<Vec<(Box<[u8]>, u64)>> {
        let limits = if self.space().needs_small_removals() { GROUP_MAX_DISK_FULL } else { GROUP_MAX };
        let pending: HashSet<&[u8], RandomState> = self.applier.staged_changes().collect();
        let store = self.applier.store();
        let postponed = store.postponed_expiry.lock().clone();
        let index = store.index();
        if rules.settings.iter().any(|(key, version)| index.version(key) != *version || pending.contains(&**key)) {
            return None;
        }
        let is_busy = |key: &[u8]| pending.contains(key) || postponed.covers(key);
        Some(self.evictor.search.next(&index, rules, excess, limits, is_busy))
    }

    fn has_evicted_within(&self, ms: u64) -> bool {
        self.evictor.evicted_at.is_some_and(|time| self.now < time + ms)
    }

    /// Holds new values while merges are freeing the space of evicted keys, and this leader's disk is near its
    /// headroom. With a full disk, it would have to step down.
    pub(super) fn await_merges(&self, records: &[u8]) -> Result<(), WriteRefusal> {
        let must_wait = self.has_evicted_within(MERGE_WAIT_MS_MAX)
            && self.space().holds_values_after_eviction()
            && self.are_merges_at_work()
            && SpaceUse::of(records) >= SpaceUse::Accumulating
            && summary::may_add_values(records);
        if must_wait { Err(WriteRefusal::new(RefusalReason::Eviction, MERGES_BEHIND.into())) } else { Ok(()) }
    }

    /// Turns a refusal for lack of space into a wait, while eviction has keys to remove.
    pub(super) fn await_eviction(&self, refusal: WriteRefusal) -> WriteRefusal {
        let makes_room = self.surroundings.eviction_rules.is_some()
            && !self.evictor.search.is_exhausted
            && self.now < self.evictor.progress_at + STALL_MS_MAX
            && self.space().refuses_producers()
            && (self.has_evicted_within(STALL_MS_MAX) || self.excess_data().is_some());
        if makes_room && !refusal.is_temporary() {
            WriteRefusal { reason: RefusalReason::Eviction, ..refusal }
        } else {
            refusal
        }
    }
}
