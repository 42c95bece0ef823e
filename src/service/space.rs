//! What the threads of a node tell each other about free space.

use crate::replica::headroom::DiskSpace;
use crate::service::senders::Senders;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

#[derive(Debug, Default)]
pub(crate) struct PublishedSpace {
    majority_free: AtomicU64,
    majority_size: AtomicU64,
    /// The size of the headroom on this node's disk.
    pub(crate) headroom_bytes: AtomicU64,
    /// Whether the executor must count what each command adds and frees.
    pub(crate) is_short: AtomicBool,
    pub(crate) senders: Senders,
}

impl PublishedSpace {
    /// See [`DiskSpace::of_majority`].
    pub(crate) fn majority(&self) -> DiskSpace {
        let size = self.majority_size.load(Acquire);
        DiskSpace::measured(self.majority_free.load(Relaxed), size)
    }

    pub(crate) fn set_majority(&self, disk: DiskSpace) {
        self.majority_free.store(disk.free, Relaxed);
        self.majority_size.store(disk.size, Release);
    }
}
