//! The lifecycle of a node's process: start, wake-ups of the Raft thread, jobs of the disk threads, and death.
//!
//! The seed determines the order of the work, and how much of it is done when the process dies.

use crate::simulation::world::follower_reads::ReadStep;

use apexkv::error::{Error, Result};
use apexkv::replica::actions::Actions;
use apexkv::replica::control::Control;
use apexkv::replica::event::{Event, send_control};
use apexkv::server::raft_host::TurnWork;
use apexkv::server::raft_turn::Exit;
use apexkv::storage::disk::simulated::CrashPolicy;
use apexkv::storage::log::jobs::{Completion, Job};
use apexkv::storage::log::writer::LogWriter;

use crate::simulation::oracles::Oracle;
use crate::simulation::plan::{Death, MILLISECOND, SECOND, Time};
use crate::simulation::world::log_repair::REQUEST_TIME;
use crate::simulation::world::node::{MergerJob, NodeProcess, RecoveredState, StartOutcome, WriterJob, start};
use crate::simulation::world::{ProcessEvent, SimEvent, World};

/// How long a leader without admission control waits for a successor when it is asked to stop.
const HANDOVER_TIMEOUT: Time = SECOND;
/// How often a node persists changed peer watermarks.
const WATERMARKS_EVERY: Time = SECOND;

impl World {
    // ---- start and death ----

    /// Starts a node's process if it is down. A node that refuses to start on corrupt files stays down.
    pub(crate) fn start(&mut self, node: usize) {
        let member = &mut self.members[node];
        if member.process.is_some() || member.repairing.is_some() || member.gone {
            return;
        }
        member.is_held_down = false;
        member.powered = true;
        member.incarnations += 1;
        if member.wiped {
            return self.start_wiped(node);
        }
        self.interrupt_removal(node);
        let seed = self.random.number();
        match start(self, node, seed) {
            Ok(StartOutcome::Running(begun)) => self.has_started(node, begun.0, begun.1),
            Ok(StartOutcome::Corrupt(repairing)) => self.begin_repair(node, repairing),
            Err(error) => self.not_started(node, &error),
        }
    }

    /// Puts a process that has opened its log into service.
    pub(crate) fn has_started(&mut self, node: usize, process: NodeProcess, found: RecoveredState) {
        self.counts.starts += 1;
        self.oracle.levels.supported.extend(process.has_new_release.then_some(node));
        let rolled_back = self.is_rolled_back(node, &found);
        if !rolled_back && self.is_observed(node) {
            let guessed = self.oracle.never_reached(node, found.floor);
            let quarantined = self.oracle.started(node, &found);
            self.note_repair(node, &found, quarantined, guessed);
        }
        let now = self.now;
        let member = &mut self.members[node];
        member.process = Some(process);
        if self.interrupted.remove(&node).is_some() {
            member.disk.clear_faults();
        }
        member.clock = (0, now, member.clock.2);
        self.measure_spare_room(node);
        self.connect_pipelines(node);
        if self.plan.has_follower_reads {
            self.schedule_read_step(node, 0, ReadStep::Read);
        }
        if self.plan.drains || self.plan.scarcity.is_some() || self.plan.freezes_faults {
            self.schedule_on(node, self.now, ProcessEvent::Vitals);
        }
        if rolled_back {
            self.look_for_witnesses(node);
        }
        self.trace.note(&[1, node as u64, found.hard_state.term, found.terms.len() as u64]);
        for (peer, class) in self.links_of(node) {
            let pause = self.random.below(3 * MILLISECOND);
            self.dial_later(node, peer, class, pause);
        }
        self.schedule_on(node, self.now + WATERMARKS_EVERY, ProcessEvent::FlushWatermarks);
        self.wake_soon(node);
    }

    pub(crate) fn not_started(&mut self, node: usize, error: &Error) {
        let member = &mut self.members[node];
        self.trace.note(&[2, node as u64]);
        if member.disk.is_off() {
            let (death, down) = self.interrupted.remove(&node).unwrap_or((Death::Tear, 100 * MILLISECOND));
            self.members[node].disk.clear_faults();
            self.end_disk(node, death);
            self.schedule(self.now + down, SimEvent::Start(node));
        } else if self.failing.remove(&node) {
            member.disk.clear_faults();
            member.disk.kill();
            self.schedule(self.now + 100 * MILLISECOND, SimEvent::Start(node));
        } else if member.may_be_full(self.now) && is_shortage(error) {
            // The node must persist what it knows about its corrupt log before it can continue.
            assert!(member.is_corrupt(), "{node} needs space to start: {error}");
            member.disk.kill();
            self.schedule(self.now + 100 * MILLISECOND, SimEvent::Start(node));
        } else {
            assert!(member.is_corrupt(), "{node} refuses to start: {error}");
            assert!(matches!(error, Error::Corrupt { .. } | Error::Io { .. }), "{node} refuses to start: {error}");
            let repairable = !member.corruption.is_irreplaceable();
            assert!(
                !repairable,
                "{node} refuses to start, although others have all that is corrupt, {:?}: {error}",
                member.corruption
            );
            member.disk.kill();
            member.gone = true;
            self.counts.starts_refused += 1;
        }
    }

    /// Kills a node's process, even during a repair. The node restarts after `down`, or stays down if that is `None`.
    pub(crate) fn die(&mut self, node: usize, death: Death, down: Option<Time>) {
        let is_running = self.members[node].process.is_some();
        if is_running {
            self.counts.partial_power_cuts += u64::from(death != Death::Kill && self.is_partial(node));
            self.interrupt_disk_work(node);
        } else if self.members[node].repairing.is_none() {
            return;
        }
        self.failing.remove(&node);
        self.members[node].disk.clear_faults();
        // Detach the disk before the process is dropped, because a dying process cleans nothing up.
        self.end_disk(node, death);
        self.members[node].process = None;
        self.members[node].repairing = None;
        if is_running {
            self.oracle.exited(node);
            self.hang_up_all(node);
            self.end_transfers_of(node);
            self.close_links_of(node, death);
            self.trace.note(&[5, node as u64]);
        }
        self.members[node].powered = death == Death::Kill;
        self.members[node].paused_until = 0;
        if let Some(down) = down {
            self.schedule(self.now + down, SimEvent::Start(node));
        }
    }

    /// Kills a node's process. The node stays down until the next call of [`Self::start`].
    pub(crate) fn hold_down(&mut self, node: usize) {
        self.die(node, Death::Kill, None);
        self.members[node].is_held_down = true;
    }

    /// Kills a node's process, and takes the node out of service.
    pub(crate) fn retire(&mut self, node: usize) {
        self.die(node, Death::Kill, None);
        self.members[node].gone = true;
    }

    pub(crate) fn end_disk(&mut self, node: usize, death: Death) {
        let disk = &self.members[node].disk;
        match death {
            Death::Kill => disk.kill(),
            Death::LoseAll => disk.crash(&CrashPolicy::LoseAll),
            Death::Tear => disk.crash(&CrashPolicy::Random),
            Death::KeepAll => disk.crash(&CrashPolicy::KeepAll),
        }
    }

    /// Lets a process exit after a fatal error.
    pub(crate) fn fatal(&mut self, node: usize, error: &Error) {
        let known = self.failing.remove(&node) || self.members[node].is_corrupt();
        assert!(known, "{node} exits without a disk fault: {error}");
        self.counts.fatal += 1;
        self.die(node, Death::Kill, Some(200 * MILLISECOND));
    }

    /// Interrupts the disk threads of a dying process: their work is done, partly done, or not started.
    fn interrupt_disk_work(&mut self, node: usize) {
        let partly = self.random.per_mille(700);
        let operations = 1 + self.random.below(4);
        let prepared = 1 + self.random.below(7);
        let hinted = 1 + self.random.below(5);
        let merged = 1 + self.random.below(25);
        let received = 1 + self.random.below(8);
        let is_observed = self.is_observed(node);
        let member = &mut self.members[node];
        let Some(process) = member.process.as_mut().filter(|_| partly) else { return };
        let disk = &member.disk;
        let cut_power_at = |operation| {
            disk.clear_faults();
            disk.power_off_at(operation);
        };
        if let Some(WriterJob::Before(job)) = process.running.take() {
            self.counts.jobs_interrupted += 1;
            // A marker takes two more writes and a sync.
            let has_marker = matches!(&job, Job::Batch(batch) if batch.has_marker());
            self.counts.marked_batches_interrupted += u64::from(has_marker);
            cut_power_at(if has_marker { operations + prepared % 3 } else { operations });
            let oracle = is_observed.then_some(&mut self.oracle);
            let _ = run_observed(node, &mut process.writer, job, oracle);
        }
        if !disk.is_off()
            && let Some(bytes) = process.preparing.take()
        {
            cut_power_at(prepared);
            let _ = process.preparer.prepare(bytes);
        }
        if !disk.is_off()
            && let Some(job) = process.hinting.take()
        {
            cut_power_at(hinted);
            let _ = process.hinter.make(&job);
        }
        if !disk.is_off()
            && let (Some(merger), Some(job)) = (&process.merger, process.merger_jobs.pop_front())
        {
            cut_power_at(merged);
            match job {
                MergerJob::Merge(job) => drop(merger.merge(&job, &mut |_| {})),
                MergerJob::Discard(files) => drop(merger.discard(files)),
            }
        }
        if !disk.is_off()
            && let Some(arriving) = process.arriving.take()
        {
            cut_power_at(received);
            drop(arriving.writer.finish(process.replica().membership_entry().clone()));
        }
    }

    // ---- the Raft thread ----

    /// Sends an event to a node's Raft thread, unless the node is down.
    pub(crate) fn post(&mut self, node: usize, event: Event<u64>) {
        let Some(process) = &self.members[node].process else { return };
        process.inbox.push(event);
        self.wake_soon(node);
    }

    pub(crate) fn post_control(&mut self, node: usize, control: Control) {
        let Some(process) = &self.members[node].process else { return };
        send_control(&process.inbox.first, &process.read_queue, control);
        self.wake_soon(node);
    }

    /// Tells the Raft thread of a running node that its ReadIndex queue has work.
    pub(crate) fn post_reads(&mut self, node: usize) {
        self.post(node, Event::Reads(self.members[node].running().read_queue.clone()));
    }

    /// Wakes a node's Raft thread after a short delay, because its inbox has an event.
    pub(crate) fn wake_soon(&mut self, node: usize) {
        let delay = self.random.between(self.plan.wake);
        self.wake_by(node, self.now + delay);
    }

    pub(super) fn wake_by(&mut self, node: usize, at: Time) {
        let Some(process) = &mut self.members[node].process else { return };
        if process.wake_at.is_none_or(|due| due > at) {
            process.wake_at = Some(at);
            self.schedule_on(node, at, ProcessEvent::Wake);
        }
    }

    /// Runs one turn of a Raft thread, if this wake-up is still the current one.
    pub(crate) fn wake(&mut self, node: usize) {
        let process = self.members[node].running_mut();
        if process.wake_at == Some(self.now) {
            process.wake_at = None;
            self.turn(node);
        }
    }

    pub(super) fn carry_out(&mut self, node: usize, work: TurnWork<u64>) {
        let TurnWork { actions, read_lease_messages, .. } = work;
        let Actions { fatal, send, notes, jobs, prepare, hint, merge, scrub, snapshots, discard, replies, .. } =
            actions;
        let (ask_peers, restart) = (actions.ask_peers, actions.begin_anew);
        if let Some(error) = fatal {
            return self.fatal(node, &error);
        }
        self.note_pipelined_refusals(&replies);
        let intact = self.members[node].rolled_back.is_none();
        for job in &jobs {
            let Job::Install(installation) = job else { continue };
            assert!(intact, "{node} installs a snapshot, although it was rolled back");
            if installation.only_drops_files() {
                self.drops_files(node, installation.last);
            } else {
                self.oracle.installs(node, installation.last);
            }
        }
        let Some(process) = &mut self.members[node].process else { return };
        let incarnation = process.incarnation;
        if jobs.iter().any(|job| matches!(job, Job::Batch(batch) if batch.starts_segment_without_fill())) {
            assert!(self.oracle.levels.raised_at.is_some(), "{node} writes to a segment without fill at level 1");
            self.counts.segments_without_fill += 1;
        }
        process.jobs.extend(jobs);
        process.requests.extend(prepare);
        if let Some(job) = hint {
            assert!(process.hinting.is_none(), "{node} asks for a hint of {:?} while it makes one", job.range());
            process.hinting = Some(job);
            let time = self.disk_time(node, self.plan.prepare);
            self.schedule_on(node, self.now + time, ProcessEvent::Hinted);
        }
        if let Some(job) = merge {
            self.queue_merger_job(node, MergerJob::Merge(job));
        }
        if let Some(job) = scrub {
            self.begin_scrub(node, job);
        }
        for outgoing in send {
            self.send(node, outgoing);
        }
        for (peer, note) in notes {
            self.send_note(node, peer, &note);
        }
        for (peer, message) in read_lease_messages {
            self.send_read_lease_message(node, peer, &message);
        }
        for snapshot in snapshots {
            self.send_snapshot(node, snapshot);
        }
        if !discard.is_empty() {
            self.queue_merger_job(node, MergerJob::Discard(discard));
        }
        if !self.alive(node, incarnation) {
            return;
        }
        self.begin_job(node);
        self.begin_preparing(node);
        self.send_outcomes(node, replies);
        if ask_peers {
            let time = self.random.spread(REQUEST_TIME);
            self.schedule_on(node, self.now + time, ProcessEvent::AskPeers);
        }
        if restart {
            let corrupt = self.members[node]
                .process
                .as_ref()
                .is_some_and(|process| process.replica().position().damage.is_some());
            self.counts.restarts_for_repair += u64::from(corrupt);
            self.die(node, Death::Kill, Some(self.plan.large_store.map_or(MILLISECOND, |plan| plan.loading)));
        }
    }

    pub(crate) fn alive(&self, node: usize, incarnation: u64) -> bool {
        self.members[node].process.as_ref().is_some_and(|process| process.incarnation == incarnation)
    }

    pub(super) fn stop_if_asked(&mut self, node: usize) {
        let Some(process) = &self.members[node].process else { return };
        let Some((since, down)) = process.stopping else { return };
        let has_stopped = match self.plan.admission_control {
            true => process.driver().exit() == Some(Exit::Stop),
            false => !process.replica().is_leader() || self.plan.nodes < 2 || self.now > since + HANDOVER_TIMEOUT,
        };
        if has_stopped {
            self.die(node, Death::Kill, Some(down));
        }
    }

    // ---- the disk threads ----

    pub(crate) fn disk_time(&mut self, node: usize, usual: (Time, Time)) -> Time {
        let time = self.random.spread(usual);
        let member = &self.members[node];
        time + if self.now < member.slow_until { member.slow_extra } else { 0 }
    }

    /// Queues a job for the log writer of a running node.
    pub(crate) fn queue_job(&mut self, node: usize, job: Job) {
        self.members[node].running_mut().jobs.push_back(job);
        self.begin_job(node);
    }

    fn begin_job(&mut self, node: usize) {
        let early = self.random.per_mille(250);
        let time = self.disk_time(node, self.plan.sync);
        let Some(process) = &mut self.members[node].process else { return };
        if process.running.is_some() {
            return;
        }
        let Some(job) = process.jobs.pop_front() else { return };
        process.running = Some(WriterJob::Before(job));
        if early && self.members[node].hung_until <= self.now {
            self.run_job(node);
        }
        self.schedule_on(node, self.now + time, ProcessEvent::JobDone);
    }

    /// Runs the log writer's current job on the disk.
    fn run_job(&mut self, node: usize) {
        let oracle = self.is_observed(node).then_some(&mut self.oracle);
        let process = self.members[node].running_mut();
        match process.running.take() {
            Some(WriterJob::Before(job)) => match run_observed(node, &mut process.writer, job, oracle) {
                Ok(completion) => process.running = Some(WriterJob::Done(completion)),
                Err(error) => self.fatal(node, &error),
            },
            other => process.running = other,
        }
    }

    /// Completes the log writer's current job, and reports it to the Raft thread.
    pub(crate) fn job_done(&mut self, node: usize) {
        let hung = self.members[node].hung_until;
        if self.now < hung {
            return self.schedule_on(node, hung, ProcessEvent::JobDone);
        }
        self.run_job(node);
        let member = &mut self.members[node];
        let Some(process) = &mut member.process else { return };
        if let Some(WriterJob::Done(completion)) = process.running.take() {
            self.counts.syncs += 1;
            match completion {
                Completion::Retired(_) => self.counts.retirements += 1,
                Completion::Installed => {
                    self.counts.installations += 1;
                    member.filled_by_snapshot |= process.replica().node().floor().term > 0;
                }
                _ => {}
            }
            let (healed, distrusted) =
                (matches!(completion, Completion::Healed(_)), matches!(completion, Completion::Distrusted));
            process.inbox.push(Event::Disk(completion));
            if healed {
                self.healed(node);
            } else if distrusted {
                self.corruption_recorded(node);
            }
            self.wake_soon(node);
            self.begin_job(node);
        }
    }

    /// Reports the log to the peers, and persists changed peer watermarks.
    pub(crate) fn flush_watermarks(&mut self, node: usize) {
        let hung = self.members[node].hung_until;
        self.log_report_step(node);
        let at = (self.now + WATERMARKS_EVERY).max(hung);
        self.schedule_on(node, at, ProcessEvent::FlushWatermarks);
        let Some(process) = self.members[node].process.as_ref().filter(|_| self.now >= hung) else { return };
        if let Err(error) = process.watermarks.flush(&process.position) {
            self.fatal(node, &error);
        }
    }
}

pub(super) fn is_shortage(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == std::io::ErrorKind::StorageFull)
}

/// Runs a job. If it succeeds, the oracle learns what has changed on the disk.
fn run_observed(node: usize, writer: &mut LogWriter, job: Job, oracle: Option<&mut Oracle>) -> Result<Completion> {
    let Some(oracle) = oracle else { return writer.run(job) };
    match &job {
        &Job::HardState { state, .. } => writer.run(job).inspect(|_| oracle.stored(node, state)),
        Job::Batch(batch) => {
            let entries = batch.entries();
            writer.run(job).inspect(|_| oracle.written(node, &entries))
        }
        Job::Install(installation) if !installation.only_drops_files() => {
            let last = installation.last;
            writer.run(job).inspect(|_| oracle.replaced(node, last))
        }
        Job::Seal(_)
        | Job::Install(_)
        | Job::List(_)
        | Job::Hint(_)
        | Job::Retire(_)
        | Job::Merge(_)
        | Job::Forget(_)
        | Job::LowerFloor(_)
        | Job::Heal
        | Job::Stop
        | Job::Distrust => writer.run(job),
    }
}
