//! A one-time signal for many threads. One system call wakes them all, and they take no lock on their way out.

use crate::runtime::promise::Waker;
use parking_lot::Mutex;
use rustix::thread::futex::{self, Flags, Timespec};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

const CLOSED: u32 = 0;
const OPEN: u32 = 1;
const ALL_THREADS: u32 = i32::MAX as u32;

#[derive(Default)]
pub(crate) struct Latch {
    state: AtomicU32,
    /// Of the threads that poll.
    wakers: Mutex<Vec<Waker>>,
}

impl Latch {
    pub(crate) fn open(&self) {
        self.state.store(OPEN, SeqCst);
        futex::wake(&self.state, Flags::PRIVATE, ALL_THREADS).expect("the address is valid");
        let wakers = std::mem::take(&mut *self.wakers.lock());
        for wake in wakers {
            wake();
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state.load(SeqCst) == OPEN
    }

    /// Sleeps until it is open, for at most `timeout`. It may return early.
    pub(crate) fn wait(&self, timeout: Duration) {
        // Ignore errors: each one ends the sleep, and the caller checks the state.
        let _ = futex::wait(&self.state, Flags::PRIVATE, CLOSED, Timespec::try_from(timeout).ok().as_ref());
    }

    /// Has `wake` called when it opens. The caller must then check whether it is already open.
    pub(crate) fn notify(&self, wake: &Waker) {
        self.wakers.lock().push(Arc::clone(wake));
    }
}

impl fmt::Debug for Latch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_open() { "an open latch" } else { "a closed latch" })
    }
}
