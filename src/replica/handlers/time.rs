//! Maintains the leader time, and proposes clock records and the expiry of keys.

use crate::raft::{EntryId, NodeId};
use crate::replica::Replica;
use crate::replica::event::ReplicaMessage;
use crate::replica::outcome::{Busy, Cause};
use crate::replica::real_time::{ClockOffsets, Succession};
use crate::replica::removers::{GroupLimits, Removal};
use crate::replica::time::{ClockRecord, ClockSample, HANDOVER, LeaderClock, LeaderTimeSample, TIME_UNKNOWN};
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{Operation, encode_operation, encode_operations};
use crate::storage::files::reserved::{CLOCK, EPOCH, LEASES, SKIPPED, WATCH_FLOOR, lease_key};
use crate::storage::index::leases::Orphans;

/// Interval at which the leader broadcasts its time, in milliseconds.
const BROADCAST_INTERVAL_MS: u64 = 50;
/// While a key is overdue, the time for expiry on access is refreshed this often, in milliseconds.
const OVERDUE_EVERY: u64 = 2;

impl<C: Clone> Replica<C> {
    /// Returns the term and the leader time, if this node is the leader and knows the time.
    pub fn leader_time(&self) -> Option<(u64, u64)> {
        let time = self.clock.time.now();
        (time > 0 && self.refusal().is_none()).then(|| (self.node.term(), time))
    }

    /// Like [`Replica::leader_time`], with the real time.
    pub(crate) fn clock_sample(&self) -> Option<ClockSample> {
        let (term, time) = self.leader_time()?;
        let leader = LeaderTimeSample { term, time, age: 0 };
        Some(ClockSample { leader, offsets: self.clock_offsets(), outage_max: self.clock.real.outage_max })
    }

    fn clock_offsets(&self) -> Option<ClockOffsets> {
        Feature::RealTime.is_available_at(self.level()).then_some(self.clock.real.offsets)
    }

    /// Returns the leader time at which the next key expires.
    fn next_deadline(&self) -> Option<u64> {
        self.applier.store().next_deadline(self.clock.real.offsets.skipped)
    }

    fn has_ttls(&self) -> bool {
        self.next_deadline().is_some() || self.applier.store().has_field_timers()
    }

    /// Returns the latest leader time that this node knows, whatever its role; 0 if it knows none.
    pub(crate) fn known_time(&self) -> u64 {
        self.clock.time.known()
    }

    /// Returns the Unix time of the last applied clock record, if that record has an epoch.
    pub(crate) fn recorded_unix_ms(&self) -> Option<u64> {
        let [time, skipped, epoch] = [CLOCK, SKIPPED, EPOCH].map(|key| self.applier.expires_at(key));
        (epoch > 0).then(|| time + skipped + epoch)
    }

    /// Updates the clock when this node wins or loses leadership. `before` is the term that it led until now, if any.
    pub(crate) fn change_clock(&mut self, before: Option<u64>) {
        self.clock.real.change_leadership();
        if let Some(term) = before {
            self.clock.time.step_down(term, self.node.last().term);
        }
        if let Some(noop) = self.node.leads_from() {
            let last_term = self.node.outline().term_of(noop - 1).unwrap_or(0);
            let LeaderClock { time, real, ticked_at, .. } = self.clock;
            self.clock = LeaderClock { time, real, ticked_at, ..LeaderClock::default() };
            self.clock.time.lead(last_term);
            self.age.become_leader();
        }
    }

    /// Returns the leader time while this node serves reads and any key is past its expiry time, otherwise 0. The host
    /// publishes it after each flush, with
    /// [`ReadIndexQueue::set_overdue`](crate::replica::reads::ReadIndexQueue::set_overdue).
    pub(crate) fn overdue(&self) -> u64 {
        let time = self.clock.time.now();
        if self.next_deadline().is_some_and(|expires_at| expires_at <= time) && self.serving() > 0 { time } else { 0 }
    }

    /// Returns the milliseconds until a key expires, or until [`Replica::overdue`] must be refreshed.
    pub(crate) fn ms_to_expiry(&self) -> u64 {
        let time = self.clock.time.now();
        let Some(expires_at) = self.next_deadline() else { return u64::MAX };
        let waits = !self.may_remove(Removal::Expiry);
        if time == 0 || (waits && !self.admission_control) {
            return u64::MAX;
        }
        let left = expires_at.saturating_sub(time);
        if waits && left == 0 { OVERDUE_EVERY } else { left }
    }

    /// Initializes both clocks before this node serves clients, because replies report remaining TTLs.
    pub(crate) fn learn_time(&mut self) {
        if self.clock.time.now() > 0 || !self.leads_with_current_state() {
            return;
        }
        let mut time = self.clock.time;
        time.learn(self.applier.expires_at(CLOCK));
        self.clock.real.succeed(Succession {
            leader_time: time.now(),
            stored: ClockOffsets { skipped: self.applier.expires_at(SKIPPED), epoch: self.applier.expires_at(EPOCH) },
            has_heard_predecessor: self.clock.time.known() > 0,
            has_real_deadlines: self.applier.store().next_real_deadline().is_some()
                || self.applier.store().has_field_timers(),
            // A restore writes the watch floor last.
            is_restored: self.applier.version(WATCH_FLOOR) >= self.applier.version(CLOCK),
        });
        if !self.clock.real.is_waiting() {
            self.clock.time = time;
        }
    }

    /// On the leader: broadcasts the time, refreshes the clock record, and expires the keys that are due.
    pub(crate) fn maintain_time(&mut self) {
        if self.refusal().is_some() {
            return;
        }
        let time = self.clock.time.now();
        if self.now >= self.clock.broadcast_at {
            self.clock.broadcast_at = self.now + BROADCAST_INTERVAL_MS;
            self.broadcast_time(time);
        }
        if time == 0 {
            return;
        }
        self.clock.real.follow_agreed_time(time);
        if !self.has_ttls() || self.removers[Removal::Expiry].is_paused(self.now) {
            return;
        }
        let expires_at = self.next_deadline().unwrap_or(u64::MAX);
        let mut is_refused = self.record_clock(expires_at <= time).is_err();
        if !is_refused && expires_at <= time {
            is_refused = !self.expire_keys(time);
        }
        if is_refused {
            self.removers[Removal::Expiry].pause(self.now);
        }
    }

    fn broadcast_time(&mut self, time: u64) {
        let config = self.node.config();
        // A leader's commit index may not cover everything that was committed until its no-op is applied, nor once it
        // may have been replaced.
        let is_current = time > 0 && self.age.now < self.unrivalled_until();
        for &peer in config.voters.iter().chain(&config.learners).filter(|peer| **peer != self.node.id()) {
            let stamp = if is_current { self.age.stamp_of(peer) } else { 0 };
            let note = ReplicaMessage::LeaderTime { term: self.node.term(), time, commit: self.node.commit(), stamp };
            self.actions.notes.push((peer, note));
        }
    }

    /// Proposes the deletion of the next group of keys that are due or whose lease is gone, unless the previous group
    /// is not applied. Returns false if the log refuses them all, or if the keys are postponed or too long for a full
    /// disk.
    fn expire_keys(&mut self, time: u64) -> bool {
        if !self.may_remove(Removal::Expiry) || self.applier.is_within_entry() {
            return true;
        }
        let GroupLimits { keys, bytes } = self.removers[Removal::Expiry].group_limits(&self.space());
        let store = self.applier.store();
        // Leased keys and expired keys each have their own budget, so that neither starves the other.
        let mut orphans = store.orphans((keys, bytes));
        let mut expired = store.expired(self.clock.expiry_time(), (keys, bytes));
        let postponed = store.postponed_expiry.lock().clone();
        orphans.retain(|of_lease| !of_lease.keys.iter().any(|(key, _)| postponed.covers(key)));
        expired.retain(|(key, _)| !postponed.covers(key));
        let lease_time = time.saturating_sub(self.grace.leases.as_millis() as u64);
        expired.retain(|(key, _)| !key.starts_with(LEASES) || self.applier.expires_at(key) <= lease_time);
        let groups = [orphan_records(&orphans), expiry_records(&expired)];
        let mut has_proposed = false;
        for (records, count) in groups.into_iter().filter(|(_, count)| *count > 0) {
            let proposed = self.propose_removal(Removal::Expiry, records, count);
            has_proposed |= proposed.is_ok();
        }
        has_proposed
    }

    /// Returns the clock record for this moment. The leader time must be known.
    fn clock_record(&self) -> ClockRecord {
        let time = self.clock.time.now();
        let offsets = self.clock_offsets();
        let has_archiver = self.surroundings.archived.is_some();
        // Writes are proposed before the tick of their turn.
        let since_tick = self.age.now.saturating_sub(self.clock.ticked_at);
        let marked = offsets.filter(|offsets| has_archiver && offsets.epoch > 0);
        ClockRecord { time, offsets, mark: marked.map(|offsets| time + offsets.skipped + offsets.epoch + since_tick) }
    }

    /// Proposes a new clock record if the latest one is too old.
    pub(super) fn record_clock(&mut self, precedes_removals: bool) -> Result<(), Busy> {
        let record = self.clock_record();
        if self.clock.is_due(&record) || (precedes_removals && self.clock.is_mark_due(&record)) {
            self.propose_own(record.encode(), 1)?;
            self.clock.note_record(record);
        }
        Ok(())
    }

    /// At shutdown, the leader proposes a clock record if any key has a TTL. If the log refuses it, keys merely expire
    /// later.
    pub(crate) fn save_clock(&mut self) {
        let has_advanced = self.leader_time().is_some_and(|(_, time)| time > self.clock.recorded.time);
        if !has_advanced || !self.has_ttls() {
            return;
        }
        let record = self.clock_record();
        if let Ok(entry) = self.propose_own(record.encode(), 1) {
            self.clock.note_record(record);
            self.clock.shutdown_record = entry.index;
        }
    }

    /// Whether the record of [`Replica::save_clock`], if there is one, is durable on this node.
    pub(crate) fn is_clock_saved(&self) -> bool {
        self.node.durable() >= self.clock.shutdown_record
    }

    /// Proposes `count` of the leader's own records, if the log would accept as many bytes from a client that deletes
    /// keys.
    pub(super) fn propose_own(&mut self, records: Vec<u8>, count: u64) -> Result<EntryId, Busy> {
        self.admit_own(&records).map_err(|refusal| refusal.busy)?;
        let first = self.node.propose(count).ok_or_else(|| Busy::new(Cause::Leader, HANDOVER))?;
        self.stage_proposals(records, first, count);
        Ok(first)
    }

    /// The clock record that must precede a batch, if one is due. `timed` is
    /// [`ClientBatch::timed`](crate::replica::event::ClientBatch).
    pub(crate) fn clock_record_for(&self, timed: u64) -> Result<Option<ClockRecord>, Busy> {
        let knows_time = self.clock.time.now() > 0;
        if timed > 0 && (timed != self.node.term() || !knows_time) {
            return Err(Busy::new(Cause::Leader, TIME_UNKNOWN));
        }
        let is_due = |record: &ClockRecord| (timed > 0 && self.clock.is_due(record)) || self.clock.is_mark_due(record);
        Ok(knows_time.then(|| self.clock_record()).filter(is_due))
    }

    /// Handles the leader's broadcast: its term and time, and its commit index with the echo of this node's timestamp.
    pub(crate) fn on_leader_time(&mut self, from: NodeId, term: u64, time: u64, commit: u64, stamp: u64) {
        if self.node.is_leader() {
            return;
        }
        self.clock.time.hear(term, time, self.node.last().term);
        if time > 0 {
            self.clock.real.hear(term);
        }
        if term == self.node.term() {
            if self.node.may_rely_on(commit) {
                self.age.record_echo(commit, stamp);
            }
            self.actions.notes.push((from, ReplicaMessage::Heard { stamp: self.age.now }));
        }
    }
}

/// Returns a record for each expired key, and their number.
fn expiry_records(expired: &[(Box<[u8]>, u64)]) -> (Vec<u8>, u64) {
    let mut records = Vec::new();
    for (key, version) in expired {
        encode_operation(&mut records, &Operation::End { key, version: *version });
    }
    (records, expired.len() as u64)
}

/// Returns a record for the keys of each lease that is gone, and their number. The keys of a lease vanish at one
/// revision. If one of them is overwritten first, the entry has no effect, and the next group has the remaining ones.
fn orphan_records(orphans: &[Orphans]) -> (Vec<u8>, u64) {
    let mut records = Vec::new();
    for Orphans { lease, keys } in orphans {
        let lease = lease_key(*lease);
        let deletions = keys.iter().map(|(key, version)| Operation::End { key, version: *version });
        let operations: Vec<_> = [Operation::Check { key: &lease, version: 0 }].into_iter().chain(deletions).collect();
        encode_operations(&mut records, &operations);
    }
    (records, orphans.len() as u64)
}
