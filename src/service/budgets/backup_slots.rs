//! Bounds the open backups of a node. Each pins files, and keeps its buffers between its client's requests.

use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Default)]
pub(crate) struct BackupSlots {
    used: Mutex<usize>,
    freed: Condvar,
}

/// A slot is in use until it is dropped.
#[derive(Debug)]
pub(crate) struct BackupSlot(Arc<BackupSlots>);

impl BackupSlots {
    /// Returns `None` if `limit` slots stay in use until the timeout.
    pub(crate) fn take(self: &Arc<Self>, limit: usize, timeout: Duration) -> Option<BackupSlot> {
        let mut used = self.used.lock();
        self.freed.wait_while_for(&mut used, |used| *used >= limit, timeout);
        if *used >= limit {
            return None;
        }
        *used += 1;
        Some(BackupSlot(Arc::clone(self)))
    }
}

impl Drop for BackupSlot {
    fn drop(&mut self) {
        *self.0.used.lock() -= 1;
        self.0.freed.notify_one();
    }
}
