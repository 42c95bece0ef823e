//! The grant of the current thread. A *step* is work that waits for no client and no other node. It calls [`cover`]
//! before it allocates much, and the allocator counts how much of the grant it has spent.
//!
//! A thread calls [`pause`] before it sleeps. So every waiter in the ledger waits only for threads that are computing,
//! and no thread holds one grant while it waits for another.

use crate::runtime::allocator::thread_bytes;
use crate::runtime::grants::account::{Grant, NoMemory};
use crate::runtime::grants::audit;
use crate::runtime::memory::Claim;
use std::cell::{Cell, RefCell};
use std::marker::PhantomData;
use std::time::Duration;

/// A step may always allocate this much, so that small requests go on in any shortage.
pub(crate) const FREE_STEP_BYTES: usize = 16 << 10;
/// A grant is this much larger than the demand, so that the next requests of a pipeline need no new one.
const EXTRA_BYTES: usize = 64 << 10;

thread_local! {
    static DEPTH: Cell<u32> = const { Cell::new(0) };
    /// Set once a wait has been in vain. The other requests of the pipeline do not wait again.
    static HAS_GIVEN_UP: Cell<bool> = const { Cell::new(false) };
    /// The [`thread_bytes`] when the grant began.
    static START: Cell<isize> = const { Cell::new(0) };
    static ALLOWED: Cell<usize> = const { Cell::new(FREE_STEP_BYTES) };
    /// Set while more than [`FREE_STEP_BYTES`] are allowed.
    static GRANT: RefCell<Option<Grant>> = const { RefCell::new(None) };
}

/// The scope of a thread's steps. Scopes may nest, and the grant ends with the outermost.
#[must_use]
pub(crate) struct Step(PhantomData<*const ()>);

impl Step {
    #[inline]
    pub(crate) fn begin() -> Step {
        if DEPTH.replace(DEPTH.get() + 1) == 0 {
            regain_patience();
            pause();
        }
        Step(PhantomData)
    }
}

impl Drop for Step {
    #[inline]
    fn drop(&mut self) {
        if DEPTH.replace(DEPTH.get() - 1) == 1 {
            pause();
        }
    }
}

#[inline]
fn spent() -> usize {
    thread_bytes().wrapping_sub(START.get()).max(0) as usize
}

/// Makes sure that the thread may allocate `bytes` more, and waits up to `timeout` for that. The caller must hold no
/// lock. Outside a [`Step`], the grant ends at once.
#[inline]
pub(crate) fn cover(claim: Claim, bytes: usize, timeout: Duration) -> Result<(), NoMemory> {
    if spent().saturating_add(bytes) <= ALLOWED.get() { Ok(()) } else { renew(claim, bytes, timeout) }
}

#[inline]
pub(crate) fn try_cover(claim: Claim, bytes: usize) -> Result<(), NoMemory> {
    cover(claim, bytes, Duration::ZERO)
}

/// Like [`cover`], for work that goes on without a grant after `timeout`. A wait in vain does not end the
/// [`patience`], because the request that follows could be refused for that.
pub(crate) fn cover_or_go_on(claim: Claim, bytes: usize, timeout: Duration) {
    let had_given_up = HAS_GIVEN_UP.get();
    if cover(claim, bytes, timeout).is_err() {
        HAS_GIVEN_UP.set(had_given_up);
    }
}

/// Like [`try_cover`], for a thread that tries again later. As input, its demand passes the waiting steps. As a step,
/// the demand may use the reserve.
pub(crate) fn poll_cover(bytes: usize) -> bool {
    [Claim::Input, Claim::Request].into_iter().any(|claim| try_cover(claim, bytes).is_ok())
}

fn renew(claim: Claim, bytes: usize, timeout: Duration) -> Result<(), NoMemory> {
    pause();
    let bytes = bytes.saturating_add(EXTRA_BYTES);
    let Ok(grant) = Grant::take(claim, bytes, patience(timeout)) else {
        return Err(if timeout.is_zero() { NoMemory } else { give_up() });
    };
    if DEPTH.get() > 0 {
        GRANT.set(Some(grant));
        START.set(thread_bytes());
        ALLOWED.set(bytes);
    }
    Ok(())
}

/// Returns how much of `timeout` the thread may wait for memory.
pub(crate) fn patience(timeout: Duration) -> Duration {
    if HAS_GIVEN_UP.get() { Duration::ZERO } else { timeout }
}

#[inline]
pub(crate) fn regain_patience() {
    HAS_GIVEN_UP.set(false);
}

/// Ends the [`patience`] until the next requests begin.
pub(crate) fn give_up() -> NoMemory {
    HAS_GIVEN_UP.set(true);
    NoMemory
}

/// Ends the thread's grant.
#[inline]
pub(crate) fn pause() {
    if ALLOWED.get() > FREE_STEP_BYTES {
        drop(detach(0));
    }
    START.set(thread_bytes());
    audit::restart();
}

/// Ends the thread's grant, except for up to `bytes` that are yet to be used.
pub(crate) fn detach(bytes: usize) -> Option<Grant> {
    let mut grant = GRANT.take()?;
    grant.settle(grant.bytes().saturating_sub(bytes), spent());
    START.set(thread_bytes());
    ALLOWED.set(FREE_STEP_BYTES);
    Some(grant)
}

/// Returns the unspent bytes that the thread holds in the ledger.
pub(crate) fn unspent() -> usize {
    if ALLOWED.get() == FREE_STEP_BYTES {
        return 0;
    }
    GRANT.with_borrow(|grant| grant.as_ref().map_or(0, Grant::bytes)).saturating_sub(spent())
}
