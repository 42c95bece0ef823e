//! What the calls of one connection hold of the node's memory for clients.
//!
//! * The first [`CONNECTION_FREE_BYTES`] are not charged, or fewer in a crowd. An unauthenticated client gets no more.
//! * Beyond that, calls and what their streams have buffered come from the session share. A call that does not fit is
//!   refused.
//! * A large message gets more window only once its whole length is reserved in the input share. A message that waits
//!   for that holds none of this share, and one that has its reservation waits for nothing but its client. So partial
//!   messages cannot deadlock.

use crate::runtime::grants::account::Grant;
use crate::runtime::memory::{Claim, allowance};
use crate::service::budgets::input_budget::{FREE_BYTES, InputBudget};
use crate::service::budgets::memory::{ClientMemory, Reservation};
use crate::service::limits::Limits;
use crate::service::users::caller::Caller;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// Enough for one message that is not large, and a few calls.
const CONNECTION_FREE_BYTES: usize = FREE_BYTES + (16 << 10);
/// The session share is charged in such steps, so that most calls do not touch its counter.
const STEP_BYTES: usize = 16 << 10;

/// Why memory is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    Unauthenticated,
    Exhausted,
}

pub(super) struct ConnectionMemory {
    pub(super) caller: Arc<Caller>,
    small_bytes: Cell<usize>,
    session: RefCell<Reservation>,
    input: Arc<InputBudget>,
    pub(super) large_bytes: Cell<usize>,
    /// Further large messages wait, so that one connection cannot take the whole input share.
    large_bytes_max: usize,
}

impl ConnectionMemory {
    pub(super) fn new(caller: Arc<Caller>, memory: &ClientMemory, limits: &Limits) -> Rc<ConnectionMemory> {
        Rc::new(ConnectionMemory {
            caller,
            small_bytes: Cell::new(0),
            session: RefCell::new(memory.session.reservation()),
            input: Arc::clone(&memory.input),
            large_bytes: Cell::new(0),
            large_bytes_max: limits.unanswered_bytes,
        })
    }
}

/// The memory of one call, released when this is dropped.
pub(super) struct Charge {
    memory: Rc<ConnectionMemory>,
    small_bytes: usize,
    large_bytes: usize,
    /// Covers the part of a large message that has not arrived.
    grant: Option<Grant>,
}

impl Charge {
    pub(super) fn new(memory: &Rc<ConnectionMemory>) -> Charge {
        Charge { memory: Rc::clone(memory), small_bytes: 0, large_bytes: 0, grant: None }
    }

    /// Sets what the call holds besides a large message. Shrinking always succeeds.
    pub(super) fn resize(&mut self, bytes: usize) -> Result<(), Shortage> {
        if bytes == self.small_bytes {
            return Ok(());
        }
        let total = self.memory.small_bytes.get() - self.small_bytes + bytes;
        let mut session = self.memory.session.borrow_mut();
        let free = allowance::get().map_or(CONNECTION_FREE_BYTES, |allowance| CONNECTION_FREE_BYTES.min(allowance / 4));
        let needed = total.saturating_sub(free).next_multiple_of(allowance::buffer(STEP_BYTES));
        let more = needed.saturating_sub(session.bytes());
        if more == 0 || bytes < self.small_bytes {
            session.resize(needed);
        } else if total > CONNECTION_FREE_BYTES && self.memory.caller.is_unauthenticated() {
            return Err(Shortage::Unauthenticated);
        } else if !session.try_grow(more) {
            return Err(Shortage::Exhausted);
        }
        self.memory.small_bytes.set(total);
        self.small_bytes = bytes;
        Ok(())
    }

    /// Returns the bytes that are reserved for a large message.
    pub(super) fn reserved(&self) -> usize {
        self.large_bytes
    }

    /// Reserves the whole length of a large message, without waiting. The previous reservation must have been released.
    pub(super) fn reserve(&mut self, bytes: usize) -> Result<(), Shortage> {
        let ConnectionMemory { caller, input, large_bytes, large_bytes_max, .. } = &*self.memory;
        if caller.is_unauthenticated() {
            return Err(Shortage::Unauthenticated);
        }
        let exceeds_connection_limit = large_bytes.get() > 0 && large_bytes.get() + bytes > *large_bytes_max;
        let grant = Grant::try_take(Claim::Input, bytes).map_err(|_| Shortage::Exhausted)?;
        if exceeds_connection_limit || !input.try_reserve(bytes) {
            return Err(Shortage::Exhausted);
        }
        large_bytes.update(|held| held + bytes);
        self.large_bytes = bytes;
        self.grant = Some(grant);
        Ok(())
    }

    /// Notes that so many bytes of the large message have arrived.
    pub(super) fn note_received(&mut self, bytes: usize, is_complete: bool) {
        if let Some(grant) = &mut self.grant {
            grant.spend(grant.bytes().saturating_sub(self.large_bytes.saturating_sub(bytes)));
        }
        if is_complete {
            self.grant = None;
        }
    }

    /// Releases the reservation of a large message, if there is one.
    pub(super) fn release(&mut self) {
        if self.large_bytes > 0 {
            self.memory.large_bytes.update(|held| held - self.large_bytes);
            self.memory.input.release(self.large_bytes);
            self.large_bytes = 0;
            self.grant = None;
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.release();
        // Shrinking always succeeds.
        let _ = self.resize(0);
    }
}
