//! The node's memory for clients: one total, divided into four shares, and three more for other uses.
//!
//! | share | holds | when it is exhausted |
//! |---|---|---|
//! | input | large requests while they arrive | they wait; the oldest may exceed the share, to avoid a deadlock |
//! | in flight | requests that wait for the Raft thread or the executor | further requests wait |
//! | output | unsent replies, but see `excess.rs` | reads wait, and the slowest client is evicted |
//! | session | MULTI, WATCH, subscriptions and tracked keys | the command is refused, or a cache is flushed |
//! | watch | watches on ranges of keys, and their unsent messages | watches wait, and the watcher that is blocked longest is evicted |
//! | message | unsent pub/sub messages, also on links | the subscriber that is furthest behind is evicted |
//! | recovered | replies from the log that wait for a proxy's resent commands | the proxy attaches again |
//!
//! A request acquires input memory before in-flight memory. The executor, the Raft thread and the readers of forwarding
//! links never wait for a share. While the [node is short of memory](crate::runtime::memory), the shares shrink.

use crate::replica::admission::AdmissionControl;
use crate::runtime::grants::account::NoMemory;
use crate::runtime::grants::{audit, step};
use crate::runtime::memory::limit::Ceiling;
use crate::runtime::memory::{self, Claim};
use crate::runtime::memory_plan::ClientShares;
use crate::service::budgets::input_budget::InputBudget;
use crate::service::budgets::message_holders::MessageHolders;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// A shortage of the node does not refuse a reservation of this size, such as the one of a blocked worker.
const SPARED_BYTES: usize = 16 << 10;

const OUTPUT_POLL: Duration = Duration::from_millis(20);

/// The shares.
#[derive(Clone, Debug)]
pub(crate) struct ClientMemory {
    pub(crate) input: Arc<InputBudget>,
    pub(crate) in_flight: Arc<AdmissionControl>,
    pub(crate) output: Share,
    pub(crate) session: Share,
    pub(crate) watch: Share,
    pub(crate) message: Share,
    /// Apart from the output share, because no eviction frees these replies.
    pub(crate) recovered: Share,
    pub(crate) message_holders: Arc<MessageHolders>,
}

impl ClientMemory {
    /// Divides the plan's total for clients. The shares follow a change of the memory.
    pub(crate) fn planned() -> ClientMemory {
        ClientMemory::with_limits(|share| Ceiling::planned(move |plan| share(plan.client_shares(plan.client_bytes()))))
    }

    /// Divides `total` bytes.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn new(total: usize) -> ClientMemory {
        ClientMemory::with_limits(|share| Ceiling::Fixed(share(memory::plan().client_shares(total))))
    }

    fn with_limits(limit: impl Fn(fn(ClientShares) -> usize) -> Ceiling) -> ClientMemory {
        ClientMemory {
            input: Arc::new(InputBudget::new(limit(|shares| shares.input))),
            in_flight: Arc::new(AdmissionControl::new(limit(|shares| shares.in_flight))),
            output: Share::new(limit(|shares| shares.output), Arc::default()),
            session: Share::new(limit(|shares| shares.session), Arc::default()),
            watch: Share::new(limit(|shares| shares.watch), Arc::default()),
            message: Share::new(limit(|shares| shares.message), Arc::default()),
            recovered: Share::new(limit(|shares| shares.output / 2), Arc::default()),
            message_holders: Arc::default(),
        }
    }

    /// Waits until the current step may make replies. In a shortage, earlier steps may have filled the output share
    /// meanwhile.
    pub(crate) fn cover_replies(&self, bytes: usize, timeout: Duration) -> Result<(), NoMemory> {
        let mut left = timeout;
        let mut began = None;
        loop {
            step::cover(Claim::Read, bytes, left)?;
            if !self.output.is_exhausted() || !memory::is_short() {
                return Ok(());
            }
            step::pause();
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            left = step::patience(timeout).checked_sub(waited).ok_or_else(step::give_up)?;
            std::thread::sleep(OUTPUT_POLL);
        }
    }

    /// Called before a message is charged, so that one of any size gets through. No reply queue or link may be locked.
    pub(crate) fn make_room_for_message(&self) {
        if self.message.is_exhausted() {
            self.message_holders
                .evict(self.message.present_limit(self.message.used.load(Relaxed)), || self.message.is_exhausted());
        }
    }
}

/// A share without a wait queue: a counter and its limit.
#[derive(Clone, Debug)]
pub(crate) struct Share {
    pub(super) limit: Ceiling,
    used: Arc<AtomicUsize>,
}

impl Share {
    pub(crate) fn new(limit: impl Into<Ceiling>, used: Arc<AtomicUsize>) -> Share {
        Share { limit: limit.into(), used }
    }

    /// Returns a separate share, whose limit is a [part](Ceiling::part) of this share's limit.
    pub(crate) fn separate_part(&self, divisor: usize) -> Share {
        Share::new(self.limit.part(divisor), Arc::default())
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit.get()
    }

    pub(in crate::service) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_above(1)
    }

    /// Whether usage exceeds `1 / part` of the limit.
    pub(crate) fn is_above(&self, part: usize) -> bool {
        let used = self.used.load(Relaxed);
        used > self.present_limit(used) / part
    }

    /// Returns the limit, which is lower while the node is short of memory.
    fn present_limit(&self, used: usize) -> usize {
        if memory::must_yield(used) { self.limit().min(memory::floor()) } else { self.limit() }
    }

    /// Returns the bytes that are not in use.
    pub(in crate::service) fn left(&self) -> usize {
        self.limit().saturating_sub(self.used.load(Relaxed))
    }

    /// Returns an empty reservation.
    pub(crate) fn reservation(&self) -> Reservation {
        Reservation { share: self.clone(), bytes: 0 }
    }

    /// Changes a charge from `before` to `now` bytes, even if that exceeds the limit.
    pub(crate) fn replace(&self, before: usize, now: usize) {
        if now != before {
            self.used.fetch_add(now.wrapping_sub(before), Relaxed);
        }
    }
}

/// Bytes of a share, released when this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    share: Share,
    bytes: usize,
}

impl Reservation {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn share(&self) -> &Share {
        &self.share
    }

    /// Adds `bytes` if they fit into the share, and returns whether they did.
    pub(crate) fn try_grow(&mut self, bytes: usize) -> bool {
        audit::extend(bytes);
        self.resize(self.bytes + bytes);
        let is_spared = self.bytes <= SPARED_BYTES && self.share.used.load(Relaxed) <= self.share.limit();
        let fits = is_spared || !self.share.is_exhausted();
        if !fits {
            self.resize(self.bytes - bytes);
        }
        fits
    }

    /// Adds `bytes` unless the share is exhausted already, and returns whether it did. So any size succeeds in the end,
    /// and the limit is exceeded by at most one such addition.
    pub(crate) fn grow_unless_exhausted(&mut self, bytes: usize) -> bool {
        let grow = |used| (used <= self.share.present_limit(used)).then_some(used + bytes);
        let has_grown = self.share.used.try_update(Relaxed, Relaxed, grow).is_ok();
        if has_grown {
            audit::extend(bytes);
            self.bytes += bytes;
        }
        has_grown
    }

    /// Sets the reservation to `bytes`, even if that exceeds the limit.
    pub(crate) fn resize(&mut self, bytes: usize) {
        self.share.replace(self.bytes, bytes);
        self.bytes = bytes;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests;
