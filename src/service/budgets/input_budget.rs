//! The input share of client memory. All receive buffers larger than [`FREE_BYTES`] draw from it, so that incomplete
//! frames cannot exhaust the node's memory. When the budget is used up, only the oldest frame may grow. One frame
//! therefore always completes, and usage exceeds the budget by at most one frame. This module only does the accounting.
//!
//! The budget shrinks with the node's free memory. A frame that does not fit even alone is refused after a short wait.

use crate::runtime::memory::limit::Ceiling;
use crate::runtime::memory::{self, Claim};
use crate::service::fault::Fault;
use crate::service::limits::ARGUMENT_OVERHEAD;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread::Thread;
use std::time::Instant;

/// Buffers up to this size are not charged to the budget.
pub(crate) const FREE_BYTES: usize = 64 << 10;
/// A request exists so many times on its way: as input, as a copy for the next leader, as a record or a forwarded
/// batch, and on a link.
const COPIES: usize = 4;

/// Whether the node has the memory to process `wanted` bytes of requests, of which `held` have been received.
fn is_affordable(held: usize, wanted: usize) -> bool {
    wanted <= memory::SMALL_BYTES || COPIES * wanted <= held + memory::free(Claim::Client)
}

/// Whether the node has the memory to forward a request of `bytes` now. Other work may have taken that memory since the
/// request arrived.
pub(crate) fn may_forward(bytes: usize) -> bool {
    bytes <= memory::SMALL_BYTES || (COPIES - 1) * bytes <= memory::free(Claim::Buffer)
}

/// Refuses a request whose many arguments would take more memory than the node has free.
pub(crate) fn check_argument_count(count: usize) -> Result<(), Fault> {
    let bytes = count * ARGUMENT_OVERHEAD;
    if bytes <= memory::SMALL_BYTES || bytes <= memory::free(Claim::Client) {
        return Ok(());
    }
    Err("the node has too little free memory for so many arguments; split the request, or add memory".into())
}

/// Identifies an incomplete frame, in the order in which frames first asked for memory. The oldest frame may exceed the
/// budget, so no frame may later get a lower id: the two would deadlock.
pub(crate) type FrameId = u64;

/// The budget of all large receive buffers.
#[derive(Debug)]
pub(crate) struct InputBudget {
    bytes: Ceiling,
    /// Changes only under the lock of `frames`.
    used: AtomicUsize,
    frames: Mutex<Frames>,
}

#[derive(Debug, Default)]
struct Frames {
    newest: FrameId,
    /// The incomplete frames that have asked for memory, oldest first.
    incomplete: BTreeSet<FrameId>,
    waiting: BTreeMap<FrameId, WaitingFrame>,
    /// Set when the port stops. Nothing waits afterwards.
    closed: bool,
}

#[derive(Debug)]
struct WaitingFrame {
    held: usize,
    wanted: usize,
    thread: Thread,
}

impl InputBudget {
    pub(crate) fn new(bytes: impl Into<Ceiling>) -> InputBudget {
        InputBudget { bytes: bytes.into(), used: AtomicUsize::new(0), frames: Mutex::default() }
    }

    /// Whether more than half of the budget is used. Buffers then release all memory that they do not need.
    pub(crate) fn is_scarce(&self) -> bool {
        !self.fits(2 * self.used.load(Relaxed))
    }

    /// Whether all buffers together may take `total` bytes.
    fn fits(&self, total: usize) -> bool {
        total <= self.bytes.get() && is_affordable(0, total)
    }

    /// Lets a buffer grow from `held` to `wanted` bytes if this leaves half of the budget free. Never waits.
    pub(crate) fn try_grow(&self, held: usize, wanted: usize) -> bool {
        let _frames = self.frames.lock();
        let used = self.used.load(Relaxed) - held + wanted;
        let fits = self.fits(2 * used);
        if fits {
            self.used.store(used, Relaxed);
        }
        fits
    }

    /// Reserves memory for a whole request if it fits, or if the budget is unused. Never waits, and fails while any
    /// frame is waiting.
    pub(crate) fn try_reserve(&self, bytes: usize) -> bool {
        let frames = self.frames.lock();
        let used = self.used.load(Relaxed);
        let fits_alone = used == 0 && is_affordable(0, bytes);
        let fits = frames.waiting.is_empty() && (fits_alone || self.fits(used + bytes));
        if fits {
            self.used.store(used + bytes, Relaxed);
        }
        fits
    }

    /// Lets the buffer of a large frame grow from `held` to `wanted` bytes, waiting for memory until `deadline`.
    /// Returns false on timeout. Assigns `id` if it is `None`; the frame counts as incomplete until
    /// [`InputBudget::complete`].
    pub(crate) fn grow(&self, id: &mut Option<FrameId>, held: usize, wanted: usize, mut deadline: Instant) -> bool {
        let mut frames = self.frames.lock();
        if id.is_none() {
            frames.newest += 1;
        }
        let frame = *id.get_or_insert(frames.newest);
        frames.incomplete.insert(frame);
        frames.waiting.insert(frame, WaitingFrame { held, wanted, thread: std::thread::current() });
        self.serve(&mut frames);
        while frames.waiting.contains_key(&frame) {
            if frames.incomplete.first() == Some(&frame) && !is_affordable(held, wanted) {
                // All later frames wait behind this one.
                deadline = deadline.min(Instant::now() + memory::WAIT_MAX);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || frames.closed {
                frames.waiting.remove(&frame);
                frames.incomplete.remove(&frame);
                self.serve(&mut frames);
                return false;
            }
            // No event announces free memory, so frames poll.
            let is_next = frames.waiting.keys().next() == Some(&frame);
            let pause = if is_next { memory::POLL_INTERVAL } else { 10 * memory::POLL_INTERVAL };
            drop(frames);
            // An unpark between the unlock and this call is not lost.
            std::thread::park_timeout(left.min(pause));
            frames = self.frames.lock();
            if !frames.closed {
                self.serve(&mut frames);
            }
        }
        true
    }

    /// Marks a frame as complete. Also called when its connection closes.
    pub(crate) fn complete(&self, frame: FrameId) {
        let mut frames = self.frames.lock();
        frames.incomplete.remove(&frame);
        self.serve(&mut frames);
    }

    pub(crate) fn release(&self, held: usize) {
        let mut frames = self.frames.lock();
        self.used.store(self.used.load(Relaxed) - held, Relaxed);
        self.serve(&mut frames);
    }

    /// Fails all current and future waits.
    pub(crate) fn close(&self) {
        let mut frames = self.frames.lock();
        frames.closed = true;
        for waiting in frames.waiting.values() {
            waiting.thread.unpark();
        }
    }

    /// Grants memory to waiting frames in id order, and stops at the first that does not fit. The oldest incomplete
    /// frame may exceed the budget, provided that the others are within it.
    fn serve(&self, frames: &mut Frames) {
        while let Some((&frame, &WaitingFrame { held, wanted, .. })) = frames.waiting.first_key_value() {
            let others = self.used.load(Relaxed) - held;
            let is_oldest = frames.incomplete.first() == Some(&frame);
            let may_exceed = || is_oldest && others <= self.bytes.get() && self.affords_oldest(frames, held, wanted);
            if !self.fits(others + wanted) && !may_exceed() {
                return;
            }
            self.used.store(others + wanted, Relaxed);
            frames.waiting.remove(&frame).expect("the frame waits").thread.unpark();
        }
    }

    /// Whether the oldest frame fits into the free memory, beside the requests that may be copied at any moment.
    fn affords_oldest(&self, frames: &Frames, held: usize, wanted: usize) -> bool {
        if wanted <= memory::SMALL_BYTES {
            return true;
        }
        let waiting: usize = frames.waiting.values().map(|frame| frame.held).sum();
        let advancing = self.used.load(Relaxed).saturating_sub(waiting);
        is_affordable(advancing + held, advancing + wanted)
    }
}

#[cfg(test)]
mod tests;
