//! A replica on a simulated disk, for tests. The fixture does the work of the disk threads.

use crate::raft::{Config, EntryId, LogTerms, Node, NodeId, Settings};
use crate::replica::Replica;
use crate::replica::actions::Actions;
use crate::replica::event::{ClientBatch, Event, Request};
use crate::replica::outcome::Busy;
use crate::replica::permissions::Permissions;
use crate::replica::start::{Limits, recovered};
use crate::storage::Options;
use crate::storage::compaction::snapshot::SnapshotMaker;
use crate::storage::disk::shortage::PrepareError;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::files::cluster_id;
use crate::storage::files::membership::LEVEL_MAX;
use crate::storage::log::jobs::Job;
use crate::storage::recovery::Workers;
use crate::storage::recovery::directory::{BootstrapRecord, Directory, InitialMember};
use crate::storage::repair::OpenOutcome;
use std::sync::Arc;

pub(super) struct Fixture {
    pub(super) disk: Arc<SimulatedDisk>,
    pub(super) replica: Replica<()>,
    pub(super) workers: Workers,
    pub(super) snapshots: SnapshotMaker,
    /// The preparer does not respond.
    pub(super) preparer_hangs: bool,
    /// The merger neither merges nor removes files.
    pub(super) merger_hangs: bool,
}

impl Fixture {
    /// Node 1 of a new cluster.
    pub(super) fn of_cluster(voters: u32, learners: Vec<NodeId>, settings: Settings, limits: Limits) -> Fixture {
        let disk = SimulatedDisk::new(1);
        let mut directory = Directory::open(disk.boot(), "n1:1").expect("the disk works");
        let own = directory.identity().uuid;
        let member = |number: u32| InitialMember {
            id: format!("n{number}:1"),
            uuid: if number == 1 { own } else { number.into() },
        };
        directory
            .found(&BootstrapRecord {
                cluster: cluster_id::marked(1, LEVEL_MAX),
                members: (1..=voters).map(member).collect(),
            })
            .expect("the disk works");
        drop(directory);
        disk.kill();
        Fixture::start(disk, learners, settings, limits)
    }

    /// Starts the node on this disk, after its previous process has exited.
    pub(super) fn start(
        disk: Arc<SimulatedDisk>,
        learners: Vec<NodeId>,
        settings: Settings,
        limits: Limits,
    ) -> Fixture {
        let directory = Directory::open(disk.boot(), "n1:1").expect("the disk works");
        let options = Options { segment_bytes: 1 << 20, reserve_bytes: 2 << 20 };
        let opened = directory.open_log(&options).and_then(OpenOutcome::or_quarantine).expect("the disk works");
        let mut recovered = recovered(opened.hard_state, &opened.log, opened.commit);
        if !learners.is_empty() {
            recovered.outline = LogTerms::new(
                EntryId::default(),
                Config { voters: recovered.outline.config().voters.clone(), learners },
            );
        }
        let node = Node::new(opened.admission.number, settings, 1, recovered);
        let replica = Replica::new(node, opened.log, opened.applier, limits);
        Fixture {
            disk,
            replica,
            workers: opened.workers,
            snapshots: opened.snapshots,
            preparer_hangs: false,
            merger_hangs: false,
        }
    }

    /// Runs a job of the log writer.
    pub(super) fn write(&mut self, job: Job) {
        let completion = self.workers.writer.run(job).expect("the disk works");
        self.replica.handle(Event::Disk(completion));
    }

    /// Delivers the result of another disk thread: its job for the log writer, or the event for a full disk.
    pub(super) fn deliver(&mut self, outcome: Result<Job, PrepareError>, failure_event: impl Fn(String) -> Event<()>) {
        match outcome {
            Ok(job) => self.write(job),
            Err(PrepareError::Full(reason)) => self.replica.handle(failure_event(reason)),
            Err(PrepareError::Fatal(error)) => panic!("the disk works: {error}"),
        }
    }

    /// Flushes once, and does the work of the disk threads, except scrubbing.
    pub(super) fn turn(&mut self) -> Actions<()> {
        let mut actions = self.replica.flush();
        for job in actions.jobs.drain(..) {
            self.write(job);
        }
        if !self.preparer_hangs
            && let Some(min_bytes) = actions.prepare
        {
            let prepared = self.workers.preparer.prepare(min_bytes).map(Job::List);
            self.deliver(prepared, Event::NotPrepared);
            // A spare segment may have taken the space of the reserve.
            let kept = self.workers.preparer.keep_reserve();
            assert!(!matches!(kept, Err(PrepareError::Fatal(_))), "the disk works: {kept:?}");
        }
        if let Some(job) = actions.hint.take() {
            let hinted = self.workers.hinter.make(&job).map(Job::Hint);
            self.deliver(hinted, |_| Event::NotHinted { retry: true });
        }
        if self.merger_hangs {
            return actions;
        }
        if let Some(job) = actions.merge.take() {
            let merged = self.workers.merger.merge(&job, &mut |_| {}).map(Job::Merge);
            drop(job);
            self.deliver(merged, |_| Event::NotMerged { damaged: None });
        }
        let removed = self.workers.merger.discard(std::mem::take(&mut actions.discard)).expect("the disk works");
        if !removed.is_empty() {
            self.write(Job::Forget(removed));
        }
        actions
    }

    /// Submits requests as root, with a timeout of one second.
    pub(super) fn request(&mut self, requests: Vec<Request>, records: Vec<u8>) {
        self.replica.handle(Event::Client(batch(requests, records)));
    }
}

/// A batch from root, with a timeout of one second.
pub(super) fn batch(requests: Vec<Request>, records: Vec<u8>) -> ClientBatch<()> {
    ClientBatch { requests, ..ClientBatch::writes((), [], records, 1_000, Permissions::Root) }
}

impl<C> Replica<C> {
    /// Why the first held batch waits.
    pub(crate) fn hold_reason(&self) -> Option<&Busy> {
        self.held.blocker().map(|refusal| &refusal.busy)
    }
}
