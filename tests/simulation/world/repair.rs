//! How nodes handle corrupt files.
//!
//! The scrubber reads old files. A running process records corruption in the manifest and restarts itself, without an
//! operator. That start repairs the log or quarantines it.

use std::collections::BTreeSet;

use apexkv::error::Error;
use apexkv::raft::{EntryId, Message};
use apexkv::replica::event::Event;
use apexkv::storage::log::jobs::{Job, ScrubJob};

use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::node::{RecoveredState, SimulatedNode};
use crate::simulation::world::{ProcessEvent, World};

/// How long a process that exits because of corruption waits for the manifest to record it.
const RECORD_TIMEOUT: Time = 2 * SECOND;
/// The downtime of a process that exited because of corruption.
pub(super) const DOWN: Time = 200 * MILLISECOND;
/// A node may refuse to start only if one of these files is corrupt. Other nodes can replace everything else.
const IRREPLACEABLE: [&str; 5] = ["identity", "cluster", "hardstate", "manifest", "marks"];

/// The corruption that the simulator has injected into a node, tracked until it can no longer matter. The node then
/// counts as intact: it must be able to read all its data, and another node may be corrupted.
#[derive(Clone, Debug, Default)]
pub(crate) struct InjectedCorruption {
    /// The corrupt files that still exist.
    files: BTreeSet<String>,
    /// Whether a file was corrupted since the last quarantine, which justifies another one.
    since_quarantine: bool,
    /// Whether a file was corrupted since the node last surveyed its log for a repair.
    since_survey: bool,
    /// Whether the manifest records corruption.
    in_manifest: bool,
    /// Whether the log is quarantined and not refilled yet.
    quarantined: bool,
    /// Whether the last process has issued the job that drops all files. That is no corruption.
    pub(super) may_have_dropped: bool,
    /// The incarnation in which the log was last quarantined or dropped.
    quarantined_since: u64,
    /// Whether the disk was wiped or restored, or has lost writes.
    pub(crate) stale: bool,
}

impl InjectedCorruption {
    pub(crate) fn is_any(&self) -> bool {
        self.stale || self.quarantined || self.in_manifest || !self.files.is_empty()
    }

    /// Whether the log is quarantined and not refilled yet.
    pub(crate) fn is_quarantined(&self) -> bool {
        self.quarantined
    }

    /// Records that a file is corrupt.
    pub(crate) fn add_file(&mut self, file: &str) {
        self.files.insert(file.to_owned());
        (self.since_quarantine, self.since_survey) = (true, true);
    }

    /// Records that the node has surveyed its log for a repair.
    pub(crate) fn surveyed(&mut self) {
        self.since_survey = false;
    }

    /// Whether the node may refuse to start.
    pub(crate) fn is_irreplaceable(&self) -> bool {
        self.stale || self.files.iter().any(|file| IRREPLACEABLE.contains(&file.as_str()))
    }
}

impl SimulatedNode {
    /// Returns the last entry that a corrupt node believes it held, if it is repairing or refilling its log and has no
    /// other corruption.
    pub(crate) fn believed_end(&self) -> Option<EntryId> {
        let Some(process) = &self.process else {
            // The next survey may find less than this one.
            return self
                .repairing
                .as_ref()?
                .last()
                .filter(|_| !self.corruption.since_survey && !self.corruption.is_irreplaceable());
        };
        let is_stored = process.jobs.is_empty() && process.running.is_none();
        let intact = self.corruption.files.is_empty() && !self.corruption.in_manifest && !self.corruption.stale;
        (self.corruption.quarantined && intact && is_stored).then(|| process.replica().node().floor())
    }

    /// Forgets the corruption in files that no longer exist.
    fn forget_lost_files(&mut self) {
        let names = self.disk.list().unwrap_or_default();
        self.corruption.files.retain(|file| names.contains(file));
        self.corruption.since_quarantine &= self.corruption.is_any();
    }
}

impl World {
    /// Whether a node's files may be corrupted now. A majority must stay intact, unless the plan corrupts all disks.
    pub(crate) fn may_corrupt(&mut self, node: usize) -> bool {
        self.members
            .iter_mut()
            .filter(|member| !member.gone && member.is_corrupt())
            .for_each(SimulatedNode::forget_lost_files);
        let others =
            self.members.iter().enumerate().filter(|(other, member)| *other != node && member.is_corrupt()).count();
        // In a two-node cluster, each node has all committed entries.
        let may = match self.plan.changes {
            true => self.may_lose(node),
            false => {
                self.plan.corrupts_all
                    || others + 1 + self.plan.majority() <= self.plan.nodes
                    || self.plan.nodes == 2 && others == 0
            }
        };
        self.counts.corruption_skipped += u64::from(!may);
        if may && self.members[node].corruption.quarantined {
            self.counts.corrupted_in_quarantine += 1;
        }
        may
    }

    // ---- start ----

    /// Records a start. `quarantined` means that it quarantined the log, and `guessed` that the vote floor is beyond
    /// all entries that the log ever had.
    pub(crate) fn note_repair(&mut self, node: usize, found: &RecoveredState, quarantined: bool, guessed: bool) {
        let member = &mut self.members[node];
        let before = member.corruption.quarantined;
        let may_have_dropped = std::mem::take(&mut member.corruption.may_have_dropped);
        if quarantined && may_have_dropped && !found.has_quarantined_files {
            member.corruption.in_manifest = false;
            member.corruption.quarantined_since = member.incarnations;
        } else if quarantined {
            // A stale copy of a quarantined log ends earlier, and its floor covers the rest too.
            assert!(
                member.corruption.since_quarantine || member.corruption.stale,
                "{node} quarantines its log up to {}, although nothing has happened to its files",
                found.floor
            );
            self.counts.quarantines += u64::from(member.corruption.since_quarantine);
            self.counts.quarantines_again += u64::from(member.corruption.since_quarantine && before);
            self.counts.floors_guessed += u64::from(guessed);
            (member.corruption.since_quarantine, member.corruption.in_manifest, member.corruption.quarantined_since) =
                (false, false, member.incarnations);
        }
        member.corruption.quarantined = found.has_quarantined_files;
        if before && !member.corruption.quarantined {
            self.counts.heals += 1;
        }
        member.forget_lost_files();
    }

    /// Records that a repair has restored all lost entries.
    pub(crate) fn repaired(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.corruption.in_manifest = false;
        member.forget_lost_files();
    }

    /// Records that the log has reached its vote floor.
    pub(crate) fn healed(&mut self, node: usize) {
        let member = &mut self.members[node];
        self.counts.heals += 1;
        let by_snapshot = std::mem::take(&mut member.filled_by_snapshot);
        self.counts.healed_by_snapshot += u64::from(by_snapshot);
        self.counts.healed_by_log += u64::from(!by_snapshot);
        member.corruption.quarantined = false;
        member.forget_lost_files();
    }

    /// Whether a duplicated message is too old to deliver.
    ///
    /// Real links deliver nothing from a process that has been replaced. Its acknowledgements could name entries that
    /// are now quarantined, and a node with a quarantined log relies on the current leader.
    pub(crate) fn is_outdated(&self, from: usize, to: usize, incarnation: u64) -> bool {
        let receiver = &self.members[to];
        let has_floor = receiver.process.as_ref().is_some_and(|process| process.position.latest().floor.term > 0);
        incarnation < self.members[from].corruption.quarantined_since
            || (receiver.corruption.quarantined || has_floor) && incarnation != self.members[from].incarnations
    }

    // ---- corruption found at run time ----

    /// Gives the scrubber a file to read.
    pub(crate) fn begin_scrub(&mut self, node: usize, job: ScrubJob) {
        let time = self.disk_time(node, self.plan.prepare);
        let Some(process) = &mut self.members[node].process else { return };
        assert!(process.scrubbing.is_none(), "{node} scrubs {:?} while another scrub is running", job.file());
        process.scrubbing = Some(job);
        self.schedule_on(node, self.now + time, ProcessEvent::Scrubbed);
    }

    /// Completes the scrubber's current job.
    pub(crate) fn scrubbed(&mut self, node: usize) {
        let process = self.members[node].running_mut();
        let Some(job) = process.scrubbing.take() else { return };
        let corruption = process.scrubber.scrub(&job, &mut |_| {}).err();
        self.counts.scrubs += 1;
        self.post(node, Event::Scrubbed);
        if let Some(error) = corruption {
            self.counts.scrub_finds += 1;
            self.report_corruption(node, &error);
        }
    }

    /// Reports corruption to a running process, which continues until the other nodes can repair it.
    pub(crate) fn report_corruption(&mut self, node: usize, error: &Error) {
        assert!(self.members[node].is_corrupt(), "{node} finds corruption on an intact disk: {error}");
        self.post(node, Event::Damaged(error.to_string()));
        self.record_corruption(node);
    }

    fn record_corruption(&mut self, node: usize) {
        self.members[node].corruption.in_manifest = true;
        self.queue_job(node, Job::Distrust);
    }

    /// Lets a process exit because of an error on one of its links. It first records any corruption, unless that takes
    /// too long.
    pub(crate) fn fatal_link(&mut self, node: usize, error: &Error) {
        if !matches!(error, Error::Corrupt { .. }) {
            return self.fatal(node, error);
        }
        assert!(self.members[node].is_corrupt(), "{node} hits corruption on an intact disk: {error}");
        let Some(process) = self.members[node].process.as_mut().filter(|process| !process.exiting) else { return };
        process.exiting = true;
        self.counts.link_corruptions += 1;
        self.record_corruption(node);
        self.schedule_on(node, self.now + RECORD_TIMEOUT, ProcessEvent::ExitOnCorruption);
    }

    /// Lets a waiting process exit, now that the manifest records its corruption.
    pub(crate) fn corruption_recorded(&mut self, node: usize) {
        if self.members[node].process.as_ref().is_some_and(|process| process.exiting) {
            self.schedule_on(node, self.now, ProcessEvent::ExitOnCorruption);
        }
    }

    // ---- votes ----

    /// Counts the votes of a node whose log is quarantined.
    pub(crate) fn count_vote(&mut self, node: usize, message: &Message) {
        if self.members[node].corruption.quarantined && matches!(message, Message::VoteReply { granted: true }) {
            self.counts.votes_in_quarantine += 1;
        }
    }

    /// Counts the candidates that a node refuses only because of its vote floor.
    pub(crate) fn count_refusal(&mut self, node: usize, message: &Message) {
        let Some(process) = &self.members[node].process else { return };
        let core = process.replica().node();
        if let Message::PreVote { last, .. } | Message::Vote { last, .. } = message
            && *last >= core.last()
            && *last < core.floor()
        {
            self.counts.refused_for_floor += 1;
        }
    }
}
