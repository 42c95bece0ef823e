//! A storage on a simulated disk that applies each entry immediately, for the tests of the layers above.

use crate::raft::{EntryId, HardState};
use crate::storage::Options;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::files::record;
use crate::storage::index::applier::Applied;
use crate::storage::log::jobs::{Completion, Job};
use crate::storage::recovery::OpenedStorage;
use crate::storage::recovery::directory::{BootstrapRecord, Directory, InitialMember};
use crate::storage::repair::OpenOutcome;

/// Opens an empty storage in term 1. It has space for 16 MiB of entries.
pub(crate) fn open() -> OpenedStorage {
    open_with(16 << 20)
}

/// Like [`open`], with space for `segment_bytes`.
pub(crate) fn open_with(segment_bytes: u64) -> OpenedStorage {
    let mut directory = Directory::open(SimulatedDisk::new(1).boot(), "n:1").expect("the disk works");
    let members = vec![InitialMember { id: "n:1".to_owned(), uuid: directory.identity().uuid }];
    directory.found(&BootstrapRecord { cluster: 1, members }).expect("the disk works");
    let opened = directory.open_log(&Options { segment_bytes, reserve_bytes: 0 }).and_then(OpenOutcome::or_quarantine);
    let mut storage = opened.expect("the disk works");
    let segment = storage.workers.preparer.prepare(0).expect("space on the disk");
    let writer = &mut storage.workers.writer;
    writer.run(Job::HardState { ticket: 1, state: HardState { term: 1, vote: None } }).expect("the disk works");
    let Ok(Completion::Listed(segment)) = writer.run(Job::List(segment)) else { panic!("the segment is not listed") };
    storage.log.add_prepared(segment);
    storage
}

/// Appends an unsealed record as the next entry, and applies it.
pub(crate) fn apply(storage: &mut OpenedStorage, record: &[u8]) -> Applied {
    let OpenedStorage { log, applier, store, .. } = storage;
    let mut record = record.to_vec();
    record::seal(&mut record, EntryId { term: 1, index: store.applied() + 1 });
    applier.stage(&record);
    let locations = log.append(record);
    applier.place(&locations);
    log.freeze();
    applier.slice().apply_next()
}
