//! A voter's side of read leases: until when it has promised to elect no other leader.
//!
//! A promise must survive a restart, but a sync for each one would be too slow. So the node stores only the promise
//! time, in the [note](crate::storage::log::promise_note), and is bound for that long after each start.

/// This node's promise. Times are milliseconds of the machine's clock.
#[derive(Debug, Default)]
pub(in crate::replica) struct Promise {
    until: u64,
    /// The durable note.
    stored_ms: u32,
    /// The note that is being written. After a crash, either may be on the disk.
    storing_ms: Option<u32>,
}

impl Promise {
    /// The promise of a process that starts at `now`, and has found this note.
    pub(in crate::replica) fn recovered(stored_ms: u32, now: u64) -> Promise {
        Promise { until: now + u64::from(stored_ms), stored_ms, storing_ms: None }
    }

    pub(in crate::replica) fn binds_at(&self, now: u64) -> bool {
        now < self.until
    }

    /// Promises `promise_ms` from `now` on. Returns false, and promises nothing, if a restart could cut that short.
    pub(in crate::replica) fn extend(&mut self, now: u64, promise_ms: u32) -> bool {
        let is_noted =
            promise_ms <= self.stored_ms && self.storing_ms.is_none_or(|storing_ms| promise_ms <= storing_ms);
        if is_noted {
            self.until = self.until.max(now + u64::from(promise_ms));
        }
        is_noted
    }

    /// Whether the note is to be replaced by `promise_ms` now. If so, the caller must write it. A shorter note has to
    /// wait until it covers the rest of the promise.
    pub(in crate::replica) fn begin_storing(&mut self, promise_ms: u32, now: u64) -> bool {
        let is_covered = promise_ms > self.stored_ms || self.until <= now + u64::from(promise_ms);
        let is_due = promise_ms != self.stored_ms && self.storing_ms.is_none() && is_covered;
        if is_due {
            self.storing_ms = Some(promise_ms);
        }
        is_due
    }

    /// Records that this note is durable.
    pub(in crate::replica) fn stored(&mut self, promise_ms: u32) {
        self.stored_ms = promise_ms;
        self.storing_ms = None;
    }
}
