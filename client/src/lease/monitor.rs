//! Shares a lease's tenure between its holder and the thread that renews it. The mutex is never held during I/O, so the
//! holder learns of a loss on time even while a renewal hangs.

use super::tenure::{Loss, Tenure};
use crate::clock;
use crate::error::Error;
use crate::lease_id::LeaseId;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Timed waits stand still while the machine is suspended, so a waiter reads the clock at least this often.
const WAIT_SLICE: Duration = Duration::from_millis(100);

/// Tells whether a [`Lease`](crate::Lease) and its locks can still be relied on. It does no I/O, and does not keep the
/// lease alive.
///
/// The lease is lost for good once nine tenths of its TTL have passed since the last successful renewal was sent. It is
/// also lost when it is revoked, when a node reports it gone, or when a renewal finds one of its lock keys changed.
#[derive(Clone, Debug)]
pub struct LeaseMonitor(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    id: LeaseId,
    ttl: Duration,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) tenure: Tenure,
    /// Why the last renewal failed, if it did.
    pub(super) last_error: Option<Error>,
}

impl LeaseMonitor {
    pub(super) fn new(id: LeaseId, ttl: Duration, sent: Duration) -> LeaseMonitor {
        let state = Mutex::new(State { tenure: Tenure::new(ttl, sent), last_error: None });
        LeaseMonitor(Arc::new(Shared { id, ttl, state, changed: Condvar::new() }))
    }

    /// Returns the lease's TTL.
    pub fn ttl(&self) -> Duration {
        self.0.ttl
    }

    /// Returns the time for which the lease cannot expire, even without another renewal; zero once it is lost. The
    /// clock includes the time that the machine was suspended.
    pub fn remaining(&self) -> Duration {
        self.state().tenure.remaining(clock::now())
    }

    /// Fails with [`Error::LeaseLost`] once the lease is lost.
    pub fn check(&self) -> Result<(), Error> {
        let mut state = self.state();
        let Some(loss) = state.tenure.loss(clock::now()).cloned() else { return Ok(()) };
        let reason = match loss {
            Loss::NotRenewed => match &state.last_error {
                None => format!("no renewal succeeded within its TTL of {:?}", self.0.ttl),
                Some(error) => format!("no renewal succeeded within its TTL of {:?}: {error}", self.0.ttl),
            },
            Loss::KeyChanged(key) => format!("its lock key {} was deleted or written", key.escape_ascii()),
            Loss::Other(reason) => reason,
        };
        Err(Error::LeaseLost { lease: self.0.id, reason })
    }

    /// Waits until at most `remaining` is left, which includes the loss of the lease. Returns false if `timeout` passes
    /// first.
    pub fn wait_until(&self, remaining: Duration, timeout: Duration) -> bool {
        let deadline = clock::now().saturating_add(timeout);
        let mut state = self.state();
        loop {
            let now = clock::now();
            let left = state.tenure.remaining(now);
            if left <= remaining || now >= deadline {
                return left <= remaining;
            }
            let wait = (left - remaining).min(state.tenure.give_up_at() - now).min(deadline - now).min(WAIT_SLICE);
            state = self.0.changed.wait_timeout(state, wait).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Waits until the lease is lost, and returns the [`Error::LeaseLost`]; `None` if `timeout` passes first.
    pub fn wait_lost(&self, timeout: Duration) -> Option<Error> {
        self.wait_until(Duration::ZERO, timeout);
        self.check().err()
    }

    pub(super) fn id(&self) -> LeaseId {
        self.0.id
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives up the lease, unless it is lost already. Returns the error for the first loss.
    pub(super) fn lose(&self, loss: Loss) -> Error {
        self.state().tenure.lose(loss);
        self.notify();
        self.check().expect_err("a lost lease stays lost")
    }

    /// Gives up the lease if `error` says that it is gone.
    pub(super) fn notice(&self, error: &Error) {
        if let Error::LeaseLost { reason, .. } = error {
            self.lose(Loss::Other(reason.clone()));
        }
    }

    /// Wakes the waiters after a change that may have lost the lease.
    pub(super) fn notify(&self) {
        self.0.changed.notify_all();
    }
}
