//! Limits the number of concurrent clusters, because a node starved of CPU looks like a dead one.

use parking_lot::{Condvar, Mutex};

/// Maximum number of concurrent clusters. Two cores suffice, because nodes are mostly idle.
const CLUSTERS_MAX: usize = 8;

static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

/// Permission to run a cluster, released on drop.
pub(crate) struct ClusterPermit(());

impl ClusterPermit {
    /// Blocks until a permit is free.
    pub(crate) fn acquire() -> ClusterPermit {
        let mut running = RUNNING.lock();
        while *running >= CLUSTERS_MAX {
            ENDED.wait(&mut running);
        }
        *running += 1;
        ClusterPermit(())
    }
}

impl Drop for ClusterPermit {
    fn drop(&mut self) {
        *RUNNING.lock() -= 1;
        ENDED.notify_one();
    }
}
