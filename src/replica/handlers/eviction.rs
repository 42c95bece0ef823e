//! Proposes evictions, and holds the writes for which they make room.

use crate::replica::Replica;
use crate::replica::eviction::{DataSize, EvictionRules};
use crate::replica::hold::{Obstacle, RefusalReason, WriteRefusal};
use crate::replica::removers::Removal;
use crate::storage::files::space_use::SpaceUse;
use crate::storage::files::summary;
use ahash::RandomState;
use std::collections::HashSet;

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
        let is_collecting = self.removers[Removal::Orphans].is_in_flight(self.applier.applied());
        let ignored_orphans = if is_collecting { ORPHANS_MAX } else { 0 };
        let may_evict = self.leader_time().is_some()
            && self.may_remove(Removal::Eviction)
            && store.orphaned_elements() <= ignored_orphans
            && !self.applier.has_large_pending();
        if may_evict { self.excess_data() } else { None }
    }

    fn excess_data(&self) -> Option<DataSize> {
        let store = self.applier.store();
        // The growth of the reserve must not evict keys. The reserves of the other voters grow alike.
        let disk = self.surroundings.disk_room.unwrap_or(u64::MAX).saturating_add(self.log.extra_reserve_bytes());
        let room = DataSize { index: self.limits.index_bytes, disk };
        // Free space would be a poor measure, because it follows only after merges.
        let mut excess = DataSize { index: store.index_bytes(), disk: store.live_bytes() }.excess_in(room);
        excess.index = excess.index.max(self.index_marks.excess(self.measured_index()));
        excess.disk = excess.disk.max(self.account.owed_by_cache);
        (excess != DataSize::default()).then_some(excess)
    }

    /// Whether the index may stay at its limit without harm, because each write replaces cache entries.
    pub(crate) fn is_cache_at_capacity(&self) -> bool {
        let makes_room = || {
            !self.is_cache_crowded_out()
                && !self.evictor.search.is_exhausted
                && self.now < self.evictor.progress_at + STALL_MS_MAX
                && (!self.measured_index().is_stopped() || self.excess_data().is_some())
        };
        // Only the leader knows whether eviction keeps up.
        self.surroundings.eviction_rules.is_some() && (!self.node.is_leader() || makes_room())
    }

    /// Whether this leader has lately had to evict every key that it may.
    pub(crate) fn is_cache_crowded_out(&self) -> bool {
        self.surroundings.eviction_rules.is_some() && self.node.is_leader() && self.now < self.evictor.crowded_until
    }

    /// Must follow apply. Returns whether [`Replica::evict`] has work to do.
    pub(crate) fn finish_eviction(&mut self) -> bool {
        if !self.removers[Removal::Eviction].is_in_flight(self.applier.applied()) {
            self.evictor.evicted += std::mem::take(&mut self.evictor.victims_in_flight);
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
        self.removers[Removal::Eviction].pause(self.now);
        let mut remaining = excess;
        let Some(victims) = self.next_victims(&rules, &mut remaining) else { return };
        if self.evictor.search.has_ended {
            self.evictor.crowded_until = self.now + CROWDED_MS;
        }
        if self.evictor.search.is_exhausted {
            self.account.owed_by_cache = 0;
        }
        if victims.is_empty() {
            if self.evictor.search.is_under_way() && !self.evictor.search.is_exhausted {
                self.removers[Removal::Eviction].resume();
            }
            return;
        }
        let proposed =
            self.record_clock(true).and_then(|()| self.propose_removal(Removal::Eviction, rules.record(&victims), 1));
        if proposed.is_ok() {
            self.account.owed_by_cache = self.account.owed_by_cache.saturating_sub(excess.disk - remaining.disk);
            self.evictor.victims_in_flight = victims.len() as u64;
            self.evictor.progress_at = self.now;
            self.evictor.evicted_at = Some(self.now);
            self.removers[Removal::Eviction].resume();
        }
    }

    /// Returns `None` if the rules are outdated. No pending entry changes a victim, so the conditions will hold.
    fn next_victims(&mut self, rules: &EvictionRules, excess: &mut DataSize) -> Option<Vec<(Box<[u8]>, u64)>> {
        let limits = self.removers[Removal::Eviction].group_limits(&self.space());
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

    /// Holds new values while merges are freeing the space of evicted keys.
    pub(super) fn await_merges(&self, records: &[u8]) -> Result<(), WriteRefusal> {
        let must_wait = self.has_evicted_within(MERGE_WAIT_MS_MAX)
            && self.space().holds_values_after_eviction()
            && self.are_merges_at_work()
            && SpaceUse::of(records) >= SpaceUse::Accumulating
            && summary::may_add_values(records);
        if must_wait { Err(WriteRefusal::new(RefusalReason::Eviction, MERGES_BEHIND.into())) } else { Ok(()) }
    }

    /// Turns a refusal for lack of space into a wait, while eviction has keys to remove.
    pub(super) fn await_eviction(&mut self, refusal: WriteRefusal, records: &[u8]) -> WriteRefusal {
        let is_evicting = self.removers[Removal::Eviction].is_in_flight(self.applier.applied());
        if refusal.reason == RefusalReason::Persistent(Obstacle::Disk)
            && self.account.owed_by_cache == 0
            && !is_evicting
        {
            // The evictions so far have not made room for these records.
            self.charge_cache(records);
        }
        let may_gain_space = self.has_evicted_within(STALL_MS_MAX) && !self.measured_index().is_stopped();
        let makes_room = self.surroundings.eviction_rules.is_some()
            && !self.evictor.search.is_exhausted
            && self.now < self.evictor.progress_at + STALL_MS_MAX
            && self.space().refuses_producers()
            && (may_gain_space || self.excess_data().is_some());
        if makes_room && !refusal.is_temporary() {
            WriteRefusal { reason: RefusalReason::Eviction, ..refusal }
        } else {
            refusal
        }
    }
}
