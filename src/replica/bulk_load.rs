//! Detects a bulk load, under which segments are preallocated without fill.
//!
//! The fill doubles the bytes that a batch costs, and a segment without fill doubles its syncs. So the size of the
//! batches decides which is cheaper. A leaky bucket smooths it: each batch adds its bytes, and takes out those of a
//! batch for which both cost the same.

/// Writing this many bytes takes about as long as a sync.
const BREAK_EVEN_BYTES: u64 = 128 << 10;
/// The bucket holds this many times the break-even size, so a bulk load ends after about as many small batches.
const BUCKET_BATCHES: u64 = 64;
/// A bulk load also ends this long after its last large batch, or an idle node would keep its segments without fill.
const QUIET_MS: u64 = 10_000;

/// Whether the recent batches are a bulk load.
#[derive(Debug)]
pub(crate) struct BulkLoad {
    break_even_bytes: u64,
    bucket: u64,
    is_on: bool,
    /// Milliseconds since the last large batch.
    quiet_ms: u64,
}

impl Default for BulkLoad {
    fn default() -> BulkLoad {
        BulkLoad::new(BREAK_EVEN_BYTES)
    }
}

impl BulkLoad {
    pub(crate) fn new(break_even_bytes: u64) -> BulkLoad {
        BulkLoad { break_even_bytes, bucket: 0, is_on: false, quiet_ms: 0 }
    }

    /// Counts a batch. A bulk load begins when the bucket is half full, and ends when it is empty.
    pub(crate) fn note_batch(&mut self, bytes: u64) {
        let capacity = BUCKET_BATCHES * self.break_even_bytes;
        self.bucket = (self.bucket + bytes).saturating_sub(self.break_even_bytes).min(capacity);
        self.is_on = if self.is_on { self.bucket > 0 } else { self.bucket >= capacity / 2 };
        if bytes > self.break_even_bytes {
            self.quiet_ms = 0;
        }
    }

    /// Advances time by `ms` milliseconds.
    pub(crate) fn tick(&mut self, ms: u64) {
        self.quiet_ms += ms;
        if self.quiet_ms >= QUIET_MS {
            self.bucket = 0;
            self.is_on = false;
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on
    }
}

#[cfg(test)]
mod tests;
