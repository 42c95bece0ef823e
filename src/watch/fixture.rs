//! A real store with watches, without threads, for tests.

use crate::raft::{EntryId, HardState};
use crate::service::budgets::memory::Share;
use crate::service::replies::values::Values;
use crate::storage::Options;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::files::record::{self, Operation};
use crate::storage::log::jobs::{Completion, Job};
use crate::storage::recovery::OpenedStorage;
use crate::storage::recovery::directory::{BootstrapRecord, Directory, InitialMember};
use crate::storage::repair::OpenOutcome;
use crate::watch::node::{WatchLimits, Watches};
use std::sync::Arc;

pub(crate) const CLUSTER: u128 = 7;
pub(crate) const MEMORY: usize = 1 << 20;
pub(crate) const NOW: u64 = 100_000;

/// A node that applies each write immediately. Its state is up to date at [`NOW`].
pub(crate) struct Node {
    pub(crate) disk: Arc<SimulatedDisk>,
    pub(crate) storage: OpenedStorage,
    pub(crate) memory: Share,
    pub(crate) watches: Arc<Watches>,
}

impl Node {
    pub(crate) fn new() -> Node {
        Node::with(WatchLimits::default())
    }

    pub(crate) fn with(limits: WatchLimits) -> Node {
        Node::with_memory(limits, MEMORY)
    }

    pub(crate) fn with_memory(limits: WatchLimits, memory: usize) -> Node {
        let disk = SimulatedDisk::new(1);
        let mut directory = Directory::open(disk.boot(), "n:1").expect("the disk works");
        let members = vec![InitialMember { id: "n:1".to_owned(), uuid: directory.identity().uuid }];
        directory.found(&BootstrapRecord { cluster: CLUSTER, members }).expect("the disk works");
        let opened = directory
            .open_log(&Options { segment_bytes: 2 << 20, reserve_bytes: 0 })
            .and_then(OpenOutcome::or_quarantine);
        let mut storage = opened.expect("the disk works");
        let segment = storage.workers.preparer.prepare(0).expect("space on the disk");
        let writer = &mut storage.workers.writer;
        writer.run(Job::HardState { ticket: 1, state: HardState { term: 1, vote: None } }).expect("the disk works");
        let Ok(Completion::Listed(segment)) = writer.run(Job::List(segment)) else {
            panic!("the segment is not listed")
        };
        storage.log.add_prepared(segment);
        let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|_| {}));
        let memory = Share::new(memory, Arc::default());
        let watches = Arc::new(Watches::new(values, CLUSTER, memory.clone(), limits));
        watches.note_age(NOW, Some(0));
        Node { disk, storage, memory, watches }
    }

    /// Applies an entry without running the notifier, and returns its revision.
    pub(crate) fn apply(&mut self, operations: &[Operation<'_>]) -> u64 {
        let OpenedStorage { log, applier, store, .. } = &mut self.storage;
        let mut records = Vec::new();
        record::encode_operations(&mut records, operations);
        record::seal(&mut records, EntryId { term: 1, index: store.applied() + 1 });
        applier.stage(&records);
        applier.place(&log.append(records));
        log.freeze();
        applier.slice().apply_next();
        store.history().trim();
        store.applied()
    }

    pub(crate) fn set(&mut self, key: &[u8], value: &[u8]) -> u64 {
        let revision = self.apply(&[Operation::Set { key, value }]);
        self.notify();
        revision
    }

    pub(crate) fn notify(&self) {
        while self.watches.has_unread() {
            self.watches.notify();
        }
    }
}
