//! A queue of bytes that is always one slice.

use crate::runtime::memory::allowance;

/// An empty queue keeps at most this much memory, or less in a crowd.
const KEPT_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct ByteQueue {
    bytes: Vec<u8>,
    start: usize,
    /// The memory beyond the kept size that earlier bytes have left in use.
    touched: usize,
}

impl ByteQueue {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn memory(&self) -> usize {
        self.bytes.len().max(self.touched)
    }

    /// Returns the vector to append to.
    pub(crate) fn tail(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    pub(crate) fn truncate(&mut self, length: usize) {
        let before = self.memory();
        self.bytes.truncate(self.start + length);
        self.shrink(before);
    }

    pub(crate) fn consume(&mut self, count: usize) {
        self.start += count;
        if self.start >= self.len() {
            let before = self.memory();
            self.bytes.drain(..self.start);
            self.start = 0;
            self.shrink(before);
        }
    }

    fn shrink(&mut self, memory_before: usize) {
        let kept_bytes = allowance::buffer(KEPT_BYTES);
        self.bytes.shrink_to(kept_bytes.max(2 * self.bytes.len()));
        self.touched = memory_before.min(self.bytes.capacity().saturating_sub(kept_bytes));
    }
}
