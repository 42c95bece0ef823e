//! Measures bare group commit. Threads append records to a buffer and wait; one writer thread writes and syncs the
//! buffer, then wakes them.

use super::load::Measured;
use super::log::PreallocatedLog;
use super::{LoadArguments, REQUEST_BYTES, print};
use serde_json::json;
use std::io;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// How long the writer waits for records before checking whether to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default)]
struct PendingBatch {
    bytes: Vec<u8>,
    added: u64,
    durable: u64,
    syncs: u64,
    stopped: bool,
}

#[derive(Default)]
struct GroupCommit {
    pending: Mutex<PendingBatch>,
    added: Condvar,
    durable: Condvar,
}

impl GroupCommit {
    fn lock(&self) -> std::sync::MutexGuard<'_, PendingBatch> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a record and returns when it is durable.
    fn commit(&self, record: &[u8]) {
        let mut pending = self.lock();
        pending.bytes.extend_from_slice(record);
        pending.added += 1;
        let own = pending.added;
        self.added.notify_one();
        while pending.durable < own {
            pending = self.durable.wait(pending).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn write(&self, mut log: PreallocatedLog) -> io::Result<()> {
        let mut batch = Vec::new();
        loop {
            let mut pending = self.lock();
            while pending.bytes.is_empty() {
                if pending.stopped {
                    return Ok(());
                }
                pending = self.added.wait_timeout(pending, POLL_INTERVAL).unwrap_or_else(PoisonError::into_inner).0;
            }
            std::mem::swap(&mut pending.bytes, &mut batch);
            let last = pending.added;
            drop(pending);
            log.append(&batch)?;
            batch.clear();
            let mut pending = self.lock();
            pending.durable = last;
            pending.syncs += 1;
            drop(pending);
            self.durable.notify_all();
        }
    }
}

pub(crate) fn run(arguments: &LoadArguments) -> io::Result<()> {
    let log = PreallocatedLog::create(&arguments.dir.join("group"))?;
    let group = GroupCommit::default();
    let measured = thread::scope(|scope| {
        let writer = scope.spawn(|| group.write(log));
        let record = [0x5a; REQUEST_BYTES];
        let measured = Measured::run(arguments.connections, arguments.time(), || {
            let group = &group;
            Ok(move || {
                group.commit(&record);
                Ok(())
            })
        });
        group.lock().stopped = true;
        writer.join().map_err(|_| io::Error::other("the writer panicked"))??;
        measured
    })?;
    let mut object = measured.object(1);
    object["limit"] = json!("group");
    object["connections"] = json!(arguments.connections);
    object["syncs"] = json!(group.lock().syncs);
    print(&object)
}
