//! How nodes handle corrupt files.
//!
//! The scrubber reads old files. A running process records corruption in the manifest and restarts itself, without an operator. That start
//! repairs the log or quarantines it.

use std::collections::BTreeSet;

use apexkv::error::Error;
use apexkv::raft::{EntryId, Message};
use apexkv::replica::event::Event;
use apexkv::storage::log::jobs::Job;
use apexkv::storage::log::jobs::ScrubJob;

use crate::simulation::plan::{Death, MILLISECOND, SECOND, Time};
use crate::simulation::world::node::{Found, Member};
use crate::simulation::world::{What, World};

/// How long a process that exits because of corruption waits for the manifest to record it.
const REMEMBER_PATIENCE: Time = 2 * SECOND;
/// The downtime of a process that exited because of corruption.
const DOWN: Time = 200 * MILLISECOND;
/// A node may refuse to start only if one of these files is corrupt. Other nodes can replace everything else.
const IRREPLACEABLE: [&str; 5] = ["identity", "cluster", "hardstate", "manifest", "marks"];

/// The corruption that the simulator has injected into a node, tracked until it can no longer matter. The node then counts as intact: it
/// must be able to read all its data, and another node may be corrupted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Harm {
    /// The corrupt files that still exist.
    files: BTreeSet<String>,
    /// Whether a file was corrupted since the last quarantine, which justifies another one.
    untold: bool,
    /// Whether a file was corrupted since the node last surveyed its log for a repair.
    unseen: bool,
    /// Whether the manifest records corruption.
    distrusted: bool,
    /// Whether the log is quarantined and not refilled yet.
    aside: bool,
    /// The incarnation in which the last quarantine began.
    aside_since: u64,
    /// Whether the disk was wiped or restored, or has lost writes.
    pub(crate) older: bool,
}

impl Harm {
    pub(crate) fn is_any(&self) -> bool {
        self.older || self.aside || self.distrusted || !self.files.is_empty()
    }

    /// Whether the log is quarantined and not refilled yet.
    pub(crate) fn is_aside(&self) -> bool {
        self.aside
    }

    /// Records that a file is corrupt.
    pub(crate) fn hits(&mut self, file: &str) {
        self.files.insert(file.to_owned());
        (self.untold, self.unseen) = (true, true);
    }

    /// Records that the node has surveyed its log for a repair.
    pub(crate) fn surveyed(&mut self) {
        self.unseen = false;
    }

    /// Whether the node may refuse to start.
    pub(crate) fn is_irreplaceable(&self) -> bool {
        self.older || self.files.iter().any(|file| IRREPLACEABLE.contains(&file.as_str()))
    }
}

impl Member {
    /// Returns the last entry that a corrupt node believes it held, if it is repairing or refilling its log and has no other corruption.
    pub(crate) fn believed_end(&self) -> Option<EntryId> {
        let Some(process) = &self.process else {
            // The next survey may find less than this one.
            return self.repairing.as_ref()?.last().filter(|_| !self.harm.unseen && !self.harm.is_irreplaceable());
        };
        let is_stored = process.jobs.is_empty() && process.running.is_none();
        let sound = self.harm.files.is_empty() && !self.harm.distrusted && !self.harm.older;
        (self.harm.aside && sound && is_stored).then(|| process.replica.node().floor())
    }

    /// Forgets the corruption in files that no longer exist.
    fn forget_lost_files(&mut self) {
        let names = self.disk.list().unwrap_or_default();
        self.harm.files.retain(|file| names.contains(file));
        self.harm.untold &= self.harm.is_any();
    }
}

impl World {
    /// Whether a node's files may be corrupted now. A majority must stay intact, unless the plan corrupts all disks.
    pub(crate) fn may_harm(&mut self, node: usize) -> bool {
        self.members.iter_mut().filter(|member| !member.gone && member.is_damaged()).for_each(Member::forget_lost_files);
        let others = self.members.iter().enumerate().filter(|(other, member)| *other != node && member.is_damaged()).count();
        // In a two-node cluster, each node has all committed entries.
        let may = match self.plan.changes {
            true => self.may_lose(node),
            false => self.plan.harms_all || others + 1 + self.plan.majority() <= self.plan.nodes || self.plan.nodes == 2 && others == 0,
        };
        self.counts.spared += u64::from(!may);
        if may && self.members[node].harm.aside {
            self.counts.harmed_while_aside += 1;
        }
        may
    }

    // ---- start ----

    /// Records a start. `quarantined` means that it quarantined the log, and `guessed` that the vote floor is beyond all entries that the
    /// log ever had.
    pub(crate) fn note_repair(&mut self, node: usize, found: &Found, put_aside: bool, guessed: bool) {
        let member = &mut self.members[node];
        let before = member.harm.aside;
        if put_aside {
            // A stale copy of a quarantined log ends earlier, and its floor covers the rest too.
            assert!(
                member.harm.untold || member.harm.older,
                "{node} quarantines its log up to {}, although nothing has happened to its files",
                found.floor
            );
            self.counts.quarantines += u64::from(member.harm.untold);
            self.counts.quarantines_again += u64::from(member.harm.untold && before);
            self.counts.floors_guessed += u64::from(guessed);
            (member.harm.untold, member.harm.distrusted, member.harm.aside_since) = (false, false, member.lives);
        }
        member.harm.aside = found.floor.term > 0;
        if before && !member.harm.aside {
            self.counts.heals += 1;
        }
        member.forget_lost_files();
    }

    /// Records that a repair has restored all lost entries.
    pub(crate) fn repaired(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.harm.distrusted = false;
        member.forget_lost_files();
    }

    /// Records that the log has reached its vote floor.
    pub(crate) fn healed(&mut self, node: usize) {
        let member = &mut self.members[node];
        if member.process.is_none() {
            return;
        }
        self.counts.heals += 1;
        let by_snapshot = std::mem::take(&mut member.filled_by_snapshot);
        self.counts.healed_by_snapshot += u64::from(by_snapshot);
        self.counts.healed_by_log += u64::from(!by_snapshot);
        member.harm.aside = false;
        member.forget_lost_files();
    }

    /// Whether a duplicated message is too old to deliver.
    ///
    /// Real links deliver nothing from a process that has been replaced. Its acknowledgements could name entries that are now quarantined,
    /// and a node with a quarantined log relies on the current leader.
    pub(crate) fn is_outdated(&self, from: usize, to: usize, life: u64) -> bool {
        life < self.members[from].harm.aside_since || self.members[to].harm.aside && life != self.members[from].lives
    }

    // ---- corruption found at run time ----

    /// Gives the scrubber a file to read.
    pub(crate) fn begin_scrub(&mut self, node: usize, job: ScrubJob) {
        let time = self.disk_time(node, self.plan.prepare);
        let Some(process) = &mut self.members[node].process else { return };
        assert!(process.scrubbing.is_none(), "{node} scrubs {:?} while another scrub is running", job.file());
        process.scrubbing = Some(job);
        let life = process.life;
        self.schedule(self.now + time, What::Scrubbed { node, life });
    }

    /// Completes the scrubber's current job.
    pub(crate) fn scrubbed(&mut self, node: usize, life: u64) {
        let hung = self.members[node].hung_until;
        if self.now < hung {
            return self.schedule(hung, What::Scrubbed { node, life });
        }
        let member = &mut self.members[node];
        let Some(process) = member.process.as_mut().filter(|process| process.life == life) else { return };
        let Some(job) = process.scrubbing.take() else { return };
        let damage = process.scrubber.scrub(&job, &mut |_| {}).err();
        self.counts.scrubs += 1;
        process.inbox.push(Event::Scrubbed);
        self.rouse(node);
        if let Some(error) = damage {
            self.counts.scrub_finds += 1;
            self.finds_damage(node, &error);
        }
    }

    /// Reports corruption to a running process, which continues until the other nodes can repair it.
    pub(crate) fn finds_damage(&mut self, node: usize, error: &Error) {
        assert!(self.members[node].is_damaged(), "{node} finds corruption on an intact disk: {error}");
        let Some(process) = &self.members[node].process else { return };
        process.inbox.push(Event::Damaged(error.to_string()));
        self.rouse(node);
        self.distrust(node);
    }

    fn distrust(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.harm.distrusted = true;
        if let Some(process) = &mut member.process {
            process.jobs.push_back(Job::Distrust);
        }
        self.begin_job(node);
    }

    /// Lets a process exit because of an error on one of its links. It first records any corruption, unless that takes too long.
    pub(crate) fn fatal_link(&mut self, node: usize, error: &Error) {
        if !matches!(error, Error::Corrupt { .. }) {
            return self.fatal(node, error);
        }
        assert!(self.members[node].is_damaged(), "{node} hits corruption on an intact disk: {error}");
        let Some(process) = self.members[node].process.as_mut().filter(|process| !process.ending) else { return };
        process.ending = true;
        let life = process.life;
        self.counts.damage_met += 1;
        self.distrust(node);
        self.schedule(self.now + REMEMBER_PATIENCE, What::Ended { node, life });
    }

    /// Lets a waiting process exit, now that the manifest records its corruption.
    pub(crate) fn distrusted(&mut self, node: usize) {
        if let Some(process) = self.members[node].process.as_ref().filter(|process| process.ending) {
            let life = process.life;
            self.schedule(self.now, What::Ended { node, life });
        }
    }

    /// Kills a process that hit corruption.
    pub(crate) fn ended_over_damage(&mut self, node: usize, life: u64) {
        if self.alive(node, life) {
            self.die(node, Death::Kill, Some(DOWN));
        }
    }

    // ---- votes ----

    /// Counts the votes of a node whose log is quarantined.
    pub(crate) fn count_vote(&mut self, node: usize, message: &Message) {
        if self.members[node].harm.aside && matches!(message, Message::VoteReply { granted: true }) {
            self.counts.votes_aside += 1;
        }
    }

    /// Counts the candidates that a node refuses only because of its vote floor.
    pub(crate) fn count_refusal(&mut self, node: usize, message: &Message) {
        let Some(process) = &self.members[node].process else { return };
        let core = process.replica.node();
        if let Message::PreVote { last, .. } | Message::Vote { last, .. } = message
            && *last >= core.last()
            && *last < core.floor()
        {
            self.counts.refused_for_floor += 1;
        }
    }
}
