//! Bounds the open backups of a node. Each pins files, and keeps its buffers between its client's requests.

use crate::service::limits::BACKUPS_MAX;
use crossbeam_channel::{Receiver, Sender, bounded};
use std::time::Duration;

/// A channel that holds one message for each slot in use.
#[derive(Debug)]
pub(crate) struct BackupSlots {
    takes: Sender<()>,
    returns: Receiver<()>,
}

/// A slot is in use until it is dropped.
#[derive(Debug)]
pub(crate) struct BackupSlot(Receiver<()>);

impl Default for BackupSlots {
    fn default() -> BackupSlots {
        let (takes, returns) = bounded(BACKUPS_MAX);
        BackupSlots { takes, returns }
    }
}

impl BackupSlots {
    /// Returns `None` if no slot becomes free in time.
    pub(crate) fn take(&self, timeout: Duration) -> Option<BackupSlot> {
        self.takes.send_timeout((), timeout).ok()?;
        Some(BackupSlot(self.returns.clone()))
    }
}

impl Drop for BackupSlot {
    fn drop(&mut self) {
        self.0.recv().expect("each slot has a message");
    }
}
