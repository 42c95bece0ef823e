//! Starts file maintenance tasks when they are due, and handles their results.

use crate::raft::{EntryId, NodeId};
use crate::replica::Replica;
use crate::replica::disk_account::Pressure;
use crate::replica::maintenance::PROGRESS_INTERVALS;
use crate::replica::room::unsigned;
use crate::storage::log::Log;
use crate::storage::log::jobs::{Completion, Discarded, Job};

/// A node that cleans looks at its files at least this often.
const CLEANING_CHECK_MS: u64 = 20;
/// On a tight disk, the last segment is sealed early if its hint lets merges free `1 / FULL_DISK_GAIN_DIVISOR` of a
/// regular segment.
const FULL_DISK_GAIN_DIVISOR: u64 = 4;
/// The log counts as quiet once no hint has been written for this many times `Limits::merge_look_ms`.
const QUIET_INTERVALS: u64 = 10;
/// The last segment of a quiet log is sealed early if its hint lets merges free `1 / QUIET_GAIN_DIVISOR` of a segment.
/// That costs a new segment, and shortens the history that is kept for followers.
const QUIET_GAIN_DIVISOR: u64 = 2;

impl<C: Clone> Replica<C> {
    /// Starts all maintenance that is due. `lagging` lists the followers that need a snapshot.
    pub(crate) fn run_maintenance(&mut self, lagging: Vec<NodeId>) {
        // Without the state there are no snapshots to send, hints to write or files to merge.
        if self.is_without_state() {
            return;
        }
        self.send_snapshots(lagging);
        if self.snapshots.is_installing() {
            self.log.void_filter_pass();
            self.install();
            return;
        }
        self.update_vote_floor();
        self.request_hint();
        if self.space().is_tight() && self.maintenance.is_idle() && self.gains_by_seal() && self.log.can_end_early() {
            self.maintenance.check_at = self.now;
        }
        self.check_files();
    }

    /// Handles the completion of a maintenance job by the log writer.
    pub(crate) fn on_maintenance_done(&mut self, completion: Completion) {
        if matches!(completion, Completion::Hinted(_) | Completion::Retired(_) | Completion::Merged(_)) {
            self.maintenance.progress_at = self.now;
        }
        match completion {
            Completion::Hinted(_) => {
                self.maintenance.hint.running = false;
                self.maintenance.hint_fails_since = None;
                self.maintenance.quiet_at = self.now + QUIET_INTERVALS * self.limits.merge_look_ms;
                if self.gains_by_seal() {
                    self.maintenance.reclaiming_space = true;
                }
                if self.space().is_tight() {
                    // Merges can do more now.
                    self.maintenance.check_at = self.now;
                    self.maintenance.merge.retry_at = self.now;
                }
                self.applier.note_hinted(self.log.hinted());
                self.applier.forget_effect_flags(self.log.hinted().min(self.first_affordable(1)));
            }
            Completion::Retired(retirement) => {
                self.maintenance.retiring = false;
                self.maintenance.check_at = self.now;
                self.node.compacted(retirement.last());
                self.applier.forget_effect_flags(self.log.first() - 1);
            }
            Completion::Merged(_) => {
                self.note_merged_inputs();
                self.maintenance.merge.running = false;
                self.maintenance.check_at = self.now;
            }
            Completion::Forgotten => {
                self.maintenance.discards = self.maintenance.discards.saturating_sub(1);
                if self.maintenance.discards == 0 {
                    self.maintenance.discarding_bytes = 0;
                }
                self.maintenance.retry_hint_now();
                if self.space().is_tight() {
                    self.maintenance.check_at = self.now;
                }
            }
            Completion::Installed => self.on_installed(),
            Completion::Healed(ids) => {
                self.actions.discard.add(Discarded::put_aside(ids));
                self.maintenance.clearing_floor = false;
                self.node.set_floor(EntryId::default());
                log::info!(
                    target: "repaired",
                    "this node's log is complete again: it was refilled from the other nodes"
                );
            }
            _ => {}
        }
    }

    /// Handles a merge that failed because of a corrupt file or a full disk.
    pub(crate) fn on_merge_failed(&mut self, corrupt_file: Option<&str>) {
        let retry = match corrupt_file {
            Some(file) => self.log.leave_unmerged(file),
            None => {
                self.log.merge_had_no_room();
                true
            }
        };
        self.maintenance.merge.failed(retry, self.now + self.limits.prepare_retry_ms);
    }

    /// Handles corruption found on this node. A leader must be able to read its whole log, so this node transfers
    /// leadership.
    pub(crate) fn on_corruption(&mut self, text: String) {
        if self.membership().is_sole_voter(self.node.id()) {
            // Only the text names the file, because the public `Event::Damaged` cannot get another field.
            self.maintenance.corrupt_through = self.maintenance.corrupt_through.max(self.log.end_of_file_in(&text));
        }
        self.maintenance.corruption = Some(text.into());
        self.node.set_damaged(true);
    }

    /// Requests the hint of the next segment. Hints are written one at a time, in log order.
    fn request_hint(&mut self) {
        if !self.maintenance.hint.may_begin(self.now) {
            return;
        }
        if self.log.next_hint_end().is_none_or(|last| self.withholds_hint_of(last)) {
            return;
        }
        if let Some(job) = self.log.next_hint(self.applier.applied()) {
            let (first, last) = job.range();
            self.actions.hint =
                Some(job.with_effects(self.applier.effects(first, last), self.applier.hash_after(last)));
            self.maintenance.hint.running = true;
        }
    }

    /// Periodically checks all files: requests scrubs and merges, and retires old segments from the log.
    fn check_files(&mut self) {
        // The next merge may need the space of the files that the history releases. It cannot release those of a
        // half-applied entry.
        if self.now < self.maintenance.check_at || self.applier.is_within_entry() {
            return;
        }
        let is_released = self.release_dropped_files();
        if !is_released {
            return;
        }
        self.maintenance.check_at = self.now + self.limits.merge_look_ms;
        self.request_scrub();
        (self.maintenance.file_bytes, self.maintenance.live_bytes) = self.log.file_bytes();
        self.maintenance.disk_bytes = self.log.disk_bytes();
        let counted_bytes = self.log.counted_bytes();
        self.actions.discard.add(self.log.take_unpinned());
        // A program that embeds the replica measures no disk, and need not report the end of a removal.
        if self.account.own.is_some() {
            self.maintenance.discarding_bytes += counted_bytes - self.log.counted_bytes();
        }
        let has_deletes = self.maintenance.reclaiming_space || self.gains_by_seal() || self.log.has_many_spares();
        self.maintenance.reclaiming_space = self.space().shortens_log(has_deletes);
        self.seal_if_quiet();
        self.update_log_release();
        self.forget_needless_merges_ahead();
        self.request_retirement();
        let are_hints_withheld = self.withholds_hints();
        self.log.set_hints_withheld(are_hints_withheld);
        let is_merging = self.request_merge();
        if !is_merging && self.maintenance.is_idle() && self.maintenance.discarding_bytes == 0 {
            self.unlock_garbage();
        }
        if self.space().is_tight() && (self.is_cleaning() || self.log.has_pinned_files()) {
            // No event says that a reader has released a file, or that a follower has caught up.
            self.maintenance.check_at = self.maintenance.check_at.min(self.now + CLEANING_CHECK_MS);
        }
    }

    /// Retires the next old segments from the log, one request at a time.
    fn request_retirement(&mut self) {
        if self.maintenance.retiring {
            return;
        }
        let needed = self.needed_log();
        let mut retain = self.limits.retain_log_bytes;
        if self.account.pressure == Pressure::Starved {
            retain = 0;
        } else if self.maintenance.reclaiming_space {
            retain = retain.min(self.log.least_retained());
        }
        let forced = self.log.next_retirement(0, needed.first_in_memory.max(self.maintenance.corrupt_through + 1));
        let released = || self.log.next_retirement(0, needed.first.min(self.last_released() + 1));
        if let Some(retirement) = forced.or_else(|| self.log.next_retirement(retain, needed.first)).or_else(released) {
            self.maintenance.retiring = true;
            self.actions.jobs.push(Job::Retire(retirement));
        }
    }

    /// Whether writes are too few to drive compaction. A full disk has rules of its own.
    fn is_quiet(&self) -> bool {
        self.now >= self.maintenance.quiet_at && !self.preparing.is_disk_full() && !self.withholds_hints()
    }

    /// Seals the last segment of a quiet log if much garbage can be collected only after its hint. The hint removes
    /// that garbage, so an idle node does this once. Each node decides for itself, because segments are local.
    fn seal_if_quiet(&mut self) {
        let is_worth_it = |log: &Log| log.garbage_awaiting_hint() >= log.grown_capacity / QUIET_GAIN_DIVISOR;
        if self.is_quiet() && self.log.prepared() > 0 && is_worth_it(&self.log) {
            self.seal_early();
        }
    }

    /// Seals the last segment if it can, and delays merges: before its hint is written, they would copy the garbage.
    pub(super) fn seal_early(&mut self) {
        let is_sealed = self.log.end_early();
        if is_sealed {
            self.maintenance.merge.retry_at = self.now + self.limits.merge_look_ms;
        }
    }

    /// Whether work goes on that may free space in a moment.
    pub(super) fn is_freeing_space(&self) -> bool {
        !self.maintenance.is_idle()
            || self.disk.write_since.is_some()
            || self.preparing.expects_spare(self.log.spares())
            || self.now < self.maintenance.progress_at + PROGRESS_INTERVALS * self.limits.merge_look_ms
    }

    /// Whether a tight disk should seal its last segment. Merges keep deleted values until the deletes have a hint.
    pub(super) fn gains_by_seal(&self) -> bool {
        if !self.space().is_tight() {
            return false;
        }
        let has_many_deletes = self.applier.store().deleted_bytes() >= self.log.usual_bytes() / FULL_DISK_GAIN_DIVISOR;
        // While a follower or a reader keeps the files, each seal would only waste the rest of a segment.
        has_many_deletes || (self.account.pressure == Pressure::Starved && !self.keeps_files_for_others())
    }

    /// Returns whether a merge has begun.
    fn request_merge(&mut self) -> bool {
        let is_tight = self.space().is_tight();
        let is_eager = is_tight || self.merges_ahead_of_snapshot() || self.shrinks_snapshot();
        if is_eager {
            self.log.void_filter_pass();
        }
        let awaits_discard = is_tight && self.maintenance.discarding_bytes > 0;
        if !self.maintenance.merge.may_begin(self.now) || self.pauses_merges_for_snapshot() || awaits_discard {
            return false;
        }
        let job = if is_eager { self.log.next_cleaning(self.cleaning_limits()) } else { self.log.next_merge(false) };
        let Some(mut job) = job.filter(|job| !self.defer_merge(job)) else { return false };
        if let Some(report) = self.space_report() {
            job.output_bytes_max = job.output_bytes_max.min(unsigned(report.floor + report.room.max(0) / 2));
        }
        self.maintenance.merge.running = true;
        self.count_merge_ahead();
        self.actions.merge = Some(job);
        true
    }

    /// Called when no merge gains anything. Lets merges reach the garbage that the last segment or a reader keeps.
    fn unlock_garbage(&mut self) {
        if self.gains_by_seal() && self.log.end_early() {
            return;
        }
        if self.is_out_of_room() && !self.log.is_hint_due(self.node.commit()) {
            self.log.revoke_pins();
        }
    }

    /// Whether removals lack room, and no commit waits for a snapshot of this node.
    pub(super) fn is_out_of_room(&self) -> bool {
        let lacks_room = self.space_report().is_some_and(|report| report.room < report.slack.min(report.exit / 2));
        lacks_room && self.has_working_majority()
    }

    /// Starts scrubbing at the file that `random` selects; a whole round follows. The position is not stored, so a node
    /// that restarts more often than a round takes would otherwise never reach its last files.
    pub(in crate::replica) fn start_scrub_at(&mut self, random: u64) {
        self.maintenance.scrub.after = self.log.scrub_start(random);
    }

    pub(crate) fn scrub_round_ms(&self) -> u64 {
        self.maintenance.scrub_round_ms(self.now)
    }

    /// Requests the next file of the scrubber's round. There is a pause between rounds.
    fn request_scrub(&mut self) {
        let scrub = &mut self.maintenance.scrub;
        if scrub.running || (scrub.after == 0 && self.now < scrub.next_round) {
            return;
        }
        if scrub.after == 0 {
            scrub.next_round = self.now + self.limits.scrub_round_ms;
            scrub.began = Some(self.now);
        }
        // Recovery has just checked the segments without a hint, so the first round skips them.
        let applied = if self.now >= self.limits.scrub_round_ms { self.applier.applied() } else { 0 };
        match self.log.next_scrub_up_to(scrub.after, applied) {
            Some((id, mut job)) => {
                // A quarter of the round is left for the pauses between files.
                job.needed_rate = self.log.disk_bytes() / (self.limits.scrub_round_ms / 4_000 * 3).max(1);
                scrub.running = true;
                scrub.after = id;
                self.actions.scrub = Some(job);
            }
            None => {
                scrub.after = 0;
                scrub.round_ms = scrub.began.take().map_or(0, |began| self.now - began);
            }
        }
    }

    /// Clears the vote floor once the durable log has reached it: the node then has all entries again that it ever
    /// acknowledged. Until then, persists the floor whenever it is lowered.
    fn update_vote_floor(&mut self) {
        let floor = self.node.floor();
        if floor.term == 0 {
            return;
        }
        let durable = self.node.durable();
        let position = self.node.outline().term_of(durable).map(|term| EntryId { term, index: durable });
        if !self.maintenance.clearing_floor && position.is_some_and(|position| position >= floor) {
            self.maintenance.clearing_floor = true;
            self.actions.jobs.push(Job::Heal);
        }
        // The old floor may be an estimate that no log can reach. After a restart, no leader of its term may be left to
        // correct it again.
        let stored_floor = *self.maintenance.stored_floor.get_or_insert(floor);
        if floor < stored_floor {
            self.maintenance.stored_floor = Some(floor);
            self.actions.jobs.push(Job::LowerFloor(floor));
        }
    }
}
