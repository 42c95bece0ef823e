//! Admission control between the clients' threads and the Raft thread: how many bytes of requests are in flight, and
//! whether more may enter.
//!
//! A sender first reserves its bytes and then reads the state. The Raft thread first publishes
//! [`AdmissionState::Closed`] and then reads the bytes. So either the sender sees the closed state, or the Raft thread
//! sees the sender's reservation: a quiescing leader misses no request.

use crate::runtime::memory::limit::Ceiling;
use parking_lot::{Condvar, Mutex};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU8, AtomicUsize};
use std::time::Instant;

/// A request counts as small up to this part of the limit.
const SMALL_PART: usize = 4096;
/// Small requests may exceed the limit by this part of it. Otherwise the long pipelines of a few clients that read no
/// replies would keep all others out.
const SMALL_ROOM_PART: usize = 4;

/// Which requests may enter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AdmissionState {
    #[default]
    Open,
    /// Backpressure: the replica holds writes that the log cannot accept yet.
    WritesPaused,
    /// The leader quiesces before a leadership transfer.
    Closed,
}

/// Why a request must wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocked {
    /// Too many bytes are in flight, or writes are paused.
    Backpressure,
    Quiescing,
}

/// Shared by all threads that submit requests, and the Raft thread, which never waits here.
#[derive(Debug)]
pub(crate) struct AdmissionControl {
    limit: Ceiling,
    in_flight: AtomicUsize,
    state: AtomicU8,
    oversized: AtomicUsize,
    waiters: AtomicUsize,
    lock: Mutex<()>,
    changed: Condvar,
}

impl AdmissionControl {
    /// Admits requests while fewer than `limit` bytes are in flight. The last one may exceed the limit, so a request of
    /// any size is admitted eventually.
    pub(crate) fn new(limit: impl Into<Ceiling>) -> AdmissionControl {
        AdmissionControl {
            limit: limit.into(),
            in_flight: AtomicUsize::new(0),
            state: AtomicU8::new(AdmissionState::Open as u8),
            oversized: AtomicUsize::new(usize::MAX),
            waiters: AtomicUsize::new(0),
            lock: Mutex::new(()),
            changed: Condvar::new(),
        }
    }

    /// Reserves `bytes`, at least 1, until [`AdmissionControl::release`].
    pub(crate) fn try_enter(&self, bytes: usize, writes: bool) -> Result<(), Blocked> {
        let before = self.in_flight.fetch_add(bytes, SeqCst);
        let limit = self.limit.get();
        let extra_room = if bytes <= limit / SMALL_PART { limit / SMALL_ROOM_PART } else { 0 };
        let checked = self.check(before.saturating_sub(extra_room), writes);
        if checked.is_err() {
            self.release(bytes);
        }
        checked
    }

    /// Reserves `bytes` more for work that was already admitted and outlasts its request.
    pub(crate) fn extend(&self, bytes: usize) {
        self.in_flight.fetch_add(bytes, SeqCst);
    }

    fn check(&self, in_flight: usize, writes: bool) -> Result<(), Blocked> {
        let is_paused = match self.state() {
            AdmissionState::Open => false,
            AdmissionState::WritesPaused => writes,
            AdmissionState::Closed => return Err(Blocked::Quiescing),
        };
        if is_paused || in_flight >= self.limit.get() { Err(Blocked::Backpressure) } else { Ok(()) }
    }

    /// Sleeps while a request is blocked for the reason `why`, at most until `deadline`.
    pub(crate) fn wait(&self, why: Blocked, writes: bool, deadline: Instant) {
        let mut guard = self.lock.lock();
        self.waiters.fetch_add(1, SeqCst);
        while self.check(self.in_flight(), writes) == Err(why) {
            let waited = self.changed.wait_until(&mut guard, deadline);
            if waited.timed_out() {
                break;
            }
        }
        self.waiters.fetch_sub(1, SeqCst);
    }

    /// Releases the `bytes` of requests that have completed.
    pub(crate) fn release(&self, bytes: usize) {
        let before = self.in_flight.fetch_sub(bytes, SeqCst);
        assert!(before >= bytes, "{bytes} bytes released while {before} were in flight");
        let limit = self.limit.get();
        if before >= limit && before - bytes < limit {
            self.wake();
        }
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.load(SeqCst)
    }

    /// Whether more than half of the limit is in flight.
    pub(crate) fn is_scarce(&self) -> bool {
        self.in_flight() > self.limit.get() / 2
    }

    pub(crate) fn state(&self) -> AdmissionState {
        [AdmissionState::Open, AdmissionState::WritesPaused, AdmissionState::Closed]
            [usize::from(self.state.load(SeqCst))]
    }

    pub(crate) fn set_state(&self, state: AdmissionState) {
        let before = self.state.swap(state as u8, SeqCst);
        if before != state as u8 {
            self.wake();
        }
    }

    /// Whether a batch with this many bytes of records needs a segment of its own. The replica lets other batches
    /// overtake it while that segment is being prepared, so its sender must have nothing else in flight until the
    /// reply.
    pub(crate) fn is_oversized(&self, record_bytes: usize) -> bool {
        record_bytes > self.oversized.load(SeqCst)
    }

    /// Sets the size up to which a batch's records fit into an empty regular segment.
    pub(crate) fn set_oversized(&self, record_bytes: usize) {
        self.oversized.store(record_bytes, SeqCst);
    }

    /// Has the waiting requests check again. Must be called after the limit has changed.
    pub(crate) fn wake(&self) {
        if self.waiters.load(SeqCst) > 0 {
            // A waiter holds the lock from its check until it sleeps.
            drop(self.lock.lock());
            self.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests;
