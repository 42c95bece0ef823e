//! How much log is kept beyond `--retain-log-bytes`, for those that need it.
//!
//! | for | the leader keeps at least | every voter keeps, while it has room to spare |
//! |---|---|---|
//! | a lagging member | [`LAGGING_FACTOR`] times the retention | as much, or the size of the live data |
//! | a member that is refilled | `pinned_log_factor` times the retention, plus the snapshot | as much, or the size of the live data, or twice the backlog |
//! | a connected archiver | nothing | the size of the live data |
//!
//! Beyond the size of the live data, a snapshot is cheaper than the log. But writes that have outrun one snapshot would
//! outrun the next one too, so a refill keeps its whole backlog. While a refill advances, the leader's minimum
//! yields only to a full disk, or a full cache could refill no node.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::disk_account::Pressure;
use crate::replica::handlers::preparing::GIVEN_UP_TICKS;
use crate::replica::maintenance::HistoryBudget;
use crate::replica::retention::{LogReport, MemberLog, RESTART_MS, Refill};

const LAGGING_FACTOR: u64 = 4;
/// For a refill, the log may exceed its number of entries by this factor. The leader's minimum may exceed it further,
/// as long as the memory has room for keys.
const REFILL_ENTRIES_FACTOR: u64 = 4;
/// A member whose backlog grows by this factor after the loading is too slow ever to catch up.
const BACKLOG_FACTOR: u64 = 2;

/// Where the log should begin.
pub(super) struct NeededLog {
    /// The entries from here on stay even if the log exceeds its retention.
    pub(super) first: u64,
    /// The entries before this one take too much memory, and must go in any case.
    pub(super) first_in_memory: u64,
}

impl<C: Clone> Replica<C> {
    pub(super) fn on_log_report(&mut self, peer: NodeId, report: LogReport) {
        let lag = self.applier.applied().saturating_sub(report.durable);
        let is_near = report.durable + 1 >= self.log.first()
            && self.log.bytes(report.durable + 1, lag) <= self.limits.retain_log_bytes / 2;
        let has_own_snapshot = self.snapshots.is_sending_to(peer) || self.snapshots.merges_ahead.contains_key(&peer);
        let store_bytes = (!has_own_snapshot).then_some(self.maintenance.disk_bytes);
        let has_advanced = self.retention.member(peer, self.log.first()).record(report, is_near, store_bytes, self.now);
        if has_advanced && self.awaits_earlier_transfer(peer) {
            self.node.note_snapshot_progress(peer);
        }
    }

    /// Whether an earlier leader is sending `peer` a snapshot that this log continues.
    pub(super) fn awaits_earlier_transfer(&self, peer: NodeId) -> bool {
        let member = self.retention.members.get(&peer);
        let transfer = member.and_then(|member| member.live_transfer(self.node.is_commit_overdue(), self.now));
        transfer.is_some_and(|transfer| {
            let is_from_peer = transfer.sender != self.node.id() && self.membership().member(transfer.sender).is_some();
            is_from_peer && self.log.first() <= transfer.last + 1
        })
    }

    /// Whether this node leads, and keeps log for the refill of a member that it does not hear.
    #[cfg(test)]
    pub(crate) fn keeps_log_for_silent_refill(&self) -> bool {
        let mut silent = self.retention.members.iter().filter(|(peer, _)| !self.hears(**peer));
        self.node.is_leader() && silent.any(|(peer, member)| self.needed_for_refill(*peer, member).is_some())
    }

    /// No retirement may be running.
    pub(super) fn needed_log(&mut self) -> NeededLog {
        self.update_member_logs();
        let mut first = self.needed_by_archiver().unwrap_or(u64::MAX).max(self.last_released_by_archiver() + 1);
        let mut first_in_memory = self.first_affordable(1);
        for (peer, member) in &self.retention.members {
            let for_refill = self.needed_for_refill(*peer, member);
            let released = if self.is_follower_stalled(*peer) { self.last_released() } else { 0 };
            let for_appends = [self.needed_by_follower(*peer), self.needed_by_lagging(member)];
            let for_appends = for_appends.into_iter().flatten().map(|next| next.max(released + 1));
            first = for_appends.chain(for_refill).fold(first, u64::min);
            first_in_memory = first_in_memory.min(for_refill.unwrap_or(u64::MAX));
        }
        if self.space().rations_index() {
            first_in_memory = first_in_memory.max(self.first_affordable(REFILL_ENTRIES_FACTOR));
        }
        NeededLog { first, first_in_memory }
    }

    /// Returns the first entry of a log that takes `factor` times its share of the memory.
    pub(super) fn first_affordable(&self, factor: u64) -> u64 {
        self.log.last().index.saturating_sub(factor * self.log.sizing.retained_entries_max())
    }

    fn update_member_logs(&mut self) {
        let config = self.node.config();
        let peers = || config.voters.iter().chain(&config.learners).filter(|peer| **peer != self.node.id());
        let first = self.log.first();
        let retirement = self.log.next_retirement(self.limits.retain_log_bytes, u64::MAX);
        let compactable = retirement.map_or(0, |retirement| retirement.last());
        self.retention.members.retain(|id, _| peers().any(|peer| peer == id) || self.snapshots.is_sending_to(*id));
        for &peer in peers() {
            let is_unreachable = self.node.is_leader() && !self.hears(peer);
            let member = self.retention.member(peer, first);
            if is_unreachable {
                member.restart_wait(self.now);
            }
            member.extrapolate(first, !self.unlinked_peers.contains(&peer), self.now);
            // The match index of a node that has just restarted is not known yet.
            if let Some(matched) = self.node.matched(peer).filter(|matched| *matched > 0) {
                member.set_position(matched, matched, self.now);
            }
            let Some(mut refill) = member.refill else { continue };
            let is_sending = self.snapshots.is_sending_to(peer);
            if is_sending && refill.has_begun && self.node.is_leader() && !is_unreachable {
                // A receiver may wait long for its turn to drop its files.
                member.note_transfer(self.now);
            }
            let has_loaded = member.has_reached(refill.last);
            if !has_loaded && (is_sending || member.is_advancing(refill, self.now)) {
                refill.backlog_bytes = self.log.log_bytes_from(refill.last + 1);
            }
            let has_caught_up = has_loaded && (member.keeps_up() || member.has_reached(compactable));
            member.refill = (is_sending || !has_caught_up).then_some(refill);
        }
    }

    /// The leader's minimum for a lagging member. On a tight disk it lasts only for a restart. If writes lack its
    /// space, it lasts only while the member advances.
    fn needed_by_follower(&self, peer: NodeId) -> Option<u64> {
        let contact = self.node.contact(peer)?;
        let next = contact.matched + 1;
        let is_recent = u64::from(contact.still) < RESTART_MS;
        let can_catch_up = next >= self.log.first() || (contact.matched == 0 && is_recent);
        let has_many_spares = self.maintenance.reclaiming_space && self.log.has_many_spares();
        let is_dispensable = || contact.still >= GIVEN_UP_TICKS && self.has_working_majority();
        let has_given_up = match self.account.pressure {
            Pressure::Starved => is_dispensable(),
            Pressure::Tight => !is_recent || (is_dispensable() && self.refuses_producers_for_garbage()),
            Pressure::None => has_many_spares && !is_recent,
        };
        let is_short = self.log_bytes_without_history(next) <= self.lagging_bytes();
        (can_catch_up && is_short && !has_given_up).then_some(next)
    }

    fn needed_by_lagging(&self, member: &MemberLog) -> Option<u64> {
        if (member.keeps_up() && !self.node.is_leader()) || self.has_blocked_follower() {
            return None;
        }
        let next = member.next_entry(self.log.first())?;
        self.can_spare(next, self.lagging_bytes().max(self.worthwhile_bytes())).then_some(next)
    }

    fn needed_for_refill(&self, peer: NodeId, member: &MemberLog) -> Option<u64> {
        let refill = member.refill?;
        let is_sending = self.snapshots.is_sending_to(peer);
        let next = if is_sending { refill.last + 1 } else { member.next_entry_after(refill) };
        if next < self.log.first() || self.preparing.is_disk_full() || self.is_out_of_room() {
            return None;
        }
        // A member that has died while it loaded its snapshot must not keep producers out.
        if !is_sending && member.is_overdue(refill, self.now) && self.refuses_producers_for_garbage() {
            return None;
        }
        let least_bytes = self.refill_bytes(refill);
        // A program that embeds the replica reports no progress of its transfers.
        let is_alive = member.is_advancing(refill, self.now) || (is_sending && !refill.has_begun);
        let is_in_charge = is_alive && (is_sending || self.node.is_leader());
        if is_in_charge && self.log_bytes_without_history(next) <= least_bytes {
            return Some(next);
        }
        if !is_alive && !is_sending && next <= self.last_released() {
            return None;
        }
        let bytes_max = least_bytes.max(self.applier.store().live_bytes()).max(BACKLOG_FACTOR * refill.backlog_bytes);
        let factor = if self.space().has_memory_to_spare() { REFILL_ENTRIES_FACTOR } else { 1 };
        (next >= self.first_affordable(factor) && self.can_spare(next, bytes_max)).then_some(next)
    }

    fn needed_by_archiver(&self) -> Option<u64> {
        let next = self.surroundings.connected_archiver? + 1;
        let is_readable = next >= self.log.first().max(self.applier.first_effect_flag());
        let is_wanted = self.maintenance.archive_budget != HistoryBudget::None;
        (is_readable && is_wanted && self.can_spare(next, self.worthwhile_bytes())).then_some(next)
    }

    fn lagging_bytes(&self) -> u64 {
        self.limits.retain_log_bytes.saturating_mul(LAGGING_FACTOR)
    }

    /// Always allows a few segments, even if the retention is lower.
    fn refill_bytes(&self, refill: Refill) -> u64 {
        let unit = self.limits.retain_log_bytes.max(self.log.usual_bytes());
        unit.saturating_mul(self.limits.pinned_log_factor).saturating_add(refill.snapshot_bytes)
    }

    /// So much log is cheaper than a copy of the store, unless the operator has chosen the amount.
    fn worthwhile_bytes(&self) -> u64 {
        if self.retention.is_fixed { 0 } else { self.applier.store().live_bytes() }
    }

    /// Whether this node is a voter that has room for the log from `next` on, and that log is within `bytes_max`.
    fn can_spare(&self, next: u64, bytes_max: u64) -> bool {
        let disk = self.surroundings.own_disk;
        self.node.config().voters.contains(&self.node.id())
            && self.log_bytes_without_history(next) <= bytes_max.min(disk.free)
            && self.space().has_disk_to_spare(disk.size, self.maintenance.disk_bytes, self.log.unhinted().bytes)
            && self.log.has_files_to_spare()
    }

    /// Whether a follower has long lacked the space for its next entry, and may have the space for a snapshot. Raft
    /// offers none while this log has the entry.
    fn has_blocked_follower(&self) -> bool {
        self.retention.members.iter().any(|(peer, member)| {
            let is_stuck = self.node.is_peer_full(*peer) && self.is_follower_stalled(*peer) && self.hears(*peer);
            let may_fit = member.room.is_none_or(|room| room > self.data_bytes() + self.log.usual_bytes());
            is_stuck && may_fit && member.next_entry(self.log.first()).is_some()
        })
    }

    /// Whether this node leads, and `peer` has accepted no entry for longer than a restart takes.
    fn is_follower_stalled(&self, peer: NodeId) -> bool {
        self.node.contact(peer).is_some_and(|contact| u64::from(contact.still) >= RESTART_MS)
    }
}
