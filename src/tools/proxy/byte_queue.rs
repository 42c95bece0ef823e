//! A queue of bytes that is always one slice.

/// An empty queue keeps at most this much memory.
const KEPT_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct ByteQueue {
    bytes: Vec<u8>,
    start: usize,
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
        self.bytes.len()
    }

    /// Returns the vector to append to.
    pub(crate) fn tail(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    pub(crate) fn truncate(&mut self, length: usize) {
        self.bytes.truncate(self.start + length);
    }

    pub(crate) fn consume(&mut self, count: usize) {
        self.start += count;
        if self.start >= self.len() {
            self.bytes.drain(..self.start);
            self.bytes.shrink_to(KEPT_BYTES.max(4 * self.bytes.len()));
            self.start = 0;
        }
    }
}
