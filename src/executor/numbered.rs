//! A *numbered batch* at the leader: forwarded requests whose node looks for their outcomes in its log if the replies
//! get lost (`forward/outcomes.rs`).
//!
//! Once a write has committed, the earlier requests of its batch cannot be resent. So **no write runs unless the log
//! holds all earlier replies of its batch,** also those of reads, errors and writes that changed nothing. After a reply
//! that no entry records, the next write and all that follows it are *returned*, and their node sends them anew.

use crate::service::limits::{RECORDED_READ_BYTES_MAX, RECORDED_READS_BYTES_MAX};
use crate::service::session::SharedState;
use crate::storage::files::origin::RequestId;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// The dispatching thread and the executor take turns on it, and pass it on through queues.
#[derive(Debug)]
pub(crate) struct NumberedBatch {
    source: u64,
    last_write: Option<u64>,
    /// The first request whose reply no entry records, and the first that was returned; `u64::MAX` for none.
    first_unrecorded: AtomicU64,
    first_returned: AtomicU64,
    /// The size of the recorded replies of requests without effect.
    read_bytes: AtomicUsize,
}

impl NumberedBatch {
    /// `writes` says for each request whether it may have an effect.
    pub(crate) fn new(first: RequestId, writes: impl IntoIterator<Item = bool>) -> Arc<NumberedBatch> {
        let writes = (first.number..).zip(writes).filter(|(_, is_write)| *is_write);
        Arc::new(NumberedBatch {
            source: first.source,
            last_write: writes.last().map(|(number, _)| number),
            first_unrecorded: u64::MAX.into(),
            first_returned: u64::MAX.into(),
            read_bytes: 0.into(),
        })
    }

    pub(crate) fn request(self: &Arc<Self>, number: u64) -> NumberedRequest {
        NumberedRequest { batch: Arc::clone(self), number }
    }

    pub(crate) fn has_returned(&self) -> bool {
        self.first_returned.load(Relaxed) < u64::MAX
    }
}

/// One request of a numbered batch.
#[derive(Clone, Debug)]
pub(crate) struct NumberedRequest {
    batch: Arc<NumberedBatch>,
    number: u64,
}

impl NumberedRequest {
    pub(crate) fn id(&self) -> RequestId {
        RequestId { source: self.batch.source, number: self.number }
    }

    pub(crate) fn note_unrecorded(&self) {
        self.batch.first_unrecorded.fetch_min(self.number, Relaxed);
    }

    /// Whether it must have no effect.
    pub(crate) fn follows_unrecorded(&self) -> bool {
        self.batch.first_unrecorded.load(Relaxed) < self.number
    }

    pub(super) fn note_returned(&self) {
        self.batch.first_returned.fetch_min(self.number, Relaxed);
    }

    /// False if an earlier request was returned, or its node has set a fence against it.
    pub(super) fn may_run(&self, shared: &SharedState) -> bool {
        self.number < self.batch.first_returned.load(Relaxed) && !shared.fences.lock().exclude(self.id())
    }

    /// Decides whether to record the reply of a run without effect, which takes this much memory.
    pub(super) fn reserve_read(&self, bytes: usize) -> bool {
        if Some(self.number) >= self.batch.last_write || self.follows_unrecorded() || bytes > RECORDED_READ_BYTES_MAX {
            return false;
        }
        let before = self.batch.read_bytes.fetch_add(bytes, Relaxed);
        before + bytes <= RECORDED_READS_BYTES_MAX
    }
}
