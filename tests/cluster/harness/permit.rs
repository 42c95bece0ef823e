//! Limits the number of tests that run clusters, because a node starved of CPU looks like a dead one.

use parking_lot::{Condvar, Mutex};
use std::cell::RefCell;
use std::sync::{Arc, Weak};

/// Maximum number of concurrent tests. Two cores suffice, because nodes are mostly idle.
const TESTS_MAX: usize = 8;

static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

thread_local! {
    static HELD: RefCell<Weak<ClusterPermit>> = const { RefCell::new(Weak::new()) };
}

/// Permission to run clusters, released on drop.
pub(crate) struct ClusterPermit(());

impl ClusterPermit {
    /// Blocks until a permit is free. The clusters of one test share a permit, or tests with two could deadlock.
    pub(crate) fn acquire() -> Arc<ClusterPermit> {
        if let Some(held) = HELD.with_borrow(Weak::upgrade) {
            return held;
        }
        let mut running = RUNNING.lock();
        while *running >= TESTS_MAX {
            ENDED.wait(&mut running);
        }
        *running += 1;
        let permit = Arc::new(ClusterPermit(()));
        HELD.set(Arc::downgrade(&permit));
        permit
    }
}

impl Drop for ClusterPermit {
    fn drop(&mut self) {
        *RUNNING.lock() -= 1;
        ENDED.notify_one();
    }
}
