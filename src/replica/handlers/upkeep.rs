//! Starts file maintenance tasks when they are due, and handles their results.

use crate::raft::{Contact, EntryId, NodeId};
use crate::replica::Replica;
use crate::storage::log::Log;
use crate::storage::log::jobs::{Completion, Discarded, Job, MergeJob};

/// If the log exceeds its retention limit by this factor, it is compacted even if a follower lacks the entries.
const LAGGING_FACTOR: u64 = 4;
/// On a full disk, the last segment is sealed early if its hint lets merges free `1 / FULL_DISK_GAIN_DIVISOR` of a regular segment.
const WORTH_A_HINT: u64 = 4;
/// The log counts as quiet once no hint has been written for this many times `Limits::merge_look_ms`.
const QUIET_LOOKS: u64 = 10;
/// The last segment of a quiet log is sealed early if its hint lets merges free `1 / QUIET_GAIN_DIVISOR` of a segment. That costs a new
/// segment, and shortens the history that is kept for followers.
const WORTH_A_SEGMENT: u64 = 2;
/// On a full disk with many spare segments, the leader keeps entries for a lagging member only until it has accepted none for this many
/// ticks. The member may be restarting or freeing space, and has no space for a snapshot.
const RESTART_TICKS: u32 = 60_000;

impl<C: Clone> Replica<C> {
    /// Starts all maintenance that is due. `lagging` lists the followers that need a snapshot.
    pub(crate) fn keep_up(&mut self, lagging: Vec<NodeId>) {
        // Without the state there are no snapshots to send, hints to write or files to merge.
        if self.is_without_state() {
            return;
        }
        self.send_snapshots(lagging);
        if self.snapshots.is_installing() {
            return self.install();
        }
        self.heal();
        self.ask_for_hint();
        self.look_at_files();
    }

    /// Handles the completion of a maintenance job by the log writer.
    pub(crate) fn kept_up(&mut self, completion: Completion) {
        match completion {
            Completion::Hinted(_) => {
                self.upkeep.hint.running = false;
                self.upkeep.quiet_at = self.now + QUIET_LOOKS * self.limits.merge_look_ms;
                if self.may_gain_room() {
                    // Merges can do more now.
                    self.upkeep.makes_room = true;
                    (self.upkeep.look_at, self.upkeep.merge.retry_at) = (self.now, self.now);
                }
                self.applier.forget_effects(self.log.hinted());
            }
            Completion::Retired(retirement) => {
                self.upkeep.retiring = false;
                self.upkeep.look_at = self.now;
                self.node.compacted(retirement.last());
            }
            Completion::Merged(_) => {
                self.upkeep.merge.running = false;
                self.upkeep.look_at = self.now;
            }
            Completion::Installed => self.installed(),
            Completion::Healed(ids) => {
                self.actions.discard.add(Discarded::put_aside(ids));
                self.upkeep.healing = false;
                self.node.set_floor(EntryId::default());
                log::info!(
                    target: "repaired",
                    "this node's log is complete again: the entries lost to corruption were fetched from the other nodes"
                );
            }
            _ => {}
        }
    }

    /// Handles a merge that failed because of a corrupt file or a full disk.
    pub(crate) fn not_merged(&mut self, damaged: Option<&str>) {
        let retry = match damaged {
            Some(file) => self.log.leave_unmerged(file),
            None => {
                self.log.merge_had_no_room();
                true
            }
        };
        self.upkeep.merge.failed(retry, self.now + self.limits.prepare_retry_ms);
    }

    /// Handles corruption found on this node. A leader must be able to read its whole log, so this node transfers leadership.
    pub(crate) fn on_damaged(&mut self, text: String) {
        if self.membership().is_sole_voter(self.node.id()) {
            self.upkeep.spoilt = self.upkeep.spoilt.max(self.log.end_of_file_in(&text));
        }
        self.upkeep.damage = Some(text.into());
        self.node.set_damaged(true);
    }

    /// Requests the hint of the next segment. Hints are written one at a time, in log order.
    fn ask_for_hint(&mut self) {
        if !self.upkeep.hint.may_begin(self.now) {
            return;
        }
        if let Some(job) = self.log.next_hint(self.applier.applied()) {
            let (first, last) = job.range();
            self.actions.hint = Some(job.with_effects(self.applier.effects(first, last), self.applier.hash_after(last)));
            self.upkeep.hint.running = true;
        }
    }

    /// Periodically checks all files: requests scrubs and merges, and retires old segments from the log.
    fn look_at_files(&mut self) {
        if self.now < self.upkeep.look_at {
            return;
        }
        self.upkeep.look_at = self.now + self.limits.merge_look_ms;
        self.ask_for_scrub();
        (self.upkeep.bytes, self.upkeep.disk_bytes) = (self.log.file_bytes(), self.log.disk_bytes());
        self.actions.discard.add(self.log.take_discardable());
        self.make_room();
        self.seal_if_quiet();
        if !self.upkeep.retiring {
            let (needed, retain) = (self.needed_log(), self.limits.retain_log_bytes);
            let retain = if self.upkeep.makes_room { retain.min(self.log.least_retained()) } else { retain };
            let spoilt = self.log.next_retirement(0, self.upkeep.spoilt + 1);
            if let Some(retirement) = spoilt.or_else(|| self.log.next_retirement(retain, needed)) {
                self.upkeep.retiring = true;
                self.actions.jobs.push(Job::Retire(retirement));
            }
        }
        if self.upkeep.merge.may_begin(self.now)
            && let Some(job) = self.log.next_merge(self.preparing.is_short()).or_else(|| self.tombstone_merge())
        {
            self.upkeep.merge.running = true;
            self.actions.merge = Some(job);
        }
    }

    /// Whether writes are too few to drive compaction. A full disk has rules of its own.
    fn is_quiet(&self) -> bool {
        self.now >= self.upkeep.quiet_at && !self.preparing.is_short()
    }

    /// Seals the last segment of a quiet log if much garbage can be collected only after its hint. The hint removes that garbage, so an
    /// idle node does this once. Each node decides for itself, because segments are local.
    fn seal_if_quiet(&mut self) {
        let is_worth_it = |log: &Log| log.garbage_awaiting_hint() >= log.usual_bytes() / WORTH_A_SEGMENT;
        if self.is_quiet() && self.log.prepared() > 0 && is_worth_it(&self.log) && self.log.end_early() {
            // A merge before the hint would copy the garbage.
            self.upkeep.merge.retry_at = self.now + self.limits.merge_look_ms;
        }
    }

    /// A merge that drops obsolete tombstones, if the log is quiet.
    fn tombstone_merge(&mut self) -> Option<MergeJob> {
        self.is_quiet().then(|| self.log.next_tombstone_merge(&mut self.upkeep.tombstones)).flatten()
    }

    /// Whether the disk is full, and hints would let merges free a good part of a segment. Merges keep deleted values until the deletes are
    /// hinted.
    fn may_gain_room(&self) -> bool {
        (self.preparing.is_short() || self.log.merges_lack_room())
            && self.applier.store().deleted_bytes() >= self.log.usual_bytes() / WORTH_A_HINT
    }

    /// On a full disk, seals the last segment early if its hint frees enough space.
    fn make_room(&mut self) {
        if self.may_gain_room() && self.log.end_early() {
            // Delay merges until the hint is written: without it they would copy the deleted values.
            self.upkeep.merge.retry_at = self.now + self.limits.merge_look_ms;
        }
        self.upkeep.makes_room = self.preparing.is_short() && (self.upkeep.makes_room || self.log.has_many_spares());
    }

    /// Starts scrubbing at the file that `random` selects; a whole round follows. The position is not stored, so a node that restarts more
    /// often than a round takes would otherwise never reach its last files.
    pub(crate) fn start_scrub_at(&mut self, random: u64) {
        self.upkeep.scrub.after = self.log.scrub_start(random);
    }

    /// Requests the next file of the scrubber's round. There is a pause between rounds.
    fn ask_for_scrub(&mut self) {
        let scrub = &mut self.upkeep.scrub;
        if scrub.running || (scrub.after == 0 && self.now < scrub.next_round) {
            return;
        }
        if scrub.after == 0 {
            scrub.next_round = self.now + self.limits.scrub_round_ms;
        }
        // Recovery has just checked the segments without a hint, so the first round skips them.
        let applied = if self.now >= self.limits.scrub_round_ms { self.applier.applied() } else { 0 };
        match self.log.next_scrub_up_to(scrub.after, applied) {
            Some((id, job)) => {
                (scrub.running, scrub.after) = (true, id);
                self.actions.scrub = Some(job);
            }
            None => scrub.after = 0,
        }
    }

    /// Returns the first entry that must be kept even if the log exceeds its retention limit. Entries are kept for a follower that is
    /// receiving or has just received a snapshot, while there is space, and for any follower that can still catch up, unless the log is far
    /// too long.
    fn needed_log(&mut self) -> u64 {
        let (node, first) = (&self.node, self.log.first());
        let peers = node.config().voters.iter().chain(&node.config().learners);
        let much_too_long = self.log.log_bytes() > self.limits.retain_log_bytes.saturating_mul(LAGGING_FACTOR);
        let crowded = self.upkeep.makes_room && self.log.has_many_spares();
        let is_waited_for = |contact: &Contact| {
            let is_recent = contact.still < RESTART_TICKS;
            // The match index of a node that has just restarted is not known yet.
            let can_catch_up = contact.matched + 1 >= first || contact.matched == 0 && is_recent;
            !much_too_long && can_catch_up && (!crowded || is_recent)
        };
        let waited_for = peers.filter_map(|peer| node.contact(*peer)).filter(is_waited_for);
        let lacking = waited_for.map(|contact| contact.matched + 1).min().unwrap_or(u64::MAX);
        self.pinned_log().min(lacking)
    }

    /// Clears the vote floor once the durable log has reached it: the node then has all entries again that it ever acknowledged. Until
    /// then, persists the floor whenever it is lowered.
    fn heal(&mut self) {
        let (floor, durable) = (self.node.floor(), self.node.durable());
        let position = self.node.outline().term_of(durable).map(|term| EntryId { term, index: durable });
        if floor.term > 0 && !self.upkeep.healing && position.is_some_and(|position| position >= floor) {
            self.upkeep.healing = true;
            self.actions.jobs.push(Job::Heal);
        }
        // The old floor may be an estimate that no log can reach. After a restart, no leader of its term may be left to correct it again.
        if floor.term > 0 && floor < *self.upkeep.stored_floor.get_or_insert(floor) {
            self.upkeep.stored_floor = Some(floor);
            self.actions.jobs.push(Job::LowerFloor(floor));
        }
    }
}
