//! The input share of client memory. All receive buffers larger than [`FREE_BYTES`] draw from it, so that incomplete
//! frames cannot exhaust the node's memory. When the budget is used up, only the oldest frame may grow. One frame
//! therefore always completes, and usage exceeds the budget by at most one frame. This module only does the accounting.
//!
//! The budget is a ceiling. Each buffer also needs a [grant](crate::runtime::grants).

use crate::runtime::memory::limit::Ceiling;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread::Thread;
use std::time::{Duration, Instant};

/// Buffers up to this size are not charged to the budget.
pub(crate) const FREE_BYTES: usize = 64 << 10;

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
    /// The frames that wait to become the oldest.
    awaiting_turn: BTreeMap<FrameId, Thread>,
    /// Set when the port stops. Nothing waits afterwards.
    closed: bool,
}

impl Frames {
    fn enter(&mut self, id: &mut Option<FrameId>) -> FrameId {
        if id.is_none() {
            self.newest += 1;
        }
        let frame = *id.get_or_insert(self.newest);
        self.incomplete.insert(frame);
        frame
    }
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
        total <= self.bytes.get()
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
        let fits = frames.waiting.is_empty() && (used == 0 || self.fits(used + bytes));
        if fits {
            self.used.store(used + bytes, Relaxed);
        }
        fits
    }

    /// Lets the buffer of a large frame grow from `held` to `wanted` bytes, waiting for memory until `deadline`.
    /// Returns false on timeout. Assigns `id` if it is `None`; the frame counts as incomplete until
    /// [`InputBudget::complete`].
    pub(crate) fn grow(&self, id: &mut Option<FrameId>, held: usize, wanted: usize, deadline: Instant) -> bool {
        let mut frames = self.frames.lock();
        let frame = frames.enter(id);
        frames.waiting.insert(frame, WaitingFrame { held, wanted, thread: std::thread::current() });
        self.serve(&mut frames);
        while frames.waiting.contains_key(&frame) {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || frames.closed {
                frames.waiting.remove(&frame);
                frames.incomplete.remove(&frame);
                self.serve(&mut frames);
                return false;
            }
            drop(frames);
            // An unpark between the unlock and this call is not lost.
            std::thread::park_timeout(left);
            frames = self.frames.lock();
        }
        true
    }

    /// Returns true if the frame is the oldest, or the port stops. Otherwise sleeps until that may have changed, at
    /// most for `pause`. Assigns `id` as [`InputBudget::grow`] does.
    pub(crate) fn await_turn(&self, id: &mut Option<FrameId>, pause: Duration) -> bool {
        let mut frames = self.frames.lock();
        let frame = frames.enter(id);
        if frames.closed || frames.incomplete.first() == Some(&frame) {
            return true;
        }
        frames.awaiting_turn.insert(frame, std::thread::current());
        drop(frames);
        std::thread::park_timeout(pause);
        self.frames.lock().awaiting_turn.remove(&frame);
        false
    }

    /// Marks a frame as complete. Also called when its connection closes.
    pub(crate) fn complete(&self, frame: FrameId) {
        let mut frames = self.frames.lock();
        frames.incomplete.remove(&frame);
        if let Some(thread) = frames.incomplete.first().and_then(|oldest| frames.awaiting_turn.get(oldest)) {
            thread.unpark();
        }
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
            let may_exceed = is_oldest && others <= self.bytes.get();
            if !self.fits(others + wanted) && !may_exceed {
                return;
            }
            self.used.store(others + wanted, Relaxed);
            frames.waiting.remove(&frame).expect("the frame waits").thread.unpark();
        }
    }
}

#[cfg(test)]
mod tests;
