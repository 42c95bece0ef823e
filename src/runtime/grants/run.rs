//! The grant of one run in an executor, which never waits.

use crate::runtime::allocator::thread_bytes;
use crate::runtime::grants::account::{NoMemory, free_for_commands};
use crate::runtime::grants::step;
use crate::runtime::memory::{self, Claim};

/// A run may take this much in any shortage, so that the scripts of queue workers go on. The garbage of earlier
/// scripts counts against it.
pub(crate) const COMMAND_BYTES_MIN: usize = 8 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct RunMemory {
    /// The [`thread_bytes`] before the run.
    start: isize,
}

impl RunMemory {
    pub(crate) fn begin() -> RunMemory {
        RunMemory { start: thread_bytes() }
    }

    fn allocated(self) -> usize {
        thread_bytes().wrapping_sub(self.start).max(0) as usize
    }

    /// Lets the run grow to `total` bytes. Its entry or reply will take `copied` bytes on top of those.
    pub(crate) fn cover(self, total: usize, copied: usize) -> Result<(), NoMemory> {
        if total.max(copied) <= COMMAND_BYTES_MIN {
            return Ok(());
        }
        step::try_cover(
            Claim::Command,
            total.saturating_sub(self.allocated()).saturating_add(room_beside(total, copied)),
        )
    }

    /// Returns all memory that the run has had or could have.
    pub(crate) fn reach(self) -> usize {
        self.allocated() + available()
    }
}

/// Returns the bytes that must be free beside a run. Where its heap counts for good, the run leaves as much as it takes,
/// and the clients' part of the margin.
pub(crate) fn room_beside(total: usize, copied: usize) -> usize {
    if memory::counts_freed_heap() { total.max(copied).saturating_add(memory::margin() as usize / 4) } else { copied }
}

/// Returns the bytes that the executor on this thread could still allocate.
pub(crate) fn available() -> usize {
    free_for_commands() + step::unspent()
}
